//! A node that cannot prove its log current asks the other voters what it may have forgotten (decision 0072).
//!
//! Such a node may have lost votes and entries that a leader has counted on. It therefore takes the highest vote of all
//! voters as its own, and votes only for logs that reach the highest log position of all voters.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use env::Env;
use futures_util::future::join_all;
use meta::level::FeatureLevel;
use meta_engine::Opened;
use placement::NodeId;
use serde::{Deserialize, Serialize};

use super::epoch::Floor;
use crate::error::Result;
use crate::links::Links;
use crate::raft::Vote;
use crate::raft::offline::{effective_membership, keep_vote, kept_vote};
use crate::rpc::{Call, CallError, Handler, HandlerFuture, Method, Response};

/// Timeout for a node to report its position.
const DEADLINE: Duration = Duration::from_secs(3);
/// The feature level of the first release that reports its position.
const REPORTED_FROM: FeatureLevel = 8;

/// The Raft state of one node. It is the response to the call `raft/position`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Position {
    /// The node's vote and last log entry.
    pub(super) floor: Floor,
    /// The voters of the latest membership in the node's log.
    pub(super) voters: BTreeSet<u64>,
    /// The address of each member of that membership.
    pub(crate) members: BTreeMap<u64, String>,
    /// The new voters, if that membership is a joint one. `voters` then has the old ones too.
    #[serde(skip)]
    pub(super) goal: Option<BTreeSet<u64>>,
}

impl Position {
    /// Reads the position from the log. Blocks.
    pub(crate) fn read(opened: &Opened) -> Result<Self> {
        let last = opened.log.state().last;
        let vote = kept_vote(opened)?.map_or((0, 0), |vote| (vote.leader_id().term, vote.leader_id().node_id));
        let membership = effective_membership(opened)?;
        Ok(Self {
            floor: Floor { vote, last },
            voters: membership.voter_ids().collect(),
            members: membership.nodes().map(|(id, node)| (*id, node.addr.clone())).collect(),
            goal: membership.get_joint_config().get(1).cloned(),
        })
    }

    /// Returns the position with the vote of `floor`. The log position stays, because every node that had the entries
    /// of the floor may have forgotten them since.
    pub(super) fn above(mut self, floor: Floor) -> Self {
        self.floor.vote = self.floor.vote.max(floor.vote);
        self
    }

    /// Returns the position as `asker` must see it. A change of the voters may have been finished elsewhere, so it
    /// proves no node to be a learner, and it may have made the asker the only voter.
    fn for_asker(mut self, asker: NodeId) -> Self {
        match self.goal.take() {
            Some(goal) if goal.iter().eq([&asker.0]) => self.voters = goal,
            Some(_) => self.voters.extend([asker.0]),
            None => {}
        }
        self
    }

    pub(super) fn has_other_voters(&self, node: NodeId) -> bool {
        self.voters.iter().any(|voter| *voter != node.0)
    }
}

/// Returns the floor of `node` from the positions of all voters, including its own.
pub(super) fn floor_of<'a>(node: NodeId, positions: impl IntoIterator<Item = &'a Position>) -> Floor {
    let floor = positions.into_iter().map(|position| position.floor).fold(Floor::default(), Floor::and);
    // A leader of release 0.7 resumes its term at a start. With a shorter log, it would reuse the IDs of entries.
    let (term, leader) = floor.vote;
    Floor { vote: if leader == node.0 { (term + 1, 0) } else { floor.vote }, ..floor }
}

/// Returns the positions of `node`, and of the members that are voters in any log. A learner may have an entry that no
/// voter has, and a floor with that entry would prevent every election.
fn voting(node: NodeId, positions: &BTreeMap<u64, Position>) -> impl Iterator<Item = &Position> {
    let votes = move |id: &u64| *id == node.0 || positions.values().any(|position| position.voters.contains(id));
    positions.iter().filter(move |(id, _)| votes(id)).map(|(_, position)| position)
}

