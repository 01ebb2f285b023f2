//! Decides whether this node is the sole voter, whose reads need no ReadIndex round.

use openraft::{BasicNode, LogId, RaftMetrics};

/// Returns whether this node is the leader and the only voter.
///
/// The check uses the latest membership in the log, not the last applied one. A restarted node may become leader before
/// it has applied the entries that added other voters, or the entries acknowledged after those.
pub(super) fn leads_alone(metrics: &RaftMetrics<u64, BasicNode>) -> bool {
    metrics.current_leader == Some(metrics.id) && metrics.membership_config.voter_ids().eq([metrics.id])
}

/// Returns whether this node is the sole voter and has applied every acknowledged change.
///
/// A node that has taken over the only vote may not have applied what its predecessor acknowledged. It has once it has
/// applied an entry of its own term. After a restart, it must also have applied the log that it `inherited`.
pub(super) fn needs_no_round(metrics: &RaftMetrics<u64, BasicNode>, inherited: Option<LogId<u64>>) -> bool {
    let is_in_own_term = metrics.last_applied.is_some_and(|applied| applied.leader_id == *metrics.vote.leader_id());
    leads_alone(metrics) && is_in_own_term && inherited <= metrics.last_applied
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use openraft::{CommittedLeaderId, Membership, StoredMembership, Vote};

    use super::*;

    fn metrics(voters: &[&[u64]], leader: Option<u64>) -> RaftMetrics<u64, BasicNode> {
        let configs = voters.iter().map(|config| config.iter().copied().collect()).collect();
        let membership = Membership::new(configs, None);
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
        let id = |term, node, index| Some(LogId::new(CommittedLeaderId::new(term, node), index));
        let cases = [
            ("an entry of its own term", id(5, 1, 20), None, true),
            ("only entries of its predecessor", id(4, 2, 19), None, false),
            ("a part of its log after a restart", id(5, 1, 20), id(5, 1, 21), false),
            ("all of its log after a restart", id(5, 1, 21), id(5, 1, 21), true),
            ("an inherited entry was overwritten", id(5, 1, 20), id(3, 3, 30), true),
        ];
        for (name, last_applied, inherited, expected) in cases {
            let metrics = RaftMetrics { last_applied, vote: Vote::new_committed(5, 1), ..metrics(&[&[1]], Some(1)) };
            assert_eq!(needs_no_round(&metrics, inherited), expected, "{name}");
        }
    }
}
