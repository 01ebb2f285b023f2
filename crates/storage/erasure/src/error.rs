//! The error type of erasure coding and block verification.

use crate::ShardIdentity;

/// An error in encoding, decoding or verification.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The erasure code's geometry is invalid. The form is `data+parity`, with 1 to 255 data shards and at most 256
    /// shards in total.
    #[error("invalid erasure geometry {text:?}: expected data+parity, such as 4+2, with at most 256 shards in total")]
    Geometry {
        /// The text that could not be parsed as a geometry, such as `4+2`.
        text: String,
    },
    /// The number of shards does not match the geometry. This is a bug in the caller.
    #[error("expected {expected} {kind} shards, found {found}")]
    ShardCount {
        /// The kind of shards whose number is wrong: "data" or "parity".
        kind: &'static str,
        /// The number of shards that the geometry requires.
        expected: usize,
        /// The number of shards that the caller passed.
        found: usize,
    },
    /// The shards differ in length. This is a bug in the caller.
    #[error("shard size mismatch in a stripe: expected {expected} bytes, found {found}")]
    ShardSize {
        /// Length of the first shard, in bytes.
        expected: usize,
        /// Length of the shard whose length differs from that of the first, in bytes.
        found: usize,
    },
    /// A shard index is out of range or repeated. This is a bug in the caller.
    #[error("shard index {index} is out of range or repeated")]
    ShardIndex {
        /// The index.
        index: u8,
    },
    /// Too few shards are present. The stripe is unreadable until more are found.
    #[error("too few shards: {needed} needed, {found} present")]
    TooFewShards {
        /// How many shards reconstruction needs.
        needed: usize,
        /// The number of the stripe's shards that are present.
        found: usize,
    },
    /// A block failed checksum verification. Treat the shard as missing and repair it from the others.
    #[error("corrupt block {block_number} of shard {identity}")]
    CorruptBlock {
        /// The shard that the block was expected to belong to.
        identity: ShardIdentity,
        /// Position of the block in the shard, from 0.
        block_number: u32,
    },
    /// The frame table of a compressed stripe does not match the manifest. The stripe is unreadable.
    #[error("invalid frame table in a stripe of {plain_size} bytes that is compressed to {stored_size} bytes")]
    FrameTable {
        /// Size of the stripe before compression, in bytes.
        plain_size: usize,
        /// Size of the compressed stripe, in bytes.
        stored_size: usize,
    },
    /// A frame of a compressed stripe cannot be decompressed. Its bytes are unreadable.
    #[error("invalid frame {number} in a compressed stripe")]
    Frame {
        /// Position of the frame in the stripe, from 0.
        number: usize,
    },
}

/// The result of an erasure coding or block verification operation.
pub type Result<T> = std::result::Result<T, Error>;
