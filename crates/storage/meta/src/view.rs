//! The interface to the state for the state machine and the queries: trees of records, and the edits that change them.

use std::ops::{Bound, Range};

use bytes::Bytes;
pub use prolly::diff::Change as Difference;
use serde::{Deserialize, Serialize};

use crate::error::{Error, Result};
use crate::level::{self, FeatureLevel};
use crate::record::Record;
use crate::summary::Summary;

/// The id of a bucket. A bucket that is deleted and created again has a new id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct BucketId(pub u64);

/// Identifies one ordered map of records. `docs/formats/metadata-keys.md` lists the keys of each.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum TreeId {
    /// The tree of bucket names and bucket-level records.
    Catalog,
    /// The objects of one bucket. Its keys do not contain the bucket id, so that a fork can share its pages.
    Objects(BucketId),
    /// The unfinished multipart uploads of one bucket. Never part of a snapshot.
    Uploads(BucketId),
    /// Internal records: the repair index, the retire list, the placement table and documents.
    Internal,
    /// The queues of notification targets and the change feeds of buckets.
    Events,
    /// The versions of a paired bucket that the current replication pass has written.
    Receipts(BucketId),
}

impl TreeId {
    /// Length of [`TreeId::encode`].
    pub const ENCODED_SIZE: usize = 9;

    /// Returns a fixed-size, order-preserving encoding of the tree id: the kind byte, then the bucket id (zero for
    /// trees without one).
    pub fn encode(self) -> [u8; Self::ENCODED_SIZE] {
        let (kind, bucket) = match self {
            Self::Catalog => (1, 0),
            Self::Objects(BucketId(bucket)) => (2, bucket),
            Self::Uploads(BucketId(bucket)) => (3, bucket),
            Self::Internal => (4, 0),
            Self::Events => (5, 0),
            Self::Receipts(BucketId(bucket)) => (6, bucket),
        };
        let mut encoded = [0; Self::ENCODED_SIZE];
        encoded[0] = kind;
        encoded[1..].copy_from_slice(&u64::to_be_bytes(bucket));
        encoded
    }

    /// Decodes the output of [`TreeId::encode`]. Returns `None` for any other input.
    pub fn decode(encoded: [u8; Self::ENCODED_SIZE]) -> Option<Self> {
        let [kind, bucket @ ..] = encoded;
        match (kind, u64::from_be_bytes(bucket)) {
            (1, 0) => Some(Self::Catalog),
            (2, bucket) => Some(Self::Objects(BucketId(bucket))),
            (3, bucket) => Some(Self::Uploads(BucketId(bucket))),
            (4, 0) => Some(Self::Internal),
            (5, 0) => Some(Self::Events),
            (6, bucket) => Some(Self::Receipts(BucketId(bucket))),
            _ => None,
        }
    }
}

/// One consistent state of the metadata: the overlay of recent changes over the trees. Immutable while it is held.
///
/// Values are whole encoded records, wherever the implementation keeps them.
pub trait View: Send + Sync {
    /// Returns the value under `key`.
    ///
    /// # Errors
    ///
    /// [`crate::Error::Storage`] when pages cannot be read.
    fn get(&self, tree: TreeId, key: &[u8]) -> Result<Option<Bytes>>;

    /// Returns the value under `key` as [`View::get`] does, but without reading from disk.
    ///
    /// # Errors
    ///
    /// [`crate::Error::NotInMemory`] where a page would have to be read.
    fn get_in_memory(&self, tree: TreeId, key: &[u8]) -> Result<Option<Bytes>>;

    /// Returns a cursor positioned before the first record of `tree`. A tree that was never written to is empty.
    ///
    /// # Errors
    ///
    /// As [`View::get`].
    fn cursor(&self, tree: TreeId) -> Result<Box<dyn Cursor + '_>>;

    /// Returns the exact summary of the records of `tree` whose keys are in `range`.
    ///
    /// # Errors
    ///
    /// As [`View::get`].
    fn summary(&self, tree: TreeId, range: (Bound<&[u8]>, Bound<&[u8]>)) -> Result<Summary>;

