//! Metadata storage: a durable log, and the state of `meta` in prolly trees, mirrored on several disks.
//!
//! Raft appends entries to the [`MetaLog`] and, once they are committed, has the [`MetaEngine`] apply their commands.
//! The edits from [`meta::apply`] go to an in-memory overlay. Readers see the overlay and the trees as one
//! [`meta::View`]. A background flush folds (merges) the overlay into the trees and writes the new pages to packs.
//! Start reading at `engine`, then `log`.
//!
//! Invariants: the same log produces the same trees, byte for byte (I17). An acknowledged entry survives the loss of
//! all listed mirrors but one. This crate interprets no record except to read the feature level. It does no networking:
//! pages from other nodes arrive through a [`PageSource`].
//!
//! Formats: `docs/formats/metadata-log.md`, `metadata-mirror.md`, `root-record.md`.

mod engine;
mod error;
mod log;
mod mirror;
mod overlay;
mod packs;
mod prefetch;
mod read_meter;
mod roots;
#[cfg(test)]
mod sim;

pub use engine::{
    Agreement, Committed, Durable, EffectsMark, FetchedSnapshot, MetaConfig, MetaEngine, MetaScrub, MetaSpace,
    MirrorHealth, MirrorUsage, Opened, PageRequest, PageSource, PagesFuture, PrefetchCounts, Secrets, SnapshotHeader,
};
pub use error::{Error, Result};
pub use log::{Done, LogCopy, LogEntry, LogId, LogState, MetaLog};
pub use mirror::may_be_mirror;
