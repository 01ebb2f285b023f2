//! The requests of replication and backup. Variants are appended, and never changed.

use std::collections::BTreeMap;
use std::ops::Range;

use serde::{Deserialize, Serialize};

use crate::{Name, Piece, Record, Span};

/// Most bytes of a request that is read whole.
pub const MESSAGE_SIZE_MAX: usize = 16 << 20;
/// Most bytes that one [`Export::Read`] asks for.
pub const READ_SIZE_MAX: u64 = 4 << 20;
/// Most excerpts or writes of one request.
pub const BATCH_COUNT_MAX: usize = 128;

/// Reads a bucket: `POST /BUCKET?stonecrop-export`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Export {
    /// Answers a [`Description`].
    Describe,
    /// Answers its [`Settings`].
    Settings,
    /// Takes a snapshot that expires after so many milliseconds, unless it is there.
    Hold(Hold, u64),
    /// Deletes the snapshots of a holder, but for the one with this tag.
    Release(u64, Option<u64>),
    /// Answers a [`Page`](crate::Page).
    Changes(Span),
    /// Answers the [`Sum`](crate::Sum) of the first changes, and the name after which to go on.
    Sum(Span),
    /// Answers [`Outcomes`]; the payload has the excerpts that could be read.
    Read(Hold, Vec<Excerpt>),
}

/// Changes a replica: `POST /BUCKET?stonecrop-receive`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Receive {
    /// Makes the bucket a replica, or begins the next round.
    Claim(Claim),
    /// Answers [`Outcomes`]. The payload has the pieces.
    Write(Binding, Vec<Write>),
    /// Makes the replica an ordinary bucket.
    Promote,
    /// Sets who has access, before a restore writes the first object.
    Protect(Settings),
    /// Sets all the rest, and promotes it.
    Finish(Settings, LifecycleRules),
}

/// What only the root user may ask: `POST /?stonecrop-cluster`.
#[derive(Serialize, Deserialize)]
pub enum Cluster {
    /// Answers the next names of the buckets of all accounts, after this one.
    Buckets(String),
    /// Creates a bucket with this name, and with the owner and region of these settings, unless it is there.
    CreateBucket(String, Settings),
    /// Answers all identities, as a text.
    Identities(Secrets),
    /// Answers the hash of the identities that this source has sent, as they are now.
    ReceivedIdentities(u128),
    /// Takes identities from a source, or from a backup.
    PutIdentities(Option<u128>, String),
}

/// For each item of a request, why it has failed.
pub type Outcomes = Vec<Option<String>>;

/// Whether access keys are included.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Secrets {
    /// They are left out.
    Without,
    /// They are, with their secrets.
    With,
}

/// What becomes of the lifecycle rules of a restored bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LifecycleRules {
    /// They are disabled, as they would expire what comes back with its old date.
    Disabled,
    /// They are as they were.
    Kept,
}

/// A snapshot that a site or a backup compares with.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hold {
    /// Whose it is.
    pub holder: u64,
    /// Random, so that no other state ever has its name.
    pub tag: u64,
}

/// Whose replica a bucket is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Binding {
    /// A random number that the source keeps.
    pub source: u128,
    /// Rises with each state that the source begins to send.
    pub round: u64,
}

/// What kind of versions a bucket has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Versioning {
    /// Only null versions.
    Never,
    /// Versioning is suspended.
    Suspended,
    /// It is enabled.
    Enabled,
    /// It is enabled, with object lock.
    Locked,
}

/// A bucket.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Description {
    /// Tells it from other buckets, of other clusters too.
    pub fingerprint: String,
    /// Set if it is a replica.
    pub binding: Option<Binding>,
    /// What kind of versions it has.
    pub versioning: Versioning,
}

/// What a backup keeps of a bucket besides its versions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Settings {
    /// Canonical id of its account.
    pub owner: String,
    /// Its location constraint.
    pub region: Option<String>,
    /// By their kinds in `docs/formats/metadata-keys.md`.
    pub configurations: BTreeMap<u8, String>,
    /// Whether the default retention is in compliance mode, whether it counts years, and how many years or days.
    pub retention: Option<(bool, bool, u32)>,
    /// Its quota in bytes and in objects.
    pub quota: Option<(Option<u64>, Option<u64>)>,
}

/// A compare-and-swap of a bucket's binding.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Claim {
    /// What it must have.
    pub expected: Option<Binding>,
    /// What it gets.
    pub binding: Binding,
    /// What kind of versions it must be able to hold.
    pub versioning: Versioning,
    /// Whether it may hold objects of others. A snapshot keeps them for a week.
    pub overwrites: bool,
}

/// A change of one version of a replica.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Write {
    /// It is removed.
    Remove(Name),
    /// It becomes this record. The pieces of these sizes follow; it has the others already.
    Put(Box<Record>, Vec<(Piece, u64)>),
}

/// Some bytes of a piece.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Excerpt {
    /// The version.
    pub name: Name,
    /// The piece.
    pub piece: Piece,
    /// Which bytes; of an annotation, all.
    pub range: Range<u64>,
}

impl Hold {
    /// A new one, given a random number.
    pub fn new(holder: u64, random: u128) -> Self {
        Self { holder, tag: (random >> 64) as u64 }
    }

    /// What the names of all snapshots of a holder start with.
    pub fn prefix(holder: u64) -> String {
        format!("held-{holder:016x}-")
    }

    /// The name of the snapshot.
    pub fn name(self) -> String {
        format!("{}{:016x}", Self::prefix(self.holder), self.tag)
    }
}

impl Binding {
    /// The holder of the snapshots that its source takes of the replica.
    pub fn holder(self) -> u64 {
        (self.source >> 64) as u64
    }
}

impl Write {
    /// The version that it changes.
    pub fn name(&self) -> &Name {
        match self {
            Self::Remove(name) => name,
            Self::Put(record, _) => &record.name,
        }
    }

    /// The pieces that follow it.
    pub fn pieces(&self) -> &[(Piece, u64)] {
        match self {
            Self::Remove(_) => &[],
            Self::Put(_, pieces) => pieces,
        }
    }

    /// How many bytes follow it.
    pub fn size(&self) -> u64 {
        self.pieces().iter().fold(0, |sum, (_, size)| sum.saturating_add(*size))
    }
}

impl Excerpt {
    /// How many bytes it has.
    pub fn size(&self) -> u64 {
        self.range.end.saturating_sub(self.range.start)
    }
}

/// Cuts `items` into requests of at most `size_max` bytes. A larger item is alone in its request.
pub fn batches<T>(items: impl IntoIterator<Item = T>, size_max: u64, size: impl Fn(&T) -> u64) -> Vec<Vec<T>> {
    let (mut batches, mut filled) = (Vec::<Vec<T>>::new(), 0_u64);
    for item in items {
        let size = size(&item);
        filled = filled.saturating_add(size);
        match batches.last_mut().filter(|last| last.len() < BATCH_COUNT_MAX && filled <= size_max) {
            Some(last) => last.push(item),
            None => {
                filled = size;
                batches.push(vec![item]);
            }
        }
    }
    batches
}
