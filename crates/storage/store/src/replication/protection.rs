//! The encryption of a version in its canonical record and in its copies (decision 0030).

use encryption::{Envelope, KeyUse, MANAGED_KEY, Method, PortableEnvelope, Protection};
use meta::level::FeatureLevel;
use meta::record::ObjectRecord;
use meta::{BucketId, View, query};
use replication_wire::{CustomerEnvelope, Encryption, KmsKey, Record, SseC};

use super::Records;
use crate::bucket::Bucket;
use crate::error::{Error, Result};

/// The feature level from which canonical records have KMS keys.
const KMS_KEYS: FeatureLevel = 8;

impl Records<'_> {
    /// Returns whether every node can decode records with KMS keys.
    pub fn accepts_kms_keys(self) -> bool {
        self.store.require_level(KMS_KEYS).is_ok()
    }

    /// Returns whether this cluster can encrypt with the KMS key `id`.
    ///
    /// # Errors
    ///
    /// `Key` if the key service is unavailable or refuses the request, as it does for an expired token.
    pub async fn has_key(self, bucket: &Bucket, id: &str) -> Result<bool> {
        // The bucket key is cached, so a remote key service is not asked for each version.
        let protection = Protection::Kms(KeyUse { key_id: id.to_owned(), context: None, bucket_key: true });
        match self.check_protection(bucket, Some(&protection)).await {
            Err(Error::Key(encryption::Error::NoSuchKey { .. })) => Ok(false),
            checked => checked.map(|()| true),
        }
    }

    /// Returns the encryption of a received version in a bucket with the encryption `default`.
    ///
    /// SSE-KMS and DSSE-KMS stay. The key is the version's named key, else that of the default, else the managed key.
    pub(super) async fn protection(
        self,
        bucket: &Bucket,
        record: &Record,
        default: Option<Protection>,
    ) -> Result<Option<Protection>> {
        let Some(own) = record.kms_key() else {
            return Ok(default.or((record.local.encryption != Encryption::None).then_some(Protection::S3)));
        };
        let is_dual = own.is_dual || matches!(default, Some(Protection::Dual(_)));
        let is_named = own.id != MANAGED_KEY;
        let (key_id, bucket_key) = if is_named && self.has_key(bucket, &own.id).await? {
            (own.id.clone(), own.has_bucket_key)
        } else if let Some(Protection::Kms(default) | Protection::Dual(default)) = default {
            (default.key_id, default.bucket_key)
        } else {
            if is_named {
                tracing::warn!(bucket = bucket.name, key_id = own.id, "the managed key replaces a missing KMS key");
            }
            (MANAGED_KEY.to_owned(), own.has_bucket_key)
        };
        let key = KeyUse { key_id, context: None, bucket_key: bucket_key && !is_dual };
        Ok(Some(if is_dual { Protection::Dual(key) } else { Protection::Kms(key) }))
    }
}

/// Returns the canonical form of an object's encryption.
pub(super) fn canonical(view: &dyn View, bucket: BucketId, stored: &ObjectRecord) -> Result<Encryption> {
    let Some(record) = &stored.encryption else { return Ok(Encryption::None) };
    let envelope = Envelope::decode(&record.envelope)?;
    if envelope.method == Method::Customer && SseC::LEVEL <= view.level() {
        let origin = query::bucket_by_id(view, bucket)?.ok_or(Error::NoSuchBucket)?.origin.unwrap_or(bucket);
        let write_ids = stored.segments().iter().take(stored.parts.len()).map(|segment| segment.write_id.0);
        let PortableEnvelope { wrapped_key, bucket, write_ids } =
            envelope.portable(origin.0, write_ids).ok_or(encryption::Error::Damaged { what: "an envelope" })?;
        let is_copy = envelope.original_write_ids().is_some();
        return Ok(Encryption::Ciphertext(Box::new(CustomerEnvelope { wrapped_key, bucket, write_ids, is_copy })));
    }
    let method = envelope.method;
    let is_dual = matches!(method, Method::Dual(_));
    Ok(match method {
        Method::Kms(key) | Method::Dual(key) if KMS_KEYS <= view.level() => {
            Encryption::Kms(Box::new(KmsKey { id: key.key_id, is_dual, has_bucket_key: key.bucket_key }))
        }
        Method::S3 | Method::Kms(_) | Method::Dual(_) => Encryption::Server,
        Method::Customer => Encryption::Customer,
    })
}
