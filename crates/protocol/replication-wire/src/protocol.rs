//! The requests of replication and backup. For compatibility, variants are only appended and never changed.

use std::collections::BTreeMap;
use std::ops::Range;

use serde::{Deserialize, Serialize};

use crate::readability::{Depth, Position};
use crate::settings::Offer;
use crate::{Name, Piece, Record, Span};

/// Maximum size of a replication request that is buffered in memory, in bytes.
pub const MESSAGE_SIZE_MAX: usize = 16 << 20;
/// Maximum number of bytes that one [`Export::Read`] requests.
pub const READ_SIZE_MAX: u64 = 4 << 20;
/// Maximum number of byte ranges to read, or versions to write, in one replication request.
pub const BATCH_COUNT_MAX: usize = 128;
/// How long the cluster keeps the snapshot of a backup for the next run. It is long enough for monthly runs. The
/// cluster recognizes backups by this lifetime: `stonecrop digest` and, by default, replication use different ones.
pub const BACKUP_PIN_MILLIS: u64 = 35 * 24 * 3_600_000;
/// The start of the name of the snapshot that keeps the objects of a bucket before its takeover.
pub const TAKEOVER_SNAPSHOT_PREFIX: &str = "before-replication-";
/// The feature level from which the snapshot of a takeover does not expire, and from which one side of a pair can be
/// recovered from the other.
pub const LASTING_UNDO_LEVEL: u16 = 9;
/// The payload of an [`Export`] whose sender can decode KMS keys in records. Release 0.7 ignores it.
pub const READS_KMS_KEYS: &[u8] = &[1];
/// The payload of an [`Export`] whose sender also copies SSE-C versions. Release 0.8 reads it as [`READS_KMS_KEYS`].
pub const READS_ENVELOPES: &[u8] = &[1, 1];
/// The number of bytes in a full block of a streamed write that [has blocks](Write::has_blocks).
pub const BLOCK_SIZE: usize = 1 << 20;

/// A replication or backup request that reads a bucket: `POST /BUCKET?stonecrop-export`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Export {
    /// Returns a [`Description`].
    Describe,
    /// Returns the bucket's [`Settings`].
    Settings,
    /// Takes a pinned snapshot that expires after the given number of milliseconds, unless it already exists.
    Hold(SnapshotPin, u64),
    /// Deletes the pinned snapshots of one holder (a link, pair or backup repository), except the one with the given
    /// tag.
    Release(u64, Option<u64>),
    /// Returns a [`Page`](crate::Page) of the changes between two states of the bucket.
    Changes(Span),
    /// Returns the [`SetDigest`](crate::SetDigest) of the first changes between two states of the bucket, and the
    /// version name after which to continue.
    Sum(Span),
    /// Reads byte ranges of versions from a snapshot, and returns [`Outcomes`]. The response's payload contains the
    /// ranges that could be read.
    Read(SnapshotPin, Vec<Excerpt>),
    /// Returns a [`Pairing`].
    Pairing,
    /// Returns a [`Lookup`] for each of the first version names in the list, from a snapshot or else from the live
    /// bucket.
    Find(Option<SnapshotPin>, Vec<Name>),
    /// Checks the bucket's next versions for readability, and returns an
    /// [`Inspection`](crate::readability::Inspection).
    Inspect(Position, Depth),
    /// Returns the bucket's [`Readability`](crate::readability::Readability), at a bounded cost.
    Readability,
    /// Returns the [`Comparison`](crate::settings::Comparison) of the bucket's settings with those of its source.
    CompareSettings,
    /// Returns the version name of each key's current object in a snapshot, if it has one.
    Current(SnapshotPin, Vec<String>),
    /// Returns the [kinds](crate::settings::KINDS) of bucket settings that would be replaced if the caller took the
    /// bucket over as a replica.
    SettableKinds,
    /// Returns those of the given KMS key ids that the cluster cannot use. A cluster that knows this request accepts
    /// records with KMS keys.
    MissingKeys(Vec<String>),
    /// Returns the number of bytes that the node has kept from an interrupted transfer of the version with this name
    /// and date. A write may [omit](Write::omit) them.
    ReceivedSize(Name, u64),
    /// Deletes the pinned snapshots of the bucket's backups and the record of an expired one, so that none is overdue.
    ForgetBackups,
    /// Returns whether the bucket has been a replica, a partner or the target of a restore.
    HasReceived,
}

