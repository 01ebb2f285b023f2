//! The requests with which `stonecrop import` detects that clients have switched to a bucket (decision 0022).

use s3_wire::extension::Request as _;
use s3_wire::extension::snapshots::{FindImport, ImportStep, MarkImport};
use s3_wire::snapshots::{FoundImport, ImportMark};

use crate::error::{Error, ErrorCode, Result};
use crate::operate::Permitted;
use crate::protocol::{Response, response};
use crate::request::Request;

/// The maximum size of a setting's name, of its digest, and of a bucket's name, in bytes.
const TEXT_SIZE_MAX: usize = 64;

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
        let message = "The objects of the bucket have changed since the last import ended.";
        return Err(Error::with_message(ErrorCode::PreconditionFailed, message));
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
