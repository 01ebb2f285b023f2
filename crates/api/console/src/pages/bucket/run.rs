//! Starts a restore or a merge in the background, and shows its progress.

use std::sync::Arc;
use std::time::Duration;

use axum::response::Response;
use http::StatusCode;
use maud::{Html, html};
use s3_client::{Operation, Run, Service, Totals, count};
use s3_wire::extension::snapshots::{Merge, Restore, Selection, Step};
use s3_wire::snapshots::{Change, UnfinishedRun};
use tokio::sync::watch;

use crate::failure::{Failure, Result};
use crate::page_request::PageRequest;
use crate::runs::{Entry, State};
use crate::view::text::short;
use crate::view::{form, hint, url};

/// How long a form waits for the result before it leads to the progress page.
const WAIT_MAX: Duration = Duration::from_secs(3);
/// The number of changed tables, views and namespaces that are kept for [`Job::report`].
const ENTRIES_MAX: usize = 100;

/// A confirmed restore or merge.
pub(crate) struct Job<R> {
    pub(crate) operation: Operation,
    /// The keys and the source, in words.
    pub(crate) subject: String,
    /// Decides from the complete dry run whether the operation starts.
    pub(crate) check: fn(&Totals) -> Result<()>,
    /// Returns the page that shows the result, and its notice, from the totals and the changed catalog entries.
    pub(crate) report: R,
}

impl<R: FnOnce(&Totals, &[Change]) -> (String, String) + Send + 'static> Job<R> {
    /// Starts the job in the page's bucket. Responds with its result, or with its progress page if it takes long.
    pub(crate) async fn start(self, request: &PageRequest) -> Result<Response> {
        let (console, (progress, state)) = (&request.console, watch::channel(State::Active("Checking.".to_owned())));
        let new = Arc::new(Entry {
            id: console.random_token(),
            owner: request.session()?.arn.clone(),
            access_key: request.session()?.keys.access_key.clone(),
            is_reported: false.into(),
            bucket: request.required("bucket")?.to_owned(),
            operation: self.operation.clone(),
            subject: self.subject.clone(),
            state,
        });
        let run = console.runs.add(&new)?;
        if Arc::ptr_eq(&run, &new) {
            let service = request.api().service();
            let task = async move {
                let result = self.carry_out(&service, &new.bucket, &progress).await;
                progress.send_replace(result.map_or_else(State::Failed, |(page, notice)| State::Done { page, notice }));
            };
            drop(console.env.spawn.task("console-run", Box::pin(task)));
        }
        let mut state = run.state.clone();
        let ended = async { state.wait_for(|state| !matches!(state, State::Active(_))).await.is_ok() };
        let _ = env::timeout(console.env.clock.as_ref(), WAIT_MAX, ended).await;
        match run.report() {
            State::Active(_) => Ok(request.redirect(&link(&run))),
            State::Done { page, notice } => request.done_at(&page, notice),
            State::Failed(failure) => Err(failure),
        }
    }

    async fn carry_out(
        self,
        service: &Service,
        bucket: &str,
        progress: &watch::Sender<State>,
    ) -> Result<(String, String)> {
        let Self { operation, check, report, .. } = self;
        // The server checks all pages before any key changes.
        let mut trial = Run::preview(service, bucket, &operation);
        while trial.next().await?.is_some() {
            progress.send_replace(State::Active(format!("Checking. So far: {}.", trial.totals.text())));
        }
        check(&trial.totals)?;
        let (mut run, mut entries) = (Run::apply(service, bucket, &operation), Vec::new());
        let failure = loop {
            let (done, all) = (run.totals.text(), trial.totals.text());
            progress.send_replace(State::Active(format!("Done so far: {done}. Expected in total: {all}.")));
            match run.next().await {
                Ok(Some(changes)) => {
                    let room = ENTRIES_MAX - entries.len();
                    entries.extend(changes.into_iter().filter(|change| change.entry.is_some()).take(room));
                }
                ended => break ended.err().map(Failure::from),
            }
        };
        let reason = match (failure, run.totals.left()) {
            (None, 0) => return Ok(report(&run.totals, &entries)),
            (None, left) => format!("It skipped {}", count(left, "key")),
            (Some(failure), _) if run.totals.undo.is_none() && !failure.status.is_server_error() => {
                return Err(failure);
            }
            (Some(failure), _) => format!("Some objects may have changed. {}", failure.message.trim_end_matches('.')),
        };
        let remarks = undo_text(&operation, &run.totals) + &warning_text(&run.totals);
        let message = format!("The {} is incomplete. {reason}. Repeat it to continue.{remarks}", operation.name());
        Err(Failure::new(StatusCode::CONFLICT, message))
    }
}

/// Requests the dry run of `operation` in the page's bucket, until its end or until `time_max` has passed.
pub(crate) async fn preview(
    request: &PageRequest,
    operation: &Operation,
    time_max: Duration,
    visit: impl FnMut(Change),
) -> Result<Totals> {
    let mut run = Run::preview(&request.api().service(), request.required("bucket")?, operation);
    run.continue_for(time_max, visit).await?;
    Ok(run.totals)
}

/// Returns the options in the page's address, which are those of its preview.
pub(crate) fn options(request: &PageRequest) -> Step {
    let is_set = |name| request.parameter(name) == "true";
    Step { allows_unreadable: is_set("unreadable"), allows_unencrypted: is_set("unencrypted"), ..Step::default() }
}

