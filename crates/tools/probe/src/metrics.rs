//! The counts of a probe, and their Prometheus text format.

use std::cell::Cell;
use std::time::Duration;

use crate::node::Node;
use crate::round::Workload;
use crate::{Anomaly, NodeSummary};

/// The operations of a round. Their series exist from the start, so that `increase` sees the first failure.
pub(crate) const OPERATIONS: [&str; 6] =
    ["GetObject", "HeadObject", "ListObjectsV2", "PutObject", "DeleteObject", "GetBucketTagging"];

/// The upper bounds of the latency histogram, in seconds.
const BOUNDS: [f64; 13] = [0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0];

/// The counts of one operation on one node.
#[derive(Default)]
pub(crate) struct OperationMetrics {
    pub(crate) failures: u64,
    successes: u64,
    latency_sum: Duration,
    /// The number of successes within each bound.
    within: [u64; BOUNDS.len()],
}

impl OperationMetrics {
    pub(crate) fn has_only_failed(&self) -> bool {
        0 < self.failures && self.successes == 0
    }

    pub(crate) fn record_success(&mut self, latency: Duration) {
        self.successes += 1;
        self.latency_sum += latency;
        for (count, bound) in self.within.iter_mut().zip(BOUNDS) {
            *count += u64::from(latency.as_secs_f64() <= bound);
        }
    }
}

/// The counts of one node.
#[derive(Default)]
pub(crate) struct NodeMetrics {
    pub(crate) violations: [u64; Anomaly::ALL.len()],
    /// For each kind of read, whether it has returned an object.
    pub(crate) has_read: [bool; 3],
    /// One entry for each of [`OPERATIONS`], and one for all others.
    operations: [OperationMetrics; OPERATIONS.len() + 1],
}

impl NodeMetrics {
    pub(crate) fn operation(&mut self, name: &str) -> &mut OperationMetrics {
        &mut self.operations[OPERATIONS.iter().position(|known| *known == name).unwrap_or(OPERATIONS.len())]
    }

    pub(crate) fn summary(&self, url: &str) -> NodeSummary {
        let (mut successes, mut failures, mut latency_sum) = (0, 0, Duration::ZERO);
        for operation in &self.operations {
            successes += operation.successes;
            failures += operation.failures;
            latency_sum += operation.latency_sum;
        }
        let latency_mean = (0 < successes).then(|| latency_sum.div_f64(successes as f64));
        let violations = self.violations.iter().sum();
        NodeSummary { url: url.to_owned(), requests: successes + failures, failures, violations, latency_mean }
    }
}

/// The text of one metric family.
struct Family {
    name: String,
    text: String,
}

impl Family {
    fn new(name: &str, kind: &str, help: &str) -> Self {
        let name = format!("stonecrop_probe_{name}");
        Self { text: format!("# HELP {name} {help}\n# TYPE {name} {kind}\n"), name }
    }

    fn add(&mut self, suffix: &str, labels: &str, value: &dyn std::fmt::Display) {
        self.text += &format!("{}{suffix}{{{labels}}} {value}\n", self.name);
    }
}

/// Renders the metrics page. A valid URL contains no character that a label must escape.
pub(crate) fn render(nodes: &[Node<'_>], round_counts: &[Cell<u64>; 4]) -> String {
    let mut rounds = Family::new("rounds_total", "counter", "Rounds in which a write was acknowledged and then read.");
    let mut up = Family::new("node_up", "gauge", "1 if the node responds and takes part in rounds.");
    let mut violations = Family::new("violations_total", "counter", "Responses that contradict earlier responses.");
    let mut requests = Family::new("requests_total", "counter", "Requests, by outcome.");
    let mut latency = Family::new("request_duration_seconds", "histogram", "Duration of successful requests.");
    for (workload, count) in Workload::ALL.iter().zip(round_counts) {
        rounds.add("", &format!("workload=\"{}\"", workload.name()), &count.get());
    }
    for node in nodes {
        let (labels, metrics) = (format!("node=\"{}\"", node.url), node.metrics.borrow());
        up.add("", &labels, &u8::from(node.is_up.get()));
        for anomaly in Anomaly::ALL {
            violations.add("", &format!("{labels},kind=\"{}\"", anomaly.name()), &metrics.violations[anomaly as usize]);
        }
        for (index, operation) in metrics.operations.iter().enumerate() {
            let labels = format!("{labels},operation=\"{}\"", OPERATIONS.get(index).unwrap_or(&"other"));
            requests.add("", &format!("{labels},outcome=\"ok\""), &operation.successes);
            requests.add("", &format!("{labels},outcome=\"failed\""), &operation.failures);
            for (bound, count) in BOUNDS.iter().zip(&operation.within) {
                latency.add("_bucket", &format!("{labels},le=\"{bound}\""), count);
            }
            latency.add("_bucket", &format!("{labels},le=\"+Inf\""), &operation.successes);
            latency.add("_sum", &labels, &operation.latency_sum.as_secs_f64());
            latency.add("_count", &labels, &operation.successes);
        }
    }
    [rounds.text, up.text, violations.text, requests.text, latency.text].concat()
}
