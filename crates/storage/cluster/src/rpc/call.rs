//! The types of an RPC: methods, requests, responses, errors and handlers.

use std::pin::Pin;
use std::time::Duration;

use bytes::Bytes;
use meta::level::{self, Level};
use placement::NodeId;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// Which pool of connections a call uses, and how many may be under way to one peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Class {
    /// Heartbeats, votes, liveness: small, and never late.
    Control,
    /// Log entries, commands, questions.
    Metadata,
    /// Shards and pages.
    Bulk,
}

/// What a node can be asked. Variants are called as their paths, which other releases know.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Method {
    /// Become a member.
    Join,
    /// Say who is there, to somebody who knows the cluster secret. Release 0.1 does not know it.
    Introduce,
    /// Raft: replicate entries.
    RaftAppend,
    /// Raft: elect.
    RaftVote,
    /// Raft: take over a state; its pages are fetched with [`Method::Pages`].
    RaftSnapshot,
    /// Have commands decided by the leader.
    Propose,
    /// Learn from the leader up to which entry a read must see.
    ReadIndex,
    /// Tell of the metadata's newest snapshot; its pages are fetched with [`Method::Pages`].
    Offer,
    /// Pages of the metadata's trees.
    Pages,
    /// Liveness hints.
    Gossip,
    /// Where nodes are, as they say themselves. Release 0.1 does not know it.
    Addresses,
    /// What the node made of the entries that it applied.
    EffectsMarks,
    /// What the node's clock says. From level 2 on.
    ReadClock,
    /// The node's read watermark: the oldest state that a reader of it may still read from.
    OldestReader,
    /// Make a directory one of the node's disks.
    AddDisk,
    /// How much the node's disks hold, and how much more they take.
    DiskRooms,
    /// A question about background work, or an order to it.
    Work,
    /// Operations on a disk's shards; which one is in the head.
    ShardAppend,
    /// See [`Method::ShardAppend`].
    ShardRead,
    /// See [`Method::ShardAppend`].
    ShardLookup,
    /// See [`Method::ShardAppend`].
    ShardDelete,
    /// Measure a disk or a link. Release 0.1 does not know it.
    Measure,
    /// Prepare or finish a rotation of the root secret. Releases up to 0.6.1 do not know it.
    RootSecret,
}

impl Method {
    /// All of them.
    pub(crate) const ALL: [Self; 23] = [
        Self::Join,
        Self::Introduce,
        Self::RaftAppend,
        Self::RaftVote,
        Self::RaftSnapshot,
        Self::Propose,
        Self::ReadIndex,
        Self::Offer,
        Self::Pages,
        Self::Gossip,
        Self::Addresses,
        Self::EffectsMarks,
        Self::ReadClock,
        Self::OldestReader,
        Self::AddDisk,
        Self::DiskRooms,
        Self::Work,
        Self::ShardAppend,
        Self::ShardRead,
        Self::ShardLookup,
        Self::ShardDelete,
        Self::Measure,
        Self::RootSecret,
    ];

    /// Its name in the path.
    fn name(self) -> &'static str {
        match self {
            Self::Join => "join",
            Self::Introduce => "introduce",
            Self::RaftAppend => "raft/append",
            Self::RaftVote => "raft/vote",
            Self::RaftSnapshot => "raft/snapshot",
            Self::Propose => "meta/propose",
            Self::ReadIndex => "meta/read-index",
            Self::Offer => "meta/offer",
            Self::Pages => "meta/pages",
            Self::Gossip => "node/gossip",
            Self::Addresses => "node/addresses",
            Self::EffectsMarks => "meta/effects-marks",
            Self::ReadClock => "node/clock",
            Self::OldestReader => "node/oldest-reader",
            Self::AddDisk => "node/add-disk",
            Self::DiskRooms => "node/disk-rooms",
            Self::Work => "node/work",
            Self::ShardAppend => "shard/append",
            Self::ShardRead => "shard/read",
            Self::ShardLookup => "shard/lookup",
            Self::ShardDelete => "shard/delete",
            Self::Measure => "node/measure",
            Self::RootSecret => "node/root-secret",
        }
    }

    /// Whether it is for those who have no certificate.
    pub(crate) fn is_open(self) -> bool {
        matches!(self, Self::Join | Self::Introduce)
    }

    /// Its path in the request line of a caller that has this level. Whoever has no certificate has none yet.
    pub(crate) fn path(self, level: Level) -> String {
        let level = if self.is_open() { level::FIRST } else { level };
        format!("/{level}/{}", self.name())
    }

    /// The caller's level and the method of a path; `None` for an unknown one.
    pub(crate) fn of_path(path: &str) -> Option<(Level, Self)> {
        let (level, name) = path.strip_prefix('/')?.split_once('/')?;
        let method = Self::ALL.into_iter().find(|method| method.name() == name)?;
        Some((level.parse().ok()?, method))
    }

    /// The pool that it uses.
    pub(crate) fn class(self) -> Class {
        match self {
            Self::Join | Self::RaftVote | Self::Gossip | Self::EffectsMarks | Self::OldestReader => Class::Control,
            Self::Introduce | Self::Addresses | Self::ReadClock => Class::Control,
            Self::RaftAppend | Self::RaftSnapshot | Self::Propose | Self::ReadIndex => Class::Metadata,
            Self::AddDisk | Self::DiskRooms | Self::Work | Self::RootSecret => Class::Metadata,
            Self::Measure => Class::Bulk,
            Self::Offer | Self::Pages | Self::ShardAppend | Self::ShardRead | Self::ShardLookup | Self::ShardDelete => {
                Class::Bulk
            }
        }
    }
}