    /// Returns the records in the range `keys` that differ between two trees. The default implementation reads both
    /// trees; others may skip shared pages.
    ///
    /// # Errors
    ///
    /// As [`View::get`].
    fn diff(&self, before: TreeId, after: TreeId, keys: Range<Vec<u8>>) -> Result<Differences<'_>> {
        let mut cursors = [self.cursor(before)?, self.cursor(after)?];
        cursors.iter_mut().try_for_each(|cursor| cursor.seek(&keys.start))?;
        let mut heads = [None, None];
        let mut next = move || loop {
            for (head, cursor) in heads.iter_mut().zip(&mut cursors).filter(|(head, _)| head.is_none()) {
                *head = cursor.next()?.filter(|(key, _)| key[..] < keys.end[..]);
            }
            let Some(key) = heads.iter().flatten().map(|(key, _)| key).min().cloned() else { return Ok(None) };
            let [before, after] = heads.each_mut().map(|head| Some(head.take_if(|(found, _)| *found == key)?.1));
            if before != after {
                return Ok(Some(Difference { key, before, after }));
            }
        };
        Ok(Box::new(std::iter::from_fn(move || next().transpose())))
    }

    /// Returns the feature level: see [`level`](crate::level). Never blocks.
    fn level(&self) -> FeatureLevel;
}

/// The results of [`View::diff`], in key order. Items after an error are meaningless.
pub type Differences<'a> = Box<dyn Iterator<Item = Result<Difference>> + 'a>;

/// Restricts a view to the pages in memory, for lookups that must not block. All operations other than single-record
/// lookups fail with [`crate::Error::NotInMemory`].
pub struct InMemory<'a>(pub &'a dyn View);

impl View for InMemory<'_> {
    fn get(&self, tree: TreeId, key: &[u8]) -> Result<Option<Bytes>> {
        self.0.get_in_memory(tree, key)
    }

    fn get_in_memory(&self, tree: TreeId, key: &[u8]) -> Result<Option<Bytes>> {
        self.0.get_in_memory(tree, key)
    }

    fn cursor(&self, _: TreeId) -> Result<Box<dyn Cursor + '_>> {
        Err(Error::NotInMemory)
    }

    fn summary(&self, _: TreeId, _: (Bound<&[u8]>, Bound<&[u8]>)) -> Result<Summary> {
        Err(Error::NotInMemory)
    }

    fn level(&self) -> FeatureLevel {
        self.0.level()
    }
}

/// Iterates over the records of one tree in key order.
pub trait Cursor {
    /// Positions the cursor before the first record whose key is at least `key`. Short forward seeks are cheap.
    ///
    /// # Errors
    ///
    /// As [`View::get`].
    fn seek(&mut self, key: &[u8]) -> Result<()>;

    /// Returns the next record and advances past it; `None` at the end.
    ///
    /// # Errors
    ///
    /// As [`View::get`].
    fn next(&mut self) -> Result<Option<(Bytes, Bytes)>>;
}

/// One change to one metadata tree.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Edit {
    /// Inserts or replaces a record.
    Put {
        /// The tree to change.
        tree: TreeId,
        /// The key.
        key: Bytes,
        /// The whole encoded record.
        value: Bytes,
    },
    /// Removes a record; it is no error when there is none.
    Remove {
        /// The tree to change.
        tree: TreeId,
        /// The key.
        key: Bytes,
    },
    /// Deletes a tree with all its records. Its id is never used again.
    DropTree {
        /// The tree to delete.
        tree: TreeId,
    },
    /// Creates or replaces a tree as a copy of another. Takes constant time.
    CopyTree {
        /// The tree to copy, as it is before any other edit of the command.
        from: TreeId,
        /// The copy.
        to: TreeId,
    },
}

/// The tree edits that one command makes. Each (tree, key) occurs at most once, so order matters only among tree
/// copies: a tree is copied before it is replaced.
pub type Edits = Vec<Edit>;

impl Edit {
    /// Returns the feature level after this edit, if the edit writes the state record.
    ///
    /// # Errors
    ///
    /// [`crate::Error::Record`].
    pub fn level(&self) -> Result<Option<FeatureLevel>> {
        match self {
            Self::Put { tree, key, value } if (*tree, &key[..]) == level::PLACE => {
                level::recorded(Some(value)).map(Some)
            }
            _ => Ok(None),
        }
    }
}

/// Reads and decodes the record under `key`.
pub(crate) fn read<R: Record>(view: &dyn View, tree: TreeId, key: &[u8]) -> Result<Option<R>> {
    view.get(tree, key)?.map(|value| decode(tree, key, &value)).transpose()
}

/// Decodes `value` as a record. The tree and key only identify the record in an error.
pub(crate) fn decode<R: Record>(tree: TreeId, key: &[u8], value: &Bytes) -> Result<R> {
    R::decode(value).map_err(|source| Error::Record { tree, key: key.to_owned(), source })
}
