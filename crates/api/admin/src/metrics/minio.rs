//! The metrics that MinIO's dashboards query, under MinIO's names (`/minio/v2/metrics`).
//!
//! Metrics without an equivalent are omitted, so that a zero is not mistaken for a measurement: MinIO's replication,
//! tiering and scanner metrics. The entire cluster is reported as one pool with one erasure set.

use std::time::Duration;

use cluster::Health;
use env::ProcessUsage;

use super::exposition::{Sample, samples};
use super::gauges::number;
use super::observation::{DiskSpace, Holdings, Observation};

/// Sets the cluster-wide metrics of `/minio/v2/metrics/cluster`. That endpoint also serves the node's metrics.
pub(super) fn set_cluster(seen: &Observation) {
    let Observation { status, health_status, health, .. } = seen;
    let (online, offline) = seen.shard_disks;
    let is_served = u64::from(health_status.tolerance.reads.and(health_status.tolerance.writes).is_some());
    let (data, parity) = (u64::from(health.profile.data()), u64::from(health.profile.parity()));
    let write_quorum = data + parity.div_ceil(2);
    set("minio_cluster_health_status", "1 if enough disks are available to read and write", is_served);
    set("minio_cluster_drive_total", "Number of disks in the cluster", online + offline);
    set("minio_cluster_drive_online_total", "Number of disks in service", online);
    set("minio_cluster_drive_offline_total", "Number of disks out of service", offline);
    set("minio_cluster_write_quorum", "Number of disks required for a write", write_quorum);
    for (name, help, value) in [
        ("minio_cluster_health_erasure_set_status", "1 if enough disks are available to read and write", is_served),
        ("minio_cluster_health_erasure_set_online_drives", "Number of disks in service", online),
        ("minio_cluster_health_erasure_set_healing_drives", "Number of disks being filled", seen.disks_being_filled),
        ("minio_cluster_health_erasure_set_read_quorum", "Number of disks required for a read", data),
        ("minio_cluster_health_erasure_set_write_quorum", "Number of disks required for a write", write_quorum),
    ] {
        metrics::describe_gauge!(name, help);
        metrics::gauge!(name, "pool" => "0", "set" => "0").set(number(value));
    }
    if let Some((ended, _)) = status.audit {
        let since = Duration::try_from_secs_f64(seen.now - number(ended.0) / 1000.0).unwrap_or_default();
        let help = "Time since the last shard audit ended";
        set("minio_heal_time_last_activity_nano_seconds", help, nanoseconds(since));
    }
    let Some(holdings) = &seen.holdings else { return };
    let (usage, capacity, nodes) = (holdings.usage(), holdings.overview.capacity, holdings.nodes());
    set("minio_cluster_nodes_online_total", "Number of nodes that respond", nodes.0);
    set("minio_cluster_nodes_offline_total", "Number of nodes that do not respond", nodes.1);
    let total = capacity.used + capacity.available;
    set("minio_cluster_capacity_usable_total_bytes", "Used plus available space for objects", total);
    set("minio_cluster_capacity_usable_free_bytes", "Space available for objects", capacity.available);
    set("minio_cluster_bucket_total", "Number of buckets", holdings.buckets.len() as u64);
    set("minio_cluster_usage_object_total", "Number of objects", usage.objects);
    set("minio_cluster_usage_total_bytes", "Size of all object versions", usage.bytes);
    set_usage_age(seen, holdings);
}

/// Sets the metrics of `/minio/v2/metrics/node`: the node, its disks, and the request counters in `counted`.
pub(super) fn set_node(seen: &Observation, counted: &str) {
    set_machine((seen.node, &server(seen)), &seen.health, &seen.disks, seen.process.as_ref(), counted);
}

