//! The metrics of table catalogs.

use super::catalogue::Kind::{Counter, Gauge};
use super::catalogue::Metric;

pub(super) const TABLES: &[Metric] = &[
    (Counter, "stonecrop_catalog_retries_total", &[], "Catalog attempts that a concurrent change has invalidated."),
    (Counter, "stonecrop_catalog_purged_files_total", &[], "Files of dropped tables that purges have deleted."),
    (Counter, "stonecrop_catalog_expired_snapshots_total", &[], "Iceberg snapshots that maintenance has expired."),
    (Counter, "stonecrop_catalog_swept_files_total", &[], "Orphan files that table maintenance has deleted."),
    (Counter, "stonecrop_catalog_swept_bytes_total", &[], "Total size of the deleted orphan files."),
    (
        Counter,
        "stonecrop_catalog_maintenance_runs_total",
        &["outcome"],
        "Finished runs of table maintenance: `succeeded`, or `failed` for at least one table.",
    ),
    (
        Gauge,
        "stonecrop_catalog_maintenance_failing_buckets",
        &[],
        "Buckets whose table maintenance is on and has failed in its last run, or cannot run. 0 except on the leader.",
    ),
    (
        Counter,
        "stonecrop_metadata_table_updates_total",
        &["table", "outcome"],
        "Updates of `journal` and `inventory` tables that have `succeeded` or `failed`, including those without changes.",
    ),
    (
        Gauge,
        "stonecrop_metadata_tables_failing",
        &["table"],
        "Metadata tables with the status `FAILED`. 0 except on the leader.",
    ),
];
