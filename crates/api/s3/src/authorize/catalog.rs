//! Protects the records of the Iceberg catalog from S3 requests that lack `stonecrop:PutCatalog`.
//!
//! A record decides which keys table credentials reach and which keys a purge deletes. In a bucket without a catalog
//! or a migration source, other objects below the reserved prefix are ordinary objects.

use http::header::CONTENT_TYPE;
use iam::Action;
use meta::warehouse::{
    LAST_CLAIM_NAME, PREFIX, RECORD_START_SIZE, RECORD_TYPE, WAREHOUSE_KEY, managed_parent, starts_as_record,
};
use replication_wire::protocol::Write;
use store::bucket::Bucket;

use super::snapshot::only_reads;
use crate::authorize::Authorizer;
use crate::error::{Error, ErrorCode, Result};
use crate::protocol::Operation;
use crate::request::Request;

/// Returns whether `key` is below the prefix of the catalog.
pub(crate) fn is_reserved(key: &str) -> bool {
    key.starts_with(PREFIX)
}

/// Returns whether an object of this content type would be a record below the reserved prefix.
pub(crate) fn is_record_type(content_type: &[u8]) -> bool {
    content_type.trim_ascii().to_ascii_lowercase().starts_with(RECORD_TYPE.as_bytes())
}

/// Returns whether a record can have the key `key`.
pub(crate) fn may_be_record(key: &str) -> bool {
    is_reserved(key) || managed_parent(key).is_some_and(|folder| key.strip_prefix(folder) == Some(LAST_CLAIM_NAME))
}

/// Returns whether the body of an upload is a record, whatever content type the client has sent. A tool that uploads
/// a local copy of a warehouse does not know the right one.
///
/// # Errors
///
/// `AccessDenied` if the caller may not create the record, and the errors of an invalid body.
pub(crate) async fn uploads_record(authorizer: &Authorizer, request: &mut Request) -> Result<bool> {
    let is_record = starts_as_record(request.body.peek(RECORD_START_SIZE).await?);
    if is_record && is_reserved(request.key()) {
        authorizer.check_object(request, Action::PutCatalog, request.key()).map(drop)?;
    }
    Ok(is_record)
}

/// Authorizes `action` on the reserved key that `request` addresses.
pub(super) async fn check_target(authorizer: &Authorizer, request: &mut Request, action: Action) -> Result<()> {
    if only_reads(action) || matches!(action, Action::AbortMultipartUpload | Action::RestoreObject) {
        return Ok(());
    }
    let key = request.key().to_owned();
    // A rename has no condition on the content type of its source, which could change after a check.
    let may_create_record = request.operation == Operation::RenameObject
        || request.headers.get_all(CONTENT_TYPE).iter().any(|value| is_record_type(value.as_bytes()));
    if may_create_record {
        return authorizer.check_object(request, Action::PutCatalog, &key).map(drop);
    }
    check_change(authorizer, request, &key).await
}

/// Authorizes changing or deleting `key`, as far as the catalog is concerned.
///
/// # Errors
///
/// `AccessDenied`.
pub(crate) async fn check_change(authorizer: &Authorizer, request: &mut Request, key: &str) -> Result<()> {
    if !is_reserved(key) {
        return Ok(());
    }
    let Err(denied) = authorizer.check_object(request, Action::PutCatalog, key) else { return Ok(()) };
    let (bucket, warehouses) = (request.found().clone(), authorizer.backend.store.warehouses());
    // The migration source may have a catalog that is not copied yet.
    if bucket.shadow.is_some() || Box::pin(warehouses.has_catalog(&bucket)).await? { Err(denied) } else { Ok(()) }
}

/// Returns whether the source of a replica may write its catalog.
pub(crate) fn may_write(authorizer: &Authorizer, request: &Request) -> bool {
    request.caller.is_operator() || authorizer.check_object(request, Action::PutCatalog, WAREHOUSE_KEY).is_ok()
}

/// Refuses a replicated write that creates a record or changes a catalog.
///
/// # Errors
///
/// `AccessDenied`.
pub(crate) async fn refuse_replicated(authorizer: &Authorizer, bucket: &Bucket, write: &Write) -> Result<()> {
    if !is_reserved(&write.name().key) {
        return Ok(());
    }
    let content_type = write.record().and_then(|record| record.object.as_ref()?.content.headers.get("content-type"));
    if content_type.is_some_and(|text| is_record_type(text.as_bytes()))
        || Box::pin(authorizer.backend.store.warehouses().has_catalog(bucket)).await?
    {
        let message = "Replicating an Iceberg catalog requires stonecrop:PutCatalog.";
        return Err(Error::with_message(ErrorCode::AccessDenied, message));
    }
    Ok(())
}
