//! Deletes or undeletes the objects and folders that are selected in a listing.

use std::time::Duration;

use axum::response::Response;
use futures_util::future::join_all;
use http::Method;
use s3_client::count;
use s3_wire::uri::decode;

use crate::api::listing::{Kind, Listing};
use crate::failure::{Failure, Result};
use crate::page_request::PageRequest;
use crate::pages::object::versions;

/// Number of keys that a bulk deletion or undeletion changes concurrently, so that they share commits.
const BATCH_SIZE: usize = 64;
/// Time limit of a bulk deletion or undeletion. Partial progress is reported before a proxy would time out.
const TIME_MAX: Duration = Duration::from_secs(25);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Change {
    Delete,
    Undelete,
}

struct Selection {
    objects: Vec<String>,
    folders: Vec<String>,
}

impl Selection {
    fn of(request: &PageRequest) -> Result<Self> {
        let keys =
            |name| request.fields(name).filter(|key| !key.is_empty()).map(decode).collect::<s3_wire::Result<Vec<_>>>();
        let (objects, folders) = (keys("object")?, keys("folder")?);
        if objects.is_empty() && folders.is_empty() {
            return Err(Failure::invalid("Select an object or a folder first."));
        }
        Ok(Self { objects, folders })
    }
}

pub(crate) async fn delete(request: &PageRequest) -> Result<Response> {
    let selection = Selection::of(request)?;
    let what = match (selection.objects.len() as u64, selection.folders.len() as u64) {
        (objects, 0) => count(objects, "object"),
        (0, folders) => format!("everything in {}", count(folders, "folder")),
        (objects, folders) => format!("{} and everything in {}", count(objects, "object"), count(folders, "folder")),
    };
    versions::confirm_deletion(request, &what).await?;
    Run { request, change: Change::Delete, changed: 0 }.report(&selection).await
}

pub(crate) async fn undelete(request: &PageRequest) -> Result<Response> {
    Run { request, change: Change::Undelete, changed: 0 }.report(&Selection::of(request)?).await
}

/// A bulk deletion or undeletion in progress.
struct Run<'a> {
    request: &'a PageRequest,
    change: Change,
    changed: u64,
}

impl Run<'_> {
    async fn report(mut self, selection: &Selection) -> Result<Response> {
        let outcome = self.change_all(selection).await;
        let verb = if self.change == Change::Delete { "Deleted" } else { "Undeleted" };
        let done = format!("{verb} {}.", count(self.changed, "object"));
        outcome.map_err(|failure| Failure { message: format!("{done} {}", failure.message), ..failure })?;
        self.request.done(done)
    }

    async fn change_all(&mut self, selection: &Selection) -> Result<()> {
        let clock = &self.request.console.env.clock;
        let deadline = clock.monotonic() + TIME_MAX;
        self.change_keys(&selection.objects).await?;
        for folder in &selection.folders {
            let mut after = Some(String::new());
            while let Some(marker) = after {
                if deadline < clock.monotonic() {
                    return Err(Failure::invalid(
                        "The time limit was reached. Repeat the operation, or use the command line.",
                    ));
                }
                after = self.change_page(folder, &marker).await?;
            }
        }
        Ok(())
    }

    /// Deletes or undeletes one page of keys under `folder`. Returns the last key of the page if more pages follow.
    async fn change_page(&mut self, folder: &str, after: &str) -> Result<Option<String>> {
        let (page, kind) = match self.change {
            Change::Delete => {
                (Listing::keys(self.request, &[("prefix", folder), ("marker", after)]).await?, Kind::Object)
            }
            Change::Undelete => (
                Listing::versions(self.request, &[("prefix", folder), ("key-marker", after)]).await?,
                Kind::DeleteMarker,
            ),
        };
        let last = page.entries.last().filter(|_| page.has_more).map(|entry| entry.key.clone());
        let keys: Vec<_> = page
            .entries
            .into_iter()
            .filter(|entry| entry.is_latest && entry.kind == kind)
            .map(|entry| entry.key)
            .collect();
        self.change_keys(&keys).await?;
        Ok(last)
    }

    /// Deletes or undeletes `keys` with one request each, because the XML of DeleteObjects cannot represent every key.
    async fn change_keys(&mut self, keys: &[String]) -> Result<()> {
        for batch in keys.chunks(BATCH_SIZE) {
            let outcomes = join_all(batch.iter().map(|key| self.change_key(key))).await;
            self.changed += outcomes.iter().filter(|outcome| matches!(outcome, Ok(true))).count() as u64;
            outcomes.into_iter().try_for_each(|outcome| outcome.map(drop))?;
        }
        Ok(())
    }

    async fn change_key(&self, key: &str) -> Result<bool> {
        match self.change {
            Change::Delete => self
                .request
                .api()
                .object(Method::DELETE, self.request.required("bucket")?, key)
                .run()
                .await
                .map(|_| true),
            Change::Undelete => versions::undelete(self.request, key).await,
        }
    }
}
