//! [`Record`]: one version of one key. The order of fields and variants is part of the format.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::CustomerEnvelope;

/// Identifies a version in a bucket. Names sort by key. Within a key the null version is first, then the oldest id.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Name {
    /// The object key.
    pub key: String,
    /// The timestamp and site number of the version id; `None` for the null version.
    pub id: Option<(u64, u16)>,
}

/// The cluster-independent record of one version: an object or a delete marker.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record {
    /// The key and version id.
    pub name: Name,
    /// The position of a null version among the timestamps of the version ids; `None` sorts above all of them.
    pub place: Option<u64>,
    /// `Last-Modified`, in milliseconds since 1970.
    pub modified: u64,
    /// The attributes of the version's object; `None` for a delete marker.
    pub object: Option<Object>,
    /// The version's cluster-local attributes, which may differ between copies and are excluded from digests.
    pub local: Local,
}

/// The attributes of a version that is not a delete marker.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Object {
    /// The immutable attributes.
    pub content: Content,
    /// The object tags.
    pub tags: BTreeMap<String, String>,
    /// The object lock retention.
    pub retention: Option<Retention>,
    /// Whether the legal hold is on; `None` if none was ever set.
    pub hold: Option<bool>,
    /// The object's annotations, by name.
    pub annotations: BTreeMap<String, Annotation>,
}

/// The description of an object's body, and the attributes that were written with it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Content {
    /// Size before encryption.
    pub size: u64,
    /// The ETag, without quotes.
    pub etag: String,
    /// Checksum of the body.
    pub checksum: Option<Checksum>,
    /// The parts of a multipart object; empty for an object that was uploaded in one request.
    pub parts: Vec<Part>,
    /// The object's storage class; `None` is `STANDARD`.
    pub storage_class: Option<String>,
    /// The stored HTTP headers, such as `content-type`.
    pub headers: BTreeMap<String, String>,
    /// User metadata, without the `x-amz-meta-` prefix.
    pub metadata: BTreeMap<String, String>,
}

/// A part of a multipart object.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Part {
    /// The part number that the client chose.
    pub number: u16,
    /// The size of the part, in bytes.
    pub size: u64,
    /// The checksum of the part.
    pub checksum: Option<Checksum>,
}

/// An annotation of an object.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Annotation {
    /// The size of the annotation, in bytes.
    pub size: u64,
    /// The ETag.
    pub etag: String,
    /// The checksum of the annotation.
    pub checksum: Option<Checksum>,
}

/// An S3 checksum.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Checksum {
    /// The number of the checksum algorithm, as in `docs/formats/metadata-records.md`.
    pub algorithm: u8,
    /// Whether this is a composite checksum, computed over the checksums of the parts.
    pub is_composite: bool,
    /// The raw checksum bytes.
    pub value: Vec<u8>,
}

/// The retention of a version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Retention {
    /// Whether the mode is compliance rather than governance.
    pub is_compliance: bool,
    /// The retain-until date, in milliseconds since 1970.
    pub until: u64,
}

/// The cluster-local attributes of a version.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "EncodedLocal", into = "EncodedLocal")]
pub struct Local {
    /// The kind of server-side encryption.
    pub encryption: Encryption,
    /// The version's ACL, in its stored form.
    pub acl: Option<String>,
    /// Identifies the stored body. Renamed, copied and forked objects that share their shards have the same id.
    pub body_id: Option<[u8; 16]>,
    /// The id that the version had in the store that it was imported from. It never changes, and every copy keeps it.
    pub imported_id: Option<String>,
}

/// The encoded form of [`Local`].
#[derive(Serialize, Deserialize)]
struct EncodedLocal(Encryption, Option<String>, EncodedIds);

/// The first two variants have the encoding of an optional body id, which is all that release 0.6 reads.
#[derive(Serialize, Deserialize)]
enum EncodedIds {
    None,
    Body([u8; 16]),
    Imported(Option<[u8; 16]>, String),
}

impl From<Local> for EncodedLocal {
    fn from(Local { encryption, acl, body_id, imported_id }: Local) -> Self {
        let ids = match imported_id {
            None => body_id.map_or(EncodedIds::None, EncodedIds::Body),
            Some(imported_id) => EncodedIds::Imported(body_id, imported_id),
        };
        Self(encryption, acl, ids)
    }
}

impl From<EncodedLocal> for Local {
    fn from(EncodedLocal(encryption, acl, ids): EncodedLocal) -> Self {
        let (body_id, imported_id) = match ids {
            EncodedIds::None => (None, None),
            EncodedIds::Body(body_id) => (Some(body_id), None),
            EncodedIds::Imported(body_id, imported_id) => (body_id, Some(imported_id)),
        };
        Self { encryption, acl, body_id, imported_id }
    }
}

