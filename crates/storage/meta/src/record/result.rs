//! Remembered results, which make commands idempotent: a proposal that arrives twice takes effect once.

use bytes::Bytes;

use super::{Checksum, Etag, Hlc, Record, UnknownFields, VersionName};
use crate::codec::{FieldReader, FieldWriter};
use crate::error::CodecError;
use crate::outcome::{ObjectDeleted, ObjectPut, Reply};

/// The result of a write or of a completed upload, remembered for replays.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct ResultRecord {
    /// The reply to the first proposal of the command, which replays return too.
    pub(crate) reply: RememberedReply,
    /// A digest of the request, for commands whose idempotency key a client may reuse by mistake.
    pub(crate) fingerprint: Option<u128>,
    /// Unknown fields from a newer release, which are preserved.
    pub(crate) unknown: UnknownFields,
}

/// The kinds of command replies that are remembered for replays.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum RememberedReply {
    /// [`Reply::ObjectPut`].
    Put(ObjectPut),
    /// [`Reply::ObjectDeleted`].
    Deleted(ObjectDeleted),
}

impl From<RememberedReply> for Reply {
    fn from(remembered: RememberedReply) -> Self {
        match remembered {
            RememberedReply::Put(put) => Self::ObjectPut(put),
            RememberedReply::Deleted(deleted) => Self::ObjectDeleted(deleted),
        }
    }
}

const MODIFIED: u8 = 0;
const ETAG: u8 = 1;
const SIZE: u8 = 2;
const CHECKSUM: u8 = 3;
const EXISTED: u8 = 4;
const VERSION: u8 = 5;
const MARKER: u8 = 6;
const FINGERPRINT: u8 = 40;

impl Record for ResultRecord {
    const KIND: u8 = 0x46;

    fn encode(&self) -> Bytes {
        let mut fields = FieldWriter::new();
        match &self.reply {
            RememberedReply::Put(put) => {
                fields.value(MODIFIED, &put.modified);
                fields.value(ETAG, &put.etag);
                fields.value(SIZE, &put.size);
                fields.option(CHECKSUM, put.checksum.as_ref());
                fields.option(VERSION, put.version.as_ref());
            }
            RememberedReply::Deleted(deleted) => {
                fields.value(EXISTED, &u64::from(deleted.existed));
                fields.option(VERSION, deleted.version.as_ref());
                if deleted.is_marker {
                    fields.bytes(MARKER, &[]);
                }
            }
        }
        fields.option(FINGERPRINT, self.fingerprint.as_ref());
        fields.finish(Self::KIND, &self.unknown)
    }

    fn decode(encoded: &Bytes) -> Result<Self, CodecError> {
        let mut fields = FieldReader::open(Self::KIND, encoded)?;
        let modified: Option<Hlc> = fields.option(MODIFIED)?;
        let etag: Option<Etag> = fields.option(ETAG)?;
        let size: Option<u64> = fields.option(SIZE)?;
        let checksum: Option<Checksum> = fields.option(CHECKSUM)?;
        let existed: Option<u64> = fields.option(EXISTED)?;
        let version: Option<VersionName> = fields.option(VERSION)?;
        let marker = fields.bytes(MARKER)?;
        let fingerprint = fields.option(FINGERPRINT)?;
        let unknown = fields.finish(encoded)?;
        let reply = match (modified, etag, size, checksum, existed, marker) {
            (Some(modified), Some(etag), Some(size), checksum, None, None) => {
                RememberedReply::Put(ObjectPut { modified, etag, checksum, size, version })
            }
            (None, None, None, None, Some(existed @ 0..=1), None | Some([])) => {
                RememberedReply::Deleted(ObjectDeleted { existed: existed == 1, version, is_marker: marker.is_some() })
            }
            _ => return Err(CodecError::Invalid("remembered result")),
        };
        Ok(Self { reply, fingerprint, unknown })
    }
}

/// One slot in a ring buffer of the command results that are remembered for replays.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ResultSlotRecord {
    /// Key of the [`ResultRecord`] that occupies this slot of the ring buffer.
    pub(crate) result_key: Bytes,
    /// Unknown fields from a newer release, which are preserved.
    pub(crate) unknown: UnknownFields,
}

impl Record for ResultSlotRecord {
    const KIND: u8 = 0x47;

    fn encode(&self) -> Bytes {
        let mut fields = FieldWriter::new();
        fields.bytes(0, &self.result_key);
        fields.finish(Self::KIND, &self.unknown)
    }

    fn decode(encoded: &Bytes) -> Result<Self, CodecError> {
        let mut fields = FieldReader::open(Self::KIND, encoded)?;
        let result_key = encoded.slice_ref(fields.bytes(0)?.ok_or(CodecError::Missing(0))?);
        let unknown = fields.finish(encoded)?;
        Ok(Self { result_key, unknown })
    }
}
