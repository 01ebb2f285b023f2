//! Metadata: buckets, objects, uploads, as a deterministic state machine.
//!
//! A change is a [`Command`]. [`Consensus`], which the crates above provide, puts it into an order that all nodes
//! share; then [`apply`] decides it: a pure function of the state and the command, which gives an [`Outcome`] to answer
//! and [`Edits`] to make. A state is a [`View`] of trees of records; whoever reads asks it through [`query`].
//!
//! Invariants: the same commands in the same order give the same records, byte for byte (I17); every condition is
//! decided in `apply` and nowhere else; every write that a manifest names is in the index by write, and every stripe
//! that misses shards is in the repair index (I7). This crate does no I/O, spawns nothing and waits for nothing: where
//! the state is kept, `meta-engine` knows.
//!
//! Formats: `docs/formats/metadata-keys.md`, `metadata-records.md`.

mod apply;
mod codec;
pub mod command;
mod consensus;
pub mod deleted;
mod error;
mod keys;
pub mod level;
pub mod lifecycle;
mod outcome;
pub mod query;
pub mod record;
mod summary;
pub mod testing;
mod view;

pub use apply::{apply, early};
pub use command::{Command, LogStamp};
pub use consensus::{Consensus, ConsensusFuture, Reading};
pub use error::{CodecError, Error, Result};
pub use outcome::{InvalidManifest, ObjectDeleted, ObjectPut, Outcome, Refusal, Reply};
pub use summary::{RecordSummaries, Summary};
pub use view::{BucketId, Cursor, Difference, Differences, Edit, Edits, InMemory, TreeId, View};
