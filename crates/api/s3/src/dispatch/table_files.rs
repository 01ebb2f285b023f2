//! Finds the bucket and the table of an S3 request with table credentials. `authorize/table.rs` then authorizes it.

use iam::Action;
use identity::delegation::TableScope;
use meta::warehouse::MANAGED_PREFIX;
use tables::Grant;

use crate::authorize::{Rights, admit, version_id};
use crate::dispatch::Frontend;
use crate::error::{Error, ErrorCode, Result};
use crate::protocol::{Operation, Response, Target};
use crate::request::{BucketAccess, Request, TableAccess};
use crate::respond::AccessLog;

/// The operations that table credentials can run.
const OPERATIONS: [Operation; 18] = [
    Operation::HeadBucket,
    Operation::GetBucketLocation,
    Operation::ListObjects,
    Operation::ListObjectsV2,
    Operation::GetObject,
    Operation::HeadObject,
    Operation::GetObjectAttributes,
    Operation::PutObject,
    Operation::CopyObject,
    Operation::DeleteObject,
    Operation::DeleteObjects,
    Operation::CreateMultipartUpload,
    Operation::UploadPart,
    Operation::UploadPartCopy,
    Operation::CompleteMultipartUpload,
    Operation::AbortMultipartUpload,
    Operation::ListParts,
    Operation::ListMultipartUploads,
];

/// Runs an S3 request that has table credentials.
///
/// # Errors
///
/// `AccessDenied`, and the errors of the operation.
pub(crate) async fn perform_on_files(
    frontend: &Frontend,
    mut request: Request,
    log: &mut AccessLog,
) -> Result<Response> {
    let scope = request.caller.table_scope().cloned().ok_or(ErrorCode::AccessDenied)?;
    let TableScope { bucket, fingerprint, home, folder, namespace, name, uuid, is_staged } = scope;
    // The name in the request may belong to another account, whose logs and metrics must not show the request.
    request.context.operation(request.operation);
    let object = request.target.key().map(|key| Target::Object { bucket: bucket.clone(), key: key.to_owned() });
    log.set_target(Some(&object.unwrap_or_else(|| Target::Bucket(bucket.clone()))));
    admit::caller(&frontend.context, &mut request, log.method()).await?;
    if !OPERATIONS.contains(&request.operation) || request.query.has(version_id::PARAMETER) {
        return Err(denied(
            "Table credentials only read, write, list and delete the current files of their table".to_owned(),
        ));
    }
    let warehouse = frontend.context.bucket_access_since(&bucket, request.seen_at).await?;
    if warehouse.bucket.fingerprint() != fingerprint {
        return Err(denied("The bucket of these table credentials has been deleted".to_owned()));
    }
    request.context.bucket(&warehouse);
    let readable = frontend.context.readable_warehouse(&warehouse.bucket).await?;
    let grant = Grant { home, folder, namespace, name, uuid, is_staged };
    let table = frontend.context.resolve_table(&readable, &grant).await.map_err(|error| {
        let code =
            if error.status().is_server_error() { ErrorCode::ServiceUnavailable } else { ErrorCode::AccessDenied };
        Error::with_message(code, error.to_string())
    })?;
    let rights = Rights::new(&frontend.context, &request.caller, &warehouse, (&request.headers, request.remote))
        .map_err(denied)?;
    // No record may confirm this location yet. Only the caller's S3 permissions justify it.
    if is_staged && !grant.folder.starts_with(MANAGED_PREFIX) {
        rights.check_folder(&grant.folder).map_err(denied)?;
    }
    let [reading, writing] = [Action::GetTableData, Action::PutTableData].map(|action| {
        rights
            .check(action, &table)
            .map(drop)
            .map_err(|_| format!("because {} is not allowed on the table", action.name()))
    });
    // A location has no final slash. As a prefix it would also match the folders of other tables.
    if request.query.get("prefix") == grant.folder.strip_suffix('/')
        && request.query.get_non_empty("delimiter").is_none()
    {
        request.query.set("prefix", Some(&grant.folder));
    }
    let access = BucketAccess { bucket: readable, is_implicit: false, ..warehouse.clone() };
    request.table =
        Some(Box::new(TableAccess { access, names: [grant.home, bucket], folder: grant.folder, reading, writing }));
    frontend.perform(request, Some(log)).await
}

fn denied(message: String) -> Error {
    Error::with_message(ErrorCode::AccessDenied, message)
}
