//! The request with which `stonecrop import` detects that clients have switched to a bucket (decision 0115).

use s3_wire::extension::Request as _;
use s3_wire::extension::snapshots::{ImportStep, MarkImport};
use s3_wire::snapshots::ImportMark;

use crate::error::{Error, ErrorCode, Result};
use crate::operate::Permitted;
use crate::protocol::{Response, response};
use crate::request::Request;

/// `POST ?stonecrop-import`.
pub(crate) async fn mark_import(frontend: &Permitted<'_>, request: Request) -> Result<Response> {
    let MarkImport { step } = MarkImport::parse(&request.query)?;
    let (buckets, bucket) = (frontend.store.buckets(), request.found());
    let is_checked = matches!(step, ImportStep::Check | ImportStep::Begin);
    let has_changed = if is_checked { buckets.has_changed_since_import(bucket).await? } else { None };
    if has_changed == Some(true) {
        let message = "The objects of the bucket have changed since the last import ended.";
        return Err(Error::with_message(ErrorCode::PreconditionFailed, message));
    }
    match step {
        ImportStep::Check => {}
        ImportStep::Begin | ImportStep::Force => buckets.unmark_imported(bucket).await?,
        ImportStep::End => buckets.mark_imported(bucket).await?,
    }
    Ok(response::json(&ImportMark { checked: has_changed.is_some() }))
}
