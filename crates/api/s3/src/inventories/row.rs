//! The row of an inventory report for one [`Version`] (Amazon S3 user guide, "Amazon S3 Inventory list").

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bucket_config::inventory::{Field, Inventory};
use encryption::{KeyUse, Method};
use env::UnixMillis;
use iam::acl::{Acl, Grant, Grantee};
use s3_wire::timestamp::iso_8601;
use serde_json::json;
use store::bucket::Bucket;
use store::lifecycle::Facts;
use store::version::Listed;
use store::{Object, Store};

use crate::access::BucketAccess;
use crate::error::Result;
use crate::header::{checksum, lock};
use crate::response;

pub(super) struct Version {
    pub(super) key: String,
    /// The version ID as clients see it.
    id: String,
    is_latest: bool,
    modified: UnixMillis,
    /// The object of this version, or `None` for a delete marker.
    object: Option<Object>,
}

/// Returns the names of the columns that [`Version::values`] returns.
pub(super) fn columns(inventory: &Inventory) -> Vec<&'static str> {
    let of_versions = ["VersionId", "IsLatest", "IsDeleteMarker"].into_iter().filter(|_| inventory.has_all_versions);
    of_versions.chain(inventory.fields.iter().map(|field| field.name())).collect()
}

impl Version {
    pub(super) async fn read(store: &Store, snapshot: &Bucket, listed: Listed) -> Result<Self> {
        Ok(match listed {
            Listed::Marker { key, marker, is_latest } => {
                let id = store.version_ids(snapshot).public_id(&key, marker.version).await?;
                Self { key, id, is_latest, modified: marker.modified, object: None }
            }
            Listed::Object { object: listed, version, is_latest } => {
                let object = Some(store.head_object(snapshot, &listed.key, Some(version)).await?);
                let id = store.version_ids(snapshot).public_id(&listed.key, version).await?;
                Self { key: listed.key, id, is_latest, modified: listed.modified, object }
            }
        })
    }

    pub(super) fn values(&self, inventory: &Inventory, source: &BucketAccess) -> Result<Vec<String>> {
        let mut values = Vec::new();
        if inventory.has_all_versions {
            let name = if self.id == "null" { String::new() } else { self.id.clone() };
            values.extend([name, self.is_latest.to_string(), self.object.is_none().to_string()]);
        }
        // If the bucket has ACLs disabled, the report ignores remaining object ACLs, because they have no effect.
        let acl = self.object.as_ref().and_then(|object| object.acl.as_deref());
        let acl = acl.filter(|_| source.settings.ownership().has_acls()).map(bucket_config::acl::of_object);
        let acl = acl.transpose()?.unwrap_or_else(|| Acl::private(&source.bucket.owner));
        values.extend(inventory.fields.iter().map(|field| self.value(*field, &acl, source).unwrap_or_default()));
        Ok(values)
    }

    fn value(&self, field: Field, acl: &Acl, source: &BucketAccess) -> Option<String> {
        let object = self.object.as_ref();
        let method = object.map(|object| object.encryption.as_ref().map(|encryption| &encryption.method));
        Some(match field {
            Field::Size => object?.size.to_string(),
            Field::LastModifiedDate => iso_8601(self.modified),
            Field::ETag => object?.etag.to_string(),
            Field::StorageClass => object?.storage_class.as_deref().unwrap_or("STANDARD").to_owned(),
            Field::IsMultipartUploaded => {
                object?.part_count.or(response::part_count(&object?.etag)).is_some().to_string()
            }
            Field::EncryptionStatus => encryption_status(method?).to_owned(),
            Field::BucketKeyStatus => match method? {
                Some(Method::Kms(KeyUse { bucket_key: true, .. })) => "ENABLED".to_owned(),
                _ => "DISABLED".to_owned(),
            },
            Field::ObjectLockRetainUntilDate => iso_8601(object?.lock.retention?.until),
            Field::ObjectLockMode => lock::mode_name(object?.lock.retention?.mode).to_owned(),
            Field::ObjectLockLegalHoldStatus => object?.lock.hold.map_or("OFF", lock::hold_name).to_owned(),
            Field::ChecksumAlgorithm => checksum::name(object?.checksum.as_ref()?.algorithm()).to_owned(),
            Field::ObjectAccessControlList => object.map(|_| encode_acl(acl))?,
            Field::ObjectOwner => acl.owner.clone(),
            Field::LifecycleExpirationDate => {
                let facts = Facts { key: &self.key, size: object?.size, tags: &object?.tags };
                let rules = source.settings.lifecycle.as_ref().filter(|_| self.is_latest)?;
                iso_8601(rules.expires(&facts, self.modified)?.0)
            }
            // These columns of an inventory report are always empty on this server.
            Field::ReplicationStatus
            | Field::ObjectLockEventHoldStatus
            | Field::ObjectLockEventHoldDuration
            | Field::IntelligentTieringAccessTier
            | Field::IntelligentTieringReferenceDate => return None,
        })
    }
}

fn encryption_status(method: Option<&Method>) -> &'static str {
    match method {
        None => "NOT-SSE",
        Some(Method::S3) => "SSE-S3",
        Some(Method::Kms(_)) => "SSE-KMS",
        Some(Method::Dual(_)) => "DSSE-KMS",
        Some(Method::Customer) => "SSE-C",
    }
}

/// Encodes an ACL as specified in the Amazon S3 user guide, "Working with the Object ACL field".
fn encode_acl(acl: &Acl) -> String {
    let grant = |Grant { grantee, permission }: &Grant| match grantee {
        Grantee::Group(group) => json!({ "type": "Group", "uri": group.uri(), "permission": permission.name() }),
        Grantee::Account(id) | Grantee::Mail(id) => {
            json!({ "type": "CanonicalUser", "canonicalId": id, "permission": permission.name() })
        }
    };
    let grants: Vec<_> = acl.grants.iter().map(grant).collect();
    STANDARD.encode(json!({ "version": "2022-11-10", "status": "AVAILABLE", "grants": grants }).to_string())
}
