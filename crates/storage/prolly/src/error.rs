//! Errors of operations on trees and packs.

use std::io;

use crate::location::PackId;

/// Result with this crate's [`Error`].
pub type Result<T> = std::result::Result<T, Error>;

/// Why an operation on trees or packs failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// No copy of a stored page or blob (a frame) is intact. Fetch the page from a replica, or rebuild the range.
    #[error("every copy of pack {pack} is corrupt at byte {offset}: {reason}")]
    Corrupt {
        /// The pack.
        pack: PackId,
        /// Offset of the corrupt frame in its pack, in bytes.
        offset: u32,
        /// The check that the last copy of the corrupt frame failed.
        reason: &'static str,
    },
    /// A page, root reference or summary is malformed. Request it from another source.
    #[error("malformed {what}: {reason}")]
    Malformed {
        /// The kind of data that was expected in place of the malformed bytes.
        what: &'static str,
        /// The first format rule that the malformed data violates.
        reason: &'static str,
    },
    /// A newer release wrote this data. Upgrade to that release.
    #[error("{what} has format {found}, but this release supports format {supported}")]
    Unsupported {
        /// The kind of data that carries the unsupported format number.
        what: &'static str,
        /// The number found.
        found: u16,
        /// The only format number that this program reads.
        supported: u16,
    },
    /// The pack belongs to another store. Check which directories are mounted where.
    #[error("pack {pack} belongs to another store")]
    ForeignPack {
        /// The pack.
        pack: PackId,
    },
    /// A memory-only read needs data that is not cached. Retry where blocking is allowed.
    #[error("the page is not in memory")]
    NotInMemory,
    /// The serving node does not have the requested page. Request its newest state, or use another node.
    #[error("the serving node no longer has the requested page")]
    Gone,
    /// Two trees, or a tree and a root, were created with different parameters. Rebuild one of them.
    #[error("trees have different parameters")]
    ParamsDiffer,
    /// Keys given to `build`, `apply` or `join` are not strictly ascending. This is a bug in the caller.
    #[error("keys are not in strictly ascending order")]
    Unsorted,
    /// The key is too long for a page. Reject the request that contains it.
    #[error("key of {length} bytes exceeds the limit of {limit} bytes")]
    KeyTooLong {
        /// The length of the rejected key, in bytes.
        length: usize,
        /// The maximum length of a key, in bytes.
        limit: usize,
    },
    /// The value is too long for a blob. Reject the request that contains it.
    #[error("value of {length} bytes exceeds the limit of {limit} bytes")]
    ValueTooLong {
        /// The length of the rejected value, in bytes.
        length: usize,
        /// The maximum length of a value, in bytes.
        limit: usize,
    },
    /// The storage failed. A failed write leaves an unsealed pack behind, which `Packs::discard_unlisted` removes.
    #[error("{operation} failed on pack {pack}")]
    Io {
        /// The storage operation that failed.
        operation: &'static str,
        /// The pack.
        pack: PackId,
        /// The cause.
        source: io::Error,
    },
    /// All 2^32 pack numbers have been used. Rebuild the store.
    #[error("pack numbers are exhausted")]
    PackNumbersUsedUp,
}
