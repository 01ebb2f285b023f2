//! `table maintain`: the settings, runs and dry runs of a bucket's table maintenance.

use std::time::Duration;

use catalog_client::Route;
use env::UnixMillis;
use s3_client::{count, printable, size};
use s3_wire::table_maintenance::{Failure, Run, RunRequest, SettingsChange, Status, TablePlan};
use serde_json::{Value, json};

use super::{Name, fetch, typed};
use crate::arguments::{MaintainAction, MaintainArguments};
use crate::services::place::Remote;
use crate::terminal::quantity::span;
use crate::terminal::text::format_time;
use crate::{Error, Result, Shell};

const POLL_INTERVAL_MIN: Duration = Duration::from_millis(50);
const POLL_INTERVAL_MAX: Duration = Duration::from_secs(2);

pub(crate) async fn maintain(shell: &Shell, arguments: &MaintainArguments) -> Result<()> {
    use MaintainAction as Action;
    let bucket = &shell.snapshots().bucket_named(&arguments.bucket)?;
    let orphan_age_seconds = arguments.orphan_age.map(|age| age.as_secs());
    let interval_seconds = arguments.interval.map(|interval| interval.as_secs());
    let action = arguments.action.unwrap_or(if arguments.dry_run { Action::Run } else { Action::Status });
    let confirm = |when: &str| {
        let question = format!("Permanently delete expired snapshots and orphan files in {} {when}?", bucket.shown());
        shell.asking(arguments.yes).consent.confirm(&question)
    };
    let status = match action {
        Action::Run | Action::Status if interval_seconds.is_some() => {
            return Err(Error::Usage("--interval applies only to `on` and `off`"));
        }
        Action::Run if arguments.dry_run => return dry_run(shell, bucket, orphan_age_seconds).await,
        Action::Run => {
            confirm("now")?;
            return run(shell, bucket, RunRequest { orphan_age_seconds }).await;
        }
        _ if arguments.dry_run => return Err(Error::Usage("--dry-run applies only to `run`")),
        Action::Status if orphan_age_seconds.is_some() => {
            return Err(Error::Usage("--orphan-age needs `on`, `off`, `run` or --dry-run"));
        }
        Action::Status => fetch(bucket, &Route::maintenance()).await?,
        Action::On | Action::Off => {
            if action == Action::On {
                confirm("on a schedule")?;
            }
            let change = SettingsChange { enabled: Some(action == Action::On), orphan_age_seconds, interval_seconds };
            submit(shell, bucket, Route::configure(&change)).await?
        }
    };
    shell.output.report(&event("maintenance", json!(status)), || status_text(&status))
}

/// Posts a request, and prints the warning in its response.
async fn submit(shell: &Shell, bucket: &Remote, route: Route<Value>) -> Result<Status> {
    let response = fetch(bucket, &route).await?;
    if let Some(warning) = response["warning"].as_str() {
        shell.output.notice(&printable(warning));
    }
    typed(bucket, response)
}

/// Requests a run, and waits for its result.
async fn run(shell: &Shell, bucket: &Remote, request: RunRequest) -> Result<()> {
    let mut status = submit(shell, bucket, Route::run(&request)).await?;
    let (job, mut interval) = (status.queued, POLL_INTERVAL_MIN);
    while job.is_some() && (status.queued == job || status.running == job) {
        shell.env.clock.sleep(interval).await;
        interval = POLL_INTERVAL_MAX.min(interval + interval / 4);
        status = fetch(bucket, &Route::maintenance()).await?;
    }
    let cancelled = || Error::Refused { place: bucket.shown(), message: "the run was cancelled".to_owned() };
    let (run, job) = status.last_run.zip(job).filter(|(run, job)| job.number <= run.number).ok_or_else(cancelled)?;
    if job.number < run.number {
        shell.output.notice("This is the result of a later run. The requested run has finished or was cancelled.");
    }
    shell.output.report(&event("run", json!(run)), || run_text(&run))?;
    report_failures(shell, bucket, &run.failures);
    Ok(())
}

