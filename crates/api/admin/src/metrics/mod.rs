//! Metrics in the Prometheus text format.
//!
//! All crates record metrics through the `metrics` facade, and [`Metrics`] holds the values (`recorder`). `catalogue`
//! describes each metric. The current state is sampled at scrape time (`observation`) and exported under Stonecrop's
//! names (`gauges`) or MinIO's names (`minio`). `routes` serves the endpoints, and `reader` controls access to bucket
//! names and access key IDs.

mod catalogue;
mod classes;
mod deliveries;
mod exposition;
mod gauges;
mod history;
mod keys;
mod minio;
mod observation;
mod reader;
mod recorder;
#[cfg(test)]
mod reference_tests;
mod routes;
mod tables;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use env::FileCounts;
use metrics_exporter_prometheus::PrometheusHandle;

pub use history::History;
pub(crate) use reader::metrics_token;
use recorder::Recorders;
pub use routes::{MetricsAccess, admin_routes, minio_routes, storage_metrics};

/// The number of calls to [`Metrics::sum_up`] between removals of the metrics of idle buckets.
const SUMS_BETWEEN_REMOVALS: u64 = 1000;

/// Collects the metrics that all crates record through the `metrics` facade, and the file system counters.
#[derive(Clone)]
pub struct Metrics {
    open: PrometheusHandle,
    /// The metrics that have a bucket label.
    named: PrometheusHandle,
    files: Arc<FileCounts>,
    sums: Arc<AtomicU64>,
}

impl Metrics {
    /// Installs the global metrics recorder. Values recorded earlier are lost, except the file system counters in
    /// `files`.
    ///
    /// # Panics
    ///
    /// Panics if the process already has a recorder.
    pub fn install(files: Arc<FileCounts>) -> Self {
        let recorders = Recorders::new();
        let (open, named) = recorders.handles();
        metrics::set_global_recorder(recorders).expect("the recorder is installed only once per process");
        catalogue::describe();
        catalogue::begin();
        Self { open, named, files, sums: Arc::default() }
    }

    /// Creates metrics that record nothing, for a store that no client uses.
    pub fn detached() -> Self {
        let (open, named) = Recorders::new().handles();
        Self { open, named, files: Arc::default(), sums: Arc::default() }
    }

    /// Aggregates the metric samples recorded since the last call. Call it periodically, because every sample uses
    /// memory until then.
    pub fn sum_up(&self) {
        self.open.run_upkeep();
        self.named.run_upkeep();
        if self.sums.fetch_add(1, Ordering::Relaxed).is_multiple_of(SUMS_BETWEEN_REMOVALS) {
            // Render and discard the result, because the metrics of idle buckets are removed only during rendering.
            drop(self.named.render());
        }
    }

    /// Renders the recorded metrics, except those of individual buckets.
    pub fn render(&self) -> String {
        metrics::counter!("stonecrop_fsyncs_total").absolute(self.files.syncs());
        metrics::counter!("stonecrop_written_bytes_total").absolute(self.files.bytes_written());
        self.open.run_upkeep();
        self.open.render()
    }

    /// Renders the recorded metrics of individual buckets.
    pub(crate) fn render_buckets(&self) -> String {
        self.named.run_upkeep();
        self.named.render()
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use env::{CountedFiles, Files, OpenMode, SimFiles};

    use super::*;

    /// All checks of the metrics recorder are in this one test, because a process has only one recorder.
    #[test]
    fn what_is_counted_is_described_and_names_of_buckets_are_apart() {
        let files = CountedFiles::new(Arc::new(SimFiles::new(1)));
        let metrics = Metrics::install(files.counts());
        let file = files.open(Path::new("/file"), OpenMode::CreateNew).unwrap();
        file.write_all_at(&[b"abc"], 0).unwrap();
        file.sync_data().unwrap();
        metrics::counter!("stonecrop_bucket_requests_total", "bucket" => "photos").increment(2);
        metrics::histogram!("stonecrop_s3_request_duration_seconds", "operation" => "GetObject").record(0.003);
        let text = metrics.render();
        for line in [
            "stonecrop_fsyncs_total 1",
            "stonecrop_written_bytes_total 3",
            "stonecrop_degraded_reads_total 0",
            "# TYPE stonecrop_s3_request_duration_seconds histogram",
            "stonecrop_s3_request_duration_seconds_bucket{operation=\"GetObject\",le=\"0.0025\"} 0",
            "stonecrop_s3_request_duration_seconds_bucket{operation=\"GetObject\",le=\"0.005\"} 1",
        ] {
            assert!(text.lines().any(|found| found == line), "{line} is not in {text}");
        }
        assert!(text.contains("# HELP stonecrop_fsyncs_total "), "{text}");
        assert!(!text.contains("photos"), "{text}");
        assert!(metrics.render_buckets().contains("stonecrop_bucket_requests_total{bucket=\"photos\"} 2\n"));
    }
}
