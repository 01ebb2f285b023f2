//! [`Failures`]: the versions that have failed in a pass, as far as the pair's document can hold them.

use replication_client::REASON_LENGTH_MAX;
use replication_wire::message;

use super::Undelivered;
use super::buckets::Buckets;

/// Most bytes that the failed versions of a pass which ends take in the pair's document.
const FAILED_SIZE_MAX: usize = 1 << 20;

/// The versions that have failed in a pass.
pub(super) struct Failures {
    pub(super) count: usize,
    /// As many as fit into the pair's document, and at least the first.
    pub(super) listed: Vec<Undelivered>,
    size: usize,
    count_max: usize,
}

impl Failures {
    pub(super) fn new(buckets: &Buckets<'_>) -> Self {
        Self { count: 0, listed: Vec::new(), size: 0, count_max: buckets.sites.pair_failures_max }
    }

    /// Whether the pair's document can hold them all.
    pub(super) fn fit(&self) -> bool {
        self.count <= self.count_max && self.size <= FAILED_SIZE_MAX
    }

    pub(super) fn add(&mut self, mut version: Undelivered) {
        version.reason = version.reason.chars().take(REASON_LENGTH_MAX).collect();
        self.count += 1;
        self.size += message::encode(&version).len();
        if self.fit() || self.listed.is_empty() {
            self.listed.push(version);
        }
    }

    /// The key and the reason of the first one.
    pub(super) fn first(self) -> (String, String) {
        let first = self.listed.into_iter().next().expect("the first failure is always listed");
        (first.name.key, first.reason)
    }
}
