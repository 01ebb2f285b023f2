//! The requests with which `stonecrop import` detects that clients have switched to a bucket (decision 0022).

use futures_util::future::BoxFuture;
use s3_wire::extension::Request as _;
use s3_wire::extension::snapshots::{FindImport, ImportStep, MarkImport};
use s3_wire::replica::{IMPORTING, REPLICATION_REQUEST};
use s3_wire::snapshots::{FoundImport, ImportMark};
use store::ImportState;

use crate::error::{Error, ErrorCode, Result};
use crate::operate::Permitted;
use crate::protocol::{Operation, Response, response};
use crate::request::Request;

/// The maximum size of a setting's name, of its digest, and of a bucket's name, in bytes.
const TEXT_SIZE_MAX: usize = 64;

/// Returns whether [`admit_change`] has an effect on `request`. It needs no read.
pub(crate) fn watches(request: &Request) -> bool {
    use Operation as O;
    let Some(state) = request.access.as_ref().and_then(|access| access.settings.import) else { return false };
    let changes_totals = match request.operation {
        O::PutObject | O::CopyObject | O::CompleteMultipartUpload | O::DeleteObject | O::DeleteObjects => true,
        O::RestoreBucket | O::MergeBucket if !request.query.has("dry-run") => true,
        O::PutObjectTagging | O::DeleteObjectTagging | O::PutObjectRetention | O::PutObjectLegalHold => false,
        O::RenameObject => false,
        _ => return false,
    };
    match (request.headers.get(IMPORTING), state) {
        (Some(kind), state) => state == ImportState::Outdated && kind == "checked",
        // A replica is a copy of the source's version, whichever program sends it.
        (None, ImportState::Running) => !request.headers.contains_key(REPLICATION_REQUEST),
        (None, ImportState::Ended) => !changes_totals,
        (None, ImportState::Outdated) => false,
    }
}

/// Records a client's change of an imported bucket, or refuses the change of an import that a client has overtaken.
/// Call it after the authorization, and before the change.
pub(crate) fn admit_change<'a>(frontend: &'a Permitted<'_>, request: &Request) -> BoxFuture<'a, Result<()>> {
    let bucket = watches(request).then(|| request.found().clone());
    let is_import = request.headers.contains_key(IMPORTING);
    let deletes = matches!(request.operation, Operation::DeleteObject | Operation::DeleteObjects);
    let buckets = frontend.store.buckets();
    Box::pin(async move {
        match bucket {
            None => Ok(()),
            Some(_) if is_import => Err(changed()),
            Some(bucket) => match buckets.outdate_import_mark(&bucket).await {
                // A store that is too full for the mark must still delete.
                Err(error) if !deletes => Err(error.into()),
                _ => Ok(()),
            },
        }
    })
}

fn changed() -> Error {
    Error::with_message(ErrorCode::PreconditionFailed, "A client has changed the objects of the imported bucket.")
}

/// `GET /?stonecrop-import`.
pub(crate) async fn find_import(frontend: &Permitted<'_>, request: Request) -> Result<Response> {
    let FindImport { bucket } = FindImport::parse(&request.query)?;
    let owner = request.caller.account.canonical_id();
    let imported = bucket.len() <= TEXT_SIZE_MAX && frontend.store.buckets().was_imported(owner, &bucket).await?;
    Ok(response::json(&FoundImport { imported }))
}

/// `POST ?stonecrop-import`.
pub(crate) async fn mark_import(frontend: &Permitted<'_>, request: Request) -> Result<Response> {
    let MarkImport { step, setting, digest } = MarkImport::parse(&request.query)?;
    if setting.iter().chain(&digest).any(|text| TEXT_SIZE_MAX < text.len()) {
        return Err(Error::with_message(ErrorCode::InvalidArgument, "The setting or its digest is too long."));
    }
    let (buckets, bucket) = (frontend.store.buckets(), request.found());
    let is_checked = matches!(step, ImportStep::Check | ImportStep::Begin);
    let has_changed = if is_checked { buckets.has_changed_since_import(bucket).await? } else { None };
    if has_changed == Some(true) {
        return Err(changed());
    }
    let mut mark = ImportMark { checked: has_changed.is_some(), ..ImportMark::default() };
    match step {
        ImportStep::Check => {}
        ImportStep::Begin | ImportStep::Force => buckets.unmark_imported(bucket).await?,
        ImportStep::End => buckets.mark_imported(bucket).await?,
        ImportStep::Record => mark.settings = buckets.record_import(bucket, setting.zip(digest)).await?,
    }
    Ok(response::json(&mark))
}
