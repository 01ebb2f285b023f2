//! Handles consensus calls from other nodes: Raft RPCs, forwarded proposals and ReadIndex requests.

use std::sync::Arc;

use meta::{Command, Outcome};
use meta_engine::MetaEngine;
use openraft::raft::{TransferLeaderRequest, VoteRequest};
use placement::NodeId;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use tokio::sync::{mpsc, oneshot};

use super::admission::Admission;
use super::batcher::{COMMAND_BYTES_MAX, COMMANDS_MAX};
use super::entry;
use super::heartbeats::Heartbeats;
use super::merger::Merger;
use super::outbox::Demand;
use super::outcome::ProposalOutcome;
use super::reader::{Reader, Waiting};
use super::succession::Succession;
use super::types::{AppendRequest, LogId, MetricsWatch, Raft, Vote};
use super::wire::{self, AppendAnswer, Ballot, Election, ReadPosition};
use crate::rpc::{Call, Handler, HandlerFuture, Method, Response};

/// Encoded commands that are forwarded to the leader.
pub(super) struct Forwarded {
    pub(super) commands: Vec<Vec<u8>>,
}

/// Bytes that are encoded in one copy. A `Vec<u8>` has the same encoding, but serde visits each of its bytes.
struct ByteString<'a>(&'a [u8]);

impl Serialize for ByteString<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(self.0)
    }
}

impl Serialize for Forwarded {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.commands.iter().map(|encoded| ByteString(encoded)))
    }
}

impl<'de> Deserialize<'de> for Forwarded {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let commands = Vec::<&[u8]>::deserialize(deserializer)?;
        Ok(Self { commands: commands.into_iter().map(<[u8]>::to_vec).collect() })
    }
}

/// The leader's response to forwarded commands.
#[derive(Serialize, Deserialize)]
pub(super) enum ForwardedReply {
    /// The result of each forwarded command, in order.
    Decided(Vec<Result<Outcome, Refused>>),
    /// The node that received the forwarded commands is not the leader. Their outcome is unknown, because release 0.1
    /// also sends this for an overwritten entry. A node that is certain that the commands had no effect refuses the
    /// call instead ([`Response::refusal`]).
    NotLeader,
    /// The outcome of the forwarded commands is unknown: they may take effect.
    Unknown,
}

/// The reason why the leader did not propose a command.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) enum Refused {
    /// The metadata disks of the leader or of a voter are full.
    Full,
    /// It is overloaded.
    Overloaded,
}

impl From<Refused> for meta::Error {
    fn from(refused: Refused) -> Self {
        match refused {
            Refused::Full => Self::Full,
            Refused::Overloaded => Self::Overloaded,
        }
    }
}

/// Handles consensus calls from other nodes.
pub(crate) struct ConsensusHandler {
    pub(super) raft: Raft,
    pub(super) merger: Merger,
    pub(super) demand: Arc<Demand>,
    pub(super) reader: Arc<Reader>,
    pub(super) node: NodeId,
    pub(super) engine: Arc<MetaEngine>,
    pub(super) admission: Arc<Admission>,
    pub(super) succession: Arc<Succession>,
    pub(super) heartbeats: Arc<Heartbeats>,
    /// The log position that a candidate must reach for this node's vote.
    pub(super) floor: Option<LogId>,
    /// The queue of reads that wait for a ReadIndex round.
    pub(super) reads: mpsc::WeakSender<Waiting>,
}

impl ConsensusHandler {
    /// The RPC methods of the consensus that this handler serves.
    pub(crate) const METHODS: [Method; 8] = [
        Method::RaftAppend,
        Method::RaftAppendNext,
        Method::RaftElection,
        Method::RaftVote,
        Method::RaftConfirm,
        Method::Propose,
        Method::ReadPosition,
        Method::ReadIndex,
    ];

    async fn propose(&self, forwarded: Forwarded) -> Option<Response> {
        let is_sane = forwarded.commands.len() <= COMMANDS_MAX
            && forwarded.commands.iter().all(|encoded| encoded.len() <= COMMAND_BYTES_MAX);
        if !is_sane {
            return None;
        }
        let (admits, has_space) = (!self.admission.is_overloaded(), !self.admission.is_full());
        let mut refusals = Vec::with_capacity(forwarded.commands.len());
        let mut accepted = Vec::with_capacity(forwarded.commands.len());
        for encoded in forwarded.commands {
            let command: Command = postcard::from_bytes(&encoded).ok()?;
            if self.engine.highest_level() < command.level() {
                return None;
            }
            let refusal = match (admits, has_space || !command.adds()) {
                (false, _) => Some(Refused::Overloaded),
                (true, false) => Some(Refused::Full),
                (true, true) => None,
            };
            refusals.push(refusal);
            if refusal.is_none() {
                accepted.push((command, encoded));
            }
        }
        if accepted.is_empty() {
            let refused = refusals.into_iter().flatten().map(Err).collect();
            return Some(Response::new(&ForwardedReply::Decided(refused)));
        }
        let mut outcomes = match self.merger.commit(accepted).await {
            ProposalOutcome::Committed(outcomes) => outcomes.into_iter(),
            ProposalOutcome::Nothing => return Some(Response::refusal()),
            ProposalOutcome::Unknown | ProposalOutcome::Failed(_) => {
                return Some(Response::new(&ForwardedReply::Unknown));
            }
        };
        let responses = refusals.into_iter().map(|refusal| match refusal {
            Some(refused) => Some(Err(refused)),
            None => outcomes.next().map(Ok),
        });
        responses.collect::<Option<Vec<_>>>().map(|responses| Response::new(&ForwardedReply::Decided(responses)))
    }

