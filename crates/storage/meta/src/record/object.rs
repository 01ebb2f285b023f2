//! Objects.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::{
    Checksum, EncryptionRecord, Etag, Hlc, MemberId, Record, Segment, StorageClass, UnknownFields, VersionId,
    VersionLock,
};
use crate::codec::{Collection, FieldReader, FieldWriter, Input, Value, write_varint};
use crate::error::CodecError;

/// The metadata of one version of an object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObjectRecord {
    /// Size of the body, before it is encrypted.
    pub size: u64,
    /// The commit timestamp. Assigned by apply, later than that of the previous version.
    pub modified: Hlc,
    /// The ETag.
    pub etag: Etag,
    /// The storage class that the client specified; `None` is `STANDARD`.
    pub storage_class: Option<String>,
    /// Checksum of the whole body.
    pub checksum: Option<Checksum>,
    /// System headers (`content-type`, `cache-control`, `website-redirect-location`, ...), names in lower case.
    pub headers: BTreeMap<String, String>,
    /// User metadata, names in lower case and without their prefix.
    pub user_metadata: BTreeMap<String, String>,
    /// Object tags.
    pub tags: BTreeMap<String, String>,
    /// The parts of a multipart object in order; empty for a single-part object.
    pub parts: Vec<ObjectPart>,
    /// The location of the object's data.
    pub body: Body,
    /// The version id; `None` for the null version. Assigned by apply.
    pub version: Option<VersionId>,
    /// The ACL, which includes the object's owner, in a format that the S3 frontend defines. `None` means that the
    /// object belongs to the bucket owner alone.
    pub acl: Option<String>,
    /// How the body is encrypted; `None` if it is not.
    pub encryption: Option<EncryptionRecord>,
    /// The version's retention and legal hold.
    pub lock: VersionLock,
    /// When the version became noncurrent. Absent for current versions, and if the bucket had no lifecycle rules then.
    /// For a null version that is current in a replica but not at its source, this holds its position instead.
    pub noncurrent_since: Option<Hlc>,
    /// Whether the object was written as a single part and later appended to. Its first segment is then encrypted like
    /// that of a single-part object.
    pub was_whole: bool,
    /// How many annotations this version has. Assigned by apply.
    pub annotations: u64,
    /// The storage class that overrides `storage_class`: that of the last lifecycle transition, or an archive class
    /// that the client specified. It is local to this cluster, so digests and comparisons of versions ignore it.
    pub transitioned_to: Option<StorageClass>,
    /// Unknown fields from a newer release, which are preserved.
    pub unknown: UnknownFields,
}

/// The location of an object's data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Body {
    /// The data is in this value. Used for small objects in commands and in the result of
    /// [`query::object`](crate::query::object).
    Inline(Bytes),
    /// The data is in a separate record, so that listings and HEAD do not read it. Trees store small objects this way.
    Apart,
    /// The data is on the disks, as consecutive segments. A multipart object has one segment per part, in part order.
    Striped(Vec<Segment>),
    /// The data is a member of a bundle. Only apply creates this body, so commands that carry it are refused.
    Member(MemberId),
}

/// One part of a multipart object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObjectPart {
    /// The part number that the client chose.
    pub number: u16,
    /// Its size.
    pub size: u64,
    /// Checksum of the part's bytes.
    pub checksum: Option<Checksum>,
}

/// The fields of an object that a listing shows. All but `transitioned_to` are at the start of its record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObjectHead {
    /// Size of the body.
    pub size: u64,
    /// The commit timestamp.
    pub modified: Hlc,
    /// The ETag.
    pub etag: Etag,
    /// The storage class that the client specified; `None` is `STANDARD`.
    pub storage_class: Option<String>,
    /// Checksum of the whole body.
    pub checksum: Option<Checksum>,
    /// The storage class that overrides `storage_class`. See [`ObjectRecord::transitioned_to`].
    pub transitioned_to: Option<StorageClass>,
}

