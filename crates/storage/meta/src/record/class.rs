//! Storage classes, and the pools that store their data.

use std::fmt;

use bytes::Bytes;
use placement::{PoolId, Profile};
use serde::{Deserialize, Serialize};

use super::{Record, UnknownFields, WriteId};
use crate::codec::{Collection, FieldReader, FieldWriter, Input, Value, write_prefixed, write_varint};
use crate::error::CodecError;

/// Maximum number of pools that exist at the same time, including closed ones.
pub const POOLS_MAX: usize = 32;

/// A storage class of Amazon S3. The position of a variant is its stored number.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum StorageClass {
    /// `STANDARD`, which is always defined and is never a tier.
    #[default]
    Standard,
    /// `REDUCED_REDUNDANCY`.
    ReducedRedundancy,
    /// `STANDARD_IA`.
    StandardIa,
    /// `INTELLIGENT_TIERING`.
    IntelligentTiering,
    /// `ONEZONE_IA`.
    OnezoneIa,
    /// `GLACIER_IR`.
    GlacierIr,
    /// `GLACIER`.
    Glacier,
    /// `DEEP_ARCHIVE`.
    DeepArchive,
}

impl StorageClass {
    /// All storage classes, in the order of their numbers.
    pub const ALL: [Self; 8] = [
        Self::Standard,
        Self::ReducedRedundancy,
        Self::StandardIa,
        Self::IntelligentTiering,
        Self::OnezoneIa,
        Self::GlacierIr,
        Self::Glacier,
        Self::DeepArchive,
    ];

    /// Returns the name of the storage class in the S3 API.
    pub fn name(self) -> &'static str {
        match self {
            Self::Standard => "STANDARD",
            Self::ReducedRedundancy => "REDUCED_REDUNDANCY",
            Self::StandardIa => "STANDARD_IA",
            Self::IntelligentTiering => "INTELLIGENT_TIERING",
            Self::OnezoneIa => "ONEZONE_IA",
            Self::GlacierIr => "GLACIER_IR",
            Self::Glacier => "GLACIER",
            Self::DeepArchive => "DEEP_ARCHIVE",
        }
    }

    /// Returns the storage class with exactly this name.
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|class| class.name() == name)
    }

    /// Returns the storage class that a record states. A missing or unknown name means `STANDARD`.
    pub fn of(name: Option<&str>) -> Self {
        name.and_then(Self::from_name).unwrap_or_default()
    }

    /// Returns the position in the order of lifecycle transitions, which lead only to a higher rank.
    /// `REDUCED_REDUNDANCY` has the rank of `STANDARD`.
    pub fn rank(self) -> u8 {
        self.number().saturating_sub(1)
    }

    /// Returns whether this is `GLACIER` or `DEEP_ARCHIVE`, which requests may name only once the class is defined.
    pub fn is_archive(self) -> bool {
        matches!(self, Self::Glacier | Self::DeepArchive)
    }

    /// Returns the number under which the storage class is stored.
    pub fn number(self) -> u8 {
        self as u8
    }

    /// Returns the storage class that is stored under `number`.
    pub fn from_number(number: u8) -> Option<Self> {
        Self::ALL.get(usize::from(number)).copied()
    }
}

impl fmt::Display for StorageClass {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.pad(self.name())
    }
}

/// A defined storage class.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClassRecord {
    /// The open pool of the class.
    pub pool: PoolId,
    /// The erasure coding profiles that the class had before. `server --erasure` accepts those of `STANDARD`.
    pub former_profiles: Vec<Profile>,
    /// Unknown fields from a newer release, which are preserved.
    pub unknown: UnknownFields,
}

/// The stage of a pool's life. A pool only moves forward, and is dropped after the last stage.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum PoolState {
    /// The pool receives the data of its storage class.
    #[default]
    Open,
    /// The pool's data is being rewritten into other pools. Writes that began earlier may still commit to it.
    Closed,
    /// The pool accepts no commits.
    Sealed,
}

/// A pool: a placement table with one erasure coding profile, or a tier.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PoolRecord {
    /// The stage of the pool's life.
    pub state: PoolState,
    /// The storage class that opened the pool.
    pub class: StorageClass,
    /// The place where the pool stores its data.
    pub medium: Medium,
    /// Unknown fields from a newer release, which are preserved.
    pub unknown: UnknownFields,
}

/// The place where a pool stores its data.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Medium {
    /// The disks of the cluster. The pool's placement table has the erasure coding profile.
    Disks(DiskPool),
    /// A bucket of another S3 service.
    Tier(TierPool),
}

impl Default for Medium {
    fn default() -> Self {
        Self::Disks(DiskPool::default())
    }
}

impl Medium {
    /// Returns whether data is stored in the same way and place in both media. Only then can a pool change from one to
    /// the other.
    pub fn stores_like(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Disks(this), Self::Disks(other)) => {
                this.disk_kind == other.disk_kind && this.is_compressed == other.is_compressed
            }
            (Self::Tier(this), Self::Tier(other)) => this.url == other.url,
            (Self::Disks(_), Self::Tier(_)) | (Self::Tier(_), Self::Disks(_)) => false,
        }
    }
}

