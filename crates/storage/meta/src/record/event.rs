//! [`Event`]: one change to a bucket, with everything that consumers receive. An event outlives its object and bucket.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{Etag, Hlc, ObjectRecord, Record, UnknownFields, VersionName};
use crate::codec::{FieldReader, FieldWriter, Input, Value};
use crate::error::CodecError;

/// Declares [`EventKind`]. The numbers of the kinds are part of the stored format.
macro_rules! event_kinds {
    ($($number:literal $variant:ident $name:literal,)*) => {
        /// The type of an event.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        pub enum EventKind { $(#[doc = concat!("`s3:", $name, "`.")] $variant = $number,)* }

        impl EventKind {
            /// All event kinds, in the order of their numbers.
            pub const ALL: &[Self] = &[$(Self::$variant,)*];

            /// Returns the event name in Amazon S3, without `s3:`.
            pub fn name(self) -> &'static str {
                match self { $(Self::$variant => $name,)* }
            }
        }
    };
}

event_kinds! {
    0 Put "ObjectCreated:Put",
    1 Post "ObjectCreated:Post",
    2 Copy "ObjectCreated:Copy",
    3 Complete "ObjectCreated:CompleteMultipartUpload",
    4 Delete "ObjectRemoved:Delete",
    5 Marker "ObjectRemoved:DeleteMarkerCreated",
    6 Expire "LifecycleExpiration:Delete",
    7 ExpireMarker "LifecycleExpiration:DeleteMarkerCreated",
    8 PutTags "ObjectTagging:Put",
    9 DeleteTags "ObjectTagging:Delete",
    10 PutAcl "ObjectAcl:Put",
    11 PutRetention "ObjectRetention:Put",
    12 PutLegalHold "ObjectLegalHold:Put",
    13 PutAnnotation "ObjectAnnotation:Put",
    14 DeleteAnnotation "ObjectAnnotation:Delete",
    15 PutPart "MultipartUpload:PartUploaded",
    16 CopyPart "MultipartUpload:PartCopied",
    17 Abort "MultipartUpload:Aborted",
    18 Transition "LifecycleTransition",
    19 RestorePost "ObjectRestore:Post",
    20 RestoreCompleted "ObjectRestore:Completed",
    21 Get "ObjectAccessed:Get",
    22 Head "ObjectAccessed:Head",
    23 GetAttributes "ObjectAccessed:Attributes",
    24 GetRetention "ObjectAccessed:GetRetention",
    25 GetLegalHold "ObjectAccessed:GetLegalHold",
}

impl EventKind {
    /// The [bits](EventKind::bit) of the kinds that report a read.
    pub const READS: u64 = (1 << (Self::GetLegalHold as u8 + 1)) - (1 << Self::Get as u8);

    /// Returns the event name in MinIO, which reports changes of tags and locks as creations, and expirations as
    /// removals.
    pub fn minio_name(self) -> &'static str {
        match self {
            Self::Expire => Self::Delete.name(),
            Self::ExpireMarker => Self::Marker.name(),
            Self::PutTags => "ObjectCreated:PutTagging",
            Self::DeleteTags => "ObjectCreated:DeleteTagging",
            Self::PutRetention => "ObjectCreated:PutRetention",
            Self::PutLegalHold => "ObjectCreated:PutLegalHold",
            Self::Transition => "ObjectTransition:Complete",
            _ => self.name(),
        }
    }

    /// Returns the bit that represents this event kind in a bit set.
    pub fn bit(self) -> u64 {
        1 << self as u8
    }
}

/// One change to a bucket.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    /// The type of the change.
    pub kind: EventKind,
    /// The object key.
    pub key: String,
    /// The version or part that the event describes.
    pub object: EventObject,
    /// The key's current object after the change.
    pub current: Current,
    /// The time, bucket and requester of the event.
    pub source: EventSource,
    /// The id of the notification rule that selected the event; empty in a change feed.
    pub rule: String,
    /// Whether the notification rule that selected the event requests MinIO's event names.
    pub is_minio: bool,
}

/// The version or part that an event describes. For a removal, only the identifiers are set.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EventObject {
    /// The version id; `None` in an unversioned bucket.
    pub version: Option<VersionName>,
    /// The size of the version or part that the event describes, in bytes.
    pub size: Option<u64>,
    /// The ETag.
    pub etag: Option<Etag>,
    /// The `Content-Type`. Stored only for rules that request MinIO's event names.
    pub content_type: Option<String>,
    /// The user metadata. Stored only for rules that request MinIO's event names.
    pub metadata: BTreeMap<String, String>,
    /// The name of the annotation that has changed.
    pub annotation: Option<String>,
    /// The id of the multipart upload that has changed.
    pub upload: Option<String>,
    /// The number of the part.
    pub part: Option<u64>,
    /// The version's imported id, which clients see instead of `version`. Assigned by apply.
    #[serde(skip)]
    pub imported_id: Option<String>,
}

impl EventObject {
    /// Returns the version id as clients see it.
    pub fn version_id(&self) -> Option<String> {
        self.imported_id.clone().or_else(|| self.version.map(|version| version.to_string()))
    }

    /// Describes an existing version for an event.
    pub(crate) fn of(object: &ObjectRecord) -> Self {
        Self {
            size: Some(object.size),
            etag: Some(object.etag.clone()),
            content_type: object.headers.get("content-type").cloned(),
            metadata: object.user_metadata.clone(),
            ..Self::named(object.version.into())
        }
    }

    /// Describes a delete marker or a removed version for an event.
    pub(crate) fn named(version: VersionName) -> Self {
        Self { version: Some(version), ..Self::default() }
    }
}

