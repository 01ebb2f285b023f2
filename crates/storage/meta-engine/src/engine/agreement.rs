//! Detects replicas whose states differ after applying the same log entries (invariant I17).
//!
//! Each node keeps samples of its running effects hash, dense for recent entries and sparser for older ones. All nodes
//! sample the same log indexes. Two nodes that are not far apart therefore share some samples, regardless of when each
//! has flushed.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::MetaEngine;
use super::effects::EffectsHash;
use crate::log::LogId;

/// Intervals at which the effects hash is sampled, in log entries. An entry is sampled if its index is a multiple of an
/// interval.
const STEPS: [u64; 4] = [1, 32, 1024, 32_768];
/// Number of effects hash samples kept per sampling interval.
const KEPT: usize = 32;
/// Number of effects hash samples per sampling interval that are sent to another node.
const SAMPLES_SENT: usize = 4;

/// A sample of the effects hash: the hash of all metadata edits up to and including one log entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EffectsMark {
    /// The entry.
    pub id: LogId,
    /// The hash.
    pub effects: [u8; 32],
}

/// The result of comparing the effects hashes of two nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Agreement {
    /// The two nodes' metadata states were equal after the log entry with this index, and therefore after every earlier
    /// entry.
    Equal {
        /// Log index of the newest effects hash sample that both nodes have.
        index: u64,
    },
    /// The two nodes' metadata states differ. One node must stop serving and replace its state with that of the other.
    Diverged {
        /// Log index of the oldest effects hash sample on which the two nodes disagree.
        index: u64,
    },
    /// The two nodes have no sample of the effects hash in common. Retry later.
    Unknown,
}

/// One node's samples of the effects hash.
#[derive(Default)]
pub(super) struct EffectsMarks {
    /// The samples of the effects hash: one map per sampling interval, keyed by log index.
    marks: [BTreeMap<u64, EffectsMark>; STEPS.len()],
}

impl EffectsMarks {
    /// Samples the effects hash after entry `id`, which must be newer than all earlier samples.
    pub(super) fn note(&mut self, id: LogId, EffectsHash(effects): EffectsHash) {
        for (step, marks) in STEPS.iter().zip(&mut self.marks) {
            if id.index.is_multiple_of(*step) {
                marks.insert(id.index, EffectsMark { id, effects });
                if KEPT < marks.len() {
                    marks.pop_first();
                }
            }
        }
    }

    /// Returns the samples of the effects hash to send to another node, oldest first.
    fn told(&self) -> Vec<EffectsMark> {
        let newest = self.marks.iter().flat_map(|marks| marks.iter().rev().take(SAMPLES_SENT));
        let told: BTreeMap<u64, EffectsMark> = newest.map(|(index, mark)| (*index, *mark)).collect();
        told.into_values().collect()
    }

    fn at(&self, index: u64) -> Option<&EffectsMark> {
        self.marks.iter().find_map(|marks| marks.get(&index))
    }

    fn compare(&self, theirs: &[EffectsMark]) -> Agreement {
        let common = theirs.iter().filter_map(|theirs| Some((self.at(theirs.id.index)?, theirs)));
        let (mut newest, mut oldest_unlike) = (None, None);
        for (ours, theirs) in common {
            let index = ours.id.index;
            newest = newest.max(Some(index));
            if ours != theirs {
                oldest_unlike = Some(oldest_unlike.map_or(index, |oldest: u64| oldest.min(index)));
            }
        }
        match (oldest_unlike, newest) {
            (Some(index), _) => Agreement::Diverged { index },
            (None, Some(index)) => Agreement::Equal { index },
            (None, None) => Agreement::Unknown,
        }
    }
}

impl MetaEngine {
    /// Returns at most 16 samples of the effects hash, for comparison on another node.
    pub fn effects_marks(&self) -> Vec<EffectsMark> {
        self.core.lock().effects.told()
    }

    /// Compares this node's effects hash with that of another node, which sent its [`MetaEngine::effects_marks`].
    pub fn compare_effects(&self, theirs: &[EffectsMark]) -> Agreement {
        self.core.lock().effects.compare(theirs)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the samples of a node that applied `range` and diverged at entry `diverged`.
    fn node(range: std::ops::RangeInclusive<u64>, diverged: u64) -> EffectsMarks {
        let mut marks = EffectsMarks::default();
        for index in range {
            let effects = if index < diverged { [1; 32] } else { [2; 32] };
            marks.note(LogId { term: 1, node: 1, index }, EffectsHash(effects));
        }
        marks
    }

    #[test]
    fn nodes_that_are_not_a_million_entries_apart_can_be_compared() {
        let leader = node(1..=70_000, u64::MAX);
        for behind in [0, 1, 31, 32, 900, 5000, 37_000] {
            let follower = node(1..=70_000 - behind, u64::MAX);
            for found in [leader.compare(&follower.told()), follower.compare(&leader.told())] {
                let Agreement::Equal { index } = found else { panic!("{found:?}, {behind} behind") };
                assert!(70_000 - index <= 33 * behind, "only entry {index} in common, {behind} behind");
            }
        }
    }

    #[test]
    fn a_node_that_did_something_else_is_found_out_for_ever() {
        let leader = node(1..=5000, u64::MAX);
        for diverged in [1, 70, 4000, 4999, 5000] {
            let follower = node(1..=5000, diverged);
            let at = leader.compare(&follower.told());
            assert!(matches!(at, Agreement::Diverged { index } if diverged <= index), "{at:?}, since {diverged}");
            assert!(matches!(follower.compare(&leader.told()), Agreement::Diverged { .. }));
        }
    }

    #[test]
    fn without_a_common_entry_nothing_is_said() {
        let (old, new) = (node(1..=20, u64::MAX), node(2_000_001..=2_000_020, u64::MAX));
        assert_eq!(old.compare(&new.told()), Agreement::Unknown);
        assert_eq!(new.compare(&old.told()), Agreement::Unknown);
        assert_eq!(old.compare(&[]), Agreement::Unknown);
        assert!(node(1..=200_000, u64::MAX).told().len() <= 16);
    }
}
