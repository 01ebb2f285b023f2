//! Errors for invalid profiles, tables, plans and encodings.

use crate::identity::{DiskId, Epoch, GroupId};

/// Result of this crate's operations.
pub type Result<T> = std::result::Result<T, Error>;

/// The error of a placement operation.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the field names and messages are self-explanatory")]
pub enum Error {
    /// The redundancy profile is invalid. The message shows the expected form.
    #[error("{text:?} is not a valid erasure code: expected k+m, such as 4+2 (1 <= k, k+m <= 256)")]
    Profile { text: String },
    /// The plan was made for another table version. Plan again on the current table.
    #[error("plan is based on table version {}, but the table is at version {}", based_on.0, version.0)]
    StalePlan { based_on: Epoch, version: Epoch },
    /// The plan contains an invalid slot transition, which is a bug in the planner or in repair. Report it and keep the
    /// table.
    #[error("plan contains an invalid transition for slot {index} of group {group}")]
    IllegalMove { group: GroupId, index: u8 },
    /// The plan puts a disk into a group twice, which is a bug in the planner. Report it and keep the table.
    #[error("plan assigns disk {disk} to group {group} twice")]
    DuplicateDisk { group: GroupId, disk: DiskId },
    /// The format version of the encoded placement table or plan is unsupported. Upgrade this program.
    #[error("placement table has format version {found}, but this release supports version {known}")]
    UnknownFormat { found: u8, known: u8 },
    /// The encoded placement table or plan is corrupt. Fetch the table from another copy.
    #[error("placement table is corrupt: {reason}")]
    Damaged { reason: &'static str },
}
