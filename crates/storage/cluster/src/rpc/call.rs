//! The types of an RPC: methods, requests, responses, errors and handlers.

use std::pin::Pin;
use std::time::Duration;

use bytes::Bytes;
use meta::level::{self, FeatureLevel};
use placement::NodeId;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// The traffic class of a call, which selects its connection pool and its concurrency limit for each peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Class {
    /// Small, latency-sensitive calls, such as votes and gossip.
    Control,
    /// Calls with log entries, Raft heartbeats, metadata commands and queries.
    Metadata,
    /// Shards and pages.
    Bulk,
}

/// An RPC method. The variants are named after their paths, which other releases depend on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Method {
    /// Requests admission to the cluster.
    Join,
    /// As [`Method::Join`], for a node with a role other than `all`. Not supported by releases up to 0.7.
    JoinWithRole,
    /// A cluster discovery query from a machine that knows the cluster secret. Not supported by release 0.1.
    Introduce,
    /// Raft's AppendEntries.
    RaftAppend,
    /// As [`Method::RaftAppend`], while the preceding call is in flight. Used from feature level 8 on.
    RaftAppendNext,
    /// Pre-vote and leadership transfer. Used from feature level 8 on.
    RaftElection,
    /// Asks whether the node has voted for a later leader. Used from feature level 8 on.
    RaftConfirm,
    /// Raft's RequestVote.
    RaftVote,
    /// Raft's InstallSnapshot. The pages are fetched with [`Method::Pages`].
    RaftSnapshot,
    /// Requests the node's vote, last log entry and voters. Not supported by releases up to 0.7.
    Position,
    /// Forwards commands to the leader.
    Propose,
    /// Requests the log index that a linearizable read must see.
    ReadIndex,
    /// As [`Method::ReadIndex`], with the caller's vote and the leader's commit index. Used from feature level 8 on.
    ReadPosition,
    /// Requests the header of the latest metadata snapshot. The pages are fetched with [`Method::Pages`].
    Offer,
    /// As [`Method::Offer`], without the secrets, for a copy on a storage node. Used from feature level 9 on.
    OfferCopy,
    /// Fetches pages of the metadata's trees.
    Pages,
    /// A message of the failure detector.
    Gossip,
    /// Exchanges address announcements. Not supported by release 0.1.
    Addresses,
    /// Requests the hashes of the effects of applied entries, for divergence detection.
    EffectsMarks,
    /// Reads the node's clock. Used from feature level 2 on.
    ReadClock,
    /// Requests the node's read watermark: the oldest state that its readers may still use.
    OldestReader,
    /// Adds a directory as a disk of the node.
    AddDisk,
    /// Requests the used and free space of the node's disks.
    DiskRooms,
    /// A query or command for background work.
    Work,
    /// Stores a shard. Like the other shard operations, it identifies the disk in its arguments (the head).
    ShardAppend,
    /// Reads part of a shard. See [`Method::ShardAppend`].
    ShardRead,
    /// Looks up shards in a disk's index. See [`Method::ShardAppend`].
    ShardLookup,
    /// Deletes the shards of some writes. See [`Method::ShardAppend`].
    ShardDelete,
    /// Returns the positions of shards on a disk. Used from feature level 8 on.
    ShardPositions,
    /// Runs a speed test of a disk or a link. Not supported by release 0.1.
    Measure,
    /// Prepares or finishes a rotation of the root secret. Not supported by releases up to 0.6.1.
    RootSecret,
    /// Requests the node's progress in rewriting, and the layouts and pools that it may still need. Used from feature
    /// level 7 on.
    Layouts,
    /// Adds a directory as a disk of a given kind. Used from feature level 7 on.
    AddDiskOfKind,
    /// Requests the size and the free space of the node's metadata, and whether the node is stalled. Not supported by
    /// releases up to 0.6.1.
    Metadata,
    /// Requests the disks that hold the node's metadata, and the drives below its disks. Not supported by releases up
    /// to 0.7.
    MetadataDisks,
    /// As [`Method::ShardAppend`], for a shard with XXH3 block checksums. Used from feature level 7 on.
    ShardAppendXxh3,
    /// As [`Method::ShardRead`], with an XXH3 checksum of the bytes. Used on channels.
    ShardReadXxh3,
    /// Requests the statistics or the trace of the node's client requests. Not supported by releases up to 0.6.1.
    Activity,
    /// Reports the node's demand for each rate limit. Used from feature level 7 on.
    Demands,
    /// Returns the disks that the node finds persistently slow.
    SlowDisks,
    /// Advances the leader's inspection of a replicated bucket. Not supported by releases up to 0.7.
    Readability,
    /// Takes a step of a rotation of the master key, or fetches the master keys.
    MasterKey,
    /// Reports the live and the reclaimable bytes of the node's disks, or compacts them.
    Space,
    /// Refreshes the cluster state of a storage node. Like the next two, it is used from feature level 8 on.
    ClusterState,
    /// Runs a query of a storage node's background work.
    Query,
    /// Proposes a command of a storage node.
    Relay,
    /// Asks whether the node has erased a removed disk. Not supported by releases up to 0.8.
    Erasure,
    /// Inspects a directory for the preview of its addition.
    InspectDirectory,
}

