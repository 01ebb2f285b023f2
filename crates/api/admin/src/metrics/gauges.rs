//! The current state of the node and the cluster, as gauges with Stonecrop's metric names.

use cluster::{Losses, Role};
use env::ProcessUsage;
use store::Status;

use super::classes;
use super::observation::{DiskSpace, Holdings, Observation};

/// Sets the gauges of the node and the cluster. They contain no bucket names.
pub(super) fn set_all(seen: &Observation) {
    let Observation { status, health_status, .. } = seen;
    set_node(seen.role, health_status.is_ready(), status);
    set("stonecrop_verdict", health_status.state as u64);
    set("stonecrop_warnings", health_status.warnings.len() as u64);
    set("stonecrop_writable", u64::from(health_status.tolerance.writes.is_some()));
    set("stonecrop_tolerance_known", u64::from(health_status.is_tolerance_known));
    set("stonecrop_redundant_volumes", u64::from(health_status.has_redundant_volumes));
    let Losses { disks, nodes, racks } = health_status.tolerance.reads.unwrap_or_default();
    set("stonecrop_disks_may_fail", disks as u64);
    set("stonecrop_nodes_may_fail", nodes as u64);
    set("stonecrop_racks_may_fail", racks as u64);
    let Losses { disks, nodes, .. } = health_status.tolerance.writes.unwrap_or_default();
    set("stonecrop_write_disks_may_fail", disks as u64);
    set("stonecrop_write_nodes_may_fail", nodes as u64);
    set("stonecrop_disks_in_service", status.disks_in_service as u64);
    set("stonecrop_disks_out_of_service", status.disks_out_of_service as u64);
    set("stonecrop_slots_waiting_for_shards", status.open_slots as u64);
    if let Some(metadata) = seen.metadata {
        set("stonecrop_metadata_bytes", metadata.stored_bytes);
        set("stonecrop_metadata_free_bytes", metadata.spare_bytes.unwrap_or(0));
    }
    if let Some(bundles) = &seen.bundles {
        let states =
            [("packed", bundles.packed_bytes), ("waiting", bundles.waiting_bytes), ("dead", bundles.dead_bytes)];
        for (state, bytes) in states {
            metrics::gauge!("stonecrop_small_object_bytes", "state" => state).set(number(bytes));
        }
    }
    if let Some(holdings) = &seen.holdings {
        let usage = holdings.usage();
        set("stonecrop_capacity_used_bytes", holdings.overview.capacity.used);
        set("stonecrop_capacity_available_bytes", holdings.overview.capacity.available);
        let (up, down) = holdings.nodes();
        set("stonecrop_nodes_in_service", up);
        set("stonecrop_nodes_out_of_service", down);
        set("stonecrop_buckets", holdings.buckets.len() as u64);
        set("stonecrop_objects", usage.objects);
        set("stonecrop_object_bytes", usage.bytes);
        set("stonecrop_incomplete_uploads", usage.uploads.count);
        set("stonecrop_incomplete_upload_bytes", usage.uploads.bytes);
        holdings.rewrite.iter().for_each(classes::set_gauges);
    }
    set_disks(&seen.disks);
    set_process(seen.process.as_ref());
    set_jobs(&seen.jobs);
}

/// Sets the gauges that describe a node of any role.
pub(super) fn set_node(role: Role, is_ready: bool, status: &Status) {
    metrics::gauge!("stonecrop_build_info", "version" => env!("CARGO_PKG_VERSION")).set(1.0);
    metrics::gauge!("stonecrop_node_role", "role" => role.name()).set(1.0);
    set("stonecrop_ready", u64::from(is_ready));
    set("stonecrop_shards_damaged", status.damaged_shards);
    set("stonecrop_body_memory_used_bytes", status.memory_used as u64);
}

/// Sets the gauges of this node's jobs. Their label is not `job`, because Prometheus reserves that name.
pub(super) fn set_jobs(jobs: &[jobs::JobStatus]) {
    for job in jobs {
        metrics::gauge!("stonecrop_job_failing", "name" => job.name).set(u8::from(job.is_failing));
        if let Some(time) = job.last_success {
            metrics::gauge!("stonecrop_job_last_success_seconds", "name" => job.name).set(number(time.0 / 1000));
        }
    }
}

pub(super) fn set_disks(disks: &[DiskSpace]) {
    for disk in disks {
        let labels = [("disk", disk.id.clone()), ("path", disk.path.clone())];
        metrics::gauge!("stonecrop_disk_size_bytes", &labels).set(number(disk.total));
        metrics::gauge!("stonecrop_disk_free_bytes", &labels).set(number(disk.free));
        metrics::gauge!("stonecrop_disk_shard_bytes", &labels).set(number(disk.shards));
        metrics::gauge!("stonecrop_disk_live_bytes", &labels).set(number(disk.usage.live));
        metrics::gauge!("stonecrop_disk_reclaimable_bytes", &labels).set(number(disk.usage.reclaimable));
        metrics::gauge!("stonecrop_disk_spared_bytes", &labels).set(number(disk.usage.spared));
    }
}

/// Sets the process metrics, under the names that the Prometheus client libraries use.
pub(super) fn set_process(process: Option<&ProcessUsage>) {
    let Some(process) = process else { return };
    metrics::gauge!("process_start_time_seconds").set(process.started);
    metrics::gauge!("process_cpu_seconds_total").set(process.cpu_seconds);
    set("process_resident_memory_bytes", process.resident);
    set("process_threads", process.threads);
    set("process_open_fds", process.open_files);
    set("process_max_fds", process.open_files_max);
}

/// Sets the usage and quota gauges of each bucket.
pub(super) fn set_buckets(holdings: &Holdings) {
    for (bucket, usage) in &holdings.buckets {
        let labels = [("bucket", bucket.name.clone())];
        metrics::gauge!("stonecrop_bucket_objects", &labels).set(number(usage.objects));
        metrics::gauge!("stonecrop_bucket_bytes", &labels).set(number(usage.bytes));
        metrics::gauge!("stonecrop_bucket_incomplete_uploads", &labels).set(number(usage.uploads.count));
        metrics::gauge!("stonecrop_bucket_incomplete_upload_bytes", &labels).set(number(usage.uploads.bytes));
        let quota = bucket.quota.unwrap_or_default();
        if let Some(bytes) = quota.bytes {
            metrics::gauge!("stonecrop_bucket_quota_bytes", &labels).set(number(bytes));
        }
        if let Some(objects) = quota.objects {
            metrics::gauge!("stonecrop_bucket_quota_objects", &labels).set(number(objects));
        }
    }
}

pub(super) fn set(name: &'static str, value: u64) {
    metrics::gauge!(name).set(number(value));
}

#[expect(clippy::cast_precision_loss, reason = "exact up to 2^53")]
pub(super) fn number(value: u64) -> f64 {
    value as f64
}