/// One call.
#[derive(Clone, Debug)]
pub(crate) struct Call {
    /// What is asked.
    pub(crate) method: Method,
    /// The method's own postcard value.
    pub(crate) head: Bytes,
    /// Bytes that go with it, in pieces that follow each other.
    pub(crate) body: Vec<Bytes>,
    /// How long the caller waits, and the callee works at most.
    pub(crate) deadline: Duration,
    /// The highest level that the caller's program reaches: noted by who receives the call.
    pub(crate) reaches: Level,
}

/// The answer to a call. Whatever the method itself can refuse is in its head.
#[derive(Clone, Debug, Default)]
pub(crate) struct Answer {
    /// The method's own postcard value.
    pub(crate) head: Bytes,
    /// Bytes that go with it, in pieces that follow each other; received, it is one piece or none.
    pub(crate) body: Vec<Bytes>,
    /// Sent in place of an answer as 'overloaded': the call has had no effect, and may be tried again later or
    /// elsewhere.
    pub(crate) is_refusal: bool,
}

/// Why a call has no answer.
#[derive(Clone, Debug, thiserror::Error)]
pub(crate) enum CallError {
    /// No connection, or it broke before the call was sent: it had no effect. Try another node, or later.
    #[error("node {} cannot be reached: {reason}", node.0)]
    Unreachable {
        /// The node.
        node: NodeId,
        /// What failed.
        reason: String,
    },
    /// The call was sent, and no answer came in time: it may have an effect.
    #[error("node {} did not answer in time", node.0)]
    Expired {
        /// The node.
        node: NodeId,
    },
    /// The call was sent and the connection broke, or what came was no answer: it may have an effect.
    #[error("the call to node {} broke off: {reason}", node.0)]
    Broken {
        /// The node.
        node: NodeId,
        /// What was wrong.
        reason: String,
    },
    /// The node does not take this one for a member: it was removed from the cluster. The call had no effect.
    #[error("node {} takes this node for none of the cluster", node.0)]
    Forbidden {
        /// The node.
        node: NodeId,
    },
    /// The node runs an earlier release, which does not understand the call. Try again once it runs this one.
    #[error("node {} reaches level {highest} only, and does not understand the call", node.0)]
    Behind {
        /// The node.
        node: NodeId,
        /// The highest level that it reaches.
        highest: Level,
    },
    /// Too many calls are under way to the node, or it refuses more: it had no effect. Try later.
    #[error("node {} is overloaded", node.0)]
    Overloaded {
        /// The node.
        node: NodeId,
    },
}

impl CallError {
    /// Whether the call can have had an effect.
    pub(crate) fn may_have_effect(&self) -> bool {
        matches!(self, Self::Expired { .. } | Self::Broken { .. } | Self::Behind { .. })
    }
}

impl Call {
    /// A call with a head and no body.
    ///
    /// # Panics
    ///
    /// Panics when the head has no encoding, which only a mistake in its type can cause.
    pub(crate) fn new(method: Method, head: &impl Serialize, deadline: Duration) -> Self {
        Self { method, head: encode(head), body: Vec::new(), deadline, reaches: level::FIRST }
    }

    /// The head as its method's type; `None` when the caller sent something else.
    pub(crate) fn parse<T: DeserializeOwned>(&self) -> Option<T> {
        postcard::from_bytes(&self.head).ok()
    }
}

impl Answer {
    /// An answer with a head and no body.
    pub(crate) fn new(head: &impl Serialize) -> Self {
        Self { head: encode(head), ..Self::default() }
    }

    /// Says that the call has had no effect, and may be tried again later or elsewhere.
    pub(crate) fn refusal() -> Self {
        Self { is_refusal: true, ..Self::default() }
    }

    /// The head as its method's type.
    ///
    /// # Errors
    ///
    /// [`CallError::Broken`] when `node` sent something else.
    pub(crate) fn parse<T: DeserializeOwned>(&self, node: NodeId) -> Result<T, CallError> {
        postcard::from_bytes(&self.head).map_err(|error| CallError::Broken { node, reason: error.to_string() })
    }
}

fn encode(head: &impl Serialize) -> Bytes {
    postcard::to_stdvec(head).expect("heads are plain values, which always encode").into()
}

/// What a [`Handler`] returns; `None` answers that the call makes no sense.
pub(crate) type HandlerFuture<'a> = Pin<Box<dyn Future<Output = Option<Answer>> + Send + 'a>>;

/// Answers the calls of some methods.
pub(crate) trait Handler: Send + Sync + 'static {
    /// Answers `call` of the node `from`, whose certificate was checked. A received body is one piece or none. Dropped
    /// when the caller's deadline has passed.
    fn handle(&self, from: NodeId, call: Call) -> HandlerFuture<'_>;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_begin_with_the_level_of_the_caller() {
        for method in Method::ALL {
            assert_eq!(Method::of_path(&method.path(1)), Some((1, method)));
            let expected = if method.is_open() { 1 } else { 300 };
            assert_eq!(Method::of_path(&method.path(300)), Some((expected, method)));
        }
        assert_eq!(Method::RaftAppend.path(2), "/2/raft/append");
        for path in ["/raft/append", "//raft/append", "/1/raft", "/1/1/raft/append", "/x/join", "/70000/join", "1/join"]
        {
            assert_eq!(Method::of_path(path), None, "{path}");
        }
    }
}
