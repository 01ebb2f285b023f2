//! Decides whether this node is the sole voter, whose reads need no ReadIndex round.

use crate::raft::types::{RaftMetrics, has_applied_own_term};

/// Returns whether this node is the leader and the only voter.
///
/// The check uses the latest membership in the log, not the last applied one. A restarted node may become leader before
/// it has applied the entries that added other voters, or the entries acknowledged after those.
pub(super) fn leads_alone(metrics: &RaftMetrics) -> bool {
    metrics.current_leader == Some(metrics.id) && metrics.membership_config.voter_ids().eq([metrics.id])
}

/// Returns whether this node is the sole voter and has applied every acknowledged change.
///
/// A node that has taken over the only vote may not have applied what its predecessor acknowledged. It has once it has
/// applied an entry of its own term. A restarted node always begins a new term.
pub(super) fn needs_no_round(metrics: &RaftMetrics) -> bool {
    // A learner can apply and serve a committed entry before this node does. A stopped Raft cannot run a round.
    let has_learners = metrics.running_state.is_ok() && 1 < metrics.membership_config.nodes().count();
    leads_alone(metrics) && has_applied_own_term(metrics) && !has_learners
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::raft::entry::raft_log_id;
    use crate::raft::types::{Membership, StoredMembership, Vote};

    fn metrics(voters: &[&[u64]], leader: Option<u64>) -> RaftMetrics {
        let configs = voters.iter().map(|config| config.iter().copied().collect()).collect();
        let membership = Membership::new_with_defaults(configs, []);
        RaftMetrics {
            current_leader: leader,
            membership_config: Arc::new(StoredMembership::new(None, membership)),
            ..RaftMetrics::new_initial(1)
        }
    }

    #[test]
    fn only_a_leader_without_other_voters_leads_alone() {
        assert!(leads_alone(&metrics(&[&[1]], Some(1))));
        for (voters, leader) in [
            (&[&[1][..]][..], None),
            (&[&[1]], Some(2)),
            (&[&[1, 2, 3]], Some(1)),
            (&[&[1], &[1, 2, 3]], Some(1)),
            (&[&[2]], Some(1)),
            (&[], Some(1)),
        ] {
            assert!(!leads_alone(&metrics(voters, leader)), "{voters:?} {leader:?}");
        }
    }

    #[test]
    fn a_sole_voter_reads_without_a_round_once_it_has_caught_up() {
        let id = |term, node, index| Some(raft_log_id(meta_engine::LogId { term, node, index }));
        let cases = [
            ("an entry of its own term", id(5, 1, 20), true),
            ("only entries of its predecessor", id(4, 2, 19), false),
            ("only entries from before its restart", id(4, 1, 20), false),
        ];
        for (name, last_applied, expected) in cases {
            let metrics = RaftMetrics { last_applied, vote: Vote::new_committed(5, 1), ..metrics(&[&[1]], Some(1)) };
            assert_eq!(needs_no_round(&metrics), expected, "{name}");
            let with_learner = StoredMembership::new(None, Membership::new_with_defaults(vec![[1].into()], [2]));
            assert!(!needs_no_round(&RaftMetrics { membership_config: Arc::new(with_learner), ..metrics }), "{name}");
        }
    }
}
