//! Levels: which commands, rules and formats the data of a cluster is in.
//!
//! The level is a number in the replicated state ([`View::level`]). It only rises, by the command
//! [`RaiseLevel`](crate::command::RaiseLevel). A program reads all that it knows at any time; a node writes, sends and
//! decides in a new way only once its own level is that high. So nodes of neighbouring releases serve one cluster
//! together, and the older program can be put back until the level rises.
//!
//! | level | release | content |
//! |---|---|---|
//! | 1 | 0.1 | everything that has no level of its own |
//! | 2 | 0.6 | the command `RaiseLevel`; field 6 of the state record; what has certainly passed, in entries of the log |
//! | 3 | 0.6 | manifests in the index by write; snapshots, restores and forks of buckets; copies of records |
//! | 4 | 0.6 | lasting addresses of pages; snapshots of deleted buckets; parts that share a write; replicas and shadows |
//! | 5 | 0.6 | notifications and change feeds; inventory configurations; bound buckets and sites |
//! | 6 | 0.6 | paired buckets, which two sites write to |
//!
//! The column "release" names the first release that reaches the level. Levels 2 to 5 had no release of their own.
//!
//! The first format change after a release adds a row with the release `unreleased`, and raises [`HIGHEST`]. Further
//! changes join that row until the level is published. A published row never changes.
//! `docs/formats/compatibility.md` describes each kind of change.
//!
//! * What a command decides: `if draft.view().level() >= 2`, and the old branch stays.
//! * A new command: [`Command::level`](crate::Command::level) says from which level on there is one. Until then it is
//!   refused where it is proposed, with [`Error::UpgradeUnfinished`], which clients get as 501 `NotImplemented`.
//! * Anything else that a request needs: [`require`].

use bytes::Bytes;

use crate::error::{Error, Result};
use crate::keys;
use crate::record::StateRecord;
use crate::view::{TreeId, View, decode};

/// A level.
pub type Level = u16;

/// The level of data that knows none, and of the programs that do not: release 0.1.
pub const FIRST: Level = 1;

/// The highest level that this release reaches.
pub const HIGHEST: Level = 6;

/// From this level on, a manifest belongs to its write and is kept in the index by write: any number of records may
/// name it, in trees that are copies of each other. What these records say of it themselves is how it was when it was
/// committed.
pub const OWN_MANIFESTS: Level = 3;

/// From this level on, pages may keep their addresses when their pack is emptied.
pub const LASTING_ADDRESSES: Level = 4;

/// From this level on, snapshots outlive their bucket, and a bucket can refuse the default schedule.
pub const LASTING_SNAPSHOTS: Level = 4;

/// From this level on, a part of an upload may name the write of an object.
pub const SHARED_PARTS: Level = 4;

/// From this level on there are replicas of versions, and shadows.
pub const REPLICAS: Level = 4;

/// From this level on there are notifications and change feeds.
pub const EVENTS: Level = 5;

/// From this level on, buckets can have inventory configurations.
pub const INVENTORIES: Level = 5;

/// From this level on there are sites, and buckets that are bound to a source.
pub const SITES: Level = 5;

/// From this level on there are paired buckets.
pub const PAIRS: Level = 6;

/// Tree and key of the record that says the level of a state.
pub const PLACE: (TreeId, &[u8]) = (TreeId::Internal, &keys::STATE_KEY);

/// The level that the record at [`PLACE`] says; the first as long as there is none.
///
/// # Errors
///
/// [`Error::Record`].
pub fn recorded(record: Option<&Bytes>) -> Result<Level> {
    let Some(record) = record else { return Ok(FIRST) };
    let state: StateRecord = decode(PLACE.0, PLACE.1, record)?;
    Ok(state.level)
}

/// Refuses what needs `level` while the state in `view` is below it.
///
/// # Errors
///
/// [`Error::UpgradeUnfinished`].
pub fn require(view: &dyn View, level: Level) -> Result<()> {
    if level <= view.level() { Ok(()) } else { Err(Error::UpgradeUnfinished) }
}

/// Refuses data of a level that a program does not reach.
///
/// # Errors
///
/// [`Error::Unreached`].
pub fn refuse_unreached(level: Level, highest: Level) -> Result<()> {
    if level <= highest { Ok(()) } else { Err(Error::Unreached { level, highest }) }
}
