//! [`Failures`]: the versions that failed in a pass of two-way replication, as many as the pair's stored state can
//! hold.

use replication_client::REASON_LENGTH_MAX;
use replication_wire::message;

use super::Undelivered;
use super::buckets::Buckets;

/// Maximum encoded size, in bytes, of a completed replication pass's failed versions in the pair's stored state.
const FAILED_SIZE_MAX: usize = 1 << 20;

/// The versions that have failed in a pass of two-way replication.
pub(super) struct Failures {
    pub(super) count: usize,
    /// The failed versions that fit into the stored state of the pair. The first one is always included.
    pub(super) listed: Vec<Undelivered>,
    size: usize,
    count_max: usize,
}

impl Failures {
    pub(super) fn new(buckets: &Buckets<'_>) -> Self {
        Self { count: 0, listed: Vec::new(), size: 0, count_max: buckets.sites.pair_failures_max }
    }

    /// Returns whether all failed versions fit into the stored state of the pair.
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

    /// Returns the key and the reason of the first failure.
    pub(super) fn first(self) -> (String, String) {
        let first = self.listed.into_iter().next().expect("the first failure is always listed");
        (first.name.key, first.reason)
    }
}