/// The current object of a key after an event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Current {
    /// The event left the key's current object unchanged.
    Unchanged,
    /// The object that the event describes is now the key's current object.
    New,
    /// The key has no current object.
    Absent,
    /// The key's current object is an older version, which became current when a newer one was removed.
    Uncovered(Box<EventObject>),
}

/// The fields that all events of one command share.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EventSource {
    /// The timestamp of the command that caused the event.
    pub time: Hlc,
    /// The name of the bucket.
    pub bucket: String,
    /// Its owner.
    pub owner: String,
    /// The bucket's region; `None` is the default one.
    pub region: Option<String>,
    /// The sender of the request; `None` if the store acted on its own.
    pub requester: Option<Requester>,
}

/// The sender of a request.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Requester {
    /// The access key of the request's sender, or `Anonymous`.
    pub principal: String,
    /// The IP address of the request's sender; empty if it is not known.
    pub address: String,
    /// The `x-amz-request-id` of the response.
    pub request_id: String,
}

// Event records are never rewritten, so their unknown fields need not be kept.
impl Record for Event {
    const KIND: u8 = 0x51;

    fn encode(&self) -> Bytes {
        let mut fields = FieldWriter::new();
        fields.value(0, &self.kind);
        fields.value(1, &self.key);
        fields.value(2, &self.object.encode());
        fields.value(3, &self.current);
        fields.value(4, &self.source.encode());
        fields.value(5, &self.rule);
        fields.flag(6, self.is_minio);
        fields.finish(Self::KIND, &UnknownFields::default())
    }

    fn decode(encoded: &Bytes) -> Result<Self, CodecError> {
        let mut fields = FieldReader::open(Self::KIND, encoded)?;
        let event = Self {
            kind: fields.value(0)?,
            key: fields.value(1)?,
            object: Record::decode(&fields.value(2)?)?,
            current: fields.value(3)?,
            source: Record::decode(&fields.value(4)?)?,
            rule: fields.value(5)?,
            is_minio: fields.flag(6)?,
        };
        fields.finish(encoded).map(|_| event)
    }
}

impl Record for EventObject {
    const KIND: u8 = 0x54;

    fn encode(&self) -> Bytes {
        let mut fields = FieldWriter::new();
        fields.option(0, self.version.as_ref());
        fields.option(1, self.size.as_ref());
        fields.option(2, self.etag.as_ref());
        fields.option(3, self.content_type.as_ref());
        fields.collection(4, &self.metadata);
        fields.option(5, self.annotation.as_ref());
        fields.option(6, self.upload.as_ref());
        fields.option(7, self.part.as_ref());
        fields.option(8, self.imported_id.as_ref());
        fields.finish(Self::KIND, &UnknownFields::default())
    }

    fn decode(encoded: &Bytes) -> Result<Self, CodecError> {
        let mut fields = FieldReader::open(Self::KIND, encoded)?;
        let object = Self {
            version: fields.option(0)?,
            size: fields.option(1)?,
            etag: fields.option(2)?,
            content_type: fields.option(3)?,
            metadata: fields.collection(4)?,
            annotation: fields.option(5)?,
            upload: fields.option(6)?,
            part: fields.option(7)?,
            imported_id: fields.option(8)?,
        };
        fields.finish(encoded).map(|_| object)
    }
}

impl Record for EventSource {
    const KIND: u8 = 0x55;

    fn encode(&self) -> Bytes {
        let mut fields = FieldWriter::new();
        fields.value(0, &self.time);
        fields.value(1, &self.bucket);
        fields.value(2, &self.owner);
        fields.option(3, self.region.as_ref());
        fields.option(4, self.requester.as_ref());
        fields.finish(Self::KIND, &UnknownFields::default())
    }

    fn decode(encoded: &Bytes) -> Result<Self, CodecError> {
        let mut fields = FieldReader::open(Self::KIND, encoded)?;
        let (time, bucket, owner) = (fields.value(0)?, fields.value(1)?, fields.value(2)?);
        let source = Self { time, bucket, owner, region: fields.option(3)?, requester: fields.option(4)? };
        fields.finish(encoded).map(|_| source)
    }
}

impl Value for EventKind {
    fn write(&self, out: &mut Vec<u8>) {
        out.push(*self as u8);
    }

    fn read(input: &mut Input<'_>) -> Result<Self, CodecError> {
        Self::ALL.get(usize::from(input.u8()?)).copied().ok_or(CodecError::Invalid("kind of event"))
    }
}

impl Value for Current {
    fn write(&self, out: &mut Vec<u8>) {
        match self {
            Self::Unchanged => out.push(0),
            Self::New => out.push(1),
            Self::Absent => out.push(2),
            Self::Uncovered(object) => {
                out.push(3);
                object.encode().write(out);
            }
        }
    }

    fn read(input: &mut Input<'_>) -> Result<Self, CodecError> {
        match input.u8()? {
            0 => Ok(Self::Unchanged),
            1 => Ok(Self::New),
            2 => Ok(Self::Absent),
            3 => Ok(Self::Uncovered(Box::new(Record::decode(&Value::read(input)?)?))),
            _ => Err(CodecError::Invalid("current object")),
        }
    }
}

impl Value for Requester {
    fn write(&self, out: &mut Vec<u8>) {
        [&self.principal, &self.address, &self.request_id].into_iter().for_each(|text| text.write(out));
    }

    fn read(input: &mut Input<'_>) -> Result<Self, CodecError> {
        Ok(Self { principal: Value::read(input)?, address: Value::read(input)?, request_id: Value::read(input)? })
    }
}
