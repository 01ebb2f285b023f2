//! Previews and runs the restore of one table or view from a bucket snapshot.

use std::time::Duration;

use axum::response::Response;
use catalog_client::{Description, Name, Snapshot};
use http::StatusCode;
use maud::{Html, html};
use s3_client::{Operation, Totals, count, number};
use s3_wire::extension::snapshots::{Restore, TableName};
use s3_wire::snapshots::{Change, ChangeKind};

use super::{crumbs, load, or_dash, parse, render, time_or_dash};
use crate::failure::{Failure, Result};
use crate::page_request::PageRequest;
use crate::pages::bucket::run::{self, Job, undo_text, warning_text};
use crate::pages::bucket::{AT, time};
use crate::view::table::{Column, table};
use crate::view::text::{cut, short};
use crate::view::{card, form, hint, url};

const PREVIEW_TIME_MAX: Duration = Duration::from_secs(5);
/// Maximum number of bucket snapshots that are offered.
const SNAPSHOTS_MAX: usize = 100;

/// The result of a dry run.
struct Trial {
    pages: Totals,
    /// The tables, views and namespaces that change.
    changes: Vec<Change>,
}

fn kind(request: &PageRequest) -> &'static str {
    if request.parameter("kind") == "view" { "view" } else { "table" }
}

fn operation(request: &PageRequest, name: &Name) -> Result<Operation> {
    let (to, table) = (request.required("snapshot")?.to_owned(), Some(TableName(name.joined())));
    Ok(Operation::Restore(Restore { to, table, step: run::options(request), ..Restore::default() }))
}

pub(super) async fn show(request: &PageRequest) -> Result<Response> {
    let (name, chosen) = (parse(request.required("name")?)?, request.parameter("snapshot"));
    let all = time::snapshots(request).await?.snapshots;
    let labels = Vec::from_iter(all.iter().take(SNAPSHOTS_MAX).map(time::label));
    let options = Vec::from_iter(all.iter().zip(&labels).map(|(it, label)| (it.name.as_str(), label.as_str())));
    let preview = if chosen.is_empty() { Ok(html! {}) } else { preview(request, &name).await };
    let (namespace, last) = name.split().unwrap_or_default();
    render(request, preview, |preview| {
        html! {
            div { (crumbs(request, &namespace.0)) h2.title { "Restore " (short(last, 200)) } }
            @if all.is_empty() { p.empty { "A restore needs a snapshot of the bucket, and this bucket has none." } }
            @else {
                section.card { form.row {
                    (form::hidden(&["bucket", "name"].map(|name| (name, request.parameter(name)))))
                    (form::hidden(&[("kind", kind(request))]))
                    (form::select("Bucket snapshot", "snapshot", chosen, &options))
                    (run::unencrypted_checkbox(request))
                    button { "Preview" }
                } }
            }
            (preview)
        }
    })
}

async fn preview(request: &PageRequest, name: &Name) -> Result<Html> {
    let (trial, bucket) = (Trial::run(request, name).await?, request.parameter("bucket"));
    let now = load(request, bucket, kind(request), name).await;
    let then = load(request, &format!("{bucket}{AT}{}", request.parameter("snapshot")), kind(request), name).await;
    let content = html! {
        (comparison(kind(request), [&now, &then]))
        @if let Err(nothing) = check(&trial.pages) { p { (short(&nothing.message, 2000)) } }
        @else {
            .split {
                div {
                    p { (short(&trial.effect(), 2000)) }
                    (hint("The current state is kept for 7 days. Restart writers and streaming readers afterwards."))
                }
                (form::post(request, form::primary("restore", "Restore")))
            }
        }
    };
    Ok(card("Preview", content))
}

