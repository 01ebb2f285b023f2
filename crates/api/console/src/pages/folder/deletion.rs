//! Deletes or undeletes the objects and folders that are selected in a listing.

use axum::response::Response;
use futures_util::FutureExt;
use http::Method;
use s3_wire::table_files::KEEP_TABLES;

use super::bulk::{Bulk, Outcome};
use super::selection::Selection;
use crate::api::listing::Kind;
use crate::failure::Result;
use crate::page_request::PageRequest;
use crate::pages::object::versions;

pub(super) const BATCH_SIZE: usize = 64;

pub(crate) async fn delete(request: &PageRequest) -> Result<Response> {
    let selection = Selection::of(request)?;
    versions::confirm_deletion(request, &selection.describe()).await?;
    let change = &|key| delete_key(request, key).boxed();
    Bulk { verb: "Deleted", kind: Kind::Object, batch_size: BATCH_SIZE, empties_folders: true, change }
        .run(request, &selection)
        .await
}

pub(crate) async fn undelete(request: &PageRequest) -> Result<Response> {
    let (selection, change) = (Selection::of(request)?, &|key| undelete_key(request, key).boxed());
    Bulk { verb: "Undeleted", kind: Kind::DeleteMarker, batch_size: BATCH_SIZE, empties_folders: false, change }
        .run(request, &selection)
        .await
}

async fn delete_key(request: &PageRequest, key: String) -> Result<Outcome> {
    request.api().object(Method::DELETE, request.required("bucket")?, &key).header(KEEP_TABLES, "true").run().await?;
    Ok(Outcome::Changed)
}

async fn undelete_key(request: &PageRequest, key: String) -> Result<Outcome> {
    Ok(if versions::undelete(request, &key).await? { Outcome::Changed } else { Outcome::Unchanged })
}
