//! The messages of the Raft calls whose encoding differs from openraft's (`docs/formats/node-calls.md`).

use meta::level::FeatureLevel;
use openraft::raft::{AppendError, AppendResult, VoteRequest};
use serde::{Deserialize, Serialize};

use super::types::{LogId, Types, Vote};
use crate::rpc::{Peers, Response};

/// The feature level from which all nodes support the calls of decision 0092.
const PIPELINED_FROM: FeatureLevel = 8;

/// Returns whether the cluster has the feature level [`PIPELINED_FROM`].
pub(super) fn is_pipelined(peers: &Peers) -> bool {
    PIPELINED_FROM <= peers.levels().own()
}

/// The error in a response of a node whose Raft has stopped.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Failure {
    /// Reserves variant 0, which no release sends.
    Reserved,
    Fatal(Cause),
}

/// The cause of a [`Failure`]. Callers treat all causes alike.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Cause {
    /// Releases up to 0.7 append details, which are ignored.
    Storage,
    Panicked,
    Stopped,
}

/// Encodes the result of a call to the local Raft instance.
pub(super) fn response<T: Serialize, E>(result: Result<T, E>) -> Response {
    Response::new(&result.map_err(|_| Failure::Fatal(Cause::Stopped)))
}

/// The response to AppendEntries.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum AppendAnswer {
    Success,
    /// Reserves variant 1, which no release sends.
    PartialSuccess(Option<LogId>),
    Conflict,
    HigherVote(Vote),
}

impl From<AppendResult<Types>> for AppendAnswer {
    fn from(result: AppendResult<Types>) -> Self {
        match result {
            Ok(_) => Self::Success,
            Err(AppendError::Conflict { .. }) => Self::Conflict,
            Err(AppendError::HigherVote(vote)) => Self::HigherVote(vote),
        }
    }
}

/// A request for a vote.
#[derive(Serialize, Deserialize)]
pub(super) struct Ballot {
    pub(super) vote: Vote,
    pub(super) last_log_id: Option<LogId>,
}

impl From<&VoteRequest<Types>> for Ballot {
    fn from(request: &VoteRequest<Types>) -> Self {
        Self { vote: request.vote, last_log_id: request.last_log_id }
    }
}

/// The request of the call `raft/election`.
#[derive(Serialize, Deserialize)]
pub(super) enum Election {
    /// Asks whether the callee would grant the vote.
    PreVote(Ballot),
    /// Asks whether the callee can take over the leadership. The response is its round trip to a quorum, if known.
    Candidacy,
    /// Announces that `successor` stands for election once its log reaches `last_log_id`.
    Transfer { leader: Vote, successor: u64, last_log_id: Option<LogId> },
    /// Requests a vote with the consent of `leader`, so that the callee does not wait for an election timeout.
    SuccessorVote { ballot: Ballot, leader: Vote },
}

/// The log position that a linearizable read must see. It is the response to the call `meta/read-position`.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct ReadPosition {
    pub(super) index: u64,
    /// The leader's vote and its last committed entry.
    pub(super) commit: Option<(Vote, LogId)>,
}
