//! Permanently deletes all versions of a bucket, in steps of bounded work.
//!
//! The current version of a key is deleted after all its other versions. An operation that stops early therefore never
//! makes a deleted or overwritten version current again.

use axum::response::Response;
use futures_util::future::join_all;
use http::Method;
use maud::{Html, html};
use s3_client::count;
use s3_wire::table_files::CATALOG_PREFIX;

use super::bulk::{Progress, continuation};
use super::deletion::BATCH_SIZE;
use crate::api::listing::{Entry, Listing};
use crate::failure::{Failure, Result};
use crate::page_request::PageRequest;
use crate::view::text::cut;
use crate::view::{form, hint};

/// Number of versions that one step lists.
const STEP_SIZE: &str = "256";

pub(crate) fn fields() -> Html {
    html! {
        (hint("All objects and their older versions are deleted permanently. Snapshots and forks keep their copies."))
        (form::required("Name of the bucket to empty", "typed", ""))
        (form::button("delete-all", "Empty bucket"))
    }
}

pub(crate) async fn run(request: &PageRequest) -> Result<Response> {
    let bucket = request.required("bucket")?;
    if request.field("typed") != bucket {
        return Err(Failure::invalid("Enter the name of this bucket to confirm."));
    }
    let mut progress = Progress::of(request)?;
    let is_finished = step(request, bucket, &mut progress.changed).await;
    let report = format!("Deleted {}.", count(progress.changed, "version"));
    match is_finished {
        Err(failure) => Err(Failure { message: format!("{report} {}", failure.message), ..failure }),
        Ok(true) => request.done(report),
        Ok(false) => Ok(continuation(request, &progress, &report)),
    }
}

/// Deletes the first versions of the bucket. Returns whether the listing had no others.
async fn step(request: &PageRequest, bucket: &str, deleted_count: &mut u64) -> Result<bool> {
    let page = Listing::versions(request, &[("max-keys", STEP_SIZE)]).await?;
    let cut_key = page.last_key().filter(|_| page.has_more);
    let (mut current, older): (Vec<&Entry>, Vec<&Entry>) = page.entries.iter().partition(|entry| entry.is_latest);
    current.retain(|entry| Some(&entry.key) != cut_key.as_ref());
    if page.has_more && current.is_empty() && older.is_empty() {
        return Err(Failure::unreadable());
    }
    // The catalog goes first, so that a refusal leaves no table without its files.
    let [(older_records, older), (current_records, current)]: [(Vec<&Entry>, Vec<&Entry>); 2] =
        [older, current].map(|entries| entries.into_iter().partition(|entry| entry.key.starts_with(CATALOG_PREFIX)));
    let groups = [older_records, current_records, older, current];
    let batches = Vec::from_iter(groups.iter().flat_map(|group| group.chunks(BATCH_SIZE)));
    for batch in batches {
        let deletions: Vec<_> = batch.iter().map(|entry| delete(request, bucket, entry)).collect();
        let results = join_all(deletions).await;
        *deleted_count = deleted_count.saturating_add(results.iter().flatten().count() as u64);
        results.into_iter().collect::<Result<()>>()?;
    }
    Ok(!page.has_more)
}

async fn delete(request: &PageRequest, bucket: &str, Entry { key, version, .. }: &Entry) -> Result<()> {
    let deleted = request.api().object(Method::DELETE, bucket, key).with(&[("versionId", version)]).run().await;
    deleted.map(drop).map_err(|failure| Failure {
        message: format!("Stopped at “{}”: {}", cut(key, 200), failure.message),
        ..failure
    })
}
