//! Selects the busiest and the throttled access keys, so that reports and metrics have a bounded size.

use admission::{KeyUsage, Usage};

/// The number of keys per figure that the admin API and the metrics show.
pub(crate) const SHOWN_MAX: usize = 10;

/// The number of keys per figure that a node sends to another. It exceeds [`SHOWN_MAX`], because a key that leads in
/// the cluster need not lead on each node.
pub(crate) const SHARED_MAX: usize = 100;

/// A figure by which keys are ranked.
pub(crate) type Figure = fn(&Usage) -> f64;

pub(crate) const BUSIEST: &[Figure] =
    &[|usage| usage.read_requests + usage.write_requests, |usage| usage.read_bytes + usage.write_bytes];

pub(crate) const THROTTLED: &[Figure] = &[|usage| usage.rejected, |usage| usage.paced_bytes, |usage| usage.queued];

/// Returns the `count` keys with the highest positive value of each figure in turn. No key appears twice.
pub(crate) fn top<'a>(keys: &'a [KeyUsage], figures: &[Figure], count: usize) -> Vec<&'a KeyUsage> {
    let mut chosen: Vec<&KeyUsage> = Vec::new();
    for figure in figures {
        let mut ranked = Vec::from_iter(keys.iter().filter(|key| 0.0 < figure(&key.per_second)));
        ranked.sort_by(|left, right| figure(&right.per_second).total_cmp(&figure(&left.per_second)));
        ranked.truncate(count);
        ranked.retain(|key| chosen.iter().all(|earlier| earlier.key != key.key));
        chosen.append(&mut ranked);
    }
    chosen
}

/// Returns the keys that are among the first `count` by any figure.
pub(crate) fn notable(keys: &[KeyUsage], count: usize) -> Vec<&KeyUsage> {
    top(keys, &[BUSIEST, THROTTLED].concat(), count)
}
