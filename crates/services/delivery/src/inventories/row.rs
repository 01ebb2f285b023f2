//! The row of an inventory report for one version (Amazon S3 user guide, "Amazon S3 Inventory list").

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bucket_access::{BucketAccess, Result};
use bucket_config::inventory::{Field, Inventory};
use encryption::{KeyUse, Method};
use env::UnixMillis;
use iam::acl::{Acl, Grant, Grantee};
use parquet_file::{Kind, Value};
use serde_json::json;
use store::described::DescribedVersion;
use store::lifecycle::Facts;
use store::object::{LegalHold, RetentionMode};

/// Returns the names and the types of the columns that [`values`] returns.
pub(super) fn columns(inventory: &Inventory) -> Vec<(&'static str, Kind)> {
    let kind = |field| match field {
        Field::Size => Kind::Long,
        Field::IsMultipartUploaded => Kind::Boolean,
        Field::LastModifiedDate
        | Field::ObjectLockRetainUntilDate
        | Field::LifecycleExpirationDate
        | Field::IntelligentTieringReferenceDate => Kind::InstantMillis,
        _ => Kind::Text,
    };
    let of_versions = [("VersionId", Kind::Text), ("IsLatest", Kind::Boolean), ("IsDeleteMarker", Kind::Boolean)];
    let of_versions = of_versions.into_iter().filter(|_| inventory.has_all_versions);
    of_versions.chain(inventory.fields.iter().map(|field| (field.name(), kind(*field)))).collect()
}

pub(super) fn values(version: &DescribedVersion, inventory: &Inventory, source: &BucketAccess) -> Result<Row> {
    let mut values = Vec::new();
    if inventory.has_all_versions {
        let flags = [version.is_latest, version.object.is_none()].map(Value::Boolean);
        values.extend([Value::text(version.id.clone())].into_iter().chain(flags));
    }
    // If the bucket has ACLs disabled, the report ignores remaining object ACLs, because they have no effect.
    let acl = version.object.as_ref().and_then(|object| object.acl.as_deref());
    let acl = acl.filter(|_| source.settings.ownership().has_acls()).map(bucket_config::acl::of_object);
    let acl = acl.transpose()?.unwrap_or_else(|| Acl::private(&source.bucket.owner));
    values.extend(inventory.fields.iter().map(|field| value(version, *field, &acl, source).unwrap_or(Value::Null)));
    Ok(values)
}

type Row = Vec<Value<'static>>;

fn value(version: &DescribedVersion, field: Field, acl: &Acl, source: &BucketAccess) -> Option<Value<'static>> {
    let (object, modified) = (version.object.as_ref(), version.modified.millis());
    let (text, time) = (|text: &str| Value::Text(text.to_owned().into()), |time: UnixMillis| Value::long(Some(time.0)));
    Some(match field {
        Field::Size => Value::long(Some(object?.size)),
        Field::LastModifiedDate => time(modified),
        Field::ETag => text(&object?.etag.to_string()),
        Field::StorageClass => text(object?.storage_class.as_deref().unwrap_or("STANDARD")),
        Field::IsMultipartUploaded => Value::Boolean(object?.is_multipart()),
        Field::EncryptionStatus => text(object?.encryption_status()),
        Field::BucketKeyStatus => match object?.encryption.as_ref().map(|encryption| &encryption.method) {
            Some(Method::Kms(KeyUse { bucket_key: true, .. })) => text("ENABLED"),
            _ => text("DISABLED"),
        },
        Field::ObjectLockRetainUntilDate => time(object?.lock.retention?.until),
        Field::ObjectLockMode => match object?.lock.retention?.mode {
            RetentionMode::Governance => text("GOVERNANCE"),
            RetentionMode::Compliance => text("COMPLIANCE"),
        },
        Field::ObjectLockLegalHoldStatus => text(if object?.lock.hold == Some(LegalHold::On) { "ON" } else { "OFF" }),
        Field::ChecksumAlgorithm => text(object?.checksum.as_ref()?.algorithm().name()),
        Field::ObjectAccessControlList => text(&object.map(|_| encode_acl(acl))?),
        Field::ObjectOwner => text(&acl.owner),
        Field::LifecycleExpirationDate => {
            let facts = Facts { key: &version.key, size: object?.size, tags: &object?.tags };
            let rules = source.settings.lifecycle.as_ref().filter(|_| version.is_latest)?;
            time(rules.expires(&facts, modified)?.0)
        }
        // These columns of an inventory report are always empty on this server.
        Field::ReplicationStatus
        | Field::ObjectLockEventHoldStatus
        | Field::ObjectLockEventHoldDuration
        | Field::IntelligentTieringAccessTier
        | Field::IntelligentTieringReferenceDate => return None,
    })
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
