//! Restores a bucket, a prefix or an object to a snapshot.

use std::time::Duration;

use axum::response::Response;
use http::Method;
use s3_client::count;

use super::change_pages::ChangePages;
use super::changes::{full_name, scope, scope_in_words};
use super::time;
use crate::failure::{Failure, Result, permitted};
use crate::page_request::PageRequest;
use crate::view::url;

/// The time limit for counting the keys that a restore would change, for its confirmation prompt.
const COUNTING_TIME_MAX: Duration = Duration::from_secs(1);

pub(crate) async fn run(request: &PageRequest) -> Result<Response> {
    let (name, what) = (request.required("snapshot")?, scope_in_words(request));
    let call =
        || request.bucket(Method::POST, "stonecrop-restore").map(|it| it.with(&scope(request)).with(&[("to", name)]));
    let dry_run = || Ok(call()?.flag("dry-run"));
    let (mut trial, mut pages) = (ChangePages::default(), ChangePages::default());
    if !request.form.has("confirmed") {
        trial.run(request, Duration::ZERO, dry_run, drop).await?;
        request.confirm(question(request, &trial).await?)?;
    }
    // The server validates all pages before any key changes.
    trial.run(request, Duration::MAX, dry_run, drop).await?;
    let undo = format!("before-restore-{:.12}", request.console.random_token());
    pages.run(request, Duration::MAX, || Ok(call()?.with(&[("undo", &undo)])), drop).await?;
    if let skipped @ 1.. = pages.tally.skipped {
        let keys = count(skipped, "key");
        return Err(Failure::invalid(format!(
            "Skipped {keys} that changed during the restore. Run the restore again."
        )));
    }
    let rules = if pages.is_lifecycle_disabled {
        " Lifecycle rules were disabled, because they would expire old objects again. Enable them under Settings."
    } else {
        ""
    };
    let notice = if pages.is_atomic || 0 < pages.tally.changed() {
        let undo = pages.undo.as_ref().unwrap_or(&undo);
        format!("Restored {what}. To undo this, restore the snapshot {undo}.{rules}{}", pages.warning_text())
    } else {
        "There were no changes to restore.".to_owned()
    };
    request.done_at(&url("time", &[("bucket", request.parameter("bucket"))]), notice)
}

/// Returns the confirmation prompt. `trial` has the first page of the dry run.
async fn question(request: &PageRequest, trial: &ChangePages) -> Result<String> {
    let (snapshot, mut diff) = (full_name(request)?, ChangePages::default());
    let from = [("from", request.required("bucket")?)];
    let call =
        || Ok(request.api().bucket(Method::GET, &snapshot).flag("stonecrop-diff").with(&from).with(&scope(request)));
    let counted = permitted(diff.run(request, COUNTING_TIME_MAX, call, drop).await)?;
    let mut counts = counted.map(|()| format!(", with {}", diff.counts())).unwrap_or_default();
    if let Some(removed) = trial.removed_versions.filter(|removed| 0 < removed.count) {
        let bound = if removed.exact { "" } else { "at least " };
        counts.push_str(&format!(", {bound}{} removed", count(removed.count, "version")));
    }
    Ok(format!(
        "Restore {} to the snapshot {}{counts}? Objects added since then will be deleted.{}",
        scope_in_words(request),
        time::readable(request.required("snapshot")?),
        trial.warning_text()
    ))
}
