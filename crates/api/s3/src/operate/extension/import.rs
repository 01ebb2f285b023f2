//! The requests with which `stonecrop import` detects that clients have switched to a bucket (decision 0022).

use futures_util::future::BoxFuture;
use s3_wire::extension::Request as _;
use s3_wire::extension::snapshots::{FindImport, ImportStep, MarkImport};
use s3_wire::replica::{IMPORTING, REPLICATION_REQUEST};
use s3_wire::snapshots::{FoundImport, ImportMark};
use store::{ImportState, UnmarkedWrite};

use crate::error::{Error, ErrorCode, Result};
use crate::operate::Permitted;
use crate::protocol::{Operation, Response, response};
use crate::request::Request;

/// The maximum size of a setting's name, and of a bucket's name, in bytes.
const TEXT_SIZE_MAX: usize = 64;
/// The maximum size of a setting's digest, in bytes. That of a policy has a part for each statement.
const DIGEST_SIZE_MAX: usize = 4096;

/// Returns whether [`admit_change`] has an effect on `request`. It needs no read.
pub(crate) fn watches(request: &Request) -> bool {
    use Operation as O;
    let Some(state) = request.access.as_ref().and_then(|access| access.settings.import) else { return false };
    match request.operation {
        O::PutObject | O::CopyObject | O::CompleteMultipartUpload | O::DeleteObject | O::DeleteObjects => {}
        O::PutObjectTagging | O::DeleteObjectTagging | O::PutObjectRetention | O::PutObjectLegalHold => {}
        O::RenameObject => {}
        O::RestoreBucket | O::MergeBucket if !request.query.has("dry-run") => {}
        _ => return false,
    }
    match (request.headers.get(IMPORTING), state) {
        (Some(kind), state) => state == ImportState::Outdated && kind == "checked",
        // A replica is a copy of the source's version, whichever program sends it.
        (None, ImportState::Running) => !request.headers.contains_key(REPLICATION_REQUEST),
        // The totals would miss a change that commits after the start of the next import.
        (None, ImportState::Ended) => true,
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

/// Returns the scope for the commit of `request`. It notices a first import mark, which [`admit_change`] has missed.
pub(crate) fn unmarked(request: &Request) -> UnmarkedWrite {
    let is_copy = request.headers.contains_key(IMPORTING) || request.headers.contains_key(REPLICATION_REQUEST);
    UnmarkedWrite((!is_copy && request.settings().import.is_none()).then(|| request.found().id))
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
    if setting.as_ref().is_some_and(|it| TEXT_SIZE_MAX < it.len())
        || digest.as_ref().is_some_and(|it| DIGEST_SIZE_MAX < it.len())
    {
        return Err(Error::with_message(ErrorCode::InvalidArgument, "The setting or its digest is too long."));
    }
    let (buckets, bucket) = (frontend.store.buckets(), request.found());
    let mut mark = ImportMark::default();
    match step {
        ImportStep::Check => match buckets.has_changed_since_import(bucket).await? {
            Some(true) => return Err(changed()),
            has_changed => mark.checked = has_changed.is_some(),
        },
        ImportStep::Begin => match buckets.begin_import(bucket).await {
            Err(store::Error::ConcurrentChange) => return Err(changed()),
            begun => mark.checked = begun?,
        },
        ImportStep::Force => buckets.unmark_imported(bucket).await?,
        ImportStep::End => buckets.mark_imported(bucket).await?,
        ImportStep::Record => mark.settings = buckets.record_import(bucket, setting.zip(digest)).await?,
    }
    Ok(response::json(&mark))
}
