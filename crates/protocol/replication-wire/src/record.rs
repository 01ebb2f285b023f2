//! [`Record`]: one version of one key. The order of fields and variants is the format.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// Names a version in a bucket. Names sort by key, then the null version, then by age.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Name {
    /// The key.
    pub key: String,
    /// Time and site of the version id; `None` for the null version.
    pub id: Option<(u64, u16)>,
}

/// An object or a delete marker.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record {
    /// Which version it is.
    pub name: Name,
    /// Where a null version lies among the times of the ids; `None` is above all.
    pub place: Option<u64>,
    /// `Last-Modified`, in milliseconds since 1970.
    pub modified: u64,
    /// `None` for a delete marker.
    pub object: Option<Object>,
    /// What may differ between copies, and is not hashed.
    pub local: Local,
}

/// What an object has that a delete marker has not.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Object {
    /// What never changes.
    pub content: Content,
    /// Its tags.
    pub tags: BTreeMap<String, String>,
    /// Until when it is kept.
    pub retention: Option<Retention>,
    /// Whether its legal hold is on, if one was ever set.
    pub hold: Option<bool>,
    /// Its annotations by name.
    pub annotations: BTreeMap<String, Annotation>,
}

/// The body of an object, and what was written with it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Content {
    /// Size before encryption.
    pub size: u64,
    /// Entity tag, without quotes.
    pub etag: String,
    /// Checksum of the body.
    pub checksum: Option<Checksum>,
    /// Empty for an object that was put whole.
    pub parts: Vec<Part>,
    /// `None` is `STANDARD`.
    pub storage_class: Option<String>,
    /// `content-type` and its like.
    pub headers: BTreeMap<String, String>,
    /// User metadata, without the prefix of its names.
    pub metadata: BTreeMap<String, String>,
}

/// A part of a multipart object.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Part {
    /// The number that the client chose.
    pub number: u16,
    /// Its size.
    pub size: u64,
    /// Checksum of its bytes.
    pub checksum: Option<Checksum>,
}

/// An annotation of an object.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Annotation {
    /// Its size.
    pub size: u64,
    /// Entity tag.
    pub etag: String,
    /// Checksum of its bytes.
    pub checksum: Option<Checksum>,
}

/// A checksum of S3.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Checksum {
    /// The number of the algorithm, as in `docs/formats/metadata-records.md`.
    pub algorithm: u8,
    /// Whether it is over the checksums of the parts.
    pub is_composite: bool,
    /// Its bytes.
    pub value: Vec<u8>,
}

/// The retention of a version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Retention {
    /// Compliance mode, or governance.
    pub is_compliance: bool,
    /// Its end, in milliseconds since 1970.
    pub until: u64,
}

/// How one cluster keeps a version.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Local {
    /// Who has its keys.
    pub encryption: Encryption,
    /// Its access control list as it is stored.
    pub acl: Option<String>,
    /// Is the same for renamed, copied and forked objects that share their shards.
    pub body_id: Option<[u8; 16]>,
}

/// Who has the keys of an object.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Encryption {
    /// It is not encrypted.
    #[default]
    None,
    /// The server, or its key service.
    Server,
    /// The customer alone, so it cannot be copied.
    Customer,
}

/// Bytes that belong to a record.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Piece {
    /// Those of the object.
    Body,
    /// Those of the annotation with this name.
    Annotation(String),
}

impl Record {
    /// What its hash is taken of.
    pub(crate) fn hashed(&self) -> (&Name, Option<u64>, u64, &Option<Object>) {
        (&self.name, self.place, self.modified, &self.object)
    }

    /// Whether clients see the same of both.
    pub fn is_same(&self, other: &Self) -> bool {
        self.hashed() == other.hashed()
    }

    /// Whether both come from one write, whatever has been set for them since.
    pub fn has_same_body(&self, other: &Self) -> bool {
        let [own, others] = [self, other].map(|record| record.object.as_ref().map(|object| &object.content));
        self.modified == other.modified && own == others
    }

    /// A hash of what clients see of it, for a compare-and-swap.
    pub fn stamp(&self) -> [u8; 16] {
        let encoded = postcard::to_stdvec(&self.hashed()).expect("records are plain values");
        *blake3::hash(&encoded).as_bytes().first_chunk().expect("hashes have 32 bytes")
    }

    /// Whether it has a legal hold, or a retention, which may have ended.
    pub fn is_locked(&self) -> bool {
        self.object.as_ref().is_some_and(|object| object.hold == Some(true) || object.retention.is_some())
    }

    /// Whether the server can read its bytes.
    pub fn is_readable(&self) -> bool {
        self.local.encryption != Encryption::Customer
    }

    /// Its pieces in order, with their sizes, but for those that `had` has too.
    pub fn pieces_beyond(&self, had: Option<&Self>) -> Vec<(Piece, u64)> {
        let Some(object) = &self.object else { return Vec::new() };
        let had = had.filter(|had| had.has_same_body(self)).and_then(|had| had.object.as_ref());
        let body = had.is_none().then_some((Piece::Body, object.content.size));
        let is_new = |name, annotation| had.is_none_or(|had| had.annotations.get(name) != Some(annotation));
        let new = object.annotations.iter().filter(|(name, annotation)| is_new(*name, *annotation));
        body.into_iter().chain(new.map(|(name, new)| (Piece::Annotation(name.clone()), new.size))).collect()
    }
}