/// A request that changes a replica or a paired bucket: `POST /BUCKET?stonecrop-receive`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Receive {
    /// Makes the bucket a replica, or starts the next replication round, which fences earlier rounds.
    Claim(Acquire),
    /// Applies version writes to the bucket and returns [`Outcomes`]. The request's payload contains their bodies and
    /// annotations.
    Write(FencingToken, Vec<Write>),
    /// Makes the replica an ordinary bucket, without applying further settings of its source.
    Promote,
    /// Applies the access control settings, before a restore writes the first object.
    Protect(Settings),
    /// Applies the remaining bucket settings at the end of a restore, and promotes the bucket, which makes it writable.
    Finish(Settings, LifecycleRules),
    /// Pairs the bucket with a bucket of the sender for two-way replication, or starts the next round.
    Pair(PairAcquire),
    /// Deletes the pinned snapshots of the replication source with this fencing token, except those with these tags.
    /// The bucket must be bound with this token. For a one-way replica, it reports that the last tag is verified.
    Keep(FencingToken, Vec<u64>),
    /// Gives a replica the bucket settings of its source. The replica must be bound with this fencing token.
    Offer(FencingToken, Offer),
    /// Promotes a replica, and applies the settings of its source. Returns a
    /// [`Comparison`](crate::settings::Comparison).
    PromoteWithSettings,
    /// Claims a bucket for a restore, and sets aside the settings that would obstruct it.
    ClaimForRestore(Acquire, Option<Offer>, LifecycleRules),
    /// Changes nothing. A cluster below this feature level rejects the request as unknown.
    RequireLevel(u16),
    /// Copies a pinned snapshot into the undo snapshot `before-recovery-…`, which does not expire.
    Preserve(SnapshotPin),
    /// Adds the origins of an offer to those of the bucket, and gives a bucket without a policy its Deny statements.
    Restrict(Offer),
}

/// A replication or backup request about the whole cluster, which only the root user may send: `POST
/// /?stonecrop-cluster`.
#[derive(Serialize, Deserialize)]
pub enum Cluster {
    /// Returns the next page of bucket names after the given one, across all accounts.
    Buckets(String),
    /// Creates a bucket with this name, and with the owner and region of these settings, unless it already exists.
    CreateBucket(String, Settings),
    /// Returns all identities, serialized as text.
    Identities(Secrets),
    /// Returns the current hash of the identities that were received from this source.
    ReceivedIdentities(u128),
    /// Imports identities from the given source, or from a backup if there is no source.
    PutIdentities(Option<u128>, String),
}

/// For each item of a batched replication request, the reason for its failure, or `None` on success.
pub type Outcomes = Vec<Option<String>>;

/// Whether an export of identities includes access keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Secrets {
    /// The export of identities omits access keys.
    Without,
    /// The export of identities includes access keys with their secrets.
    With,
}

/// The treatment of a restored bucket's lifecycle rules.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LifecycleRules {
    /// The lifecycle rules are disabled, because they would expire restored objects, which keep their old dates.
    Disabled,
    /// The lifecycle rules are restored unchanged.
    Kept,
}

/// The name of a pinned snapshot, which replication or backup uses as the base of a comparison.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotPin {
    /// The id of the pinned snapshot's owner, such as a replication link, a pair of buckets or a backup repository.
    pub holder: u64,
    /// The part of the name that distinguishes one holder's snapshots. It has a random component, so that no other
    /// state ever has the same name.
    pub tag: u64,
}

/// A fencing token: the source and the round whose writes a bucket accepts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FencingToken {
    /// The id of the replication source, which the source stores. Replication chooses it at random.
    pub source: u128,
    /// The number of the replication round. For a replica, it increases whenever the source starts to send a new state.
    /// For a paired bucket, the upper 48 bits identify the merge pass.
    pub round: u64,
}

/// The versioning state of a bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Versioning {
    /// Versioning was never enabled, so there are only null versions.
    Never,
    /// Versioning is suspended.
    Suspended,
    /// Versioning is enabled.
    Enabled,
    /// Versioning and object lock are enabled.
    Locked,
}

/// The identity and replication state of a bucket.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Description {
    /// A fingerprint that distinguishes the bucket from all others, including those of other clusters.
    pub fingerprint: String,
    /// The fencing token, if the bucket is a replica or paired.
    pub binding: Option<FencingToken>,
    /// The versioning state.
    pub versioning: Versioning,
}