    /// Returns the log index that a read starting now must see, or `None` if this node cannot determine it.
    async fn read_position(&self) -> Option<ReadPosition> {
        // A ReadIndex request from another node is never forwarded. Two nodes that each consider the other the leader
        // would loop forever.
        if MetricsWatch::of(&self.raft).borrow().current_leader != Some(self.node.0) {
            return None;
        }
        let (sender, receiver) = oneshot::channel();
        self.reads.upgrade()?.try_send(sender).ok()?;
        receiver.await.ok()?.ok()
    }

    async fn append(&self, from: NodeId, call: Call) -> Option<Response> {
        let request: AppendRequest = call.parse()?;
        // A deposed leader of release 0.6 can send its successor's vote, or a candidate's, to confirm a read.
        if request.vote.leader_id.node_id != from.0 || !request.vote.is_committed() {
            return Some(Response::refusal());
        }
        let highest = self.engine.highest_level();
        if !request.entries.iter().all(|entry| entry::is_reached(entry, highest)) {
            return None;
        }
        let mut metrics = MetricsWatch::of(&self.raft);
        self.heartbeats.note_heard(&request.vote, &metrics.borrow().vote);
        if call.method == Method::RaftAppendNext {
            let before = request.prev_log_id.map(|id| id.index);
            metrics.wait_for(|metrics| before <= metrics.last_log_index || request.vote < metrics.vote).await;
        }
        Some(wire::response(self.raft.append_entries(request).await.map(AppendAnswer::from)))
    }

    async fn vote(&self, Ballot { vote, last_log_id }: Ballot, leadership_transfer_from: Option<Vote>) -> Response {
        if last_log_id < self.floor {
            return Response::refusal();
        }
        wire::response(self.raft.vote(VoteRequest { vote, last_log_id, leadership_transfer_from }).await)
    }

    async fn elect(&self, request: Election) -> Response {
        match request {
            Election::PreVote(_) if self.heartbeats.syncs_vote.is_set() => Response::refusal(),
            Election::PreVote(Ballot { vote, last_log_id }) if self.floor <= last_log_id => {
                wire::response(self.raft.pre_vote(VoteRequest::new(vote, last_log_id)).await)
            }
            Election::Candidacy if self.can_lead() => Response::new(&self.succession.distance()),
            // A successor votes for itself although its elections are disabled, so the floor is checked here.
            Election::Transfer { leader, successor, last_log_id } if self.floor <= last_log_id => {
                let request = TransferLeaderRequest::new(leader, successor, last_log_id);
                wire::response(self.raft.handle_transfer_leader(request).await.map(drop))
            }
            Election::SuccessorVote { ballot, leader } => self.vote(ballot, Some(leader)).await,
            Election::PreVote(_) | Election::Candidacy | Election::Transfer { .. } => Response::refusal(),
        }
    }

    fn can_lead(&self) -> bool {
        let is_current = self.floor <= self.engine.applied().map(entry::raft_log_id);
        is_current && self.succession.is_candidate() && self.engine.admits() && !self.admission.own_report().is_stalled
    }

    async fn respond(&self, from: NodeId, call: Call) -> Option<Response> {
        if call.method == Method::ReadPosition {
            // Delayed entries travel while the leadership is confirmed.
            self.demand.note_read(from, self.reader.pace.clock.monotonic());
        }
        match call.method {
            Method::RaftAppend | Method::RaftAppendNext => self.append(from, call).await,
            Method::RaftVote => Some(self.vote(call.parse()?, None).await),
            Method::RaftElection => Some(self.elect(call.parse()?).await),
            Method::Propose => self.propose(call.parse()?).await,
            Method::ReadIndex => Some(Response::new(&self.read_position().await.map(|position| position.index))),
            Method::ReadPosition => Some(Response::new(&match self.reader.confirm_with(from, call.parse()?).await {
                None => self.read_position().await,
                confirmed => confirmed,
            })),
            Method::RaftConfirm => Some(Response::new(&self.reader.accepts(call.parse()?))),
            _ => None,
        }
    }
}

impl Handler for ConsensusHandler {
    fn handle(&self, from: NodeId, call: Call) -> HandlerFuture<'_> {
        Box::pin(self.respond(from, call))
    }
}
