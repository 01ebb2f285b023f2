//! The version ids that other stores have issued.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{Record, UnknownFields, VersionId};
use crate::codec::{FieldReader, FieldWriter};
use crate::error::CodecError;

/// The maximum length of an imported id, in bytes. The ids of Amazon have 32, and those of MinIO 36.
const SIZE_MAX: usize = 256;

/// The id that a version had in the store that it was imported from. It is valid in an HTTP header, and never has the
/// form of a [`VersionId`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub struct ImportedId(String);

impl ImportedId {
    /// Returns `None` if `text` is an id that cannot be kept.
    pub fn parse(text: &str) -> Option<Self> {
        let is_plain = (1..=SIZE_MAX).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_graphic());
        (is_plain && VersionId::parse(text).is_none()).then(|| Self(text.to_owned()))
    }

    /// Returns the id as clients see it.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns whether the version was the null version. It is then written as one, and this id is not stored.
    pub(crate) fn is_null(&self) -> bool {
        self.0 == "null"
    }
}

impl TryFrom<String> for ImportedId {
    type Error = CodecError;

    fn try_from(text: String) -> Result<Self, CodecError> {
        Self::parse(&text).ok_or(CodecError::Invalid("imported version id"))
    }
}

/// Links a version and its imported id. The record is stored twice, so that either id finds it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ImportedIdRecord {
    pub(crate) version: VersionId,
    pub(crate) imported: ImportedId,
}

// These records are never rewritten, so their unknown fields need not be kept.
impl Record for ImportedIdRecord {
    const KIND: u8 = 0x16;

    fn encode(&self) -> Bytes {
        let mut fields = FieldWriter::new();
        fields.value(0, &self.version);
        fields.value(1, &self.imported.0);
        fields.finish(Self::KIND, &UnknownFields::default())
    }

    fn decode(encoded: &Bytes) -> Result<Self, CodecError> {
        let mut fields = FieldReader::open(Self::KIND, encoded)?;
        let (version, text): (_, String) = (fields.value(0)?, fields.value(1)?);
        fields.finish(encoded)?;
        Ok(Self { version, imported: text.try_into()? })
    }
}