const SIZE: u8 = 0;
const MODIFIED: u8 = 1;
const ETAG: u8 = 2;
const STORAGE_CLASS: u8 = 3;
const CHECKSUM: u8 = 4;
// Listings (`ObjectHead`) read no further, unless the record has `TRANSITIONED_TO`.
const HEADERS: u8 = 5;
const USER_METADATA: u8 = 6;
const TAGS: u8 = 7;
const PARTS: u8 = 8;
const INLINE: u8 = 9;
const STRIPED: u8 = 10;
const APART: u8 = 11;
const VERSION: u8 = 12;
const ACL: u8 = 13;
const ENCRYPTION: u8 = 14;
const RETENTION: u8 = 15;
const LEGAL_HOLD: u8 = 16;
// Field numbers 17 to 19 are reserved.
const NONCURRENT_SINCE: u8 = 20;
const WAS_WHOLE: u8 = 40;
const ANNOTATIONS: u8 = 41;
const TRANSITIONED_TO: u8 = 42;
const MEMBER: u8 = 43;

impl Record for ObjectRecord {
    const KIND: u8 = 0x10;

    fn encode(&self) -> Bytes {
        let mut fields = FieldWriter::new();
        fields.value(SIZE, &self.size);
        fields.value(MODIFIED, &self.modified);
        fields.value(ETAG, &self.etag);
        fields.option(STORAGE_CLASS, self.storage_class.as_ref());
        fields.option(CHECKSUM, self.checksum.as_ref());
        fields.collection(HEADERS, &self.headers);
        fields.collection(USER_METADATA, &self.user_metadata);
        fields.collection(TAGS, &self.tags);
        fields.collection(PARTS, &self.parts);
        match &self.body {
            Body::Inline(bytes) => fields.bytes(INLINE, bytes),
            Body::Striped(segments) => fields.value(STRIPED, segments),
            Body::Apart => fields.bytes(APART, &[]),
            Body::Member(_) => {}
        }
        fields.option(VERSION, self.version.as_ref());
        fields.option(ACL, self.acl.as_ref());
        fields.option(ENCRYPTION, self.encryption.as_ref());
        fields.option(RETENTION, self.lock.retention.as_ref());
        fields.option(LEGAL_HOLD, self.lock.hold.as_ref());
        fields.option(NONCURRENT_SINCE, self.noncurrent_since.as_ref());
        fields.flag(WAS_WHOLE, self.was_whole);
        if self.annotations != 0 {
            fields.value(ANNOTATIONS, &self.annotations);
        }
        fields.option(TRANSITIONED_TO, self.transitioned_to.as_ref());
        fields.option(MEMBER, self.member().map(|member| member.0).as_ref());
        fields.finish(Self::KIND, &self.unknown)
    }

