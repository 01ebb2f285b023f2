//! The metadata of buckets, objects and uploads, as a deterministic replicated state machine.
//!
//! A change is a [`Command`]. [`Consensus`], which higher crates implement, puts commands into one order for all nodes.
//! [`apply`] is a pure function of the state and the command. It returns an [`Outcome`] for the proposer and [`Edits`]
//! to the state. A state is a [`View`] of trees of records, and is read through [`query`].
//!
//! Invariants:
//!
//! * The same commands in the same order give the same records, byte for byte (I17).
//! * Every condition is evaluated in `apply` and nowhere else.
//! * Every write that a manifest references is in the write index, which maps write ids to manifests.
//! * Every stripe with missing shards is in the repair index (I7).
//!
//! This crate does no I/O, spawns no tasks and never blocks. `meta-engine` stores the state.
//!
//! Formats: `docs/formats/metadata-keys.md`, `metadata-records.md`.

mod apply;
mod codec;
pub mod command;
mod consensus;
pub mod deleted;
mod error;
pub mod excerpt;
mod keys;
pub mod level;
pub mod lifecycle;
mod outcome;
pub mod query;
pub mod record;
mod summary;
pub mod testing;
mod view;
pub mod warehouse;

pub use apply::{apply, early};
pub use command::{Command, LogStamp};
pub use consensus::{Consensus, ConsensusFuture, Reading};
pub use error::{CodecError, Error, Result};
pub use outcome::{InvalidManifest, ObjectDeleted, ObjectPut, Outcome, Refusal, Reply};
pub use summary::{RecordSummaries, Summary};
pub use view::{BucketId, Cursor, Difference, Differences, Edit, Edits, InMemory, TreeId, View};
