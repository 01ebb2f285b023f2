//! [`Bulk`]: applies one change to every key of a selection, in steps of bounded work.
//!
//! A step that does not finish responds with a form for the next one. That form holds all progress, so the server keeps
//! no state. The script submits it automatically.

use std::time::Duration;

use axum::response::Response;
use futures_util::future::{BoxFuture, join_all};
use http::StatusCode;
use maud::html;
use s3_client::count;
use s3_wire::uri::{decode, encode};

use super::selection::{Keys, Selection};
use crate::api::listing::{Kind, Listing};
use crate::failure::{Failure, Result};
use crate::page_request::PageRequest;
use crate::pages::bucket;
use crate::view::text::cut;
use crate::view::{form, hint};

/// A step starts no further batch after this time or this number of keys.
const STEP_TIME_MAX: Duration = Duration::from_secs(5);
const STEP_KEYS_MAX: usize = 1000;
/// The form fields that hold the progress.
const PROGRESS_FIELDS: [&str; 3] = ["cursor", "changed", "skipped"];

/// The result of the change for one key.
pub(super) enum Outcome {
    Changed,
    /// There was nothing to change.
    Unchanged,
    /// The destination exists.
    Skipped,
}

/// A change of many keys. Each key has its own request, because the XML of DeleteObjects cannot represent every key.
pub(super) struct Bulk<'a> {
    /// The past tense of the change, such as `Deleted`.
    pub(super) verb: &'static str,
    /// The entries of a folder that the change applies to.
    pub(super) kind: Kind,
    /// Number of keys that change concurrently, so that they share commits.
    pub(super) batch_size: usize,
    /// Whether the change leaves the selected folders empty.
    pub(super) empties_folders: bool,
    pub(super) change: &'a (dyn Fn(String) -> BoxFuture<'a, Result<Outcome>> + Sync),
}

/// The state that one step passes to the next.
pub(super) struct Progress {
    after: String,
    pub(super) changed: u64,
    skipped: u64,
}

impl Progress {
    pub(super) fn of(request: &PageRequest) -> Result<Self> {
        Ok(Self {
            after: decode(request.field("cursor"))?,
            changed: request.number("changed")?.unwrap_or(0),
            skipped: request.number("skipped")?.unwrap_or(0),
        })
    }
}

impl Bulk<'_> {
    /// Runs one step, and responds with the result or with the form for the next step.
    pub(super) async fn run(&self, request: &PageRequest, selection: &Selection) -> Result<Response> {
        let mut progress = Progress::of(request)?;
        let mut is_finished = self.step(request, selection, &mut progress).await;
        if self.empties_folders && matches!(is_finished, Ok(true)) {
            is_finished = check_emptied(request, selection, progress.skipped).await.map(|()| true);
        }
        let mut report = format!("{} {}.", self.verb, count(progress.changed, "object"));
        if 0 < progress.skipped {
            report += &format!(" Skipped {} whose new name already exists.", count(progress.skipped, "object"));
        }
        match is_finished {
            Err(failure) => Err(Failure { message: format!("{report} {}", failure.message), ..failure }),
            Ok(true) if progress.changed == 0 && 0 < progress.skipped => Err(Failure::invalid(report)),
            Ok(true) if progress.changed == 0 => {
                Err(Failure::invalid(format!("{report} The selection has none that this applies to.")))
            }
            Ok(true) => request.done_at(&super::listing_url(request), report),
            Ok(false) => Ok(continuation(request, &progress, &report)),
        }
    }

    /// Returns whether the selection has no further keys.
    async fn step(&self, request: &PageRequest, selection: &Selection, progress: &mut Progress) -> Result<bool> {
        let clock = &request.console.env.clock;
        let (deadline, mut key_count) = (clock.monotonic() + STEP_TIME_MAX, 0);
        while let Some(Keys { keys, last }) = selection.keys_after(request, &progress.after, self.kind).await? {
            for batch in keys.chunks(self.batch_size) {
                if 0 < key_count && (STEP_KEYS_MAX <= key_count || deadline < clock.monotonic()) {
                    return Ok(false);
                }
                self.change_batch(batch, progress).await?;
                key_count += batch.len();
            }
            progress.after = last;
            if deadline < clock.monotonic() {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Counts every outcome of the batch, and returns its first failure.
    async fn change_batch(&self, keys: &[String], progress: &mut Progress) -> Result<()> {
        let mut result = Ok(());
        let changes: Vec<_> = keys.iter().cloned().map(self.change).collect();
        for (key, outcome) in keys.iter().zip(join_all(changes).await) {
            progress.after.clone_from(key);
            match outcome {
                Ok(Outcome::Changed) => progress.changed = progress.changed.saturating_add(1),
                Ok(Outcome::Skipped) => progress.skipped = progress.skipped.saturating_add(1),
                Ok(Outcome::Unchanged) => {}
                Err(failure) => {
                    let message = format!("Stopped at “{}”: {}", cut(key, 200), failure.message);
                    result = result.and(Err(Failure { message, ..failure }));
                }
            }
        }
        result
    }
}

/// Fails if the selection has more objects than the `skipped` ones. Those were written behind the traversal.
async fn check_emptied(request: &PageRequest, Selection(items): &Selection, skipped: u64) -> Result<()> {
    let mut left = 0;
    // The skipped objects beside the folders explain nothing in them.
    let has_folders = items.iter().any(|item| item.is_folder);
    for object in items.iter().filter(|item| !item.is_folder && has_folders && 0 < skipped) {
        let page = Listing::keys(request, &[("prefix", &object.key), ("max-keys", "1")]).await?;
        left += u64::from(page.last_key().as_ref() == Some(&object.key));
    }
    for folder in items.iter().filter(|item| item.is_folder) {
        let mut next = Some(String::new());
        while let Some(after) = next {
            let page = Listing::keys(request, &[("prefix", &folder.key), ("marker", &after)]).await?;
            left += page.entries.len() as u64;
            next = page.last_key().filter(|_| page.has_more && left <= skipped);
        }
        if skipped < left {
            let message = format!(
                "Objects that were written meanwhile remain in “{}”. Stop their writer, and repeat the operation.",
                cut(&folder.key, 200)
            );
            return Err(Failure::new(StatusCode::CONFLICT, message));
        }
    }
    Ok(())
}

pub(super) fn continuation(request: &PageRequest, progress: &Progress, report: &str) -> Response {
    let values = [encode(&progress.after).to_string(), progress.changed.to_string(), progress.skipped.to_string()];
    let kept = request.form.pairs().iter().filter(|(name, _)| !PROGRESS_FIELDS.contains(&name.as_str()));
    bucket::page(request).render(html! {
        form.card.narrow method="post" data-continue {
            @for (name, value) in kept { (form::hidden(&[(name, value)])) }
            @for (name, value) in PROGRESS_FIELDS.iter().zip(&values) { (form::hidden(&[(name, value)])) }
            h2 { "Not finished yet" }
            p role="status" { (report) }
            (hint("Leaving this page stops the operation. The changes so far remain."))
            .tools { a.button href=(super::listing_url(request)) { "Stop" } button.primary { "Continue" } }
        }
    })
}