    fn decode(encoded: &Bytes) -> Result<Self, CodecError> {
        let mut fields = FieldReader::open(Self::KIND, encoded)?;
        let head = ObjectHead::take(&mut fields)?;
        let headers = fields.collection(HEADERS)?;
        let user_metadata = fields.collection(USER_METADATA)?;
        let tags = fields.collection(TAGS)?;
        let parts = fields.collection(PARTS)?;
        let body = match (fields.bytes(INLINE)?, fields.option(STRIPED)?, fields.bytes(APART)?) {
            (Some(bytes), None, None) => Some(Body::Inline(encoded.slice_ref(bytes))),
            (None, Some(segments), None) => Some(Body::Striped(segments)),
            (None, None, Some([])) => Some(Body::Apart),
            (None, None, None) => None,
            _ => return Err(CodecError::Invalid("body")),
        };
        let version = fields.option(VERSION)?;
        let acl = fields.option(ACL)?;
        let encryption = fields.option(ENCRYPTION)?;
        let lock = VersionLock { retention: fields.option(RETENTION)?, hold: fields.option(LEGAL_HOLD)? };
        let noncurrent_since = fields.option(NONCURRENT_SINCE)?;
        let was_whole = fields.flag(WAS_WHOLE)?;
        let annotations = match fields.option(ANNOTATIONS)? {
            None => 0,
            Some(0) => return Err(CodecError::NotCanonical("annotation count of 0")),
            Some(count) => count,
        };
        let ObjectHead { size, modified, etag, storage_class, checksum, transitioned_to } = head.finish(&mut fields)?;
        let body = match (body, fields.option(MEMBER)?) {
            (Some(body), None) => body,
            (None, Some(number)) => Body::Member(MemberId(number)),
            (None, None) => return Err(CodecError::Missing(INLINE)),
            (Some(_), Some(_)) => return Err(CodecError::Invalid("body")),
        };
        let unknown = fields.finish(encoded)?;
        Ok(Self {
            size,
            modified,
            etag,
            storage_class,
            checksum,
            headers,
            user_metadata,
            tags,
            parts,
            body,
            version,
            acl,
            encryption,
            lock,
            noncurrent_since,
            was_whole,
            annotations,
            transitioned_to,
            unknown,
        })
    }
}

impl ObjectHead {
    /// Reads the fields that a listing shows from an encoded [`ObjectRecord`], without decoding the others.
    ///
    /// # Errors
    ///
    /// [`CodecError`] when the head is not canonical.
    pub fn decode(encoded: &[u8]) -> Result<Self, CodecError> {
        let mut fields = FieldReader::open(ObjectRecord::KIND, encoded)?;
        Self::take(&mut fields)?.finish(&mut fields)
    }

    /// Returns the storage class that clients see.
    pub fn class(&self) -> StorageClass {
        effective_class(self.storage_class.as_deref(), self.transitioned_to)
    }

    /// Reads the fields that a listing shows and the version id of an encoded [`ObjectRecord`], and skips what is
    /// between them.
    ///
    /// # Errors
    ///
    /// [`CodecError`] when they are not canonical.
    pub(crate) fn decode_version(encoded: &[u8]) -> Result<(Self, Option<VersionId>), CodecError> {
        let mut fields = FieldReader::open(ObjectRecord::KIND, encoded)?;
        let head = Self::take(&mut fields)?;
        for number in HEADERS..VERSION {
            fields.bytes(number)?;
        }
        let version = fields.option(VERSION)?;
        Ok((head.finish(&mut fields)?, version))
    }

    fn take(fields: &mut FieldReader<'_>) -> Result<Self, CodecError> {
        Ok(Self {
            size: fields.value(SIZE)?,
            modified: fields.value(MODIFIED)?,
            etag: fields.value(ETAG)?,
            storage_class: fields.option(STORAGE_CLASS)?,
            checksum: fields.option(CHECKSUM)?,
            transitioned_to: None,
        })
    }

    /// Adds the class of the last transition. The fields before it are skipped only if the record has one.
    fn finish(mut self, fields: &mut FieldReader<'_>) -> Result<Self, CodecError> {
        if fields.has(TRANSITIONED_TO) {
            self.transitioned_to = fields.option(TRANSITIONED_TO)?;
        }
        Ok(self)
    }
}

fn effective_class(specified: Option<&str>, transitioned_to: Option<StorageClass>) -> StorageClass {
    transitioned_to.unwrap_or_else(|| StorageClass::of(specified))
}

/// The body of a small object, or of a member that waits to be packed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct BodyRecord {
    /// The bytes of the small object's body; as many as the object's record says.
    pub(crate) bytes: Bytes,
    /// Unknown fields from a newer release, which are preserved.
    pub(crate) unknown: UnknownFields,
}

impl Record for BodyRecord {
    const KIND: u8 = 0x12;

    fn encode(&self) -> Bytes {
        FieldWriter::single(Self::KIND, &self.bytes, &self.unknown)
    }

