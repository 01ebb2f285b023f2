//! Batched linearizable reads (ReadIndex; Ongaro's thesis, §6.4).
//!
//! A read joins the next round. The leader confirms its leadership with a quorum and returns the log index that the
//! read must see. The read then waits until this node has applied that entry.
//!
//! A voter confirms a leader if it has granted no higher vote, which it knows without I/O. A follower sends its vote
//! with its request, so the leader needs no further call if the two are a quorum (decision 0092).

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use env::{Bug, CoveragePoint};
use meta_engine::MetaLog;
use openraft::ServerState;
use placement::NodeId;
use tokio::sync::{mpsc, oneshot};

use super::confirmation::{Confirmation, is_majority};
use super::entry;
use super::leader::LeaderWatch;
use super::log_store::stored_vote;
use super::pace::{Pace, Window};
use super::types::{AppendRequest, Raft, Vote};
use super::wire::{self, AppendAnswer, Failure, ReadPosition};
use crate::rpc::{Call, Method, Peers};

/// Maximum number of reads that are queued for a ReadIndex round. Further reads are refused.
pub(super) const QUEUE_LENGTH: usize = 4096;

/// Timeout for voters to confirm the leader, after which they are queried again.
const CONFIRM_DEADLINE: Duration = Duration::from_secs(2);

/// Delay after which a round asks the remaining voters too, in addition to two round trips.
const HEDGE_DELAY: Duration = Duration::from_millis(5);

/// The channel on which a waiting read receives its read index.
pub(super) type Waiting = oneshot::Sender<Result<ReadPosition, NoIndex>>;

/// The reason why no read index is available.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum NoIndex {
    /// No leader with a quorum was found in time.
    NoQuorum,
    /// The consensus has stopped.
    Stopped,
}

impl From<NoIndex> for meta::Error {
    fn from(reason: NoIndex) -> Self {
        match reason {
            NoIndex::NoQuorum => Self::NoQuorum,
            NoIndex::Stopped => Self::Unavailable,
        }
    }
}

/// Runs ReadIndex rounds on behalf of all waiting reads.
pub(super) struct Reader {
    pub(super) raft: Raft,
    pub(super) log: Arc<MetaLog>,
    pub(super) node: NodeId,
    pub(super) peers: Arc<Peers>,
    pub(super) leaders: LeaderWatch,
    pub(super) pace: Pace,
    /// Timeout of one ReadIndex round.
    pub(super) deadline: Duration,
    pub(super) confirmation: Confirmation,
}

/// The state of a node that regards itself as the leader. It is valid for reads once a quorum confirms `vote`.
struct Claim {
    vote: Vote,
    voters: Vec<BTreeSet<u64>>,
    position: ReadPosition,
}

impl Reader {
    /// Runs ReadIndex rounds for the queued reads until all senders are gone.
    pub(super) async fn run(self: Arc<Self>, mut queue: mpsc::Receiver<Waiting>) {
        let mut window = Window::new(self.pace.clock.as_ref());
        let mut waiting = Vec::new();
        while window.beside(queue.recv_many(&mut waiting, QUEUE_LENGTH)).await != 0 {
            window.start(self.serve(std::mem::take(&mut waiting)), self.pace.round_trip()).await;
        }
        window.finish().await;
    }

    async fn serve(&self, reads: Vec<Waiting>) {
        let position = self.round().await;
        for read in reads {
            // Sending fails if the reader has stopped waiting.
            let _ = read.send(position);
        }
    }

    /// Returns the read index for all reads that started before this call.
    async fn round(&self) -> Result<ReadPosition, NoIndex> {
        let mut leaders = self.leaders.clone();
        let mut expired = leaders.expiry(self.deadline);
        loop {
            let pending = async {
                match leaders.known().await {
                    None => Err(NoIndex::Stopped),
                    Some(leader) if leader == self.node => Ok(self.confirm().await),
                    Some(leader) => Ok(self.query(leader, leaders.clone()).await),
                }
            };
            tokio::select! {
                biased;
                index = pending => if let Some(index) = index? {
                    return Ok(index);
                },
                () = &mut expired => return Err(NoIndex::NoQuorum),
            }
            tokio::select! {
                biased;
                () = leaders.back_off() => {}
                () = &mut expired => return Err(NoIndex::NoQuorum),
            }
        }
    }

    /// Returns the current read index, after a quorum has confirmed that this node is still the leader.
    async fn confirm(&self) -> Option<ReadPosition> {
        let Claim { vote, voters, position } = self.claim().await?;
        self.has_majority(vote, voters).await.then_some(position)
    }

    /// Returns the current read index if this leader and `follower` are a quorum. `granted` is the follower's vote at a
    /// time after its reads had started.
    pub(super) async fn confirm_with(&self, follower: NodeId, granted: Option<Vote>) -> Option<ReadPosition> {
        let both = BTreeSet::from([self.node.0, follower.0]);
        // The metrics may be outdated. They only save the request to the Raft task.
        if !is_majority(self.leaders.metrics.borrow().membership_config.get_joint_config(), &both) {
            return None;
        }
        let Claim { vote, voters, position } = self.claim().await?;
        (granted <= Some(vote) && is_majority(&voters, &both)).then_some(position)
    }