/// The settings of a pool on the disks of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskPool {
    /// The kind of disk that the pool uses; `None` for all disks.
    pub disk_kind: Option<String>,
    /// Whether stripes are compressed.
    pub is_compressed: bool,
    /// Whether the operator requires the pool to tolerate the loss of a rack.
    pub survives_rack: bool,
}

/// The settings of a pool in a bucket of another S3 service.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TierPool {
    /// The endpoint, bucket and prefix.
    pub url: String,
    /// The encrypted credentials, which are opaque to this crate.
    pub sealed_secret: Vec<u8>,
}

/// Identifies a layout in the deletion list of its pool.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct DeletionId {
    /// The pool that stores the layout.
    pub pool: PoolId,
    /// Index of the log entry that replaced or retired the layout.
    pub index: u64,
    /// The id of the layout.
    pub layout: WriteId,
}

impl Record for ClassRecord {
    const KIND: u8 = 0x4e;

    fn encode(&self) -> Bytes {
        let mut fields = FieldWriter::new();
        fields.value(0, &self.pool);
        fields.collection(1, &self.former_profiles);
        fields.finish(Self::KIND, &self.unknown)
    }

    fn decode(encoded: &Bytes) -> Result<Self, CodecError> {
        let mut fields = FieldReader::open(Self::KIND, encoded)?;
        let pool = fields.value(0)?;
        let former_profiles = fields.collection(1)?;
        Ok(Self { pool, former_profiles, unknown: fields.finish(encoded)? })
    }
}

impl Record for PoolRecord {
    const KIND: u8 = 0x4f;

    fn encode(&self) -> Bytes {
        let mut fields = FieldWriter::new();
        fields.value(0, &self.state);
        fields.value(1, &self.class);
        match &self.medium {
            Medium::Disks(pool) => {
                fields.option(2, pool.disk_kind.as_ref());
                fields.flag(3, pool.is_compressed);
                fields.flag(4, pool.survives_rack);
            }
            Medium::Tier(tier) => fields.value(5, tier),
        }
        fields.finish(Self::KIND, &self.unknown)
    }

    fn decode(encoded: &Bytes) -> Result<Self, CodecError> {
        let mut fields = FieldReader::open(Self::KIND, encoded)?;
        let (state, class) = (fields.value(0)?, fields.value(1)?);
        let disks =
            DiskPool { disk_kind: fields.option(2)?, is_compressed: fields.flag(3)?, survives_rack: fields.flag(4)? };
        let medium = match fields.option(5)? {
            None => Medium::Disks(disks),
            Some(tier) if disks == DiskPool::default() => Medium::Tier(tier),
            Some(_) => return Err(CodecError::Invalid("a tier with settings for disks")),
        };
        Ok(Self { state, class, medium, unknown: fields.finish(encoded)? })
    }
}

impl Value for StorageClass {
    fn write(&self, out: &mut Vec<u8>) {
        out.push(self.number());
    }

    fn read(input: &mut Input<'_>) -> Result<Self, CodecError> {
        Self::from_number(input.u8()?).ok_or(CodecError::Invalid("storage class"))
    }
}

impl Value for PoolState {
    fn write(&self, out: &mut Vec<u8>) {
        out.push(*self as u8);
    }

    fn read(input: &mut Input<'_>) -> Result<Self, CodecError> {
        let states = [Self::Open, Self::Closed, Self::Sealed];
        states.get(usize::from(input.u8()?)).copied().ok_or(CodecError::Invalid("pool state"))
    }
}

impl Value for PoolId {
    fn write(&self, out: &mut Vec<u8>) {
        write_varint(u64::from(self.0), out);
    }

    fn read(input: &mut Input<'_>) -> Result<Self, CodecError> {
        input.narrow("pool").map(Self)
    }
}

impl Value for TierPool {
    fn write(&self, out: &mut Vec<u8>) {
        self.url.write(out);
        write_prefixed(&self.sealed_secret, out);
    }

    fn read(input: &mut Input<'_>) -> Result<Self, CodecError> {
        Ok(Self { url: String::read(input)?, sealed_secret: input.prefixed()?.to_vec() })
    }
}

impl Value for Vec<Profile> {
    fn write(&self, out: &mut Vec<u8>) {
        write_varint(self.len() as u64, out);
        out.extend(self.iter().flat_map(|profile| [profile.data(), profile.parity()]));
    }

    fn read(input: &mut Input<'_>) -> Result<Self, CodecError> {
        let count = input.count(2)?;
        let mut read_profile = || {
            let [data, parity] = input.array()?;
            Profile::new(data, parity).ok_or(CodecError::Invalid("erasure coding profile"))
        };
        (0..count).map(|_| read_profile()).collect()
    }
}

impl Collection for Vec<Profile> {
    fn is_empty(&self) -> bool {
        Vec::is_empty(self)
    }
}