/// The result of [`ask`].
pub(super) struct Poll {
    /// The floor of the voters that have responded.
    pub(super) floor: Floor,
    /// The voters that the node must wait for.
    pub(super) silent: Vec<u64>,
}

/// Returns those of the newest `voters` that are not in `positions`, and that `node` must wait for.
///
/// A learner waits only for a majority that knows it to be one. Those voters have every entry that it has helped to
/// commit, and any later change of the voters would have reached one of them. A node that has become the only voter on
/// its missing disks waits for those, because nobody else need have its entries.
fn awaited(node: NodeId, voters: &BTreeSet<u64>, positions: &BTreeMap<u64, Position>) -> Vec<u64> {
    if voters.iter().eq([&node.0]) {
        return vec![node.0];
    }
    let agrees = |position: &&Position| !position.voters.is_empty() && !position.voters.contains(&node.0);
    let agreeing = voters.iter().filter_map(|voter| positions.get(voter)).filter(agrees);
    let is_learner = !voters.contains(&node.0) && voters.len() < 2 * agreeing.count();
    voters.iter().copied().filter(|voter| !is_learner && !positions.contains_key(voter)).collect()
}

/// Asks all other members for their positions, and computes the floor of `node`. The newest log decides who the
/// voters are, because `own` may be outdated.
pub(super) async fn ask(links: &Links, node: NodeId, own: &Position) -> Poll {
    let mut positions = BTreeMap::from([(node.0, own.clone().for_asker(node))]);
    let mut asked = BTreeSet::from([node.0]);
    loop {
        let newest = positions.values().max_by_key(|position| position.floor.last).unwrap_or(own).clone();
        // A member that was no voter may know that the voters have been replaced.
        let new = Vec::from_iter(newest.members.keys().copied().filter(|member| !asked.contains(member)));
        if new.is_empty() {
            let silent = awaited(node, &newest.voters, &positions);
            return Poll { floor: floor_of(node, voting(node, &positions)), silent };
        }
        let others = newest.members.into_iter().filter(|(id, address)| *id != node.0 && !address.is_empty());
        links.expect(others.map(|(id, address)| (NodeId(id), address)));
        let call = async |voter: u64| {
            let response = links.peers.call(NodeId(voter), Call::new(Method::Position, &(), DEADLINE)).await;
            if matches!(response, Err(CallError::Behind { highest, .. }) if highest < REPORTED_FROM) {
                tracing::warn!(voter, "a node of an earlier release cannot report its log: continuing without it");
                return Some((voter, Position::default()));
            }
            Some((voter, response.ok()?.parse::<Position>(NodeId(voter)).ok()?))
        };
        positions.extend(join_all(new.iter().copied().map(call)).await.into_iter().flatten());
        asked.extend(new);
    }
}

/// Raises the stored Raft vote of `node`, which has the position `own`, to that of `floor`. Call it before Raft starts.
/// Durable on return.
///
/// A node with other voters never resumes its term as the leader, because it cannot detect an old image of all disks.
///
/// # Errors
///
/// As [`keep_vote`].
pub(crate) async fn raise_vote(opened: &Opened, node: NodeId, own: Position, floor: Floor) -> Result<()> {
    let floor = if own.has_other_voters(node) { floor_of(node, [&own.above(floor)]) } else { floor };
    let vote = Vote::new(floor.vote.0, floor.vote.1);
    if 0 < floor.vote.0 && kept_vote(opened)? < Some(vote) { keep_vote(opened, vote).await } else { Ok(()) }
}

/// Reports the position of a running node.
pub(crate) struct PositionHandler {
    pub(crate) env: Env,
    pub(crate) opened: Opened,
    pub(crate) floor: Floor,
}

