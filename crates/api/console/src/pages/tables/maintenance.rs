//! The maintenance of a bucket's tables: its settings and its runs.

use axum::response::Response;
use catalog_client::Route;
use maud::{Html, html};
use s3_client::{number, size};
use s3_wire::table_maintenance::{Run, RunRequest, Settings, SettingsChange, Status};
use serde_json::Value;

use super::{complaint, dry_run, fetch, render};
use crate::failure::Result;
use crate::page_request::PageRequest;
use crate::view::amount::Unit;
use crate::view::text::{span, time_tag};
use crate::view::{Tone, card, form, hint, pairs, url};

async fn status(request: &PageRequest) -> Result<Status> {
    fetch(request, Route::maintenance()).await
}

pub(super) async fn show(request: &PageRequest) -> Result<Response> {
    render(request, content(request).await, |content| html! { h2.title { "Table maintenance" } (content) })
}

async fn content(request: &PageRequest) -> Result<Html> {
    let (status, is_dry_run) = (status(request).await?, request.query.has("dry-run"));
    let plan = if is_dry_run { Some(dry_run::plan(request).await.or_else(complaint)?) } else { None };
    // A refresh would repeat the dry run.
    let is_live = status.running.or(status.queued).is_some() && !is_dry_run;
    let preview = url("table-maintenance", &[("bucket", request.parameter("bucket")), ("dry-run", "true")]);
    Ok(html! {
        (hint("Maintenance expires old Iceberg snapshots, and deletes the files in a table's folder that the table \
               does not reference (orphan files). It does not compact files."))
        @if let Some(plan) = plan { (card("Dry run", plan)) }
        .columns {
            (card("Schedule", schedule(request, status.settings)))
            section.card id="runs" data-live[is_live] {
                .split {
                    h2 { "Last run" }
                    @if request.may_submit("run") {
                        .tools { a.button href=(preview) { "Dry run" } (form::action(request, "run", "Run now", &[])) }
                    }
                }
                @if status.running.is_some() { p.notice.plain { "A run is in progress." } }
                @else if status.queued.is_some() { p.notice.plain { "A run is queued." } }
                @if let Some(run) = &status.last_run { (result(run)) } @else { (hint("No run has finished.")) }
            }
        }
    })
}

fn schedule(request: &PageRequest, Settings { enabled, orphan_age_seconds, interval_seconds }: Settings) -> Html {
    if !request.may_submit("save") {
        let (state, interval, age) =
            (if enabled { "On" } else { "Off" }, span(interval_seconds), span(orphan_age_seconds));
        return pairs(&[("State", state), ("Time between runs", &interval), ("Minimum age of orphan files", &age)], "");
    }
    let fields = html! {
        (form::checkbox("Run on a schedule", "enabled", enabled))
        (Unit::HOUR.field("Time between runs, in hours", "interval", Some(interval_seconds)))
        (Unit::HOUR.field("Minimum age of orphan files, in hours", "age", Some(orphan_age_seconds)))
        (hint("A write that takes longer than this age can fail. Saving without a schedule, or with a higher age, \
               cancels unfinished runs."))
        (form::button("save", "Save"))
    };
    form::post(request, fields)
}

fn result(run: &Run) -> Html {
    html! {
        dl {
            dt { "Finished" } dd { (time_tag(run.finished_millis)) }
            dt { "Tables and views" }
            dd {
                (number(run.tables))
                @for (count, tone, word) in
                    [(run.skipped_tables, Tone::Plain, "skipped"), (run.failed_tables, Tone::Bad, "failed")]
                {
                    @if 0 < count { " " (tone.badge(&format!("{} {word}", number(count)))) }
                }
            }
            dt { "Expired snapshots" } dd { (number(run.expired_snapshots)) }
            dt { "Expired branches and tags" } dd { (number(run.expired_references)) }
            dt { "Deleted files" } dd { (number(run.deleted_files)) " (" (size(run.deleted_bytes)) ")" }
        }
        (dry_run::failures(&run.failures, run.failed_tables))
    }
}

fn effect(orphan_age_seconds: u64) -> String {
    format!(
        "A run expires Iceberg snapshots as each table's properties specify, by default after 5 days. It deletes \
         orphan files that are older than {}.",
        span(orphan_age_seconds)
    )
}

pub(super) async fn save(request: &PageRequest) -> Result<Response> {
    let hours = |name| Unit::HOUR.read(request.required(name)?);
    let (enabled, age, interval) = (request.form.has("enabled"), hours("age")?, hours("interval")?);
    if enabled {
        request.confirm(format!("Run maintenance on a schedule, possibly at once? {}", effect(age)))?;
    }
    let change =
        SettingsChange { enabled: Some(enabled), orphan_age_seconds: Some(age), interval_seconds: Some(interval) };
    post(request, Route::configure(&change), "The maintenance settings were saved.").await
}

pub(super) async fn run(request: &PageRequest) -> Result<Response> {
    request.confirm(format!("Run maintenance now? {}", effect(status(request).await?.settings.orphan_age_seconds)))?;
    post(request, Route::run(&RunRequest::default()), "The run was requested.").await
}

async fn post(request: &PageRequest, route: Route<Value>, notice: &str) -> Result<Response> {
    let bucket = request.required("bucket")?;
    fetch(request, route).await?;
    request.done_at(&url("table-maintenance", &[("bucket", bucket)]), notice)
}
