//! Every metric of the server: its kind, and what it says.

use metrics_exporter_prometheus::{Matcher, PrometheusBuilder};

/// What a metric counts or measures.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    /// Only rises. It is there from the start, so that its first rise is seen.
    Counter,
    /// One for each value of its labels, from the first time on.
    CounterBy,
    /// Rises and falls.
    Gauge,
    /// Times in buckets, which may be added up over nodes.
    Histogram,
    /// Times as quantiles of one node.
    Summary,
}

use Kind::{Counter, CounterBy, Gauge, Histogram, Summary};

/// Upper bounds of the buckets of times, in seconds: small objects take one or two milliseconds, large ones a minute.
const SECONDS: [f64; 14] = [0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 15.0, 60.0];

const ALL: &[(Kind, &str, &str)] = &[
    (Gauge, "stonecrop_build_info", "1, with the release as a label"),
    (Counter, "stonecrop_replication_sent_bytes_total", "Bytes of objects that were read to be sent to sites"),
    (Counter, "stonecrop_replication_received_bytes_total", "Bytes of objects that were fetched from sites"),
    (Counter, "stonecrop_replication_conflicts_total", "Writes that have lost against one at another site"),
    (Counter, "stonecrop_replication_failed_rounds_total", "Rounds of replication in which not everything has arrived"),
    (
        Gauge,
        "stonecrop_verdict",
        "How the cluster stands: 0 healthy, 1 degraded, 2 at risk, 3 writes fail, 4 unavailable, 5 lost",
    ),
    (
        Gauge,
        "stonecrop_disks_may_fail",
        "Disks that may still be lost, whichever they are, while all objects can be read",
    ),
    (
        Gauge,
        "stonecrop_nodes_may_fail",
        "Nodes that may still be lost, whichever they are, while all objects can be read",
    ),
    (
        Gauge,
        "stonecrop_racks_may_fail",
        "Racks that may still be lost, whichever they are, while all objects can be read",
    ),
    (Gauge, "stonecrop_write_disks_may_fail", "Disks that may still be lost while large objects can be written"),
    (Gauge, "stonecrop_write_nodes_may_fail", "Nodes that may still be lost while large objects can be written"),
    (Gauge, "stonecrop_warnings", "Warnings of the status: failing replication or notifications, and overdue backups"),
    (Gauge, "stonecrop_ready", "1 when clients can be sent here"),
    (Gauge, "stonecrop_writable", "1 when objects over 16 KiB are taken"),
    (Gauge, "stonecrop_capacity_used_bytes", "Bytes of objects that the cluster holds, without parity"),
    (Gauge, "stonecrop_capacity_available_bytes", "Bytes of objects that still fit into the cluster"),
    (Gauge, "stonecrop_buckets", "Buckets of the cluster"),
    (Gauge, "stonecrop_objects", "Objects of the cluster, each key once"),
    (Gauge, "stonecrop_object_bytes", "Bytes of all versions of the objects of the cluster"),
    (Gauge, "stonecrop_disk_size_bytes", "Size of the file system that a disk of this node is on"),
    (Gauge, "stonecrop_disk_free_bytes", "What is free on it"),
    (Gauge, "stonecrop_disk_shard_bytes", "What the shards on a disk of this node take"),
    (Gauge, "stonecrop_certificate_expires_seconds", "When the first certificate of clients expires, since 1970"),
    (Gauge, "stonecrop_clock_offset_seconds", "How far the clock of this node is ahead of that of most nodes"),
    (Gauge, "stonecrop_clock_unproven_seconds", "How much of the time nothing has confirmed yet"),
    (CounterBy, "stonecrop_s3_requests_total", "Requests by operation and status"),
    (Gauge, "stonecrop_s3_requests_in_progress", "Requests that are being answered"),
    (Histogram, "stonecrop_s3_request_duration_seconds", "From the head of a request to the last byte of its answer"),
    (Histogram, "stonecrop_s3_first_byte_seconds", "From the last byte of a request to the first one of its answer"),
    (Summary, "stonecrop_s3_request_seconds", "Quantiles of stonecrop_s3_request_duration_seconds on this node"),
    (Counter, "stonecrop_s3_received_bytes_total", "Bytes of bodies that clients have sent"),
    (Counter, "stonecrop_s3_sent_bytes_total", "Bytes of bodies that clients were sent"),
    (Gauge, "stonecrop_bucket_objects", "Objects of a bucket, each key once"),
    (Gauge, "stonecrop_bucket_bytes", "Bytes of all versions of the objects of a bucket"),
    (Gauge, "stonecrop_bucket_quota_bytes", "Bytes that a bucket may hold, if that is limited"),
    (Gauge, "stonecrop_bucket_quota_objects", "Objects that a bucket may hold, if that is limited"),
    (CounterBy, "stonecrop_bucket_requests_total", "Requests for a bucket by operation and status"),
    (CounterBy, "stonecrop_bucket_received_bytes_total", "Bytes of bodies that clients have sent to a bucket"),
    (CounterBy, "stonecrop_bucket_sent_bytes_total", "Bytes of bodies that clients were sent from a bucket"),
    (Histogram, "stonecrop_bucket_first_byte_seconds", "stonecrop_s3_first_byte_seconds of one bucket"),
    (Gauge, "stonecrop_body_memory_used_bytes", "Memory that bodies in flight hold"),
    (Counter, "stonecrop_upload_bytes_parked_total", "Bytes of slow uploads that waited on the disks"),
    (Counter, "stonecrop_downloads_reread_total", "Downloads read again for clients that had paused"),
    (Counter, "stonecrop_fsyncs_total", "Syncs of files"),
    (Counter, "stonecrop_written_bytes_total", "Bytes written to files"),
    (Counter, "stonecrop_commands_proposed_total", "Changes of the metadata that this node has proposed"),
    (Gauge, "stonecrop_nodes_in_service", "Nodes of the cluster that answer"),
    (Gauge, "stonecrop_nodes_out_of_service", "Nodes of the cluster that do not answer"),
    (Gauge, "stonecrop_disks_in_service", "Disks of the cluster that take part"),
    (Gauge, "stonecrop_disks_out_of_service", "Disks of the cluster that do not answer"),
    (Gauge, "stonecrop_slots_waiting_for_shards", "Places in groups whose new disk is still being filled"),
    (Gauge, "stonecrop_stripes_waiting_for_repair", "Stripes known to lack shards"),
    (Gauge, "stonecrop_shards_lost", "Shards that the last census did not find"),
    (Gauge, "stonecrop_shards_unknown", "Shards on disks that did not answer the last census"),
    (Gauge, "stonecrop_census_completed_seconds", "When the last census ended, since 1970"),
    (Gauge, "stonecrop_shards_damaged", "Shards known to be damaged and not replaced yet"),
    (Counter, "stonecrop_shards_repaired_total", "Shards written anew"),
    (Counter, "stonecrop_scrub_findings_total", "Damaged places that scrubs have found"),
    (Gauge, "stonecrop_scrub_completed_seconds", "When the last scrub of a disk ended, since 1970"),
    (Counter, "stonecrop_degraded_reads_total", "Stripes that could be read with parity only"),
    (Counter, "stonecrop_faulty_shards_read_total", "Shards that reads found missing or damaged"),
    (Counter, "stonecrop_heal_requests_dropped_total", "Repairs that a full queue did not take: they are found again"),
    (Counter, "stonecrop_discards_deferred_total", "Deletions that a full queue did not take: they are found again"),
    (Counter, "stonecrop_retired_segments_freed_total", "Bodies of overwritten and deleted objects that were freed"),
    (Counter, "stonecrop_orphaned_shards_deleted_total", "Shards of failed writes that were deleted"),
    (Counter, "stonecrop_unnamed_writes_retired_total", "Bodies that only deleted snapshots had"),
    (CounterBy, "stonecrop_bucket_log_lines_total", "Lines of access logs by outcome"),
    (Counter, "stonecrop_bucket_log_failures_total", "Deliveries of access logs that failed"),
    (CounterBy, "stonecrop_inventory_reports_total", "Inventory reports by outcome"),
    (CounterBy, "stonecrop_audit_events_total", "Audit events by outcome"),
    (Gauge, "stonecrop_audit_queue_bytes", "Bytes of audit events that wait on disk for the webhook"),
    (CounterBy, "stonecrop_notify_delivered_total", "Events that a notification target has confirmed"),
    (CounterBy, "stonecrop_notify_failures_total", "Attempts to deliver to a notification target that failed"),
    (Gauge, "stonecrop_notify_waiting_events", "Events that wait for a notification target"),
    (Gauge, "stonecrop_notify_lag_seconds", "Age of the oldest event that waits for a notification target"),
    (CounterBy, "stonecrop_trace_spans_total", "OpenTelemetry spans by outcome"),
    (Counter, "stonecrop_lifecycle_expirations_total", "What lifecycle rules looked at because it was due"),
    (Counter, "stonecrop_hedged_reads_total", "Times further shards were read because some were slow"),
    (Counter, "stonecrop_hedges_denied_total", "Times they were not, because a tenth of the reads had been hedged"),
    (Counter, "stonecrop_hedged_writes_total", "Shards sent to other disks as well because theirs were slow"),
    (Counter, "stonecrop_write_hedges_denied_total", "Times they were not, because a tenth had been"),
    (Counter, "stonecrop_shard_writes_failed_total", "Shards that a disk did not take"),
    (Counter, "stonecrop_node_received_bytes_total", "Bytes that other nodes have sent to this one"),
    (Counter, "stonecrop_node_sent_bytes_total", "Bytes that this node has sent to others"),
    (Counter, "stonecrop_node_breaker_opened_total", "Times a node was taken for dead because it did not answer"),
    (Counter, "stonecrop_node_calls_spared_total", "Calls that a node taken for dead was not sent"),
    (Counter, "stonecrop_node_calls_repeated_total", "Reads of shards asked again because a connection broke"),
    (Counter, "stonecrop_metadata_reads_total", "Reads of metadata that must see everything acknowledged before"),
    (Gauge, "process_start_time_seconds", "When the process began, since 1970"),
    (Gauge, "process_cpu_seconds_total", "Seconds of processors that the process has used"),
    (Gauge, "process_resident_memory_bytes", "Memory that the process holds"),
    (Gauge, "process_threads", "Threads of the process"),
    (Gauge, "process_open_fds", "Files and sockets that the process has open"),
    (Gauge, "process_max_fds", "Files and sockets that the process may have open"),
];

/// Has `builder` keep as buckets what may be added up over nodes.
pub(super) fn with_buckets(builder: PrometheusBuilder) -> PrometheusBuilder {
    ALL.iter().filter(|(kind, ..)| *kind == Histogram).fold(builder, |builder, (_, name, _)| {
        let matcher = Matcher::Full((*name).to_owned());
        builder.set_buckets_for_metric(matcher, &SECONDS).expect("there are buckets")
    })
}

/// Tells the current recorder what each metric says.
pub(super) fn describe() {
    for (kind, name, help) in ALL {
        match kind {
            Counter | CounterBy => metrics::describe_counter!(*name, *help),
            Gauge => metrics::describe_gauge!(*name, *help),
            Histogram | Summary => metrics::describe_histogram!(*name, *help),
        }
    }
}

/// Begins the counters that have no labels, at zero.
pub(super) fn begin() {
    for (_, name, _) in ALL.iter().filter(|(kind, ..)| *kind == Counter) {
        metrics::counter!(*name).increment(0);
    }
}
