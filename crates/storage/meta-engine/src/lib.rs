//! The home of the metadata: a durable log, and the state of `meta` in prolly trees on several disks.
//!
//! Consensus appends entries to the [`MetaLog`] and, once they are decided, has the [`MetaEngine`] apply their
//! commands. The edits of [`meta::apply`] go to an overlay in memory; readers see overlay over trees as one
//! [`meta::View`], and a background flush folds the overlay into the trees and writes these to packs. Begin with
//! `engine`, then `log`.
//!
//! Invariants: the same log gives the same trees, byte for byte (I17); an acknowledged entry survives the loss of all
//! mirrors but one. This crate never looks into a record but for the level of the data, and knows nothing of other
//! nodes: what it needs of them comes through a [`PageSource`].
//!
//! Formats: `docs/formats/metadata-log.md`, `metadata-mirror.md`, `root-record.md`.

mod engine;
mod error;
mod log;
mod mirror;
mod overlay;
mod packs;
mod roots;
#[cfg(test)]
mod sim;

pub use engine::{
    Agreement, Durable, EffectsMark, FetchedSnapshot, MetaConfig, MetaEngine, MetaScrub, MirrorHealth, Opened,
    PageRequest, PageSource, PagesFuture, SnapshotHeader,
};
pub use error::{Error, Result};
pub use log::{Done, LogEntry, LogId, LogState, MetaLog};
pub use mirror::may_be_mirror;