impl Handler for PositionHandler {
    fn handle(&self, from: NodeId, _: Call) -> HandlerFuture<'_> {
        Box::pin(async move {
            let opened = self.opened.clone();
            let position = self.env.blocking(move || Position::read(&opened)).await;
            let position = position.map(|position| position.above(self.floor).for_asker(from));
            Some(position.map_or_else(|_| Response::refusal(), |position| Response::new(&position)))
        })
    }
}

/// A node that waits for its disks reports the position of what it has, so that two such nodes do not wait for each
/// other.
impl Handler for Position {
    fn handle(&self, from: NodeId, _: Call) -> HandlerFuture<'_> {
        Box::pin(async move { Some(Response::new(&self.clone().for_asker(from))) })
    }
}

#[cfg(test)]
mod tests {
    use meta_engine::LogId;

    use super::*;

    fn position(vote: (u64, u64), index: u64) -> Position {
        let floor = Floor { vote, last: Some(LogId { term: 5, node: 1, index }) };
        Position { floor, voters: [1, 2].into(), members: [(1, "a:1".to_owned())].into(), goal: None }
    }

    #[test]
    fn golden_position() {
        let mut samples = golden::Samples::new("calls-position");
        samples.add_postcard(8, "position-answer", &position((6, 2), 300));
        samples.check();
    }

    #[test]
    fn the_floor_is_the_highest_of_all_and_never_a_vote_for_the_node_itself() {
        let positions = [position((5, 1), 9), position((6, 2), 7)];
        assert_eq!(floor_of(NodeId(1), &positions), position((6, 2), 9).floor);
        assert_eq!(floor_of(NodeId(2), &positions), position((7, 0), 9).floor);
    }

    #[test]
    fn only_a_node_that_most_voters_know_as_a_learner_does_without_a_silent_voter() {
        let of = |voters: &[u64]| Position { voters: voters.iter().copied().collect(), ..Position::default() };
        let (three, five) = (of(&[1, 2, 3]), of(&[1, 2, 3, 4, 5]));
        let awaited = |node, newest: &Position, responses: &[(u64, &Position)]| {
            awaited(NodeId(node), &newest.voters, &responses.iter().map(|(id, it)| (*id, (*it).clone())).collect())
        };
        assert_eq!(awaited(4, &five, &[(1, &five), (2, &five), (3, &five), (4, &five)]), [5]);
        assert_eq!(awaited(4, &three, &[(1, &three), (2, &five), (4, &five)]), [3], "the change may be uncommitted");
        assert_eq!(awaited(4, &three, &[(1, &three), (4, &three)]), [2, 3], "its own word does not count");
        assert!(awaited(4, &three, &[(1, &three), (2, &three), (4, &five)]).is_empty());

        let joint = |voters, goal: &[u64], asker| {
            Position { goal: Some(goal.iter().copied().collect()), ..of(voters) }.for_asker(NodeId(asker))
        };
        let shrinking = joint(&[1, 2, 3, 4, 5], &[1, 2, 3], 6);
        assert_eq!(awaited(6, &shrinking, &[3, 4, 5, 6].map(|id| (id, &shrinking))), [1, 2], "they may have gone on");
        let ending = joint(&[1, 2, 3], &[1], 1);
        assert_eq!(awaited(1, &ending, &[(1, &three), (2, &ending), (3, &ending)]), [1], "it may have gone on alone");
    }

    #[test]
    fn the_log_of_a_learner_counts_only_once_some_log_makes_it_a_voter() {
        let mut positions =
            BTreeMap::from([(1, position((5, 2), 7)), (2, position((5, 2), 8)), (4, position((5, 2), 9))]);
        assert_eq!(floor_of(NodeId(1), voting(NodeId(1), &positions)), position((5, 2), 8).floor);
        positions.get_mut(&4).unwrap().voters.insert(4);
        assert_eq!(floor_of(NodeId(1), voting(NodeId(1), &positions)), position((5, 2), 9).floor);
    }
}
