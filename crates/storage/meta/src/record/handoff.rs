//! The record of the handoff index.

use bytes::Bytes;
use placement::Epoch;

use super::{Record, StripeException, UnknownFields};
use crate::codec::{FieldReader, FieldWriter};
use crate::error::CodecError;

/// A stripe with shards on handoff disks. It repeats a part of the manifest, so that a reader of the index can locate
/// every shard of the stripe without the manifest.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HandoffRecord {
    /// The epoch of the stripe's placement group at write time.
    pub epoch: Epoch,
    /// The stripe's handoff shards and missing shards.
    pub exception: StripeException,
    /// Unknown fields from a newer release, which are preserved.
    pub unknown: UnknownFields,
}

impl Record for HandoffRecord {
    const KIND: u8 = 0x66;

    fn encode(&self) -> Bytes {
        let mut fields = FieldWriter::new();
        fields.value(0, &u64::from(self.epoch.0));
        fields.value(1, &self.exception);
        fields.finish(Self::KIND, &self.unknown)
    }

    fn decode(encoded: &Bytes) -> Result<Self, CodecError> {
        let mut fields = FieldReader::open(Self::KIND, encoded)?;
        let epoch = super::internal::narrow_epoch(fields.value(0)?)?;
        let exception = fields.value(1)?;
        let unknown = fields.finish(encoded)?;
        Ok(Self { epoch, exception, unknown })
    }
}
