//! Erasure coding: a Reed–Solomon codec over GF(2^8), and the division of shards into checksummed blocks.
//!
//! [`Codec::encode`] computes the parity shards of a stripe. Each shard becomes a [`FramedShard`], whose block
//! checksums are bound to the shard's [`ShardIdentity`]. [`frame_stripe`] does both in one pass. A reader checks each
//! block with [`BlockHash::verify`]. If shards are missing, [`Codec::reconstruct`] computes them from any `data_count`
//! others.
//!
//! [`compress_stripe`] can shrink a stripe before it is encoded. A [`FrameTable`] then locates and decompresses any
//! range of it.
//!
//! The crate `reed-solomon-erasure` (`galois_8`) provides the field, the coding matrices and the portable [`Kernel`].
//!
//! Invariant: all kernels produce the same bytes. This crate does no I/O and is independent of disks.

mod codec;
mod error;
mod frames;
mod framing;
#[cfg(any(test, feature = "fuzzing"))]
pub mod fuzzing;
mod geometry;
mod identity;
mod inverse_cache;
mod kernel;
mod matrix;
mod stripe;

pub use codec::Codec;
pub use error::{Error, Result};
pub use frames::{FRAME_SIZE, FrameTable, compress_stripe, compression_capacity};
pub use framing::{BLOCK_SIZE, BlockChecksum, BlockHash, FramedShard, block_count};
pub use geometry::Geometry;
pub use identity::ShardIdentity;
pub use kernel::Kernel;
pub use stripe::frame_stripe;
