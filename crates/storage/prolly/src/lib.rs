//! Content-defined Merkle B-trees (prolly trees) over append-only packs.
//!
//! A [`Tree`] maps keys to values. Page boundaries depend on a keyed hash of the keys. The same records therefore
//! produce the same pages and the same root hash, regardless of insertion order (history independence). A [`RootRef`]
//! is a snapshot.
//!
//! Writers apply sorted edits ([`Tree::apply`]) and pass the new pages to a [`PageSink`]. Readers descend from a root
//! through a [`PageStore`]. [`Packs`] is that store, with a bounded cache of decoded pages. A [`PackWriter`] writes one
//! pack per flush to a [`pack::PackStorage`], which the caller implements. For garbage collection, a [`Marking`] finds
//! the live pages, and [`collect()`] or [`Packs::forward`] moves them out of sparse packs.
//!
//! Invariants: equal records with equal parameters have equal roots. A sealed page never changes. A value over 1 KiB is
//! never stored in a leaf; it is spilled to a separate blob. This crate does not deal with files, buckets or async.
//! Formats: `docs/formats/`.
//!
//! Suggested reading order: `boundary`, `page`, `path` and `cursor`; then `edit`, from `build` to `apply`; then `diff`
//! and `sync`; finally `pack`, `mark`, `sample` and `collect`.

mod boundary;
pub mod collect;
pub mod cursor;
pub mod diff;
mod edit;
mod error;
mod hash;
mod location;
pub mod mark;
pub mod pack;
mod page;
mod params;
mod path;
mod range;
mod root;
mod sample;
mod store;
mod summary;
pub mod sync;
#[cfg(test)]
#[expect(clippy::cast_possible_truncation, reason = "the tests' numbers are small")]
mod testing;
#[cfg(test)]
#[expect(clippy::cast_possible_truncation, reason = "the tests' numbers are small")]
mod tests;
mod tree;
mod unstored;
pub mod varint;

pub use collect::collect;
pub use cursor::Cursor;
pub use error::{Error, Result};
pub use hash::Hash;
pub use location::{FrameRef, Location, PackId};
pub use mark::Marking;
pub use pack::{PackWriter, Packs, PacksConfig, SealedPack};
pub use page::Page;
pub use params::{Params, ParamsHash, Schema, TreeKey};
pub use root::RootRef;
pub use store::{Caches, PageSink, PageStore, Written};
pub use summary::{Summarize, Summary};
pub use tree::{Edit, Progress, Tree};
pub use unstored::Unstored;