    /// Returns whether this node confirms the leader with `vote`.
    pub(super) fn accepts(&self, vote: Vote) -> bool {
        stored_vote(&self.log).is_ok_and(|granted| granted <= Some(vote))
    }

    async fn claim(&self) -> Option<Claim> {
        if self.pace.heartbeats.is_silent() {
            return None;
        }
        let asked = self.raft.with_raft_state(|state| {
            let voters = state.membership_state.effective().membership().get_joint_config().clone();
            // The vote is read from the same Raft state that shows this node as leader. A later vote may belong to a
            // candidate or to another leader.
            (state.server_state == ServerState::Leader).then_some((
                *state.vote_ref(),
                state.local_committed().copied(),
                voters,
            ))
        });
        let (vote, committed, voters) = asked.await.ok()??;
        // A leader does not know the commit index until it has committed an entry of its own term. Until then, it uses
        // the end of its log.
        let knows = committed.is_some_and(|id| id.leader_id == vote.leader_id) || Bug::InheritedIgnored.is_injected();
        if !knows {
            CoveragePoint::ReadBeforeFirstCommit.note();
        }
        let decided = if knows { committed } else { self.log.state().last.map(entry::raft_log_id) };
        let index = decided.map_or(0, |id| id.index);
        Some(Claim { vote, voters, position: ReadPosition { index, commit: committed.map(|id| (vote, id)) } })
    }

    /// Returns whether a majority of each configuration in `voters` currently accepts this node as leader with `vote`.
    async fn has_majority(&self, vote: Vote, voters: Vec<BTreeSet<u64>>) -> bool {
        let round_trip = self.pace.round_trip();
        let deadline = CONFIRM_DEADLINE + 4 * round_trip;
        let call = if wire::is_pipelined(&self.peers) {
            Call::new(Method::RaftConfirm, &vote, deadline)
        } else {
            Call::new(Method::RaftAppend, &heartbeat(vote), deadline)
        };
        let ask = |node| ask_voter(self.peers.clone(), NodeId(node), call.clone());
        let late = async { self.leaders.expiry(HEDGE_DELAY + 2 * round_trip).await };
        let Some(unfinished) = self.confirmation.collect(self.node.0, &voters, ask, late).await else { return false };
        if !unfinished.is_empty() {
            self.peers.see_out(unfinished);
        }
        vote.is_committed()
    }

    /// Requests the read index from `leader`. Gives up as soon as another leader is known.
    async fn query(&self, leader: NodeId, mut leaders: LeaderWatch) -> Option<ReadPosition> {
        let granted = stored_vote(&self.log).ok()?;
        let request = async {
            if wire::is_pipelined(&self.peers) {
                return self
                    .peers
                    .call(leader, Call::new(Method::ReadPosition, &granted, self.deadline))
                    .await?
                    .parse(leader);
            }
            let response = self.peers.call(leader, Call::new(Method::ReadIndex, &(), self.deadline)).await?;
            Ok(response.parse::<Option<u64>>(leader)?.map(|index| ReadPosition { index, commit: None }))
        };
        let response = tokio::select! {
            biased;
            response = request => response,
            () = leaders.deposed(leader) => return None,
        };
        let position =
            response.inspect_err(|error| tracing::debug!(%error, "leader did not return a read index")).ok()??;
        if let Some((vote, committed)) = position.commit
            && vote.leader_id.node_id == leader.0
            && leaders.metrics.borrow().cluster_committed < Some(committed)
        {
            // The response serves as a heartbeat, so that the read does not wait for the leader's next call. Raft
            // commits only the entries that it has matched with this leader's log.
            let _ = self.raft.append_entries(AppendRequest { leader_commit: Some(committed), ..heartbeat(vote) }).await;
        }
        Some(position)
    }
}

fn heartbeat(vote: Vote) -> AppendRequest {
    AppendRequest { vote, prev_log_id: None, entries: Vec::new(), leader_commit: None }
}

/// Returns the number of `node` if it accepts this node as leader in its response to `call`.
async fn ask_voter(peers: Arc<Peers>, node: NodeId, call: Call) -> Option<u64> {
    let method = call.method;
    let accepts = peers.call(node, call).await.and_then(|response| match method {
        Method::RaftConfirm => response.parse(node),
        _ => Ok(matches!(response.parse(node)?, Ok::<_, Failure>(AppendAnswer::Success))),
    });
    match accepts {
        Ok(true) => return Some(node.0),
        Ok(false) => tracing::debug!(node = node.0, "voter rejected this node as leader"),
        Err(error) => tracing::debug!(%error, "voter did not confirm this node as leader"),
    }
    None
}
