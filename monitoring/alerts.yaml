# Prometheus alert rules. Add this file to `rule_files`. docs/reference/metrics.md describes the metrics.
groups:
  - name: stonecrop
    rules:
      - alert: StonecropUnavailable
        expr: max by (job) (stonecrop_verdict) >= 4
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Some objects cannot be read
          description: "Reconnect the disks and nodes that `stonecrop admin info` lists. Do not empty or format them."
      - alert: StonecropWritesFail
        expr: max by (job) (stonecrop_verdict) == 3
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Some or all writes fail
          description: "`stonecrop admin info` lists the missing and the full disks and nodes."
      - alert: StonecropAtRisk
        expr: >-
          max by (job) (stonecrop_verdict) == 2
          and (max by (job) (stonecrop_disks_in_service) > 1 or max by (job) (stonecrop_redundant_volumes) == 1)
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: One more disk failure will lose objects
          description: "Reconnect the disks and nodes that `stonecrop admin info` lists, or replace those that have failed. `stonecrop admin heal status` shows the repair progress."
      - alert: StonecropTierFails
        expr: max by (job) (stonecrop_tiers_failing) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Objects at a tier cannot be read
          description: "`stonecrop admin info` shows the provider's error, such as a revoked key or archived objects."
      - alert: StonecropTierDataLost
        expr: max by (job) (stonecrop_tier_lost) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} objects and parts are missing or corrupt at a tier"
          description: "`stonecrop admin heal lost` lists them. Repair them from a backup or a replica."
      - alert: StonecropDegraded
        expr: max by (job) (stonecrop_verdict) == 1
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: The cluster has been degraded for 30 minutes
          description: "`stonecrop admin info` shows the cause."
      - alert: StonecropWarnings
        expr: max by (job) (stonecrop_warnings) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: Replication or a notification target fails, or a backup is overdue
          description: "`stonecrop admin info` shows the cause."
      - alert: StonecropNodeDown
        expr: max by (job) (stonecrop_nodes_out_of_service) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} nodes are not responding"
      - alert: StonecropShardsLost
        expr: sum by (job) (stonecrop_shards_lost) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} shards are missing and not yet rebuilt"
          description: "`stonecrop admin heal status` shows the repair progress."
      - alert: StonecropScrubFindings
        expr: increase(stonecrop_scrub_findings_total[1d]) > 10
        labels: {severity: warning}
        annotations:
          summary: "Disks of {{ $labels.instance }} return corrupt data"
          description: "`stonecrop admin scrub status` identifies the disk. Corrupt shards are repaired automatically, but the disk may be about to fail."
      - alert: StonecropDiskSlow
        expr: max by (job, disk, path) (stonecrop_disk_slow) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Disk {{ $labels.path }} is much slower than comparable disks"
          description: "`stonecrop admin info` shows its node and its latency. Reads avoid the disk, but it may be about to fail."
      - alert: StonecropLogLinesDropped
        expr: increase(stonecrop_log_lines_dropped_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} drops log lines"
          description: Check the process that reads the server's standard error.
      - alert: StonecropScrubOverdue
        expr: time() - stonecrop_scrub_completed_seconds > 30 * 86400
        labels: {severity: warning}
        annotations:
          summary: "A disk of {{ $labels.instance }} has not been scrubbed for 30 days"
      - alert: StonecropAlmostFull
        expr: >-
          max by (job) (stonecrop_capacity_available_bytes)
          / (max by (job) (stonecrop_capacity_used_bytes) + max by (job) (stonecrop_capacity_available_bytes)) < 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Less than 10% of the object capacity is free
          description: Add disks or nodes before new objects are refused.
      - alert: StonecropBucketAlmostFull
        expr: max by (job, bucket) (stonecrop_bucket_bytes) / max by (job, bucket) (stonecrop_bucket_quota_bytes) > 0.9
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Bucket {{ $labels.bucket }} uses more than 90% of its quota"
      - alert: StonecropRequestsFail
        expr: >-
          (sum by (job) (rate(stonecrop_s3_requests_total{status=~"5.."}[5m]))
          - sum by (job) (rate(stonecrop_s3_throttled_requests_total[5m])))
          / sum by (job) (rate(stonecrop_s3_requests_total[5m])) > 0.01
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: More than 1% of S3 requests fail, apart from those over a rate limit
      - alert: StonecropJobFailing
        expr: stonecrop_job_failing > 0
        labels: {severity: warning}
        annotations:
          summary: "The background job {{ $labels.name }} on {{ $labels.instance }} is dead or keeps failing"
          description: "`stonecrop admin jobs` shows its last error. A dead job needs a restart of the node."
      - alert: StonecropCertificateExpires
        expr: stonecrop_certificate_expires_seconds - time() < 7 * 86400
        labels: {severity: warning}
        annotations:
          summary: "A certificate of {{ $labels.instance }} expires within a week"
      - alert: StonecropClockWrong
        expr: abs(stonecrop_clock_offset_seconds) > 60
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The clock of {{ $labels.instance }} is wrong by more than a minute"
      - alert: StonecropFilesRunOut
        expr: process_open_fds / process_max_fds > 0.9 and on (job, instance) stonecrop_build_info
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses more than 90% of its file descriptor limit"
      - alert: StonecropNotificationsWait
        expr: stonecrop_notify_lag_seconds > 900
        labels: {severity: warning}
        annotations:
          summary: "Event delivery to {{ $labels.target }} is more than 15 minutes behind: see stonecrop admin notify status"
      - alert: StonecropTableMaintenanceFailing
        expr: stonecrop_catalog_maintenance_failing_buckets > 0
        for: 3h
        labels: {severity: warning}
        annotations:
          summary: "Table maintenance has been failing for 3 hours"
          description: "The log of {{ $labels.instance }} names the bucket. `stonecrop table maintain BUCKET` lists the tables."
      - alert: StonecropAuditEventsDropped
        expr: increase(stonecrop_audit_events_total{outcome="dropped"}[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} drops audit events: its log has the reason"
      - alert: StonecropRequestsThrottled
        expr: stonecrop_rejected_requests_per_second > 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Rate limits have rejected requests on {{ $labels.instance }} for 15 minutes"
          description: "Find the key with `stonecrop admin limit status`, then slow down its client or raise the limit."
      - alert: StonecropMetadataTablesFail
        expr: stonecrop_metadata_tables_failing > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "The updates of {{ $value }} {{ $labels.table }} tables have failed for 30 minutes"
          description: "The log of {{ $labels.instance }} names the buckets. `aws s3api get-bucket-metadata-configuration` shows the cause."
