//! Reads and stores the bodies of SSE-C versions as ciphertext, without their keys (decision 0028).

use encryption::{Envelope, Method, PortableEnvelope};
use meta::record::{EncryptionRecord, ObjectPart, ObjectRecord};
use replication_wire::protocol::Excerpt;
use replication_wire::{CustomerEnvelope, Object, SseC};

use super::Records;
use super::convert::{self, INVALID};
use crate::bucket::Bucket;
use crate::error::{Error, Result};
use crate::read::get::ObjectBody;
use crate::write::encrypt::record_of;

impl Records<'_> {
    /// Opens a range of the ciphertext of an SSE-C version. Returns `None` for any other version.
    pub(super) async fn read_ciphertext(self, snapshot: &Bucket, excerpt: &Excerpt) -> Result<Option<ObjectBody>> {
        let ((key, version), reading) = (convert::version_key(&excerpt.name), self.store.metadata().begin_read());
        let found = self.store.object_with_body(snapshot, &key, Some(version)).await?;
        if !has_customer_key(&found.record)? {
            return Ok(None);
        }
        let record = as_stored(found.record.clone());
        if record.size < excerpt.range.end {
            return Err(Error::InvalidRange { size: record.size });
        }
        Ok(Some(self.store.bodies().open(&record, None, excerpt.range.clone(), reading).await?))
    }

    /// Validates the envelope of a received SSE-C object, and returns it in its stored form.
    pub(super) fn stored_envelope(self, object: &Object, envelope: &CustomerEnvelope) -> Result<EncryptionRecord> {
        self.store.require_level(SseC::LEVEL)?;
        let CustomerEnvelope { wrapped_key, bucket, write_ids, .. } = envelope.clone();
        if write_ids.len() != object.content.parts.len() || !object.annotations.is_empty() {
            return Err(INVALID);
        }
        Ok(record_of(&Envelope::of_copy(PortableEnvelope { wrapped_key, bucket, write_ids }).map_err(|_| INVALID)?))
    }
}

pub(super) fn has_customer_key(record: &ObjectRecord) -> Result<bool> {
    let Some(encryption) = &record.encryption else { return Ok(false) };
    Ok(Envelope::decode(&encryption.envelope)?.method == Method::Customer)
}

/// Returns the record of an unencrypted object whose content is the stored bytes of `record`. It has no checksums,
/// because those of an encrypted object cover its plaintext.
pub(super) fn as_stored(mut record: ObjectRecord) -> ObjectRecord {
    let Some(encryption) = record.encryption.take() else { return record };
    for part in &mut record.parts {
        *part = ObjectPart { number: part.number, size: encryption.encrypted_size(part.size), checksum: None };
    }
    let size = record.parts.iter().map(|part| part.size).reduce(u64::saturating_add);
    ObjectRecord { size: size.unwrap_or_else(|| encryption.encrypted_size(record.size)), checksum: None, ..record }
}
