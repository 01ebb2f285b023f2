//! Batched linearizable reads (ReadIndex; Ongaro's thesis, §6.4).
//!
//! A read joins the next round. The leader confirms its leadership with a quorum and returns the log index that the
//! read must see. The read then waits until this node has applied that entry.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use env::Moment;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use meta_engine::MetaLog;
use openraft::error::RaftError;
use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse};
use openraft::{LogId, Raft, ServerState, Vote};
use placement::NodeId;
use tokio::sync::{mpsc, oneshot};

use super::entry::{self, Types};
use super::heartbeats::Heartbeats;
use super::leader::LeaderWatch;
use crate::rpc::{Call, Method, Peers};

/// Reads that may wait for their round; one more is refused.
pub(super) const QUEUE_LENGTH: usize = 4096;

/// How long voters may take to confirm a leader before they are asked again.
const CONFIRM_DEADLINE: Duration = Duration::from_secs(2);

/// Who waits, for the index that the read must see.
pub(super) type Waiting = oneshot::Sender<Result<u64, NoIndex>>;

/// Why nobody can say what a read must see.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum NoIndex {
    /// No leader with a majority was found in time.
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

/// Asks the leader, on behalf of all who wait.
pub(super) struct Reader {
    pub(super) raft: Raft<Types>,
    pub(super) log: Arc<MetaLog>,
    pub(super) node: NodeId,
    pub(super) peers: Arc<Peers>,
    pub(super) leaders: LeaderWatch,
    pub(super) heartbeats: Arc<Heartbeats>,
    /// The last entry that the log held when this node started. A leader that starts again in its own term goes on
    /// leading (openraft 0.9), and does not know which of its entries had been committed: to be safe, all of them.
    pub(super) inherited: Option<LogId<u64>>,
    /// How long one round may take.
    pub(super) deadline: Duration,
}

impl Reader {
    /// Runs rounds until all senders are gone.
    pub(super) async fn run(self, mut queue: mpsc::Receiver<Waiting>) {
        let mut waiting = Vec::new();
        while queue.recv_many(&mut waiting, QUEUE_LENGTH).await != 0 {
            let index = self.round().await;
            for reader in waiting.drain(..) {
                // A reader may have gone.
                let _ = reader.send(index);
            }
        }
    }

    /// The index that reads that began before this call must see.
    async fn round(&self) -> Result<u64, NoIndex> {
        let mut leaders = self.leaders.clone();
        let mut expired = leaders.expiry(self.deadline);
        loop {
            let asked = async {
                match leaders.known().await {
                    None => Err(NoIndex::Stopped),
                    Some(leader) if leader == self.node => Ok(self.confirm().await),
                    Some(leader) => Ok(self.ask(leader, leaders.clone()).await),
                }
            };
            tokio::select! {
                biased;
                index = asked => if let Some(index) = index? {
                    return Ok(index);
                },
                () = &mut expired => return Err(NoIndex::NoQuorum),
            }
            tokio::select! {
                biased;
                () = leaders.pause() => {}
                () = &mut expired => return Err(NoIndex::NoQuorum),
            }
        }
    }

    /// What a read must see that this leader is asked for now, once a majority has said since that it still leads.
    ///
    /// openraft's own round (`get_read_log_id`) gives every voter one heartbeat interval, and fails for as long as a
    /// majority takes longer, which slow disks do.
    async fn confirm(&self) -> Option<u64> {
        if self.heartbeats.step_aside() {
            return None;
        }
        let asked = self.raft.with_raft_state(|state| {
            let voters = state.membership_state.effective().membership().get_joint_config().clone();
            // The vote belongs to the same state. A later one may be that of a candidate, or of another leader.
            (state.server_state == ServerState::Leader).then_some((*state.vote_ref(), state.committed, voters))
        });
        let (vote, committed, voters) = asked.await.ok()??;
        // Until it has decided an entry of its own term, a leader does not know what was decided before: all that it
        // has, to be safe.
        let knows = committed.is_some_and(|id| id.leader_id.term == vote.leader_id().term);
        let decided = if knows { committed } else { self.log.state().last.map(entry::raft_log_id) };
        if decided < self.inherited {
            Moment::LeaderResumed.note();
        }
        // Entries of a later term count for more: what it inherited may have been replaced then.
        let index = decided.max(self.inherited).map_or(0, |id| id.index);
        self.has_majority(vote, voters).await.then_some(index)
    }

    /// Whether majorities of `voters` take this node for the leader by `vote`, asked now.
    async fn has_majority(&self, vote: Vote<u64>, voters: Vec<BTreeSet<u64>>) -> bool {
        let sign = AppendEntriesRequest::<Types> { vote, prev_log_id: None, entries: Vec::new(), leader_commit: None };
        let call = Call::new(Method::RaftAppend, &sign, CONFIRM_DEADLINE);
        let others: BTreeSet<u64> = voters.iter().flatten().copied().filter(|node| *node != self.node.0).collect();
        let ask = |node: u64| {
            let (peers, call) = (self.peers.clone(), call.clone());
            async move { (node, peers.call(NodeId(node), call).await) }
        };
        let mut answers: FuturesUnordered<_> = others.into_iter().map(ask).collect();
        let mut followers = BTreeSet::from([self.node.0]);
        let is_majority = |config: &BTreeSet<u64>, followers: &BTreeSet<u64>| {
            config.len() < 2 * config.intersection(followers).count()
        };
        while !voters.iter().all(|config| is_majority(config, &followers)) {
            let Some((node, answer)) = answers.next().await else { return false };
            let answer = answer
                .and_then(|answer| answer.parse::<Result<AppendEntriesResponse<u64>, RaftError<u64>>>(NodeId(node)));
            match answer {
                Ok(Ok(AppendEntriesResponse::Success)) => drop(followers.insert(node)),
                Ok(answer) => tracing::debug!(node, ?answer, "a voter does not follow this node"),
                Err(error) => tracing::debug!(%error, "a voter did not confirm this leader"),
            }
        }
        self.peers.see_out(answers);
        vote.is_committed()
    }

    /// A leader that hangs is not waited for once there is another.
    async fn ask(&self, leader: NodeId, mut leaders: LeaderWatch) -> Option<u64> {
        let answer = tokio::select! {
            biased;
            answer = self.peers.call(leader, Call::new(Method::ReadIndex, &(), self.deadline)) => answer,
            () = leaders.deposed(leader) => return None,
        };
        match answer.and_then(|answer| answer.parse::<Option<u64>>(leader)) {
            Ok(index) => index,
            Err(error) => {
                tracing::debug!(%error, "the leader did not say what to read");
                None
            }
        }
    }
}
