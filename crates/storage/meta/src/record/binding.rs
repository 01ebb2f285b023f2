//! [`FencingToken`], the fencing token of a bucket that receives replicated versions, and the receipts for those
//! versions.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{Record, UnknownFields};
use crate::codec::{FieldReader, FieldWriter, Input, Value};
use crate::error::CodecError;

/// A fencing token: identifies the source and replication round that may send versions to a bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FencingToken {
    /// A random id that the replication source chose for itself and stores.
    pub source: u128,
    /// The replication round. It changes with each state that the source starts to send, and fences earlier rounds.
    pub round: u64,
}

impl FencingToken {
    /// Returns the part of the fencing token that all rounds of one replication pass share, in a paired bucket.
    pub(crate) fn pass(self) -> (u128, u64) {
        (self.source, self.round >> 16)
    }
}

impl Value for FencingToken {
    fn write(&self, out: &mut Vec<u8>) {
        self.source.write(out);
        self.round.write(out);
    }

    fn read(input: &mut Input<'_>) -> Result<Self, CodecError> {
        Ok(Self { source: u128::read(input)?, round: u64::read(input)? })
    }
}

/// Marks a version as written by the current replication pass. The tree key holds all the information.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ReceiptRecord {
    /// Unknown fields from a newer release, which are preserved.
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