/// As [`set_node`], for a node of any role. Its `disks` are those that respond.
pub(super) fn set_machine(
    (node, server): (u64, &str),
    health: &Health,
    disks: &[DiskSpace],
    process: Option<&ProcessUsage>,
    counted: &str,
) {
    let own = health.disks.iter().filter(|disk| disk.node.0 == node);
    let (total, online) = (own.count() as u64, disks.len() as u64);
    let mut values = vec![
        ("minio_node_drive_total", "Number of disks of the node", total),
        ("minio_node_drive_online_total", "Number of disks of the node that respond", online),
        ("minio_node_drive_offline_total", "Number of offline disks of the node", total.saturating_sub(online)),
    ];
    if let Some(process) = process {
        let (started, cpu) = (process.started, process.cpu_seconds);
        set_of_server("minio_node_process_starttime_seconds", "Start time of the process", server, started);
        set_of_server("minio_node_process_cpu_total_seconds", "CPU time of the process", server, cpu);
        values.extend([
            ("minio_node_process_resident_memory_bytes", "Resident memory of the process", process.resident),
            ("minio_node_file_descriptor_open_total", "Number of open file descriptors", process.open_files),
            ("minio_node_file_descriptor_limit_total", "Limit of open file descriptors", process.open_files_max),
            ("minio_node_go_routine_total", "Number of threads of the process", process.threads),
            ("minio_node_io_rchar_bytes", "Bytes read", process.read_bytes),
            ("minio_node_io_wchar_bytes", "Bytes written", process.written_bytes),
            ("minio_node_syscall_read_total", "Number of read system calls", process.reads),
            ("minio_node_syscall_write_total", "Number of write system calls", process.writes),
        ]);
    }
    for (name, help, value) in values {
        set_of_server(name, help, server, number(value));
    }
    for disk in disks {
        for (name, help, value) in [
            ("minio_node_drive_total_bytes", "Size of the disk", disk.total),
            ("minio_node_drive_free_bytes", "Free space on the disk", disk.free),
            ("minio_node_drive_used_bytes", "Used space on the disk", disk.total.saturating_sub(disk.free)),
        ] {
            metrics::describe_gauge!(name, help);
            metrics::gauge!(name, "server" => server.to_owned(), "disk" => disk.path.clone()).set(number(value));
        }
    }
    samples(counted).for_each(|sample| count_request(&sample, server));
}