/// The settings of a bucket, which are backed up and replicated in addition to its versions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Settings {
    /// The canonical id of the owning account.
    pub owner: String,
    /// The location constraint.
    pub region: Option<String>,
    /// The bucket's configuration documents, by their kinds in `docs/formats/metadata-keys.md`.
    pub configurations: BTreeMap<u8, String>,
    /// The bucket's default retention: whether it is in compliance mode, whether its unit is years or days, and its
    /// length.
    pub retention: Option<(bool, bool, u32)>,
    /// The bucket's quota, in bytes and in objects.
    pub quota: Option<(Option<u64>, Option<u64>)>,
}

/// A request to bind a bucket to a replication source, as a compare-and-swap of the bucket's fencing token.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Acquire {
    /// The binding (fencing token) that the bucket must currently have.
    pub expected: Option<FencingToken>,
    /// The new binding.
    pub binding: FencingToken,
    /// The versioning state that the bucket must support.
    pub versioning: Versioning,
    /// Whether the source may take over a bucket that has objects from another origin. A snapshot keeps those objects.
    pub overwrites: bool,
}

/// A request to bind a bucket for two-way replication, as a compare-and-swap of its fencing token. The bucket stays
/// writable.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct PairAcquire {
    /// The binding (fencing token) that the bucket must currently have.
    pub expected: Option<FencingToken>,
    /// The new binding.
    pub binding: FencingToken,
    /// The site number in the version ids that the bucket issues; neither 0 nor 65535.
    pub site: u16,
    /// The paired bucket's new versioning state, which must not be `Suspended`.
    pub versioning: Versioning,
}

/// The two-way replication state of a bucket, which need not be paired yet.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Pairing {
    /// The identity and the fencing token of the bucket.
    pub description: Description,
    /// Whether the bucket is bound for two-way replication.
    pub is_paired: bool,
    /// The tags of the bucket's pinned snapshots that belong to the source to which it is bound.
    pub pins: Vec<u64>,
    /// The number of versions that the current pass of two-way replication has written to the bucket.
    pub receipts: u64,
}

/// The result of looking up one version by name.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Lookup {
    /// The record of the requested version, if it exists.
    pub record: Option<Record>,
    /// Whether the current pass of two-way replication has written this version.
    pub has_receipt: bool,
}

/// A compare-and-swap of one version of a paired bucket.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Swap {
    /// The key and id of the version to swap.
    pub name: Name,
    /// The [stamp](Record::stamp), a hash of its record, that the version must currently have; `None` if it must not
    /// exist.
    pub expected: Option<[u8; 16]>,
    /// The version's new record; `None` removes the version.
    pub record: Option<Record>,
    /// The body and annotations that the request's payload contains, with their sizes. The bucket already has the
    /// others.
    pub pieces: Vec<(Piece, u64)>,
}

/// A change to one object version that a replication or restore sends to a bucket.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Write {
    /// Removes the version.
    Remove(Name),
    /// Writes the version with this record. The listed body and annotations follow in the payload, with these sizes.
    /// The bucket already has the others.
    Put(Box<Record>, Vec<(Piece, u64)>),
    /// Conditionally writes or removes the version. A paired bucket accepts this instead of `Put` and `Remove`.
    Swap(Box<Swap>),
    /// Rebuilds the version's lost shards from the listed body and annotations. The record does not change.
    Repair(Box<Record>, Vec<(Piece, u64)>),
}

/// A byte range of a version's body or of one of its annotations.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Excerpt {
    /// The key and id of the version to read.
    pub name: Name,
    /// The body or annotation to read.
    pub piece: Piece,
    /// The byte range to read. For an annotation it must cover all bytes.
    pub range: Range<u64>,
}

impl SnapshotPin {
    /// Creates the name of a pinned snapshot of `holder`, with a tag taken from `random`.
    pub fn new(holder: u64, random: u128) -> Self {
        Self { holder, tag: (random >> 64) as u64 }
    }

    /// Returns the common prefix of the names of all pinned snapshots that `holder` owns.
    pub fn prefix(holder: u64) -> String {
        format!("held-{holder:016x}-")
    }

    /// Returns the name of the pinned snapshot.
    pub fn name(self) -> String {
        format!("{}{:016x}", Self::prefix(self.holder), self.tag)
    }