/// The kind of server-side encryption of an object.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Encryption {
    /// The object is not encrypted.
    #[default]
    None,
    /// SSE-S3. Below feature level 8, it also stands for SSE-KMS and DSSE-KMS.
    Server,
    /// SSE-C, in an exchange that [omits](crate::SseC::Omitted) such versions. The record has no pieces to copy.
    Customer,
    /// SSE-KMS or DSSE-KMS. Release 0.7 cannot decode this variant.
    Kms(Box<KmsKey>),
    /// SSE-C. The body is copied as ciphertext. Release 0.8 cannot decode this variant.
    Ciphertext(Box<CustomerEnvelope>),
}

/// The key of an object with SSE-KMS or DSSE-KMS.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KmsKey {
    /// The key id, as the client specified it.
    pub id: String,
    /// Whether the method is DSSE-KMS.
    pub is_dual: bool,
    /// Whether an S3 Bucket Key is used.
    pub has_bucket_key: bool,
}

/// A unit of data that belongs to an object version: its body or one annotation.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Piece {
    /// The object's body.
    Body,
    /// The data of the version's annotation with this name.
    Annotation(String),
}

impl Record {
    /// Returns the client-visible fields of the record, which digests cover.
    pub(crate) fn hashed(&self) -> (&Name, Option<u64>, u64, &Option<Object>) {
        (&self.name, self.place, self.modified, &self.object)
    }

    /// Returns whether both records are equal in all hashed, client-visible fields.
    pub fn is_same(&self, other: &Self) -> bool {
        self.hashed() == other.hashed()
    }

    /// Returns whether both records come from the same write, ignoring later changes to tags, locks and annotations.
    pub fn has_same_body(&self, other: &Self) -> bool {
        let [own, others] = [self, other].map(|record| record.object.as_ref().map(|object| &object.content));
        self.modified == other.modified && own == others
    }

    /// Returns a hash of the client-visible fields, for a compare-and-swap.
    pub fn stamp(&self) -> [u8; 16] {
        let encoded = postcard::to_vec(&self.hashed()).expect("records are plain values");
        *blake3::hash(&encoded).as_bytes().first_chunk().expect("hashes have 32 bytes")
    }

    /// Returns whether the version has a legal hold or a retention, even an expired one.
    pub fn is_locked(&self) -> bool {
        self.object.as_ref().is_some_and(|object| object.hold == Some(true) || object.retention.is_some())
    }

    /// Returns whether the version's data can be copied, which is false only for an omitted SSE-C version. Damage is
    /// not considered.
    pub fn is_readable(&self) -> bool {
        self.local.encryption != Encryption::Customer
    }

    /// Returns the envelope of an SSE-C version that is copied as ciphertext.
    pub fn envelope(&self) -> Option<&CustomerEnvelope> {
        if let Encryption::Ciphertext(envelope) = &self.local.encryption { Some(envelope) } else { None }
    }

    /// Returns the size of the piece [`Piece::Body`], which is ciphertext if the record has an envelope.
    pub fn body_size(&self) -> u64 {
        let Some(Object { content, .. }) = &self.object else { return 0 };
        if self.envelope().is_some() { content.ciphertext_size() } else { content.size }
    }

    /// Returns the key of a version with SSE-KMS or DSSE-KMS.
    pub fn kms_key(&self) -> Option<&KmsKey> {
        if let Encryption::Kms(key) = &self.local.encryption { Some(key) } else { None }
    }

    /// Converts the record to the form of release 0.7, which has no KMS key. Its hash stays the same.
    pub fn omit_kms_key(&mut self) {
        if self.kms_key().is_some() {
            self.local.encryption = Encryption::Server;
        }
    }

    /// Returns the version's body and annotations in order, with their sizes, except those that the record `had`
    /// already has.
    pub fn pieces_beyond(&self, had: Option<&Self>) -> Vec<(Piece, u64)> {
        let Some(object) = &self.object else { return Vec::new() };
        let had = had.filter(|had| had.has_same_body(self)).and_then(|had| had.object.as_ref());
        let body = had.is_none().then_some((Piece::Body, self.body_size()));
        let is_new = |name, annotation| had.is_none_or(|had| had.annotations.get(name) != Some(annotation));
        let new = object.annotations.iter().filter(|(name, annotation)| is_new(*name, *annotation));
        body.into_iter().chain(new.map(|(name, new)| (Piece::Annotation(name.clone()), new.size))).collect()
    }
}