impl Method {
    /// All methods.
    pub(crate) const ALL: [Self; 48] = [
        Self::Join,
        Self::JoinWithRole,
        Self::Introduce,
        Self::RaftAppend,
        Self::RaftAppendNext,
        Self::RaftElection,
        Self::RaftConfirm,
        Self::RaftVote,
        Self::RaftSnapshot,
        Self::Position,
        Self::Propose,
        Self::ReadIndex,
        Self::ReadPosition,
        Self::Offer,
        Self::OfferCopy,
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
        Self::ShardPositions,
        Self::Measure,
        Self::RootSecret,
        Self::Layouts,
        Self::AddDiskOfKind,
        Self::Metadata,
        Self::MetadataDisks,
        Self::ShardAppendXxh3,
        Self::ShardReadXxh3,
        Self::Activity,
        Self::Demands,
        Self::SlowDisks,
        Self::Readability,
        Self::MasterKey,
        Self::Space,
        Self::ClusterState,
        Self::Query,
        Self::Relay,
        Self::Erasure,
        Self::InspectDirectory,
    ];

    /// Returns the method's name in the request path.
    fn name(self) -> &'static str {
        match self {
            Self::Join => "join",
            Self::JoinWithRole => "join-with-role",
            Self::Introduce => "introduce",
            Self::RaftAppend => "raft/append",
            Self::RaftAppendNext => "raft/append-next",
            Self::RaftElection => "raft/election",
            Self::RaftConfirm => "raft/confirm",
            Self::RaftVote => "raft/vote",
            Self::RaftSnapshot => "raft/snapshot",
            Self::Position => "raft/position",
            Self::Propose => "meta/propose",
            Self::ReadIndex => "meta/read-index",
            Self::ReadPosition => "meta/read-position",
            Self::Offer => "meta/offer",
            Self::OfferCopy => "meta/offer-copy",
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
            Self::ShardPositions => "shard/positions",
            Self::Measure => "node/measure",
            Self::RootSecret => "node/root-secret",
            Self::Layouts => "node/layouts",
            Self::AddDiskOfKind => "node/add-disk-of-kind",
            Self::Metadata => "node/metadata",
            Self::MetadataDisks => "node/metadata-disks",
            Self::Erasure => "node/erasure",
            Self::InspectDirectory => "node/inspect-directory",
            Self::ShardAppendXxh3 => "shard/append-xxh3",
            Self::ShardReadXxh3 => "shard/read-xxh3",
            Self::Activity => "node/activity",
            Self::Demands => "node/demands",
            Self::SlowDisks => "node/slow-disks",
            Self::Readability => "node/readability",
            Self::MasterKey => "node/master-key",
            Self::Space => "node/space",
            Self::ClusterState => "meta/cluster-state",
            Self::Query => "meta/query",
            Self::Relay => "meta/relay",
        }
    }

    /// Returns whether callers without a certificate may use the RPC method.
    pub(crate) fn is_open(self) -> bool {
        matches!(self, Self::Join | Self::JoinWithRole | Self::Introduce)
    }

    /// Returns the request path for a caller at feature level `level`. Methods that need no certificate always use the
    /// first level, because their callers have no state yet.
    pub(crate) fn path(self, level: FeatureLevel) -> String {
        let level = if self.is_open() { level::FIRST } else { level };
        format!("/{level}/{}", self.name())
    }

    /// Parses a request path into the caller's feature level and the method. Returns `None` for an unknown path.
    pub(crate) fn of_path(path: &str) -> Option<(FeatureLevel, Self)> {
        let (level, name) = path.strip_prefix('/')?.split_once('/')?;
        let method = Self::ALL.into_iter().find(|method| method.name() == name)?;
        Some((level.parse().ok()?, method))
    }

    /// Returns whether the callee often responds at once, so that the fastest calls take one round trip.
    pub(super) fn measures_round_trip(self) -> bool {
        self.class() == Class::Control || matches!(self, Self::RaftAppend | Self::RaftConfirm | Self::ReadPosition)
    }

    /// Returns the method's traffic class.
    pub(crate) fn class(self) -> Class {
        match self {
            Self::Join | Self::RaftVote | Self::Gossip | Self::EffectsMarks | Self::OldestReader => Class::Control,
            Self::Introduce | Self::Addresses | Self::ReadClock | Self::Metadata | Self::MetadataDisks => {
                Class::Control
            }
            Self::RaftElection | Self::JoinWithRole => Class::Control,
            Self::Readability | Self::ClusterState | Self::Relay | Self::Erasure | Self::InspectDirectory => {
                Class::Metadata
            }
            Self::Query | Self::OfferCopy => Class::Bulk,
            Self::RaftAppendNext | Self::RaftConfirm | Self::ReadPosition => Class::Metadata,
            Self::Position | Self::RaftAppend | Self::RaftSnapshot | Self::Propose | Self::ReadIndex => Class::Metadata,
            Self::AddDisk | Self::AddDiskOfKind | Self::DiskRooms | Self::SlowDisks | Self::Space => Class::Metadata,
            Self::Work | Self::RootSecret | Self::MasterKey | Self::Layouts | Self::Activity | Self::Demands => {
                Class::Metadata
            }
            Self::Measure | Self::ShardAppendXxh3 | Self::ShardReadXxh3 | Self::ShardPositions => Class::Bulk,
            Self::Offer | Self::Pages | Self::ShardAppend | Self::ShardRead | Self::ShardLookup | Self::ShardDelete => {
                Class::Bulk
            }
        }
    }
}

