//! Buckets.

use std::num::NonZeroU8;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{BucketLock, FencingToken, Hlc, Quota, Record, UnknownFields};
use crate::codec::{FieldReader, FieldWriter, Input, Value};
use crate::error::CodecError;
use crate::view::BucketId;

/// A bucket.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BucketRecord {
    /// Its name.
    pub name: String,
    /// When the bucket was created; assigned by apply.
    pub created: Hlc,
    /// The owner.
    pub owner: String,
    /// The location constraint that the bucket was created with; `None` is the default region.
    pub region: Option<String>,
    /// When any of the bucket's configurations was last set or removed, or zero if never; assigned by apply. Cached
    /// configurations stay valid while this is unchanged.
    pub configured: Hlc,
    /// The versioning state; `None` if versioning was never configured.
    pub versioning: Option<Versioning>,
    /// The bucket's object lock configuration; `None` if its versions cannot be locked.
    pub lock: Option<BucketLock>,
    /// The bucket's quota; `None` means unlimited.
    pub quota: Option<Quota>,
    /// When the bucket's lifecycle rules were set, which is the generation of their index; `None` if no rule is
    /// enabled.
    pub lifecycle: Option<Hlc>,
    /// When the bucket started to shadow a migration source; `None` if it has no shadow. The keys of its shadow marks
    /// contain this time.
    pub shadow: Option<Hlc>,
    /// Whether the bucket has notification rules or a change feed.
    pub has_consumers: bool,
    /// When the bucket's objects were last copied to or from a tree that may still exist.
    pub copied: Option<Hlc>,
    /// The bucket that this is a snapshot of, if it is one. A snapshot never changes.
    pub snapshot_of: Option<BucketId>,
    /// The bucket from which this one descends through snapshots and forks, which may be deleted; `None` if this one
    /// was created empty. Buckets with the same origin are *relatives*.
    pub origin: Option<BucketId>,
    /// The source from which the bucket accepts replicated versions; `None` for an ordinary bucket.
    pub binding: Option<FencingToken>,
    /// The site number of a *paired* bucket, which accepts replicated versions and clients' writes. The ids of the
    /// versions that clients write contain this number.
    pub site: Option<u16>,
    /// The fencing token of [`ChangeObjects`](crate::command::ChangeObjects). It increases whenever the catalog may
    /// return to an earlier state, which conditions on objects cannot detect. It is 0 until the bucket has a catalog.
    pub epoch: u64,
    /// The distance by which the bucket's version ids lead the log's clock, in the units of an [`Hlc`]. It is 0 until
    /// the bucket receives an id from the future, and never decreases.
    pub id_lead: u64,
    /// Whether the bucket was ever restored from a snapshot. Its records can then predate a transition of their data.
    pub is_restored: bool,
    /// Unknown fields from a newer release, which are preserved.
    pub unknown: UnknownFields,
}

impl BucketRecord {
    /// Returns whether the bucket is deleted and is kept only for its snapshots.
    pub fn is_deleted(&self) -> bool {
        crate::deleted::former_name(&self.name).is_some()
    }

    /// Returns whether the bucket is a replica that only its source may change.
    pub fn is_read_only(&self) -> bool {
        self.binding.is_some() && self.site.is_none()
    }
}

const NAME: u8 = 0;
const CREATED: u8 = 1;
const OWNER: u8 = 2;
const REGION: u8 = 3;
const CONFIGURED: u8 = 4;
const VERSIONING: u8 = 5;
const LOCK: u8 = 6;
const QUOTA: u8 = 7;
const LIFECYCLE: u8 = 8;
const COPIED: u8 = 9;
const SNAPSHOT_OF: u8 = 10;
const ORIGIN: u8 = 11;
const SHADOW: u8 = 20;
const HAS_CONSUMERS: u8 = 21;
const BINDING: u8 = 24;
const SITE: u8 = 25;
const EPOCH: u8 = 26;
const ID_LEAD: u8 = 27;
const IS_RESTORED: u8 = 28;

impl Record for BucketRecord {
    const KIND: u8 = 0x02;

    fn encode(&self) -> Bytes {
        let mut fields = FieldWriter::new();
        fields.value(NAME, &self.name);
        fields.value(CREATED, &self.created);
        fields.value(OWNER, &self.owner);
        fields.option(REGION, self.region.as_ref());
        fields.option(CONFIGURED, Some(&self.configured).filter(|time| **time != Hlc::ZERO));
        fields.option(VERSIONING, self.versioning.as_ref());
        fields.option(LOCK, self.lock.as_ref());
        fields.option(QUOTA, self.quota.as_ref());
        fields.option(LIFECYCLE, self.lifecycle.as_ref());
        fields.option(COPIED, self.copied.as_ref());
        fields.option(SNAPSHOT_OF, self.snapshot_of.as_ref().map(|bucket| &bucket.0));
        fields.option(ORIGIN, self.origin.as_ref().map(|bucket| &bucket.0));
        fields.option(SHADOW, self.shadow.as_ref());
        fields.flag(HAS_CONSUMERS, self.has_consumers);
        fields.option(BINDING, self.binding.as_ref());
        fields.option(SITE, self.site.map(u64::from).as_ref());
        fields.option(EPOCH, Some(&self.epoch).filter(|epoch| **epoch != 0));
        fields.option(ID_LEAD, Some(&self.id_lead).filter(|lead| **lead != 0));
        fields.flag(IS_RESTORED, self.is_restored);
        fields.finish(Self::KIND, &self.unknown)
    }

