//! A node that cannot prove its log current asks the other voters what it may have forgotten (decision 0072).
//!
//! Such a node may have lost votes and entries that a leader has counted on. It therefore takes the highest vote of all
//! voters as its own, and votes only for logs that reach the highest log position of all voters.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use env::Env;
use futures_util::future::join_all;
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

/// The Raft state of one node. It is the response to the call `raft/position`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Position {
    /// The node's vote and last log entry.
    pub(super) floor: Floor,
    /// The voters of the latest membership in the node's log.
    pub(super) voters: BTreeSet<u64>,
    /// The address of each member of that membership.
    pub(crate) members: BTreeMap<u64, String>,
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
        })
    }

    /// Returns the position with the vote of `floor`. The log position stays, because every node that had the entries
    /// of the floor may have forgotten them since.
    pub(super) fn above(mut self, floor: Floor) -> Self {
        self.floor.vote = self.floor.vote.max(floor.vote);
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
    /// The voters that have not responded.
    pub(super) silent: Vec<u64>,
    /// Whether the others are a quorum.
    pub(super) has_quorum: bool,
}

/// Asks all other members for their positions, and computes the floor of `node`. The newest log decides who the
/// voters are, because `own` may be outdated.
pub(super) async fn ask(links: &Links, node: NodeId, own: &Position) -> Poll {
    let mut positions = BTreeMap::from([(node.0, own.clone())]);
    let mut asked = BTreeSet::from([node.0]);
    loop {
        let newest = positions.values().max_by_key(|position| position.floor.last).unwrap_or(own).clone();
        // A member that was no voter may know that the voters have been replaced.
        let new = Vec::from_iter(newest.members.keys().copied().filter(|member| !asked.contains(member)));
        if new.is_empty() {
            let silent = Vec::from_iter(newest.voters.iter().copied().filter(|voter| !positions.contains_key(voter)));
            let has_quorum = 2 * silent.len() < newest.voters.len();
            return Poll { floor: floor_of(node, voting(node, &positions)), silent, has_quorum };
        }
        let others = newest.members.into_iter().filter(|(id, address)| *id != node.0 && !address.is_empty());
        links.expect(others.map(|(id, address)| (NodeId(id), address)));
        let call = async |voter: u64| {
            let response = links.peers.call(NodeId(voter), Call::new(Method::Position, &(), DEADLINE)).await;
            match response.and_then(|response| response.parse::<Position>(NodeId(voter))) {
                Ok(position) => Some((voter, position)),
                Err(CallError::Behind { .. }) => {
                    tracing::warn!(voter, "a node of an earlier release cannot report its log: continuing without it");
                    Some((voter, Position::default()))
                }
                Err(_) => None,
            }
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
    fn handle(&self, _: NodeId, _: Call) -> HandlerFuture<'_> {
        Box::pin(async {
            let opened = self.opened.clone();
            let position = self.env.blocking(move || Position::read(&opened)).await;
            Some(position.map_or_else(|_| Response::refusal(), |position| Response::new(&position.above(self.floor))))
        })
    }
}

/// A node that waits for its disks reports the position of what it has, so that two such nodes do not wait for each
/// other.
impl Handler for Position {
    fn handle(&self, _: NodeId, _: Call) -> HandlerFuture<'_> {
        Box::pin(async { Some(Response::new(self)) })
    }
}

#[cfg(test)]
mod tests {
    use meta_engine::LogId;

    use super::*;

    fn position(vote: (u64, u64), index: u64) -> Position {
        let floor = Floor { vote, last: Some(LogId { term: 5, node: 1, index }) };
        Position { floor, voters: [1, 2].into(), members: [(1, "a:1".to_owned())].into() }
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
    fn the_log_of_a_learner_counts_only_once_some_log_makes_it_a_voter() {
        let mut positions =
            BTreeMap::from([(1, position((5, 2), 7)), (2, position((5, 2), 8)), (4, position((5, 2), 9))]);
        assert_eq!(floor_of(NodeId(1), voting(NodeId(1), &positions)), position((5, 2), 8).floor);
        positions.get_mut(&4).unwrap().voters.insert(4);
        assert_eq!(floor_of(NodeId(1), voting(NodeId(1), &positions)), position((5, 2), 9).floor);
    }
}
