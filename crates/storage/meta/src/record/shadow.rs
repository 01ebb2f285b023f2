//! The per-key state of a bucket that shadows a bucket in a migration source.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{ConfigurationKind, Hlc, Record, UnknownFields};
use crate::codec::{FieldReader, FieldWriter, Input, Value, write_varint};
use crate::error::CodecError;

/// The kind of the bucket configuration that holds the location of a shadow's migration source.
pub const SHADOW_SOURCE: ConfigurationKind = ConfigurationKind::new(40).expect("not zero");
/// The kind of the bucket configuration that holds the progress of a migration. It is kept after the shadow ends.
pub const SHADOW_PROGRESS: ConfigurationKind = ConfigurationKind::new(41).expect("not zero");

/// The position of a version in its key's history at the migration source. It does not change when older versions
/// expire there.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct HistoryPosition {
    /// The latest timestamp among this version and all older ones, in milliseconds since 1970.
    pub millis: u64,
    /// The number of older versions of the key that have the same `millis` timestamp.
    pub rank: u64,
}

/// The migration state of one key since the shadow started. The default means neither copied nor written.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ShadowMark {
    /// The last version of the key that was copied from the migration source.
    pub copied: Option<HistoryPosition>,
    /// Whether the last copied version was the key's newest at the migration source.
    pub is_complete: bool,
    /// When a client first wrote or deleted the key here.
    pub written: Option<Hlc>,
    /// Unknown fields from a newer release, which are preserved.
    pub unknown: UnknownFields,
}

impl ShadowMark {
    /// Returns whether this store serves the key without querying the migration source.
    pub fn is_settled(&self) -> bool {
        self.is_complete || self.written.is_some()
    }
}

impl Record for ShadowMark {
    const KIND: u8 = 0x60;

    fn encode(&self) -> Bytes {
        let mut fields = FieldWriter::new();
        fields.option(0, self.copied.as_ref());
        fields.flag(1, self.is_complete);
        fields.option(2, self.written.as_ref());
        fields.finish(Self::KIND, &self.unknown)
    }

    fn decode(encoded: &Bytes) -> Result<Self, CodecError> {
        let mut fields = FieldReader::open(Self::KIND, encoded)?;
        let (copied, is_complete, written) = (fields.option(0)?, fields.flag(1)?, fields.option(2)?);
        Ok(Self { copied, is_complete, written, unknown: fields.finish(encoded)? })
    }
}

impl Value for HistoryPosition {
    fn write(&self, out: &mut Vec<u8>) {
        write_varint(self.millis, out);
        write_varint(self.rank, out);
    }

    fn read(input: &mut Input<'_>) -> Result<Self, CodecError> {
        Ok(Self { millis: input.varint()?, rank: input.varint()? })
    }
}
