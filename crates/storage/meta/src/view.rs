//! What the state machine and the queries see of the state: trees of records, and the edits that change them.

use std::ops::{Bound, Range};

use bytes::Bytes;
pub use prolly::diff::Change as Difference;
use serde::{Deserialize, Serialize};

use crate::error::{Error, Result};
use crate::level::{self, Level};
use crate::record::Record;
use crate::summary::Summary;

/// A bucket for as long as it exists. A bucket that is deleted and created again has a new id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct BucketId(pub u64);

/// Names one ordered map of records. `docs/formats/metadata-keys.md` lists the keys of each.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum TreeId {
    /// Bucket names and what belongs to a bucket as a whole.
    Catalog,
    /// The objects of one bucket. Its keys carry no bucket, so that a fork can share its pages.
    Objects(BucketId),
    /// The unfinished multipart uploads of one bucket. Never part of a snapshot.
    Uploads(BucketId),
    /// What the system keeps for itself: repair index, retire list, placement table, documents.
    Internal,
    /// The queues of notification targets and the change feeds of buckets.
    Events,
    /// The versions of a paired bucket that the pass under way has written.
    Receipts(BucketId),
}

impl TreeId {
    /// Length of [`TreeId::encode`].
    pub const ENCODED_SIZE: usize = 9;

    /// A fixed form that sorts as the ids do: kind byte, then the bucket (zero for the trees that have none).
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

    /// The inverse of [`TreeId::encode`]; `None` for anything that it does not produce.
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

/// One consistent state: the overlay of recent changes over the trees. Immutable while it is held.
///
/// Values are whole encoded records, wherever the implementation keeps them.
pub trait View: Send + Sync {
    /// The value under `key`.
    ///
    /// # Errors
    ///
    /// [`crate::Error::Storage`] when pages cannot be read.
    fn get(&self, tree: TreeId, key: &[u8]) -> Result<Option<Bytes>>;

    /// As [`View::get`], without reading from a disk.
    ///
    /// # Errors
    ///
    /// [`crate::Error::NotInMemory`] where a page would have to be read.
    fn get_in_memory(&self, tree: TreeId, key: &[u8]) -> Result<Option<Bytes>>;

    /// A cursor before the first record of `tree`. A tree that was never written to is empty.
    ///
    /// # Errors
    ///
    /// As [`View::get`].
    fn cursor(&self, tree: TreeId) -> Result<Box<dyn Cursor + '_>>;

    /// The exact summary of the records of `tree` whose keys lie in `range`.
    ///
    /// # Errors
    ///
    /// As [`View::get`].
    fn summary(&self, tree: TreeId, range: (Bound<&[u8]>, Bound<&[u8]>)) -> Result<Summary>;

    /// The records with these keys that differ between two trees. Reads both, unless the implementation knows what
    /// they share.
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

    /// Which commands, rules and formats are in use: see [`level`](crate::level). Never blocks.
    fn level(&self) -> Level;
}

/// What [`View::diff`] finds, in order of key. What follows an error means nothing.
pub type Differences<'a> = Box<dyn Iterator<Item = Result<Difference>> + 'a>;

/// What of a view is in memory, for lookups that must not block. All but single records is
/// [`crate::Error::NotInMemory`].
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

    fn level(&self) -> Level {
        self.0.level()
    }
}

/// Walks the records of one tree in order of key.
pub trait Cursor {
    /// Moves before the first record whose key is not below `key`. Cheap for keys close ahead.
    ///
    /// # Errors
    ///
    /// As [`View::get`].
    fn seek(&mut self, key: &[u8]) -> Result<()>;

    /// Returns the next record and moves behind it; `None` at the end.
    ///
    /// # Errors
    ///
    /// As [`View::get`].
    fn next(&mut self) -> Result<Option<(Bytes, Bytes)>>;
}

/// One change of one tree.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Edit {
    /// Inserts or replaces a record.
    Put {
        /// The tree to change.
        tree: TreeId,
        /// Where.
        key: Bytes,
        /// The whole encoded record.
        value: Bytes,
    },
    /// Removes a record; it is no error when there is none.
    Remove {
        /// The tree to change.
        tree: TreeId,
        /// Where.
        key: Bytes,
    },
    /// Forgets a tree with all its records. Its id is never used again.
    DropTree {
        /// The tree to forget.
        tree: TreeId,
    },
    /// Makes or replaces a tree with the records that another has now. Takes constant time.
    CopyTree {
        /// The tree to copy, as it is before any other edit of the command.
        from: TreeId,
        /// The copy.
        to: TreeId,
    },
}

/// The effect of one command. Each (tree, key) occurs at most once, so the order matters only among copies: a
/// tree is copied before it is replaced.
pub type Edits = Vec<Edit>;

impl Edit {
    /// The level after this edit, if that can have changed it.
    ///
    /// # Errors
    ///
    /// [`crate::Error::Record`].
    pub fn level(&self) -> Result<Option<Level>> {
        match self {
            Self::Put { tree, key, value } if (*tree, &key[..]) == level::PLACE => {
                level::recorded(Some(value)).map(Some)
            }
            _ => Ok(None),
        }
    }
}

/// The record under `key`.
pub(crate) fn read<R: Record>(view: &dyn View, tree: TreeId, key: &[u8]) -> Result<Option<R>> {
    view.get(tree, key)?.map(|value| decode(tree, key, &value)).transpose()
}

/// The record that `value`, found under `key`, encodes.
pub(crate) fn decode<R: Record>(tree: TreeId, key: &[u8], value: &Bytes) -> Result<R> {
    R::decode(value).map_err(|source| Error::Record { tree, key: key.to_owned(), source })
}
