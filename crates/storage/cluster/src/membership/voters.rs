//! Chooses the Raft voters. Performs no I/O.

use std::collections::{BTreeMap, BTreeSet};

use placement::{NodeId, RackId};

use crate::health::metadata::MetadataReport;

/// A node that may be chosen as a Raft voter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Candidate {
    pub(crate) id: NodeId,
    pub(crate) rack: RackId,
    /// Whether the node is currently a voter.
    pub(crate) votes: bool,
    /// Whether the node is fit to vote: it responds, has caught up with the log, and is not leaving.
    pub(crate) fit: bool,
    /// Whether the node is down or stalled at present. A voter stays fit for some time.
    pub(crate) is_silent: bool,
    pub(crate) stores_shards: bool,
    /// Whether the node is a voter that is not full, or a learner that passes [`has_space_for_vote`].
    pub(crate) has_space: bool,
    /// Whether the node's removal was requested.
    pub(crate) leaving: bool,
}

/// Returns the number of voters for a cluster of `nodes`. Two voters are avoided, because either's failure would stop
/// both.
fn voter_count(nodes: usize) -> usize {
    match nodes {
        0..3 => 1,
        3..5 => 3,
        _ => 5,
    }
}

/// Returns whether a learner with `report` has enough space to take a vote. `least_spare` is the spare space of the
/// fullest voter, in bytes.
///
/// A learner replaces a full voter only if its metadata can still grow by half. Otherwise the vote would move between
/// nodes that are about equally full, and each would use up its reserve after it has lost the vote. While no voter is
/// full, the learner only must not be much fuller than they are.
pub(crate) fn has_space_for_vote(report: Option<&MetadataReport>, least_spare: Option<u64>) -> bool {
    match (report.and_then(|report| Some((report.spare_bytes?, report.stored_bytes))), least_spare) {
        (Some((spare, stored)), Some(least)) => stored / 2 < spare || (0 < least && least / 2 <= spare),
        _ => least_spare != Some(0),
    }
}

