//! [`Binding`]: whose versions a bucket takes, and the receipts for them.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{Record, UnknownFields};
use crate::codec::{FieldReader, FieldWriter, Input, Value};
use crate::error::CodecError;

/// Says who may send versions to a bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Binding {
    /// A random number that the source keeps.
    pub source: u128,
    /// Changes with each state that the source begins to send, and shuts out the writes of the one before.
    pub round: u64,
}

impl Binding {
    /// Of a paired bucket: what all rounds of one pass have in common.
    pub(crate) fn pass(self) -> (u128, u64) {
        (self.source, self.round >> 16)
    }
}

impl Value for Binding {
    fn write(&self, out: &mut Vec<u8>) {
        self.source.write(out);
        self.round.write(out);
    }

    fn read(input: &mut Input<'_>) -> Result<Self, CodecError> {
        Ok(Self { source: u128::read(input)?, round: u64::read(input)? })
    }
}

/// That a version was written in the pass under way: its key says it all.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ReceiptRecord {
    /// Fields that newer software wrote.
    pub(crate) unknown: UnknownFields,
}

impl Record for ReceiptRecord {
    const KIND: u8 = 0x70;

    fn encode(&self) -> Bytes {
        FieldWriter::new().finish(Self::KIND, &self.unknown)
    }

    fn decode(encoded: &Bytes) -> Result<Self, CodecError> {
        let unknown = FieldReader::open(Self::KIND, encoded)?.finish(encoded)?;
        Ok(Self { unknown })
    }
}