/// An RPC request.
#[derive(Clone, Debug)]
pub(crate) struct Call {
    /// The method to call.
    pub(crate) method: Method,
    /// The method's postcard-encoded arguments.
    pub(crate) head: Bytes,
    /// The bulk data of the request, in consecutive pieces.
    pub(crate) body: Vec<Bytes>,
    /// The timeout, which limits both the caller's wait and the callee's work.
    pub(crate) deadline: Duration,
    /// The highest feature level that the caller supports. The receiver fills it in.
    pub(crate) reaches: FeatureLevel,
    /// If set, the call uses a channel when the node offers one.
    pub(crate) transfer: Option<Transfer>,
}

/// The form of a call on a channel.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Transfer {
    /// The method that replaces the call's own. It takes the same arguments.
    pub(crate) method: Method,
    /// The bytes of shard data in the request or the response.
    pub(crate) size: usize,
}

/// An RPC response. Errors that are specific to the method are part of its encoded result (the head).
#[derive(Clone, Debug, Default)]
pub(crate) struct Response {
    /// The method's postcard-encoded result.
    pub(crate) head: Bytes,
    /// The bulk data of the response, in consecutive pieces. A received body has at most one piece.
    pub(crate) body: Vec<Bytes>,
    /// If set, the response is sent as 'overloaded': the call had no effect, and can be retried later or elsewhere.
    pub(crate) is_refusal: bool,
    /// Whether the response arrived on a channel, and is therefore that of [`Transfer::method`].
    pub(crate) is_from_channel: bool,
}

