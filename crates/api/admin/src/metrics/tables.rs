//! The metrics of table catalogs.

use super::catalogue::Kind::Counter;
use super::catalogue::Metric;

pub(super) const TABLES: &[Metric] = &[
    (Counter, "stonecrop_catalog_retries_total", &[], "Catalog attempts that a concurrent change has invalidated."),
    (Counter, "stonecrop_catalog_purged_files_total", &[], "Files of dropped tables that purges have deleted."),
];