    fn decode(encoded: &Bytes) -> Result<Self, CodecError> {
        let mut fields = FieldReader::open(Self::KIND, encoded)?;
        let bytes = encoded.slice_ref(fields.bytes(0)?.ok_or(CodecError::Missing(0))?);
        let unknown = fields.finish(encoded)?;
        Ok(Self { bytes, unknown })
    }
}

impl ObjectRecord {
    /// Creates the record of an object that has a body and no other attributes.
    pub fn plain(size: u64, etag: Etag, body: Body) -> Self {
        Self {
            size,
            modified: Hlc::ZERO,
            etag,
            storage_class: None,
            checksum: None,
            headers: BTreeMap::new(),
            user_metadata: BTreeMap::new(),
            tags: BTreeMap::new(),
            parts: Vec::new(),
            body,
            version: None,
            acl: None,
            encryption: None,
            lock: VersionLock::default(),
            noncurrent_since: None,
            was_whole: false,
            annotations: 0,
            transitioned_to: None,
            unknown: UnknownFields::default(),
        }
    }

    /// Returns the storage class that clients see.
    pub fn class(&self) -> StorageClass {
        effective_class(self.storage_class.as_deref(), self.transitioned_to)
    }

    /// Sets the storage class of a new version. An archive class is stored in `transitioned_to`, which is not
    /// replicated, because sites of older releases refuse its name.
    pub fn set_class(&mut self, class: StorageClass) {
        let is_replicated = class != StorageClass::Standard && !class.is_archive();
        self.storage_class = is_replicated.then(|| class.name().to_owned());
        self.transitioned_to = class.is_archive().then_some(class);
    }

    /// Returns the size of the body as stored, after encryption.
    pub fn stored_size(&self) -> u64 {
        self.encryption.as_ref().map_or(self.size, |encryption| encryption.encrypted_size(self.size))
    }

    /// Returns the segments of a striped body; empty for any other body.
    pub fn segments(&self) -> &[Segment] {
        match &self.body {
            Body::Inline(_) | Body::Apart | Body::Member(_) => &[],
            Body::Striped(segments) => segments,
        }
    }

    /// Returns the member that holds the body, if the body is one.
    pub fn member(&self) -> Option<MemberId> {
        match self.body {
            Body::Member(member) => Some(member),
            Body::Inline(_) | Body::Apart | Body::Striped(_) => None,
        }
    }
}

impl Value for Vec<Segment> {
    fn write(&self, out: &mut Vec<u8>) {
        write_varint(self.len() as u64, out);
        self.iter().for_each(|segment| segment.write(out));
    }

    fn read(input: &mut Input<'_>) -> Result<Self, CodecError> {
        let count = input.count(Segment::ENCODED_SIZE_MIN)?;
        (0..count).map(|_| Segment::read(input)).collect()
    }
}

impl Value for Vec<ObjectPart> {
    fn write(&self, out: &mut Vec<u8>) {
        write_varint(self.len() as u64, out);
        for part in self {
            write_varint(u64::from(part.number), out);
            write_varint(part.size, out);
            out.push(u8::from(part.checksum.is_some()));
            if let Some(checksum) = &part.checksum {
                checksum.write(out);
            }
        }
    }

    fn read(input: &mut Input<'_>) -> Result<Self, CodecError> {
        let count = input.count(3)?;
        let mut parts = Self::with_capacity(count);
        for _ in 0..count {
            let number = input.narrow("part number")?;
            let size = input.varint()?;
            let checksum = match input.u8()? {
                0 => None,
                1 => Some(Checksum::read(input)?),
                _ => return Err(CodecError::Invalid("checksum flag")),
            };
            parts.push(ObjectPart { number, size, checksum });
        }
        Ok(parts)
    }
}

impl Collection for Vec<ObjectPart> {
    fn is_empty(&self) -> bool {
        Vec::is_empty(self)
    }
}
