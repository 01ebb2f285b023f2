//! [`Recorders`]: separate recorders for public metrics and for metrics that contain bucket names.

use std::time::Duration;

use metrics::{Counter, Gauge, Histogram, Key, KeyName, Metadata, Recorder, SharedString, Unit};
use metrics_exporter_prometheus::{PrometheusBuilder, PrometheusHandle, PrometheusRecorder};
use metrics_util::MetricKindMask;

use super::catalogue;

/// The label that contains a bucket name. Metrics with this label are served only to authorized clients.
pub(super) const NAME: &str = "bucket";

/// The time for which the metrics of an idle bucket are kept. The number of bucket names over time is unbounded.
const IDLE_MAX: Duration = Duration::from_secs(24 * 3600);

/// Receives the metrics that all crates record through the `metrics` facade.
pub(super) struct Recorders {
    open: PrometheusRecorder,
    named: PrometheusRecorder,
}

impl Recorders {
    pub(super) fn new() -> Self {
        let builder = || catalogue::with_buckets(PrometheusBuilder::new());
        let named = builder().idle_timeout(MetricKindMask::ALL, Some(IDLE_MAX)).build_recorder();
        Self { open: builder().build_recorder(), named }
    }

    /// Returns the handles that render the public metrics and the metrics with bucket names.
    pub(super) fn handles(&self) -> (PrometheusHandle, PrometheusHandle) {
        (self.open.handle(), self.named.handle())
    }

    fn for_key(&self, key: &Key) -> &PrometheusRecorder {
        if key.labels().any(|label| label.key() == NAME) { &self.named } else { &self.open }
    }
}

impl Recorder for Recorders {
    fn describe_counter(&self, name: KeyName, unit: Option<Unit>, description: SharedString) {
        self.open.describe_counter(name.clone(), unit, description.clone());
        self.named.describe_counter(name, unit, description);
    }

    fn describe_gauge(&self, name: KeyName, unit: Option<Unit>, description: SharedString) {
        self.open.describe_gauge(name.clone(), unit, description.clone());
        self.named.describe_gauge(name, unit, description);
    }

    fn describe_histogram(&self, name: KeyName, unit: Option<Unit>, description: SharedString) {
        self.open.describe_histogram(name.clone(), unit, description.clone());
        self.named.describe_histogram(name, unit, description);
    }

    fn register_counter(&self, key: &Key, metadata: &Metadata<'_>) -> Counter {
        self.for_key(key).register_counter(key, metadata)
    }

    fn register_gauge(&self, key: &Key, metadata: &Metadata<'_>) -> Gauge {
        self.for_key(key).register_gauge(key, metadata)
    }

    fn register_histogram(&self, key: &Key, metadata: &Metadata<'_>) -> Histogram {
        self.for_key(key).register_histogram(key, metadata)
    }
}

/// Renders only the metrics that `measure` sets. It uses a new recorder, so that stale series disappear.
pub(super) fn text_of(describe: impl FnOnce(), measure: impl FnOnce()) -> String {
    let recorder = PrometheusBuilder::new().build_recorder();
    metrics::with_local_recorder(&recorder, || {
        describe();
        measure();
    });
    recorder.handle().render()
}
