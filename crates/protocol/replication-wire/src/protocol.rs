//! The requests of replication and backup. Variants are appended, and never changed.

use std::collections::BTreeMap;
use std::ops::Range;

use serde::{Deserialize, Serialize};

use crate::readability::{Depth, Position};
use crate::settings::Offer;
use crate::{Name, Piece, Record, Span};

/// Most bytes of a request that is read whole.
pub const MESSAGE_SIZE_MAX: usize = 16 << 20;
/// Most bytes that one [`Export::Read`] asks for.
pub const READ_SIZE_MAX: u64 = 4 << 20;
/// Most excerpts or writes of one request.
pub const BATCH_COUNT_MAX: usize = 128;
/// How long the cluster keeps the snapshot of a backup for the next run. Monthly runs find theirs. The cluster
/// recognizes backups by this term: `stonecrop digest` and, by default, replication use other ones.
pub const BACKUP_HOLD_MILLIS: u64 = 35 * 24 * 3_600_000;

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
    /// Answers a [`Pairing`].
    Pairing,
    /// Answers a [`Lookup`] for each of the first names, in a snapshot or else in the bucket as it is.
    Find(Option<Hold>, Vec<Name>),
    /// Answers an [`Inspection`](crate::readability::Inspection) of the next versions.
    Inspect(Position, Depth),
    /// Answers the bucket's [`Readability`](crate::readability::Readability), at a bounded cost.
    Readability,
    /// Answers the [`Comparison`](crate::settings::Comparison) of its settings with those of its source.
    CompareSettings,
    /// Answers, for each key, the name of its current object in a snapshot, if it has one.
    Current(Hold, Vec<String>),
    /// Answers the [kinds](crate::settings::KINDS) of its settings that a takeover by the caller replaces.
    SettableKinds,
}

/// Changes a replica or a paired bucket: `POST /BUCKET?stonecrop-receive`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Receive {
    /// Makes the bucket a replica, or begins the next round.
    Claim(Claim),
    /// Answers [`Outcomes`]. The payload has the pieces.
    Write(Binding, Vec<Write>),
    /// Makes the replica an ordinary bucket, without applying further settings of its source.
    Promote,
    /// Sets who has access, before a restore writes the first object.
    Protect(Settings),
    /// Sets all the rest, and promotes it.
    Finish(Settings, LifecycleRules),
    /// Pairs the bucket with one of the sender, or begins the next round.
    Pair(PairClaim),
    /// Deletes the snapshots of the binding's holder but for those with these tags, if the bucket has this binding.
    Keep(Binding, Vec<u64>),
    /// Gives a replica with this binding the settings of its source.
    Offer(Binding, Offer),
    /// Promotes a replica, and applies the settings of its source. Answers a
    /// [`Comparison`](crate::settings::Comparison).
    PromoteWithSettings,
    /// Claims a bucket for a restore, and sets aside the settings that would obstruct it.
    ClaimForRestore(Claim, Option<Offer>, LifecycleRules),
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

/// Whose versions a bucket takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Binding {
    /// A random number that the source keeps.
    pub source: u128,
    /// Of a replica it rises with each state that the source begins to send. Of a paired bucket its upper 48 bits name
    /// the pass.
    pub round: u64,
}

/// What kind of versions a bucket has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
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
    /// Set if it is a replica, or paired.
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

/// A compare-and-swap of the binding of a bucket that stays writable.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct PairClaim {
    /// What it must have.
    pub expected: Option<Binding>,
    /// What it gets.
    pub binding: Binding,
    /// The number in the version ids that it issues: neither 0 nor 65535.
    pub site: u16,
    /// What kind of versions it has from now on; not `Suspended`.
    pub versioning: Versioning,
}

/// A bucket that is paired, or may be.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Pairing {
    /// The bucket.
    pub description: Description,
    /// Whether its binding is that of a pair.
    pub is_paired: bool,
    /// The tags of the snapshots of that binding's holder.
    pub holds: Vec<u64>,
    /// How many versions the pass under way has written.
    pub receipts: u64,
}

/// What a state has under a name.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Lookup {
    /// The version.
    pub record: Option<Record>,
    /// Whether the pass under way has written it.
    pub has_receipt: bool,
}

/// A compare-and-swap of one version of a paired bucket.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Swap {
    /// The version.
    pub name: Name,
    /// The [stamp](Record::stamp) of what it must be.
    pub expected: Option<[u8; 16]>,
    /// What it becomes.
    pub record: Option<Record>,
    /// The pieces that follow; it has the others already.
    pub pieces: Vec<(Piece, u64)>,
}

/// A change of one version.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Write {
    /// It is removed.
    Remove(Name),
    /// It becomes this record. The pieces of these sizes follow; it has the others already.
    Put(Box<Record>, Vec<(Piece, u64)>),
    /// Either, in a paired bucket, which takes no other writes.
    Swap(Box<Swap>),
    /// Its lost shards are computed from these pieces. Its record does not change.
    Repair(Box<Record>, Vec<(Piece, u64)>),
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

    /// Whether a snapshot has a name that only holds may have. Those who compare with one know it by its name alone.
    pub fn is_name(name: &str) -> bool {
        let digits = name.strip_prefix("held-").and_then(|rest| rest.split_once('-'));
        let is_number = |digits: &str| digits.len() == 16 && digits.bytes().all(|digit| digit.is_ascii_hexdigit());
        digits.is_some_and(|(holder, tag)| is_number(holder) && is_number(tag))
    }

    /// The tag in the name of a snapshot, if that is one of `holder`.
    pub fn tag_of(holder: u64, name: &str) -> Option<u64> {
        u64::from_str_radix(name.strip_prefix(&Self::prefix(holder))?, 16).ok()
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
            Self::Put(record, _) | Self::Repair(record, _) => &record.name,
            Self::Swap(swap) => swap.record.as_ref().map_or(&swap.name, |record| &record.name),
        }
    }

    /// What that becomes.
    pub fn record(&self) -> Option<&Record> {
        match self {
            Self::Remove(_) => None,
            Self::Put(record, _) | Self::Repair(record, _) => Some(record),
            Self::Swap(swap) => swap.record.as_ref(),
        }
    }

    /// The pieces that follow it.
    pub fn pieces(&self) -> &[(Piece, u64)] {
        match self {
            Self::Remove(_) => &[],
            Self::Put(_, pieces) | Self::Repair(_, pieces) => pieces,
            Self::Swap(swap) => &swap.pieces,
        }
    }

    /// Each of them as a whole.
    pub fn excerpts(&self) -> Vec<Excerpt> {
        let whole = |(piece, size)| Excerpt { name: self.name().clone(), piece, range: 0..size };
        self.pieces().iter().cloned().map(whole).collect()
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
