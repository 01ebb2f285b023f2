//! The type, labels and help text of every metric of the server. `docs/reference/metrics.md` is generated from them.

use metrics_exporter_prometheus::{Matcher, PrometheusBuilder};

use super::classes::CLASSES;
use super::deliveries::DELIVERIES;
use super::keys::KEYS;
use super::tables::TABLES;

/// The type of a metric.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// An integer metric that only increases. Without labels it is exported from startup, so that its first increase is
    /// visible. With labels, each series is exported from its first use.
    Counter,
    /// A counter with a fraction. It is recorded as a gauge, and `routes` exports it as a counter.
    FractionalCounter,
    /// A metric whose value can increase and decrease.
    Gauge,
    /// A metric that counts durations in histogram buckets, which can be aggregated across nodes.
    Histogram,
    /// A metric that reports durations as quantiles of one node.
    Summary,
}

use Kind::{Counter, FractionalCounter, Gauge, Histogram, Summary};

/// The upper bounds of the histogram buckets, in seconds. Small objects take one or two milliseconds, and large objects
/// take a minute.
pub(super) const SECONDS: [f64; 14] =
    [0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 15.0, 60.0];

/// The type, name, labels and help text of a metric.
pub(super) type Metric = (Kind, &'static str, &'static [&'static str], &'static str);

/// All metrics, by their heading in the manual.
pub(super) const GROUPS: &[(&str, &[Metric])] = &[
    ("Health", HEALTH),
    ("Capacity", CAPACITY),
    ("Requests", REQUESTS),
    ("Buckets", BUCKETS),
    ("Access keys and rate limits", KEYS),
    ("Repair and scrubbing", REPAIR),
    ("Garbage collection and lifecycle", GARBAGE),
    ("Storage classes and tiers", CLASSES),
    ("Disks and metadata", STORAGE),
    ("Calls between nodes", NODE_CALLS),
    ("Replication", REPLICATION),
    ("Logs, notifications and reports", DELIVERIES),
    ("Tables", TABLES),
    ("Process", PROCESS),
];

const HEALTH: &[Metric] = &[
    (Gauge, "stonecrop_build_info", &["version"], "Always 1. The label `version` is the release."),
    (
        Gauge,
        "stonecrop_verdict",
        &[],
        "Health status of the cluster: 0 HEALTHY, 1 DEGRADED, 2 AT RISK, 3 WRITES FAIL, 4 UNAVAILABLE, 5 LOST.",
    ),
    (
        Gauge,
        "stonecrop_warnings",
        &[],
        "Number of warnings in the health status: failing jobs, failing replication, failing notification targets, \
         missing keys, a differing root secret, overdue backups, objects that cannot be rewritten and findings at \
         tiers.",
    ),
    (
        Gauge,
        "stonecrop_job_failing",
        &["name"],
        "1 if a background job of this node is dead or keeps failing, otherwise 0.",
    ),
    (
        Gauge,
        "stonecrop_job_last_success_seconds",
        &["name"],
        "Unix time of the last successful round of a background job. It is absent until the first one on this node.",
    ),
    (
        Counter,
        "stonecrop_log_lines_dropped_total",
        &[],
        "Log lines that were dropped because the reader of the log was stalled or gone.",
    ),
    (Gauge, "stonecrop_ready", &[], "1 if the node is ready for clients, otherwise 0."),
    (Gauge, "stonecrop_writable", &[], "1 if objects over 16 KiB can be written, otherwise 0."),
    (
        Gauge,
        "stonecrop_tolerance_known",
        &[],
        "1 if the fault tolerance is known, or 0 if its gauges are lower bounds.",
    ),
    (
        Gauge,
        "stonecrop_redundant_volumes",
        &[],
        "1 if all nodes declare their volumes redundant. The declaration is not verified.",
    ),
    (
        Gauge,
        "stonecrop_disks_may_fail",
        &[],
        "Number of further disks that can fail, in the worst case, while all objects remain readable.",
    ),
    (
        Gauge,
        "stonecrop_nodes_may_fail",
        &[],
        "Number of further nodes that can fail, in the worst case, while all objects remain readable.",
    ),
    (
        Gauge,
        "stonecrop_racks_may_fail",
        &[],
        "Number of further racks that can fail, in the worst case, while all objects remain readable.",
    ),
    (
        Gauge,
        "stonecrop_write_disks_may_fail",
        &[],
        "Number of further disks that can fail, in the worst case, while objects over 16 KiB remain writable.",
    ),
    (
        Gauge,
        "stonecrop_write_nodes_may_fail",
        &[],
        "Number of further nodes that can fail, in the worst case, while objects over 16 KiB remain writable.",
    ),
    (Gauge, "stonecrop_disks_in_service", &[], "Number of disks in the cluster that are in service."),
    (Gauge, "stonecrop_disks_out_of_service", &[], "Number of disks in the cluster that are out of service."),
    (
        Gauge,
        "stonecrop_nodes_in_service",
        &[],
        "Number of nodes in the cluster that respond. Cached for 15 seconds, or longer while it cannot be refreshed.",
    ),
    (
        Counter,
        "stonecrop_shard_deletion_calls_total",
        &[],
        "Number of requests to delete shards that this node has sent to disks.",
    ),
    (Gauge, "stonecrop_node_role", &["role"], "Always 1. The label has the role: `all`, `metadata` or `storage`."),
    (
        Gauge,
        "stonecrop_nodes_out_of_service",
        &[],
        "Number of nodes in the cluster that do not respond. Cached for 15 seconds, or longer while it cannot be \
         refreshed.",
    ),
    (
        Gauge,
        "stonecrop_certificate_expires_seconds",
        &[],
        "Earliest expiry time of the certificates presented to clients, in Unix time.",
    ),
    (
        Gauge,
        "stonecrop_clock_offset_seconds",
        &[],
        "Amount by which this node's clock is ahead of the majority of the nodes.",
    ),
    (
        Gauge,
        "stonecrop_clock_unproven_seconds",
        &[],
        "Amount of time that is not yet confirmed. It delays retention and lifecycle expiry.",
    ),
];

const CAPACITY: &[Metric] = &[
    (
        Gauge,
        "stonecrop_capacity_used_bytes",
        &[],
        "Space that objects use in the cluster, excluding parity. Cached for 15 seconds, or longer while it cannot be \
         refreshed.",
    ),
    (
        Gauge,
        "stonecrop_capacity_available_bytes",
        &[],
        "Space still available for objects in the cluster, excluding parity. Cached for 15 seconds, or longer while \
         it cannot be refreshed.",
    ),
    (
        Gauge,
        "stonecrop_buckets",
        &[],
        "Number of buckets in the cluster. Cached for 15 seconds, or longer while it cannot be refreshed.",
    ),
    (
        Gauge,
        "stonecrop_objects",
        &[],
        "Number of objects in the cluster, counting each key once. Cached for 15 seconds, or longer while it cannot \
         be refreshed.",
    ),
    (
        Gauge,
        "stonecrop_object_bytes",
        &[],
        "Size of all object versions in the cluster. Cached for 15 seconds, or longer while it cannot be refreshed.",
    ),
    (Gauge, "stonecrop_incomplete_uploads", &[], "Number of incomplete multipart uploads in the cluster."),
    (Gauge, "stonecrop_incomplete_upload_bytes", &[], "Size of the parts of incomplete uploads in the cluster."),
    (Counter, "stonecrop_uploads_expired_total", &[], "Incomplete uploads that `--upload-expiry` has aborted."),
    (Gauge, "stonecrop_metadata_bytes", &[], "Size of the metadata on each of this node's mirrors, without the log."),
    (Gauge, "stonecrop_metadata_free_bytes", &[], "Space for more metadata on the fullest of this node's mirrors."),
    (
        Gauge,
        "stonecrop_small_object_bytes",
        &["state"],
        "Bodies of small objects in the cluster: `packed` in bundles, `waiting` in the metadata, or `dead` in bundles.",
    ),
    (
        Gauge,
        "stonecrop_disk_slow",
        &["disk", "path"],
        "1 if this node finds the disk persistently slow, otherwise 0. The disk may belong to another node.",
    ),
    (Gauge, "stonecrop_disk_size_bytes", &["disk", "path"], "Size of the file system of each of this node's disks."),
    (
        Gauge,
        "stonecrop_disk_free_bytes",
        &["disk", "path"],
        "Free space on the file system of each of this node's disks.",
    ),
    (Gauge, "stonecrop_disk_shard_bytes", &["disk", "path"], "Space that shards use on each of this node's disks."),
    (
        Gauge,
        "stonecrop_disk_live_bytes",
        &["disk", "path"],
        "Space of the shards and the metadata in use on each of this node's disks.",
    ),
    (
        Gauge,
        "stonecrop_disk_reclaimable_bytes",
        &["disk", "path"],
        "Space that compaction can free on each of this node's disks.",
    ),
    (
        Gauge,
        "stonecrop_disk_spared_bytes",
        &["disk", "path"],
        "Size of the unreferenced shards that each of this node's disks keeps until their quarantine ends.",
    ),
];

const REQUESTS: &[Metric] = &[
    (Counter, "stonecrop_s3_requests_total", &["operation", "status"], "Requests, by operation and status."),
    (Gauge, "stonecrop_s3_requests_in_progress", &[], "Number of requests in progress."),
    (
        Histogram,
        "stonecrop_s3_request_duration_seconds",
        &["operation"],
        "Total request latency, from the request headers to the last byte of the response. Can be aggregated across \
         nodes.",
    ),
    (
        Histogram,
        "stonecrop_s3_first_byte_seconds",
        &["operation"],
        "Time from the last byte of a request to the first byte of its response. Can be aggregated across nodes.",
    ),
    (
        Summary,
        "stonecrop_s3_request_seconds",
        &["operation"],
        "Quantiles of the total request latency on this node. Cannot be aggregated across nodes.",
    ),
    (Counter, "stonecrop_s3_received_bytes_total", &[], "Request body bytes received from clients."),
    (Counter, "stonecrop_s3_sent_bytes_total", &[], "Response body bytes sent to clients."),
    (Counter, "stonecrop_s3_throttled_requests_total", &[], "Requests that a rate limit has rejected."),
    (
        Gauge,
        "stonecrop_body_memory_used_bytes",
        &[],
        "Memory used by request and response bodies in flight. The limit is `--body-memory-mib`.",
    ),
    (
        Counter,
        "stonecrop_upload_bytes_parked_total",
        &[],
        "Bytes of slow uploads that were spilled to disk because body memory was short.",
    ),
    (
        Counter,
        "stonecrop_downloads_reread_total",
        &[],
        "Downloads that were read again for paused clients because body memory was short.",
    ),
];

const BUCKETS: &[Metric] = &[
    (
        Gauge,
        "stonecrop_bucket_objects",
        &["bucket"],
        "Number of objects in each bucket, counting each key once. Cached for 15 seconds, or longer while it cannot \
         be refreshed.",
    ),
    (
        Gauge,
        "stonecrop_bucket_bytes",
        &["bucket"],
        "Size of all object versions in each bucket. Cached for 15 seconds, or longer while it cannot be refreshed.",
    ),
    (Gauge, "stonecrop_bucket_incomplete_uploads", &["bucket"], "Number of incomplete uploads in each bucket."),
    (Gauge, "stonecrop_bucket_incomplete_upload_bytes", &["bucket"], "Size of the parts of those uploads."),
    (Gauge, "stonecrop_bucket_quota_bytes", &["bucket"], "Size quota of each bucket that has one."),
    (Gauge, "stonecrop_bucket_quota_objects", &["bucket"], "Object count quota of each bucket that has one."),
    (
        Counter,
        "stonecrop_bucket_requests_total",
        &["bucket", "operation", "status"],
        "Requests that this node has served, by bucket, operation and status.",
    ),
    (
        Histogram,
        "stonecrop_bucket_first_byte_seconds",
        &["bucket"],
        "Time from the last byte of a request to the first byte of its response on this node, by bucket.",
    ),
    (
        Counter,
        "stonecrop_bucket_received_bytes_total",
        &["bucket"],
        "Request body bytes that this node has received from clients, by bucket.",
    ),
    (
        Counter,
        "stonecrop_bucket_sent_bytes_total",
        &["bucket"],
        "Response body bytes that this node has sent to clients, by bucket.",
    ),
];

const REPAIR: &[Metric] = &[
    (
        Gauge,
        "stonecrop_slots_waiting_for_shards",
        &[],
        "Number of placement group slots whose new disk is still being filled.",
    ),
    (Gauge, "stonecrop_stripes_waiting_for_repair", &[], "Number of stripes that are known to lack shards."),
    (Gauge, "stonecrop_shards_lost", &[], "Number of shards that the last shard audit did not find."),
    (
        Gauge,
        "stonecrop_shards_unknown",
        &[],
        "Number of shards on disks that did not respond during the last shard audit.",
    ),
    (Gauge, "stonecrop_census_completed_seconds", &[], "End of the last shard audit, in Unix time."),
    (Gauge, "stonecrop_shards_damaged", &[], "Number of shards that are known to be corrupt and are not yet replaced."),
    (Counter, "stonecrop_shards_repaired_total", &[], "Shards that were rebuilt."),
    (Counter, "stonecrop_scrub_findings_total", &[], "Corruptions that scrubs have found."),
    (Gauge, "stonecrop_scrub_completed_seconds", &["disk"], "End of each disk's last scrub, in Unix time."),
    (Counter, "stonecrop_degraded_reads_total", &[], "Stripe reads that had to reconstruct data from parity."),
    (Counter, "stonecrop_faulty_shards_read_total", &[], "Shards that reads found missing or corrupt."),
    (
        Counter,
        "stonecrop_heal_requests_dropped_total",
        &[],
        "Repair requests that a full queue rejected. The need for repair is detected again later.",
    ),
    (
        Counter,
        "stonecrop_discards_deferred_total",
        &[],
        "Deletions that a full queue rejected. The data to delete is detected again later.",
    ),
];

const GARBAGE: &[Metric] = &[
    (
        Counter,
        "stonecrop_retired_segments_freed_total",
        &[],
        "Bodies of overwritten and deleted objects that were freed.",
    ),
    (Counter, "stonecrop_orphaned_shards_deleted_total", &[], "Shards of failed writes that were deleted."),
    (
        Counter,
        "stonecrop_unnamed_writes_retired_total",
        &[],
        "Unreferenced writes that garbage collection retired after snapshots were deleted.",
    ),
    (Counter, "stonecrop_members_retired_total", &[], "Bodies of deleted small objects that garbage collection found."),
    (
        Counter,
        "stonecrop_bundles_packed_total",
        &["reason"],
        "Bundles of small objects that this node wrote: `new`, or a `rewrite` without deleted objects.",
    ),
    (
        Counter,
        "stonecrop_lifecycle_expirations_total",
        &[],
        "Objects, versions and uploads that lifecycle rules examined because they were due.",
    ),
];

const STORAGE: &[Metric] = &[
    (Counter, "stonecrop_fsyncs_total", &[], "File syncs."),
    (Counter, "stonecrop_written_bytes_total", &[], "Bytes written to files."),
    (Counter, "stonecrop_commands_proposed_total", &[], "Metadata changes that this node has proposed."),
    (
        Counter,
        "stonecrop_metadata_reads_total",
        &[],
        "Linearizable metadata reads, which see all previously acknowledged writes. A request needs one such read, \
         except for a small write in a cluster. Each takes a round trip to other nodes, unless this node is the only \
         voter.",
    ),
    (
        Counter,
        "stonecrop_s3_repeated_requests_total",
        &[],
        "Small writes that this node ran twice, because it could not confirm the credentials or bucket settings of the \
         first run. The client sees one request.",
    ),
    (
        Counter,
        "stonecrop_metadata_slow_reads_total",
        &[],
        "Reads of metadata pages that waited for a disk: they took at least 50 microseconds.",
    ),
    (
        Counter,
        "stonecrop_metadata_prefetches_total",
        &[],
        "Prefetch jobs. Each reads the metadata pages of one command, or of four keys of a flush. They run only while \
         writes wait for such pages.",
    ),
    (
        Counter,
        "stonecrop_slow_disk_bypasses_total",
        &[],
        "Stripe reads that used parity from the start, because a data shard is on a slow or distant disk.",
    ),
    (
        Counter,
        "stonecrop_latency_probes_total",
        &[],
        "Shard reads and writes that measured a slow or distant disk in the background.",
    ),
    (
        Counter,
        "stonecrop_hedged_reads_total",
        &[],
        "Hedged reads: additional shards of a stripe were read because some were slow.",
    ),
    (
        Counter,
        "stonecrop_hedges_denied_total",
        &[],
        "Hedged reads that were skipped because 10% of the reads had already been hedged.",
    ),
    (
        Counter,
        "stonecrop_hedged_writes_total",
        &[],
        "Hedged writes: shards were also sent to other disks because their own disks were slow.",
    ),
    (
        Counter,
        "stonecrop_write_hedges_denied_total",
        &[],
        "Hedged writes that were skipped because 10% of the writes had already been hedged.",
    ),
    (
        Counter,
        "stonecrop_shard_writes_failed_total",
        &[],
        "Shard writes that a disk did not accept. The shard was written to another disk, or is missing.",
    ),
];

const NODE_CALLS: &[Metric] = &[
    (Counter, "stonecrop_node_received_bytes_total", &[], "Bytes received from other nodes."),
    (Counter, "stonecrop_node_sent_bytes_total", &[], "Bytes sent to other nodes."),
    (
        Counter,
        "stonecrop_node_breaker_opened_total",
        &[],
        "Times that the circuit breaker opened because a node did not respond.",
    ),
    (
        Counter,
        "stonecrop_node_calls_spared_total",
        &[],
        "Shard calls that were not sent to a node because its circuit breaker was open.",
    ),
    (
        Counter,
        "stonecrop_node_calls_repeated_total",
        &[],
        "Shard reads that were retried because a connection to a node broke.",
    ),
];

const REPLICATION: &[Metric] = &[
    (
        Counter,
        "stonecrop_replication_sent_bytes_total",
        &[],
        "Object bytes that were read for sending to replication sites.",
    ),
    (
        Counter,
        "stonecrop_replication_failed_rounds_total",
        &[],
        "Replication rounds that did not transfer all changes.",
    ),
    (
        Counter,
        "stonecrop_replication_received_bytes_total",
        &[],
        "Object bytes that were fetched from sites in two-way replication.",
    ),
    (
        Counter,
        "stonecrop_replication_conflicts_total",
        &[],
        "Writes that lost a conflict with a write at another site in two-way replication.",
    ),
];

const PROCESS: &[Metric] = &[
    (Gauge, "process_start_time_seconds", &[], "Start time of the process, in Unix time."),
    (FractionalCounter, "process_cpu_seconds_total", &[], "CPU time that the process has used, in seconds."),
    (Gauge, "process_resident_memory_bytes", &[], "Resident memory of the process."),
    (Gauge, "process_threads", &[], "Number of threads of the process."),
    (Gauge, "process_open_fds", &[], "Number of open file descriptors, including sockets."),
    (Gauge, "process_max_fds", &[], "Maximum number of open file descriptors, including sockets."),
];

fn all() -> impl Iterator<Item = &'static Metric> {
    GROUPS.iter().flat_map(|(_, metrics)| *metrics)
}

/// Configures `builder` to export histograms with buckets, so that they can be aggregated across nodes.
pub(super) fn with_buckets(builder: PrometheusBuilder) -> PrometheusBuilder {
    all().filter(|(kind, ..)| *kind == Histogram).fold(builder, |builder, (_, name, ..)| {
        let matcher = Matcher::Full((*name).to_owned());
        builder.set_buckets_for_metric(matcher, &SECONDS).expect("the list of bucket bounds is not empty")
    })
}

/// Registers the help text of each metric with the current recorder.
pub(super) fn describe() {
    for (kind, name, _, help) in all() {
        match kind {
            Counter => metrics::describe_counter!(*name, *help),
            Gauge | FractionalCounter => metrics::describe_gauge!(*name, *help),
            Histogram | Summary => metrics::describe_histogram!(*name, *help),
        }
    }
}

/// Initializes the counters without labels to zero.
pub(super) fn begin() {
    for (_, name, ..) in all().filter(|(kind, _, labels, _)| *kind == Counter && labels.is_empty()) {
        metrics::counter!(*name).increment(0);
    }
}
