//! Version ids and delete markers.

use std::fmt;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::hlc::{format_stamp, parse_stamp};
use super::{Hlc, ObjectRecord, Record, Segment, UnknownFields};
use crate::codec::{FieldReader, FieldWriter, Input, Value};
use crate::error::CodecError;

/// The site number for buckets that are not paired, and for the positions of null versions.
const SITE: u16 = 0;

/// The unique id of a version: the time and site of its commit. `Display` and [`VersionId::parse`] use the form that
/// clients see.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct VersionId {
    /// The version's commit time. Unique within the site.
    pub committed: Hlc,
    /// The site that committed the version.
    pub site: u16,
}

/// A version id as a request specifies it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum VersionName {
    /// The version written while versioning was not enabled, which clients see as `null`. A key has at most one.
    Null,
    /// A version written while versioning was enabled.
    Id(VersionId),
}

impl VersionId {
    /// Returns the version id for this commit time with the default site number.
    pub(crate) const fn at(committed: Hlc) -> Self {
        Self { committed, site: SITE }
    }

    /// Returns the version id for this commit time in a bucket that may have a site number.
    pub(crate) fn at_site(committed: Hlc, site: Option<u16>) -> Self {
        Self { committed, site: site.unwrap_or(SITE) }
    }

    /// Parses a version id from the output of `Display`. Returns `None` for any other text.
    pub fn parse(text: &str) -> Option<Self> {
        parse_stamp(text).map(|(committed, site)| Self { committed, site })
    }
}

impl VersionName {
    /// An id that no version has, because it is above every time that the log clock accepts.
    pub const UNUSED: Self = Self::Id(VersionId::at(Hlc::from_bits(u64::MAX)));

    /// Parses a version id or `null` from the output of `Display`. Returns `None` for any other text.
    pub fn parse(text: &str) -> Option<Self> {
        if text == "null" { Some(Self::Null) } else { VersionId::parse(text).map(Self::Id) }
    }

    /// Returns the id; `None` for the null version.
    pub fn id(self) -> Option<VersionId> {
        match self {
            Self::Null => None,
            Self::Id(id) => Some(id),
        }
    }
}

impl From<Option<VersionId>> for VersionName {
    fn from(version: Option<VersionId>) -> Self {
        version.map_or(Self::Null, Self::Id)
    }
}

impl fmt::Display for VersionId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        format_stamp(self.committed, self.site, formatter)
    }
}

impl fmt::Display for VersionName {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Null => formatter.write_str("null"),
            Self::Id(id) => id.fmt(formatter),
        }
    }
}

impl Value for VersionId {
    fn write(&self, out: &mut Vec<u8>) {
        self.committed.write(out);
        out.extend_from_slice(&self.site.to_be_bytes());
    }

    fn read(input: &mut Input<'_>) -> Result<Self, CodecError> {
        Ok(Self { committed: Hlc::read(input)?, site: u16::from_be_bytes(input.array()?) })
    }
}

/// A version name is encoded as ten bytes, or as none for the null version, so it must occupy a whole field.
impl Value for VersionName {
    fn write(&self, out: &mut Vec<u8>) {
        if let Self::Id(id) = self {
            id.write(out);
        }
    }

    fn read(input: &mut Input<'_>) -> Result<Self, CodecError> {
        if input.0.is_empty() { Ok(Self::Null) } else { VersionId::read(input).map(Self::Id) }
    }
}

/// A delete marker: a version without an object, that makes its key look deleted while it is the newest.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MarkerRecord {
    /// The commit timestamp.
    pub modified: Hlc,
    /// The delete marker's version id; `None` if it is the null version.
    pub version: Option<VersionId>,
    /// When the delete marker stopped being the newest version. Absent while it is the newest, and if the bucket had no
    /// lifecycle rules then.
    pub noncurrent_since: Option<Hlc>,
    /// Unknown fields from a newer release, which are preserved.
    pub unknown: UnknownFields,
}

impl Record for MarkerRecord {
    const KIND: u8 = 0x11;

    fn encode(&self) -> Bytes {
        let mut fields = FieldWriter::new();
        fields.value(0, &self.modified);
        fields.option(1, self.version.as_ref());
        fields.option(20, self.noncurrent_since.as_ref());
        fields.finish(Self::KIND, &self.unknown)
    }

    fn decode(encoded: &Bytes) -> Result<Self, CodecError> {
        let mut fields = FieldReader::open(Self::KIND, encoded)?;
        let modified = fields.value(0)?;
        let version = fields.option(1)?;
        let noncurrent_since = fields.option(20)?;
        let unknown = fields.finish(encoded)?;
        Ok(Self { modified, version, noncurrent_since, unknown })
    }
}

/// A version of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(clippy::large_enum_variant, reason = "few values exist at a time, and most are objects")]
pub enum VersionRecord {
    /// An object.
    Object(ObjectRecord),
    /// A delete marker.
    Marker(MarkerRecord),
}

impl VersionRecord {
    /// Returns the version's id as requests specify it.
    pub fn name(&self) -> VersionName {
        let version = match self {
            Self::Object(object) => object.version,
            Self::Marker(marker) => marker.version,
        };
        version.into()
    }

    /// Returns its timestamp.
    pub(crate) fn modified(&self) -> Hlc {
        match self {
            Self::Object(object) => object.modified,
            Self::Marker(marker) => marker.modified,
        }
    }

    /// Returns the segments of a striped body; empty for any other body and for a delete marker.
    pub fn segments(&self) -> &[Segment] {
        match self {
            Self::Object(object) => object.segments(),
            Self::Marker(_) => &[],
        }
    }

    /// Returns the object; `None` for a delete marker.
    pub fn object(self) -> Option<ObjectRecord> {
        match self {
            Self::Object(object) => Some(object),
            Self::Marker(_) => None,
        }
    }

    /// Decodes an object or a delete marker, depending on the first byte.
    pub(crate) fn decode(encoded: &Bytes) -> Result<Self, CodecError> {
        if is_marker(encoded) {
            MarkerRecord::decode(encoded).map(Self::Marker)
        } else {
            ObjectRecord::decode(encoded).map(Self::Object)
        }
    }
}

/// Returns whether an encoded version is a delete marker.
pub(crate) fn is_marker(encoded: &[u8]) -> bool {
    encoded.first() == Some(&MarkerRecord::KIND)
}

/// Points to the null version of a key among its noncurrent versions and delete markers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct NullVersionRecord {
    /// The null version's position among the versions of its key.
    pub(crate) place: VersionId,
    /// Unknown fields from a newer release, which are preserved.
    pub(crate) unknown: UnknownFields,
}

impl Record for NullVersionRecord {
    const KIND: u8 = 0x13;

    fn encode(&self) -> Bytes {
        let mut fields = FieldWriter::new();
        fields.value(0, &self.place);
        fields.finish(Self::KIND, &self.unknown)
    }

    fn decode(encoded: &Bytes) -> Result<Self, CodecError> {
        let mut fields = FieldReader::open(Self::KIND, encoded)?;
        let place = fields.value(0)?;
        let unknown = fields.finish(encoded)?;
        Ok(Self { place, unknown })
    }
}
