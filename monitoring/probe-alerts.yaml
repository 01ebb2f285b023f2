# Prometheus alert rules for `stonecrop admin probe`, scraped as the job `stonecrop-probe`. See docs/operate/probe.md.
groups:
  - name: stonecrop-probe
    rules:
      # `increase` would miss a violation before the first scrape. The range keeps the alert after a restart.
      - alert: StonecropConsistencyViolated
        expr: max_over_time(stonecrop_probe_violations_total[1h]) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.node }} sent an inconsistent response ({{ $labels.kind }})"
          description: The output of the probe lists the requests. The alert ends an hour after the probe is restarted.
      - alert: StonecropProbeStalled
        expr: min by (job, instance) (increase(stonecrop_probe_rounds_total[10m])) == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The probe {{ $labels.instance }} cannot complete one of its workloads"
      - alert: StonecropProbeNodeDown
        expr: stonecrop_probe_node_up == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }} does not serve the probe"
      - alert: StonecropProbeRequestsFail
        expr: >-
          sum by (job, node) (rate(stonecrop_probe_requests_total{outcome="failed"}[5m]))
          / sum by (job, node) (rate(stonecrop_probe_requests_total[5m])) > 0.01
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "More than 1% of the probe's requests to {{ $labels.node }} fail"
      - alert: StonecropProbeSlow
        expr: histogram_quantile(0.99, sum by (job, node, le) (rate(stonecrop_probe_request_duration_seconds_bucket[5m]))) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "More than 1% of the probe's requests to {{ $labels.node }} take over a second"
      - alert: StonecropProbeMissing
        expr: up{job="stonecrop-probe"} == 0 or absent(up{job="stonecrop-probe"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The consistency probe is not running, or is not scraped
