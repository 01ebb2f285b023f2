//! [`Guarded`]: a command that takes effect only if the records that its proposer has read are unchanged.
//!
//! This is the validation phase of optimistic concurrency control (Kung and Robinson, 1981). See decision 0092.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{Command, Counted, ResultCounts};
use crate::error::Result;
use crate::record::ConfigurationKind;
use crate::view::{TreeId, View};

/// The configuration that holds the default encryption of a bucket.
const ENCRYPTION: ConfigurationKind = ConfigurationKind::new(23).expect("not zero");

/// The BLAKE3 hash of a record, or zeros for a missing record.
type RecordHash = [u8; 32];

/// Limits on the records of a guard in the log: their number, and their total size in bytes. Every node reads and
/// hashes them on the thread that applies all commands.
const RECORD_COUNT_MAX: usize = 64;
const RECORDS_SIZE_MAX: usize = 32 << 10;

/// The records that a request has looked up, including those that it did not find.
#[derive(Debug, Default)]
pub struct ReadSet {
    hashes: BTreeMap<(TreeId, Vec<u8>), RecordHash>,
    size: usize,
}

impl ReadSet {
    /// Adds the result of a lookup. Returns `false` if an earlier lookup of the same key had another result.
    #[must_use]
    pub fn add(&mut self, tree: TreeId, key: &[u8], value: Option<&[u8]>) -> bool {
        let hash = hash_of(value);
        let first = self.hashes.entry((tree, key.to_vec())).or_insert_with(|| {
            self.size += key.len() + value.map_or(0, <[u8]>::len);
            hash
        });
        *first == hash
    }

    /// Returns whether nothing was looked up.
    pub fn is_empty(&self) -> bool {
        self.hashes.is_empty()
    }

    /// Returns whether the guard is cheap enough for every node to check it.
    pub fn fits_in_command(&self) -> bool {
        self.hashes.len() <= RECORD_COUNT_MAX && self.size <= RECORDS_SIZE_MAX
    }

    /// Returns the condition that all lookups have the same results again.
    pub fn into_guard(self) -> Guard {
        let mut digest = blake3::Hasher::new();
        for hash in self.hashes.values() {
            digest.update(hash);
        }
        Guard { keys: self.hashes.into_keys().collect(), digest: digest.finalize().into() }
    }
}

/// A condition on the exact contents of some records. Created by [`ReadSet::into_guard`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Guard {
    keys: Vec<(TreeId, Vec<u8>)>,
    /// The BLAKE3 hash of the records' hashes, in the order of `keys`.
    digest: [u8; 32],
}

impl Guard {
    /// Returns whether `view` has the records as they were read.
    ///
    /// # Errors
    ///
    /// [`crate::Error`] when the state cannot be read.
    pub fn holds(&self, view: &dyn View) -> Result<bool> {
        let mut digest = blake3::Hasher::new();
        for (tree, key) in &self.keys {
            digest.update(&hash_of(view.get(*tree, key)?.as_deref()));
        }
        Ok(digest.finalize() == self.digest)
    }
}

/// A command with a guard. Created by [`Command::guarded_by`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Guarded {
    pub(crate) guard: Guard,
    pub(crate) counted: Counted,
}

impl Command {
    /// Returns whether the command has a remembered result and no wrapper, so that a guarded replay is recognized.
    pub fn accepts_guard(&self) -> bool {
        self.has_remembered_result() && !matches!(self, Self::Counted(_) | Self::Guarded(_))
    }

    /// Returns the guard of a command that can contain the body of an object. The encryption of that body depends on
    /// the guarded records.
    pub fn body_guard(&self) -> Option<&Guard> {
        let Self::Guarded(guarded) = self else { return None };
        let command = match &guarded.counted.command {
            Self::Caused(caused) => &caused.command,
            command => command,
        };
        matches!(command, Self::PutObject(_) | Self::PutReplica(_) | Self::Imported(_)).then_some(&guarded.guard)
    }

    /// Returns whether the command can change the default encryption of a bucket.
    pub fn changes_encryption(&self) -> bool {
        match self {
            Self::SetBucketConfiguration(change) => change.kind == ENCRYPTION,
            Self::ChangeBucketConfiguration(command) => command.change.kind == ENCRYPTION,
            Self::Guarded(guarded) => guarded.counted.command.changes_encryption(),
            _ => false,
        }
    }

    /// Makes the command depend on `guard`. Its result counts are zero until [`Command::counted_from`] sets them.
    ///
    /// # Panics
    ///
    /// Panics unless the command [accepts a guard](Command::accepts_guard) or configures or deletes a bucket.
    #[must_use]
    pub fn guarded_by(self, guard: Guard) -> Self {
        assert!(self.accepts_guard() || self.changes_bucket(), "only some commands are guarded, and only once");
        Self::Guarded(Box::new(Guarded { guard, counted: Counted { counts: ResultCounts::default(), command: self } }))
    }
}

fn hash_of(value: Option<&[u8]>) -> RecordHash {
    value.map_or([0; 32], |value| blake3::hash(value).into())
}
