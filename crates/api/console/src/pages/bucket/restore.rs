//! Restores a bucket, a prefix or an object to a snapshot.

use std::time::Duration;

use axum::response::Response;
use s3_client::{Operation, Run, Totals, count, number};
use s3_wire::extension::snapshots::{Diff, Restore};

use super::changes::{full_name, scope_in_words, selection};
use super::run::{self, Job, undo_text, warning_text};
use super::time;
use crate::failure::{Result, permitted};
use crate::page_request::PageRequest;
use crate::view::url;

/// The time limit for counting the keys that a restore would change, for its confirmation prompt.
const COUNTING_TIME_MAX: Duration = Duration::from_secs(1);

pub(crate) async fn run(request: &PageRequest) -> Result<Response> {
    let (name, what) = (request.required("snapshot")?, scope_in_words(request));
    let (keys, step) = (selection(request)?, run::options(request));
    let operation = Operation::Restore(Restore { to: name.to_owned(), keys, step, ..Restore::default() });
    if !request.form.has("confirmed") {
        request.confirm(question(request, &operation).await?)?;
    }
    let subject = format!("{what} to {}", time::in_words(name));
    let (page, restore) = (url("time", &[("bucket", request.parameter("bucket"))]), operation.clone());
    let report = move |done: &Totals, _: &[_]| {
        let rules = if done.is_lifecycle_disabled {
            " Lifecycle rules were disabled, because they would expire old objects again. Enable them under Settings."
        } else {
            ""
        };
        let notice = if done.has_changes() {
            format!("Restored {what}.{}{rules}", undo_text(&restore, done))
        } else {
            "There were no changes to restore.".to_owned()
        };
        (page, notice + &warning_text(done))
    };
    Job { operation, subject, check: |_| Ok(()), report }.start(request).await
}

/// Returns the confirmation prompt, from the first pages of the dry run. That of an atomic restore lists no changes.
async fn question(request: &PageRequest, restore: &Operation) -> Result<String> {
    let (service, bucket) = (request.api().service(), request.required("bucket")?);
    let mut run = Run::preview(&service, bucket, restore);
    run.next().await?;
    let counted = if run.totals.is_atomic {
        let diff = Diff { from: bucket.to_owned(), keys: selection(request)?, is_sandbox: false };
        let mut diff = Run::preview(&service, &full_name(request)?, &Operation::Diff(diff));
        permitted(diff.continue_for(COUNTING_TIME_MAX, drop).await.map_err(Into::into))?.map(|()| diff.totals)
    } else {
        run.continue_for(COUNTING_TIME_MAX, drop).await?;
        Some(run.totals.clone())
    };
    let trial = run.totals;
    let mut effect = match &counted {
        Some(pages) if pages.has_ended && !pages.has_changes() => "No current object differs from it.".to_owned(),
        Some(pages) if pages.has_ended => format!("This {}.", changes(pages)),
        Some(pages) => format!("Among the first keys alone, this {}.", changes(pages)),
        None => "Objects added since then will be deleted.".to_owned(),
    };
    if let Some(removed) = trial.removed_versions.filter(|removed| 0 < removed.count) {
        let bound = if removed.exact { "" } else { "at least " };
        effect.push_str(&format!(" The restore removes {bound}{}.", count(removed.count, "version")));
    }
    Ok(format!(
        "Restore {} to {}? {effect}{}",
        scope_in_words(request),
        time::in_words(request.required("snapshot")?),
        warning_text(&trial)
    ))
}

/// Describes a restore without the words of the list of changes, which has the opposite direction.
fn changes(Totals { keys: tally, table_files, .. }: &Totals) -> String {
    let (reverted, deleted) = (number(tally.replaced), number(tally.deleted));
    format!("brings back {}, reverts {reverted} and deletes {deleted}", count(tally.added + table_files, "object"))
}