/// Adds one sample of Stonecrop's request metrics to the corresponding MinIO counters.
fn count_request(sample: &Sample<'_>, server: &str) {
    let add = |name: &'static str, help: &'static str, labels: &[(&'static str, String)]| {
        metrics::describe_counter!(name, help);
        metrics::counter!(name, labels).increment(whole(sample.value));
    };
    let of_server = [("server", server.to_owned())];
    let of_operation = [("api", sample.label("operation").to_lowercase()), ("server", server.to_owned())];
    match sample.name {
        "stonecrop_s3_received_bytes_total" => {
            add("minio_s3_traffic_received_bytes", "Bytes received from clients", &of_server);
        }
        "stonecrop_s3_sent_bytes_total" => {
            add("minio_s3_traffic_sent_bytes", "Bytes sent to clients", &of_server);
        }
        "stonecrop_node_received_bytes_total" => {
            add("minio_inter_node_traffic_received_bytes", "Bytes received from other nodes", &of_server);
        }
        "stonecrop_node_sent_bytes_total" => {
            add("minio_inter_node_traffic_sent_bytes", "Bytes sent to other nodes", &of_server);
        }
        "stonecrop_s3_requests_total" => {
            add("minio_s3_requests_total", "Number of requests", &of_operation);
            match sample.label("status").as_bytes().first() {
                Some(b'4') => add("minio_s3_requests_4xx_errors_total", "Requests with a 4xx status", &of_operation),
                Some(b'5') => add("minio_s3_requests_5xx_errors_total", "Requests with a 5xx status", &of_operation),
                _ => {}
            }
        }
        "stonecrop_s3_first_byte_seconds_bucket" => {
            let labels = [of_operation.as_slice(), &[("le", sample.label("le").to_owned())]].concat();
            add("minio_s3_ttfb_seconds_distribution", "Requests by time to first byte", &labels);
        }
        _ => {}
    }
}

/// Sets the metrics of `/minio/v2/metrics/bucket`. `counted` contains the request counters of the buckets.
pub(super) fn set_buckets(seen: &Observation, counted: &str) {
    if let Some(holdings) = &seen.holdings {
        set_usage_age(seen, holdings);
        for (bucket, usage) in &holdings.buckets {
            let quota = bucket.quota.and_then(|quota| quota.bytes);
            for (name, help, value) in [
                ("minio_bucket_usage_object_total", "Number of objects", Some(usage.objects)),
                ("minio_bucket_usage_total_bytes", "Size of all object versions", Some(usage.bytes)),
                ("minio_bucket_quota_total_bytes", "Size quota of the bucket", quota),
            ] {
                let Some(value) = value else { continue };
                metrics::describe_gauge!(name, help);
                metrics::gauge!(name, "bucket" => bucket.name.clone()).set(number(value));
            }
        }
    }
    samples(counted).for_each(|sample| count_bucket_request(&sample));
}

fn count_bucket_request(sample: &Sample<'_>) {
    let add = |name: &'static str, help: &'static str, label: Option<(&'static str, String)>| {
        metrics::describe_counter!(name, help);
        let labels: Vec<_> = [("bucket", sample.label("bucket").to_owned())].into_iter().chain(label).collect();
        metrics::counter!(name, &labels).increment(whole(sample.value));
    };
    let operation = || Some(("api", sample.label("operation").to_lowercase()));
    match sample.name {
        "stonecrop_bucket_received_bytes_total" => {
            add("minio_bucket_traffic_received_bytes", "Bytes received from clients", None);
        }
        "stonecrop_bucket_sent_bytes_total" => {
            add("minio_bucket_traffic_sent_bytes", "Bytes sent to clients", None);
        }
        "stonecrop_bucket_requests_total" => {
            add("minio_bucket_requests_total", "Number of requests", operation());
            match sample.label("status").as_bytes().first() {
                Some(b'4') => add("minio_bucket_requests_4xx_errors_total", "Requests with a 4xx status", operation()),
                Some(b'5') => add("minio_bucket_requests_5xx_errors_total", "Requests with a 5xx status", operation()),
                _ => {}
            }
        }
        "stonecrop_bucket_first_byte_seconds_bucket" => {
            let bound = Some(("le", sample.label("le").to_owned()));
            let help = "Requests by time to first byte";
            add("minio_bucket_requests_ttfb_seconds_distribution", help, bound);
        }
        _ => {}
    }
}

fn set_usage_age(seen: &Observation, holdings: &Holdings) {
    let age = nanoseconds(seen.at.saturating_sub(holdings.at));
    set("minio_usage_last_activity_nano_seconds", "Time since bucket usage was last computed", age);
}

/// Returns the value of the `server` label, in which MinIO identifies a node by its address.
fn server(seen: &Observation) -> String {
    let nodes = seen.holdings.as_ref().map(|holdings| &holdings.overview.nodes);
    let own = nodes.and_then(|nodes| nodes.iter().find(|node| node.id == seen.node));
    let address = own.map(|node| node.address.clone()).filter(|address| !address.is_empty());
    address.unwrap_or_else(|| format!("node{}", seen.node))
}

fn set(name: &'static str, help: &'static str, value: u64) {
    metrics::describe_gauge!(name, help);
    metrics::gauge!(name).set(number(value));
}

fn set_of_server(name: &'static str, help: &'static str, server: &str, value: f64) {
    metrics::describe_gauge!(name, help);
    metrics::gauge!(name, "server" => server.to_owned()).set(value);
}

fn nanoseconds(time: Duration) -> u64 {
    u64::try_from(time.as_nanos()).unwrap_or(u64::MAX)
}

#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "the value is a rendered integer counter")]
fn whole(value: f64) -> u64 {
    value as u64
}