pub(crate) fn unencrypted_checkbox(request: &PageRequest) -> Html {
    let label = "Allow unencrypted objects despite a default encryption";
    form::checkbox(label, "unencrypted", options(request).allows_unencrypted)
}

/// Returns how to undo the operation as a sentence with a leading space, or an empty string.
pub(crate) fn undo_text(operation: &Operation, totals: &Totals) -> String {
    // A restore of the whole undo snapshot would revert more than the operation has changed.
    let part = match operation {
        Operation::Restore(Restore { table: Some(_), .. }) => "the same name from ",
        Operation::Restore(Restore { keys: Selection::Key(_), .. }) => "the same key from ",
        Operation::Restore(Restore { keys, .. }) | Operation::Merge(Merge { keys, .. })
            if *keys != Selection::default() =>
        {
            "the same prefix from "
        }
        _ => "",
    };
    totals.undo.as_ref().map(|undo| format!(" To undo this, restore {part}the snapshot {undo}.")).unwrap_or_default()
}

/// Returns the server's warning as a sentence with a leading space, or an empty string.
pub(crate) fn warning_text(totals: &Totals) -> String {
    totals.warning.as_ref().map(|text| format!(" Warning: {}.", text.trim_end_matches('.'))).unwrap_or_default()
}

fn link(run: &Entry) -> String {
    url("run", &[("bucket", &run.bucket), ("id", &run.id)])
}

/// Returns the user's runs. Those of the user's other keys require the permission that also lists unfinished runs.
fn own_runs(request: &PageRequest) -> Result<Vec<Arc<Entry>>> {
    let session = request.session()?;
    let mut runs = request.console.runs.of(&session.arn, request.required("bucket")?);
    runs.retain(|run| run.access_key == session.keys.access_key || request.may_open("time"));
    Ok(runs)
}

pub(crate) async fn show(request: &PageRequest) -> Result<Response> {
    let unknown = "This node does not know the operation, possibly because it has restarted. The bucket's Snapshots tab \
                   lists the unfinished ones.";
    let run = own_runs(request)?.into_iter().find(|run| run.id == request.parameter("id"));
    let run = run.ok_or_else(|| Failure::new(StatusCode::NOT_FOUND, unknown))?;
    let state = run.report();
    Ok(super::page(request).render(html! {
        section.card id="run" data-live[matches!(state, State::Active(_))] {
            h2 { "The " (run.operation.name()) " of " (short(&run.subject, 300)) }
            @match &state {
                State::Active(progress) => {
                    p role="status" { (progress) }
                    (hint("You can close this page. The operation continues while this node runs."))
                    a.button href=(link(&run)) { "Refresh" }
                }
                State::Done { page, notice } => {
                    p.notice.good role="status" { (short(notice, 1000)) }
                    a.button href=(page) { "Continue" }
                }
                State::Failed(failure) => p.notice.bad role="alert" { (short(&failure.message, 2000)) },
            }
        }
    }))
}

/// Renders the user's runs in progress, the failure of the last one, and the runs that the server lists as unfinished.
pub(super) fn notices(request: &PageRequest, unfinished: &[UnfinishedRun]) -> Result<Html> {
    let own = own_runs(request)?;
    let last_failed = own.last().filter(|run| run.has_unreported_failure());
    Ok(html! {
        @for run in own.iter().filter(|run| run.is_active()).chain(last_failed) {
            p.notice.fair {
                "Your " (run.operation.name()) " of " (short(&run.subject, 200))
                @if run.is_active() { " is in progress. " } @else { " has failed. " }
                a href=(link(run)) { "Show details" }
            }
        }
        @for run in unfinished.iter().rev().take(UNFINISHED_MAX) { (unfinished_notice(request.parameter("bucket"), run)) }
        @if UNFINISHED_MAX < unfinished.len() { (hint("“stonecrop snapshot list” shows all unfinished operations.")) }
    })
}

/// The number of unfinished runs that a page lists. Each has two links with a key.
const UNFINISHED_MAX: usize = 5;

fn unfinished_notice(bucket: &str, UnfinishedRun { to, from, prefix, key, table, undo }: &UnfinishedRun) -> Html {
    let table = table.as_ref().map(|levels| catalog_client::Name(levels.clone()).to_string());
    let key = key.as_deref().unwrap_or_default();
    let restore = |to: &str| match &table {
        Some(name) => url("table-restore", &[("bucket", bucket), ("name", name), ("snapshot", to)]),
        None => url("changes", &[("bucket", bucket), ("snapshot", to), ("prefix", prefix), ("key", key)]),
    };
    let merge =
        |from: &str| url("merge", &[("bucket", bucket), ("from", from), ("prefix", prefix), ("unfinished", "true")]);
    let part = [table.as_deref().unwrap_or_default(), key, prefix].into_iter().find(|part| !part.is_empty());
    html! {
        p.notice.fair {
            @match (to, from) {
                (Some(to), _) => { "A restore to " (super::time::in_words(to)) }
                (_, Some(from)) => { "A merge from " (short(from, 120)) }
                _ => "A restore or merge from a deleted source",
            }
            @if let Some(part) = part { ", limited to “" (short(part, 200)) "”," }
            " is in progress or was interrupted. "
            @if let Some(again) = to.as_deref().map(restore).or(from.as_deref().filter(|_| key.is_empty()).map(merge)) { a href=(again) { "Continue it" } " · " }
            a href=(restore(undo)) { "Undo it" }
            ". To continue, select the same options again. An undo also reverts later changes"
            @if table.is_some() { ". If the table was purged, continue first" }
            "."
        }
    }
}