/// Chooses the voters. Nodes with space come first, then the spread over racks, then current voters. An unfit voter
/// stays while no node can replace it, unless two of five are unfit. A sole voter should store shards, so that the
/// cluster depends on one machine less. The result is empty if no node is eligible.
pub(crate) fn choose_voters(candidates: &[Candidate]) -> BTreeSet<NodeId> {
    let staying = candidates.iter().filter(|candidate| !candidate.leaving).count();
    let count = voter_count(staying);
    let mut chosen = Vec::new();
    let mut in_rack: BTreeMap<RackId, usize> = BTreeMap::new();
    while chosen.len() < count {
        let open = candidates.iter().filter(|candidate| !chosen.contains(&candidate.id));
        let eligible = open.filter(|candidate| candidate.fit || (candidate.votes && !candidate.leaving));
        let cost = |candidate: &&Candidate| {
            let crowd = in_rack.get(&candidate.rack).copied().unwrap_or(0);
            let is_witness_alone = count == 1 && !candidate.stores_shards;
            (
                !candidate.fit,
                !candidate.has_space,
                crowd,
                !candidate.votes,
                candidate.is_silent,
                is_witness_alone,
                candidate.id,
            )
        };
        let Some(best) = eligible.min_by_key(cost) else { break };
        chosen.push(best.id);
        *in_rack.entry(best.rack).or_insert(0) += 1;
    }
    // The other three then survive a failure, and a node that waits for all voters can start as a learner.
    if chosen.len() == 5 && candidates.iter().filter(|it| it.fit && chosen.contains(&it.id)).count() == 3 {
        chosen.truncate(3);
    }
    // Avoid an even number of voters, which tolerates no more failures than one voter less, and is slower. An
    // unfit voter leaves first, or it would keep the node that has replaced it from voting.
    if chosen.len() % 2 == 0 && !chosen.is_empty() {
        let last = |is_spare: fn(&Candidate) -> bool| {
            chosen.iter().rposition(|id| candidates.iter().any(|it| it.id == *id && is_spare(it)))
        };
        let spare = last(|it| !it.fit).or_else(|| last(|it| !it.votes));
        chosen.remove(spare.unwrap_or(chosen.len() - 1));
    }
    assert!(chosen.is_empty() || chosen.len() % 2 == 1, "the number of voters is odd");
    chosen.into_iter().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fleet(nodes: &[(u64, u32, char)]) -> Vec<Candidate> {
        let candidate = |&(id, rack, kind): &(u64, u32, char)| Candidate {
            id: NodeId(id),
            rack: RackId(rack),
            votes: matches!(kind, 'v' | 'd' | 'f' | 'q' | 'm'),
            fit: matches!(kind, 'v' | 'l' | 'f' | 's' | 'q' | 'm'),
            is_silent: matches!(kind, 'd' | 'q'),
            stores_shards: kind != 'm',
            has_space: !matches!(kind, 'f' | 's'),
            leaving: kind == 'x',
        };
        nodes.iter().map(candidate).collect()
    }

    #[test]
    fn a_learner_needs_ample_space_only_to_replace_a_full_voter() {
        let cases = [
            (Some(51), 0, true),
            (Some(50), 0, false),
            (None, 0, false),
            (Some(10), 20, true),
            (Some(9), 20, false),
            (None, 20, true),
        ];
        for (spare_bytes, least, expected) in cases {
            let report = MetadataReport {
                is_stalled: false,
                stored_bytes: 100,
                spare_bytes,
                mirror_count: 3,
                is_seek_bound: false,
            };
            assert_eq!(has_space_for_vote(Some(&report), Some(least)), expected, "{spare_bytes:?}, {least}");
        }
    }

    #[test]
    fn voters_are_chosen_over_racks_and_kept_while_they_are_fit() {
        // Node states in the test cases: v is a voter, l a learner with the log, b a learner that is behind, d a dead
        // voter, x a leaving node, f a full voter, s a learner with little space, q a voter that has just gone
        // silent, and m a voter with the role `metadata`.
        type Case = (&'static str, &'static [(u64, u32, char)], &'static [u64]);
        let cases: &[Case] = &[
            ("alone", &[(1, 0, 'v')], &[1]),
            ("two", &[(1, 0, 'v'), (2, 0, 'l')], &[1]),
            ("three", &[(1, 0, 'v'), (2, 0, 'l'), (3, 0, 'l')], &[1, 2, 3]),
            ("the third is behind", &[(1, 0, 'v'), (2, 0, 'l'), (3, 0, 'b')], &[1]),
            ("four", &[(1, 0, 'v'), (2, 0, 'v'), (3, 0, 'v'), (4, 0, 'l')], &[1, 2, 3]),
            ("a dead one is replaced", &[(1, 0, 'v'), (2, 0, 'd'), (3, 0, 'v'), (4, 0, 'l')], &[1, 3, 4]),
            ("a dead one stays if nobody can", &[(1, 0, 'v'), (2, 0, 'd'), (3, 0, 'v')], &[1, 2, 3]),
            ("five", &[(1, 0, 'v'), (2, 0, 'v'), (3, 0, 'v'), (4, 0, 'l'), (5, 0, 'l')], &[1, 2, 3, 4, 5]),
            (
                "one of five is dead",
                &[(1, 0, 'v'), (2, 0, 'd'), (3, 0, 'v'), (4, 0, 'v'), (5, 0, 'v')],
                &[1, 2, 3, 4, 5],
            ),
            ("two of five", &[(1, 0, 'v'), (2, 0, 'd'), (3, 0, 'v'), (4, 0, 'd'), (5, 0, 'v')], &[1, 3, 5]),
            ("one is back", &[(1, 0, 'v'), (2, 0, 'l'), (3, 0, 'v'), (4, 0, 'b'), (5, 0, 'v')], &[1, 3, 5]),
            ("racks", &[(1, 0, 'v'), (2, 0, 'l'), (3, 1, 'l'), (4, 2, 'l')], &[1, 3, 4]),
            ("one leaves", &[(1, 0, 'x'), (2, 0, 'v'), (3, 0, 'v'), (4, 0, 'l')], &[2, 3, 4]),
            ("a full one is replaced", &[(1, 0, 'f'), (2, 1, 'v'), (3, 2, 'v'), (4, 2, 'l')], &[2, 3, 4]),
            ("not by a short one", &[(1, 0, 'f'), (2, 0, 'v'), (3, 0, 'v'), (4, 0, 's')], &[1, 2, 3]),
            ("which replaces a dead one", &[(1, 0, 'd'), (2, 0, 'v'), (3, 0, 'v'), (4, 0, 's')], &[2, 3, 4]),
            ("the only voter is full", &[(1, 0, 'f'), (2, 0, 'l')], &[2]),
            ("a silent one keeps its vote", &[(1, 0, 'q'), (2, 0, 'v'), (3, 0, 'v'), (4, 0, 'l')], &[1, 2, 3]),
            ("but not as the only one", &[(1, 0, 'q'), (2, 0, 'm'), (3, 0, 'x')], &[2]),
            ("nor a dead one", &[(1, 0, 'd'), (2, 0, 'v'), (3, 0, 'x'), (4, 0, 'b')], &[2]),
            ("the only voter stores shards", &[(1, 0, 'x'), (2, 0, 'm'), (3, 0, 'v')], &[3]),
            ("reinstalled twice", &[(1, 0, 'v'), (2, 0, 'v'), (3, 0, 'b'), (4, 0, 'd'), (5, 0, 'l')], &[1, 2, 5]),
            ("nobody", &[], &[]),
        ];
        for (name, nodes, expected) in cases {
            let expected: BTreeSet<NodeId> = expected.iter().copied().map(NodeId).collect();
            assert_eq!(choose_voters(&fleet(nodes)), expected, "{name}");
        }
    }
}