async fn dry_run(shell: &Shell, bucket: &Remote, orphan_age_seconds: Option<u64>) -> Result<()> {
    let (mut next, mut snapshots, mut files, mut bytes) = (Some(String::new()), 0, 0, 0);
    while let Some(token) = next {
        let page = fetch(bucket, &Route::plan(&token, orphan_age_seconds)).await?;
        for table in &page.tables {
            report_plan(shell, table)?;
            snapshots += table.snapshots.len() as u64;
            files += table.files.len() as u64;
            bytes += table.files.iter().map(|file| file.size).sum::<u64>();
        }
        report_failures(shell, bucket, &page.failures);
        next = page.next_page_token;
    }
    shell.output.report(&event("total", json!({"snapshots": snapshots, "files": files, "bytes": bytes})), || {
        format!("would expire {} and delete {} ({})", count(snapshots, "snapshot"), count(files, "file"), size(bytes))
    })
}

fn report_plan(shell: &Shell, plan: &TablePlan) -> Result<()> {
    let table = Name(plan.table.clone()).to_string();
    let report = |kind: &str, mut members: Value, item: &str| {
        members["identifier"] = json!(table);
        shell.output.report(&event(kind, members), || format!("{kind:<9}  {}  {}", printable(&table), printable(item)))
    };
    plan.references.iter().try_for_each(|name| report("reference", json!({"name": name}), name))?;
    plan.snapshots.iter().try_for_each(|id| report("snapshot", json!({"snapshotId": id}), &id.to_string()))?;
    plan.files.iter().try_for_each(|file| report("file", json!(file), &file.key))
}

fn report_failures(shell: &Shell, bucket: &Remote, failures: &[Failure]) {
    for failure in failures {
        shell.fail(&Error::Refused { place: bucket.shown(), message: failure_text(failure) });
    }
}

fn status_text(Status { settings, queued, running, last_run }: &Status) -> String {
    let mut facts = vec![
        ("maintenance", if settings.enabled { "on" } else { "off" }.to_owned()),
        ("interval", span(settings.interval_seconds)),
        ("orphan age", span(settings.orphan_age_seconds)),
    ];
    for (label, job) in [("running", running), ("queued", queued)] {
        facts
            .extend(job.map(|job| (label, format!("run {}, orphan age {}", job.number, span(job.orphan_age_seconds)))));
    }
    if let Some(run) = last_run {
        let duration = span(run.finished_millis.saturating_sub(run.started_millis) / 1000);
        facts.push(("last run", format!("{}, took {duration}", format_time(UnixMillis(run.started_millis)))));
        facts.push(("result", run_text(run)));
        facts.extend(run.failures.iter().map(|failure| ("failed", failure_text(failure))));
    } else {
        facts.push(("last run", "never".to_owned()));
    }
    Vec::from_iter(facts.iter().map(|(label, value)| format!("{label:<11}  {value}"))).join("\n")
}

fn run_text(run: &Run) -> String {
    let (snapshots, files) = (count(run.expired_snapshots, "snapshot"), count(run.deleted_files, "file"));
    let (tables, bytes) = (count(run.tables, "table"), size(run.deleted_bytes));
    let mut text = format!("checked {tables}, expired {snapshots} and deleted {files} ({bytes})");
    let notes = [
        (run.expired_references, "reference", "expired"),
        (run.skipped_tables, "table", "skipped"),
        (run.failed_tables, "table", "failed"),
    ];
    for (number, noun, verb) in notes.into_iter().filter(|(number, ..)| 0 < *number) {
        text += &format!("; {} {verb}", count(number, noun));
    }
    text
}

fn failure_text(Failure { table, error }: &Failure) -> String {
    format!("{}: {}", printable(&Name(table.clone()).to_string()), printable(error))
}

fn event(kind: &str, mut members: Value) -> Value {
    (members["status"], members["type"]) = (json!("success"), json!(kind));
    members
}