fn comparison(kind: &str, sides: [&Result<Description>; 2]) -> Html {
    let state = |side: &Result<Description>| match side {
        Ok(_) => "Exists",
        Err(failure) if failure.status == StatusCode::NOT_FOUND => "Does not exist",
        Err(_) => "Cannot be loaded",
    };
    let row = |label: &str, cell: fn(&Description) -> Html| {
        html! { td.word { (label) } @for side in sides { td { (side.as_ref().map_or_else(|_| or_dash(""), cell)) } } }
    };
    let mut rows = vec![
        html! { td { "State" } @for side in sides { td { (state(side)) } } },
        row("Updated", |it| time_or_dash(it.updated)),
        row("Columns", |it| or_dash(&number(it.columns.len() as u64))),
    ];
    if kind == "table" {
        rows.push(row("Rows", |it| or_dash(&it.totals().records)));
        rows.push(row("Size", |it| or_dash(&it.totals().size)));
        rows.push(row("Snapshot", |it| or_dash(&it.current.as_ref().map(Snapshot::id).unwrap_or_default())));
    } else {
        rows.push(row("Version", |it| or_dash(&it.version)));
    }
    html! {
        (table(&[Column::Text("Item"), Column::Text("Now"), Column::Text("After the restore")], &rows, ""))
        @if matches!(sides, [Ok(now), Ok(then)] if now.uuid != then.uuid) {
            p.notice.fair { "The name now belongs to a different " (kind) ", which the restore replaces." }
        }
    }
}

pub(super) async fn run(request: &PageRequest) -> Result<Response> {
    let (bucket, name) = (request.required("bucket")?, parse(request.required("name")?)?);
    let what = format!("{} to {}", cut(&name.to_string(), 200), time::in_words(request.required("snapshot")?));
    if !request.form.has("confirmed") {
        let trial = Trial::run(request, &name).await?;
        check(&trial.pages)?;
        request.confirm(format!("Restore {what}? {}", trial.effect()))?;
    }
    let operation = operation(request, &name)?;
    let pages = ["table", "view"].into_iter().filter(|kind| request.may_open(kind));
    let pages = Vec::from_iter(pages.map(|kind| (kind, url(kind, &[("bucket", bucket), ("name", &name.to_string())]))));
    let (subject, here, restore) = (what.clone(), request.here(), operation.clone());
    let report = move |done: &Totals, changes: &[Change]| {
        // The name may now have another kind of entry, or none.
        let remaining = changes.iter().filter(|it| it.change != ChangeKind::Deleted).filter_map(|it| it.entry.as_ref());
        let page =
            pages.into_iter().find(|(kind, _)| remaining.clone().any(|it| it.name == name.0 && it.kind == *kind));
        (
            page.map_or(here, |(_, page)| page),
            format!("Restored {what}.{}{}", undo_text(&restore, done), warning_text(done)),
        )
    };
    Job { operation, subject, check, report }.start(request).await
}

fn check(trial: &Totals) -> Result<()> {
    if trial.has_ended && !trial.has_changes() && trial.left() == 0 {
        return Err(Failure::new(StatusCode::CONFLICT, format!("There is nothing to restore.{}", warning_text(trial))));
    }
    Ok(())
}

impl Trial {
    async fn run(request: &PageRequest, name: &Name) -> Result<Self> {
        let mut changes = Vec::new();
        let pages = run::preview(request, &operation(request, name)?, PREVIEW_TIME_MAX, |it| changes.push(it)).await?;
        Ok(Self { pages, changes })
    }

    fn effect(&self) -> String {
        let step = |change: &Change| {
            let verb = match change.change {
                ChangeKind::Added => "recreates",
                ChangeKind::Replaced => "reverts",
                ChangeKind::Deleted => "drops",
            };
            let entry = change.entry.as_ref()?;
            Some(format!("{verb} the {} {}", entry.kind, cut(&Name(entry.name.clone()).to_string(), 120)))
        };
        let mut steps = Vec::from_iter(self.changes.iter().filter_map(step));
        if 0 < self.pages.table_files || steps.is_empty() {
            steps.push(format!("brings back {}{}", self.pages.bound(), count(self.pages.table_files, "file")));
        }
        format!("The restore {}.{}", steps.join(" and "), warning_text(&self.pages))
    }
}
