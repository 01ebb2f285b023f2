//! Batched linearizable reads (ReadIndex; Ongaro's thesis, §6.4).
//!
//! A read joins the next round. The leader confirms its leadership with a quorum and returns the log index that the
//! read must see. The read then waits until this node has applied that entry.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use env::CoveragePoint;
use meta_engine::MetaLog;
use openraft::error::RaftError;
use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse};
use openraft::{LogId, Raft, ServerState, Vote};
use placement::NodeId;
use tokio::sync::{mpsc, oneshot};

use super::confirmation::Confirmation;
use super::entry::{self, Types};
use super::heartbeats::Heartbeats;
use super::leader::LeaderWatch;
use crate::rpc::{Call, Method, Peers};

/// Maximum number of reads that are queued for a ReadIndex round. Further reads are refused.
pub(super) const QUEUE_LENGTH: usize = 4096;

/// Timeout for voters to confirm the leader, after which they are queried again.
const CONFIRM_DEADLINE: Duration = Duration::from_secs(2);

/// Delay after which a round asks the remaining voters too.
const HEDGE_DELAY: Duration = Duration::from_millis(5);

/// The channel on which a waiting read receives its read index.
pub(super) type Waiting = oneshot::Sender<Result<u64, NoIndex>>;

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
    pub(super) raft: Raft<Types>,
    pub(super) log: Arc<MetaLog>,
    pub(super) node: NodeId,
    pub(super) peers: Arc<Peers>,
    pub(super) leaders: LeaderWatch,
    pub(super) heartbeats: Arc<Heartbeats>,
    /// The last entry in the log when this node started. In openraft 0.9, a leader that restarts in its own term stays
    /// leader, but does not know which entries were committed. Reads therefore wait for all of them.
    pub(super) inherited: Option<LogId<u64>>,
    /// Timeout of one ReadIndex round.
    pub(super) deadline: Duration,
    pub(super) confirmation: Confirmation,
}

impl Reader {
    /// Runs ReadIndex rounds for the queued reads until all senders are gone.
    pub(super) async fn run(mut self, mut queue: mpsc::Receiver<Waiting>) {
        let mut waiting = Vec::new();
        while queue.recv_many(&mut waiting, QUEUE_LENGTH).await != 0 {
            let index = self.round().await;
            for reader in waiting.drain(..) {
                // Sending the read index fails if the reader has stopped waiting.
                let _ = reader.send(index);
            }
        }
    }

    /// Returns the read index for all reads that started before this call.
    async fn round(&mut self) -> Result<u64, NoIndex> {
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
    ///
    /// openraft's own round (`get_read_log_id`) times out after one heartbeat interval. It therefore keeps failing
    /// while slow disks delay a quorum.
    async fn confirm(&mut self) -> Option<u64> {
        if self.heartbeats.step_aside() {
            return None;
        }
        let asked = self.raft.with_raft_state(|state| {
            let voters = state.membership_state.effective().membership().get_joint_config().clone();
            // The vote is read from the same Raft state that shows this node as leader. A later vote may belong to a
            // candidate or to another leader.
            (state.server_state == ServerState::Leader).then_some((*state.vote_ref(), state.committed, voters))
        });
        let (vote, committed, voters) = asked.await.ok()??;
        // A leader does not know the commit index until it has committed an entry of its own term. Until then, it uses
        // the end of its log.
        let knows = committed.is_some_and(|id| id.leader_id.term == vote.leader_id().term);
        let decided = if knows { committed } else { self.log.state().last.map(entry::raft_log_id) };
        if decided < self.inherited {
            CoveragePoint::LeaderResumed.note();
        }
        // Log IDs are compared by term first, because a later term may have overwritten the entries that the log had
        // when this node started.
        let index = decided.max(self.inherited).map_or(0, |id| id.index);
        self.has_majority(vote, voters).await.then_some(index)
    }

    /// Returns whether a majority of each configuration in `voters` currently accepts this node as leader with `vote`.
    async fn has_majority(&mut self, vote: Vote<u64>, voters: Vec<BTreeSet<u64>>) -> bool {
        let sign = AppendEntriesRequest::<Types> { vote, prev_log_id: None, entries: Vec::new(), leader_commit: None };
        let call = Call::new(Method::RaftAppend, &sign, CONFIRM_DEADLINE);
        let ask = |node| ask_voter(self.peers.clone(), NodeId(node), call.clone());
        let late = async { self.leaders.expiry(HEDGE_DELAY).await };
        let Some(unfinished) = self.confirmation.collect(self.node.0, &voters, ask, late).await else { return false };
        if !unfinished.is_empty() {
            self.peers.see_out(unfinished);
        }
        vote.is_committed()
    }

    /// Requests the read index from `leader`. Gives up as soon as another leader is known.
    async fn query(&self, leader: NodeId, mut leaders: LeaderWatch) -> Option<u64> {
        let response = tokio::select! {
            biased;
            response = self.peers.call(leader, Call::new(Method::ReadIndex, &(), self.deadline)) => response,
            () = leaders.deposed(leader) => return None,
        };
        match response.and_then(|response| response.parse::<Option<u64>>(leader)) {
            Ok(index) => index,
            Err(error) => {
                tracing::debug!(%error, "leader did not return a read index");
                None
            }
        }
    }
}

/// Sends a heartbeat to `node`. Returns the node's number if it accepts this node as leader.
async fn ask_voter(peers: Arc<Peers>, node: NodeId, heartbeat: Call) -> Option<u64> {
    let response = peers.call(node, heartbeat).await;
    match response.and_then(|response| response.parse::<Result<AppendEntriesResponse<u64>, RaftError<u64>>>(node)) {
        Ok(Ok(AppendEntriesResponse::Success)) => return Some(node.0),
        Ok(response) => tracing::debug!(node = node.0, answer = ?response, "voter rejected this node as leader"),
        Err(error) => tracing::debug!(%error, "voter did not confirm this node as leader"),
    }
    None
}