    /// Returns whether `name` has the form that is reserved for pinned snapshots. It is reserved because replication
    /// and backup identify their base by name alone.
    pub fn is_name(name: &str) -> bool {
        let digits = name.strip_prefix("held-").and_then(|rest| rest.split_once('-'));
        let is_number = |digits: &str| digits.len() == 16 && digits.bytes().all(|digit| digit.is_ascii_hexdigit());
        digits.is_some_and(|(holder, tag)| is_number(holder) && is_number(tag))
    }

    /// Returns the tag in a pinned snapshot's name, if the snapshot belongs to `holder`.
    pub fn tag_of(holder: u64, name: &str) -> Option<u64> {
        u64::from_str_radix(name.strip_prefix(&Self::prefix(holder))?, 16).ok()
    }
}

impl FencingToken {
    /// Returns the id that owns the pinned snapshots that the source takes of the replica.
    pub fn holder(self) -> u64 {
        (self.source >> 64) as u64
    }
}

impl Write {
    /// Returns the name of the version that is changed.
    pub fn name(&self) -> &Name {
        match self {
            Self::Remove(name) => name,
            Self::Put(record, _) | Self::Repair(record, _) => &record.name,
            Self::Swap(swap) => swap.record.as_ref().map_or(&swap.name, |record| &record.name),
        }
    }

    /// Returns the version's new record, or `None` for a removal.
    pub fn record(&self) -> Option<&Record> {
        match self {
            Self::Remove(_) => None,
            Self::Put(record, _) | Self::Repair(record, _) => Some(record),
            Self::Swap(swap) => swap.record.as_ref(),
        }
    }

    /// Like [`Write::record`], for a change of the record.
    pub fn record_mut(&mut self) -> Option<&mut Record> {
        match self {
            Self::Remove(_) => None,
            Self::Put(record, _) | Self::Repair(record, _) => Some(record),
            Self::Swap(swap) => swap.record.as_mut(),
        }
    }

    /// Returns the body and annotations that this write's payload contains, with their sizes.
    pub fn pieces(&self) -> &[(Piece, u64)] {
        match self {
            Self::Remove(_) => &[],
            Self::Put(_, pieces) | Self::Repair(_, pieces) => pieces,
            Self::Swap(swap) => &swap.pieces,
        }
    }

    /// Returns the version whose transfer this write can resume: a multipart object whose body it has.
    pub fn resumable(&self) -> Option<&Record> {
        let has_body = !matches!(self, Self::Repair(..)) && matches!(self.pieces().first(), Some((Piece::Body, _)));
        self.record().filter(|record| has_body && record.object.as_ref().is_some_and(|it| 1 < it.content.parts.len()))
    }

    /// Omits the first `size` bytes of the body from the payload of a [resumable](Write::resumable) write.
    pub fn omit(&mut self, size: u64) {
        let pieces = match self {
            Self::Remove(_) | Self::Repair(..) => return,
            Self::Put(_, pieces) => pieces,
            Self::Swap(swap) => &mut swap.pieces,
        };
        if let Some((Piece::Body, rest)) = pieces.first_mut() {
            *rest = rest.saturating_sub(size);
        }
    }

    /// Returns the byte range of each body or annotation in this write's payload. It is the whole piece, except for
    /// the [omitted](Write::omit) start of a body.
    pub fn excerpts(&self) -> Vec<Excerpt> {
        let body_size = self.record().map_or(0, Record::body_size);
        let excerpt = |(piece, size): (Piece, u64)| {
            let end = if piece == Piece::Body { body_size.max(size) } else { size };
            Excerpt { name: self.name().clone(), piece, range: end - size..end }
        };
        self.pieces().iter().cloned().map(excerpt).collect()
    }

    /// Returns whether the payload is streamed as one [message](crate::message) per block. The checksums of these
    /// messages protect ciphertext, which the checksums of its record do not cover.
    pub fn has_blocks(&self) -> bool {
        self.record().is_some_and(|record| record.envelope().is_some())
    }

    /// Returns the size of this write's payload, in bytes.
    pub fn size(&self) -> u64 {
        self.pieces().iter().fold(0, |sum, (_, size)| sum.saturating_add(*size))
    }
}

impl Excerpt {
    /// Returns the length of the range, in bytes.
    pub fn size(&self) -> u64 {
        self.range.end.saturating_sub(self.range.start)
    }
}

/// Splits `items` into batches of at most `size_max` bytes and `BATCH_COUNT_MAX` items. A larger item forms a batch of
/// its own.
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
