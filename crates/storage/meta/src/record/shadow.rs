//! What a bucket knows of its keys while it shadows one in another store.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{ConfigurationKind, Hlc, Record, UnknownFields};
use crate::codec::{FieldReader, FieldWriter, Input, Value, write_varint};
use crate::error::CodecError;

/// Where the old store of a shadow is.
pub const SHADOW_SOURCE: ConfigurationKind = ConfigurationKind::new(40).expect("not zero");
/// How far its copy is, or was in the end.
pub const SHADOW_PROGRESS: ConfigurationKind = ConfigurationKind::new(41).expect("not zero");

/// Where a version is among those of its key in the old store. It stays the same when older ones expire there.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct HistoryPosition {
    /// The latest date of this version and those before it, in milliseconds since 1970.
    pub millis: u64,
    /// How many of those before it have the same `millis`.
    pub rank: u64,
}

/// What has happened to a key since the shadow began. The default: nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ShadowMark {
    /// The last version that was copied.
    pub copied: Option<HistoryPosition>,
    /// Whether that was the newest one.
    pub is_complete: bool,
    /// When a client first wrote or deleted the key here.
    pub written: Option<Hlc>,
    /// Fields that newer software wrote.
    pub unknown: UnknownFields,
}

impl ShadowMark {
    /// Whether this store answers for the key, without asking the old one.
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