    fn decode(encoded: &Bytes) -> Result<Self, CodecError> {
        let mut fields = FieldReader::open(Self::KIND, encoded)?;
        let name = fields.value(NAME)?;
        let created = fields.value(CREATED)?;
        let owner = fields.value(OWNER)?;
        let region = fields.option(REGION)?;
        let configured = match fields.option(CONFIGURED)? {
            Some(Hlc::ZERO) => return Err(CodecError::NotCanonical("time")),
            configured => configured.unwrap_or_default(),
        };
        let versioning = fields.option(VERSIONING)?;
        let lock = fields.option(LOCK)?;
        let quota = fields.option(QUOTA)?;
        let lifecycle = fields.option(LIFECYCLE)?;
        let copied = fields.option(COPIED)?;
        let snapshot_of = fields.option(SNAPSHOT_OF)?.map(BucketId);
        let origin = fields.option(ORIGIN)?.map(BucketId);
        let shadow = fields.option(SHADOW)?;
        let has_consumers = fields.flag(HAS_CONSUMERS)?;
        let binding = fields.option(BINDING)?;
        let site =
            fields.option::<u64>(SITE)?.map(u16::try_from).transpose().map_err(|_| CodecError::Invalid("site"))?;
        let epoch = match fields.option::<u64>(EPOCH)? {
            Some(0) => return Err(CodecError::NotCanonical("epoch")),
            epoch => epoch.unwrap_or_default(),
        };
        let id_lead = match fields.option::<u64>(ID_LEAD)? {
            Some(0) => return Err(CodecError::NotCanonical("lead of version ids")),
            lead => lead.unwrap_or_default(),
        };
        let is_restored = fields.flag(IS_RESTORED)?;
        let unknown = fields.finish(encoded)?;
        Ok(Self {
            name,
            created,
            owner,
            region,
            configured,
            versioning,
            lock,
            quota,
            lifecycle,
            shadow,
            has_consumers,
            copied,
            snapshot_of,
            origin,
            binding,
            site,
            epoch,
            id_lead,
            is_restored,
            unknown,
        })
    }
}

/// The versioning state of a bucket. Once it is set, the bucket cannot become unversioned again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Versioning {
    /// A write creates a version with a new id and keeps all earlier versions.
    Enabled,
    /// A write creates or replaces the null version and keeps all other versions.
    Suspended,
}

impl Value for Versioning {
    fn write(&self, out: &mut Vec<u8>) {
        out.push(match self {
            Self::Enabled => 1,
            Self::Suspended => 2,
        });
    }

    fn read(input: &mut Input<'_>) -> Result<Self, CodecError> {
        match input.u8()? {
            1 => Ok(Self::Enabled),
            2 => Ok(Self::Suspended),
            _ => Err(CodecError::Invalid("versioning")),
        }
    }
}

/// The kind of a bucket configuration: 1 to 255, as listed in `docs/formats/metadata-keys.md`. The crate that owns a
/// kind defines its meaning and format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ConfigurationKind(pub NonZeroU8);

impl ConfigurationKind {
    /// Returns the kind with this number; `None` for 0, which is the bucket's own record.
    pub const fn new(number: u8) -> Option<Self> {
        match NonZeroU8::new(number) {
            Some(number) => Some(Self(number)),
            None => None,
        }
    }
}

/// The lifecycle configuration of a bucket, as a GET returns it.
pub const LIFECYCLE_DOCUMENT: ConfigurationKind = ConfigurationKind::new(21).expect("not zero");

/// The holder and the time of the last backup whose pinned snapshot has expired.
pub const EXPIRED_BACKUP: ConfigurationKind = ConfigurationKind::new(50).expect("not zero");

/// The configuration that lists the origins of a fork, with the denials of those that were deleted.
pub const FORK_ORIGINS: ConfigurationKind = ConfigurationKind::new(60).expect("not zero");

/// The compiled lifecycle rules of a bucket, which apply evaluates.
pub(crate) const LIFECYCLE_RULES: ConfigurationKind = ConfigurationKind::new(22).expect("not zero");

/// One configuration of a bucket.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ConfigurationRecord {
    /// The content of the bucket configuration, in a format that the owner of its kind defines.
    pub(crate) value: Bytes,
    /// Unknown fields from a newer release, which are preserved.
    pub(crate) unknown: UnknownFields,
}

impl Record for ConfigurationRecord {
    const KIND: u8 = 0x06;

    fn encode(&self) -> Bytes {
        let mut fields = FieldWriter::new();
        fields.bytes(0, &self.value);
        fields.finish(Self::KIND, &self.unknown)
    }

    fn decode(encoded: &Bytes) -> Result<Self, CodecError> {
        let mut fields = FieldReader::open(Self::KIND, encoded)?;
        let value = encoded.slice_ref(fields.bytes(0)?.ok_or(CodecError::Missing(0))?);
        let unknown = fields.finish(encoded)?;
        Ok(Self { value, unknown })
    }
}

/// Maps a bucket name to its id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct BucketNameRecord {
    /// The id of the bucket that has this name.
    pub(crate) id: BucketId,
    /// Unknown fields from a newer release, which are preserved.
    pub(crate) unknown: UnknownFields,
}

impl Record for BucketNameRecord {
    const KIND: u8 = 0x01;

    fn encode(&self) -> Bytes {
        let mut fields = FieldWriter::new();
        fields.value(0, &self.id.0);
        fields.finish(Self::KIND, &self.unknown)
    }

    fn decode(encoded: &Bytes) -> Result<Self, CodecError> {
        let mut fields = FieldReader::open(Self::KIND, encoded)?;
        let id = BucketId(fields.value(0)?);
        let unknown = fields.finish(encoded)?;
        Ok(Self { id, unknown })
    }
}