/// The reason why a call got no response.
#[derive(Clone, Debug, thiserror::Error)]
pub(crate) enum CallError {
    /// No connection was available, so the call was not sent and had no effect. Try another node, or retry later.
    #[error("node {} cannot be reached: {reason}", node.0)]
    Unreachable {
        /// The node.
        node: NodeId,
        /// The cause.
        reason: String,
    },
    /// The call was sent and timed out. It may have taken effect.
    #[error("request to node {} timed out", node.0)]
    Expired {
        /// The node.
        node: NodeId,
    },
    /// The call was sent, but the connection broke or the response was invalid. It may have taken effect.
    #[error("request to node {} failed: {reason}", node.0)]
    Broken {
        /// The node.
        node: NodeId,
        /// The cause.
        reason: String,
    },
    /// The peer rejects this node because it was removed from the cluster. The call had no effect.
    #[error("node {} does not recognize this node as a cluster member", node.0)]
    Forbidden {
        /// The node.
        node: NodeId,
    },
    /// The node runs an earlier release that does not support the call. Retry after it has been upgraded.
    #[error("node {} does not support the request: its highest feature level is {highest}", node.0)]
    Behind {
        /// The node.
        node: NodeId,
        /// The highest feature level that the called node supports.
        highest: FeatureLevel,
    },
    /// Too many calls to the node are in flight, or the node refused the call. It had no effect. Retry later.
    #[error("node {} is overloaded", node.0)]
    Overloaded {
        /// The node.
        node: NodeId,
    },
}

impl CallError {
    /// Returns whether the call may have taken effect.
    pub(crate) fn may_have_effect(&self) -> bool {
        matches!(self, Self::Expired { .. } | Self::Broken { .. } | Self::Behind { .. })
    }
}

impl Call {
    /// Creates an RPC with the arguments `head` and no bulk data.
    ///
    /// # Panics
    ///
    /// Panics if the head cannot be encoded, which only a mistake in its type can cause.
    pub(crate) fn new(method: Method, head: &impl Serialize, deadline: Duration) -> Self {
        Self { method, head: encode(head), body: Vec::new(), deadline, reaches: level::FIRST, transfer: None }
    }

    /// Decodes the arguments of the RPC. Returns `None` if they are malformed.
    pub(crate) fn parse<T: DeserializeOwned>(&self) -> Option<T> {
        postcard::from_bytes(&self.head).ok()
    }
}

impl Response {
    /// Creates an RPC response with the result `head` and no bulk data.
    pub(crate) fn new(head: &impl Serialize) -> Self {
        Self { head: encode(head), ..Self::default() }
    }

    /// Creates a refusal: the call had no effect, and can be retried later or elsewhere.
    pub(crate) fn refusal() -> Self {
        Self { is_refusal: true, ..Self::default() }
    }

    /// Decodes the result in the RPC response.
    ///
    /// # Errors
    ///
    /// [`CallError::Broken`] when `node` sent a malformed head.
    pub(crate) fn parse<T: DeserializeOwned>(&self, node: NodeId) -> Result<T, CallError> {
        postcard::from_bytes(&self.head).map_err(|error| CallError::Broken { node, reason: error.to_string() })
    }
}

fn encode(head: &impl Serialize) -> Bytes {
    postcard::to_vec(head).expect("message heads are plain values, which always encode").into()
}

/// The result of a [`Handler`]. `None` rejects the call as malformed.
pub(crate) type HandlerFuture<'a> = Pin<Box<dyn Future<Output = Option<Response>> + Send + 'a>>;

/// Handles the calls of one or more methods.
pub(crate) trait Handler: Send + Sync + 'static {
    /// Handles `call` from the authenticated node `from`. A received body has at most one piece. The future is dropped
    /// when the caller's timeout expires.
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
