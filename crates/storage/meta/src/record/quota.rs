//! Bucket quotas and usage counters.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{Record, UnknownFields};
use crate::codec::{FieldReader, FieldWriter, Input, Value, write_varint};
use crate::error::CodecError;

/// The limits on a bucket's contents.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Quota {
    /// Limit on the total size of all versions and their annotations, in bytes.
    pub bytes: Option<u64>,
    /// Limit on the number of current objects.
    pub objects: Option<u64>,
}

const BYTES: u8 = 1;
const OBJECTS: u8 = 1 << 1;

impl Value for Quota {
    fn write(&self, out: &mut Vec<u8>) {
        let present = self.bytes.map_or(0, |_| BYTES) | self.objects.map_or(0, |_| OBJECTS);
        out.push(present);
        self.bytes.into_iter().chain(self.objects).for_each(|limit| write_varint(limit, out));
    }

    fn read(input: &mut Input<'_>) -> Result<Self, CodecError> {
        let present = input.u8()?;
        if BYTES | OBJECTS < present {
            return Err(CodecError::Invalid("quota"));
        }
        let bytes = if present & BYTES != 0 { Some(input.varint()?) } else { None };
        let objects = if present & OBJECTS != 0 { Some(input.varint()?) } else { None };
        Ok(Self { bytes, objects })
    }
}

/// The usage of a bucket with a quota.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct UsageRecord {
    /// The usage that [`Quota::bytes`] limits.
    pub(crate) bytes: u64,
    /// The usage that [`Quota::objects`] limits.
    pub(crate) objects: u64,
    /// The size of the parts of all incomplete uploads. It is absent until a part is added or removed at level 9.
    pub(crate) part_bytes: Option<u64>,
    /// Unknown fields from a newer release, which are preserved.
    pub(crate) unknown: UnknownFields,
}

impl Record for UsageRecord {
    const KIND: u8 = 0x4d;

    fn encode(&self) -> Bytes {
        let mut fields = FieldWriter::new();
        fields.value(0, &self.bytes);
        fields.value(1, &self.objects);
        fields.option(2, self.part_bytes.as_ref());
        fields.finish(Self::KIND, &self.unknown)
    }

    fn decode(encoded: &Bytes) -> Result<Self, CodecError> {
        let mut fields = FieldReader::open(Self::KIND, encoded)?;
        let bytes = fields.value(0)?;
        let objects = fields.value(1)?;
        let part_bytes = fields.option(2)?;
        let unknown = fields.finish(encoded)?;
        Ok(Self { bytes, objects, part_bytes, unknown })
    }
}
