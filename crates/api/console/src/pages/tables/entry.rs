//! The page of a table, and that of a view. The name of the page is the kind of its entry.

use std::pin::pin;
use std::time::Duration;

use axum::response::Response;
use catalog_client::{Description, Name};
use futures_util::future::{Either, select};
use iam::Action;
use maud::{Html, html};
use s3_client::{count, number, size};
use s3_wire::table_maintenance::FileCounts;

use super::{complaint, crumbs, fetch, load, or_dash, parse, render, route, sections, time_or_dash};
use crate::failure::{Failure, Result};
use crate::page_request::PageRequest;
use crate::pages::bucket::snapshot_of;
use crate::view::table::{ROWS_SIZE_MAX, html_size};
use crate::view::text::{cut, short};
use crate::view::{figure, hint, snippet, url};

/// The time limit for reading a table's manifests, unless the page has the parameter `wait`.
const COUNTING_TIME_MAX: Duration = Duration::from_secs(2);
/// Maximum size of the SQL on a page, in bytes.
const QUERIES_SIZE_MAX: usize = ROWS_SIZE_MAX * 3 / 4;

pub(super) async fn show(request: &PageRequest) -> Result<Response> {
    let (kind, name) = (request.page(), parse(request.required("name")?)?);
    let (namespace, last) = name.split().unwrap_or_default();
    let loaded = load(request, request.required("bucket")?, kind, &name).await;
    let tools = tools(request, loaded.as_ref().ok());
    let content = match loaded {
        Ok(entry) if sections::is_single(request) => Ok(sections::all(request, &entry)),
        Ok(entry) => {
            let top = if kind == "table" { figures(request, &name, &entry).await? } else { queries(&entry) };
            Ok(html! { (top) (facts(request, &entry)) (sections::all(request, &entry)) })
        }
        Err(failure) => {
            Err(Failure { message: format!("The {kind} cannot be loaded. {}", failure.message), ..failure })
        }
    };
    render(request, content, |content| {
        html! {
            .split { div { (crumbs(request, &namespace.0)) h2.title { (short(last, 200)) } } .tools { (tools) } }
            (content)
        }
    })
}

/// An entry that is dropped or damaged can still be restored.
fn tools(request: &PageRequest, entry: Option<&Description>) -> Html {
    let (bucket, kind) = (request.parameter("bucket"), request.page());
    let (live, snapshot) = snapshot_of(request).unwrap_or((bucket, ""));
    let restore = [("bucket", live), ("name", request.parameter("name")), ("kind", kind), ("snapshot", snapshot)];
    // In a fork or a snapshot, the location still names the original bucket.
    let folder = entry.and_then(|entry| entry.location.trim_end_matches('/').splitn(4, '/').nth(3));
    html! {
        @if let Some(folder) = folder.filter(|_| request.may(Action::ListBucket)) {
            a.button href=(url("objects", &[("bucket", bucket), ("prefix", &format!("{folder}/"))])) { "Browse files" }
        }
        @if request.may_open("table-restore") { a.button href=(url("table-restore", &restore)) { "Restore " (kind) } }
    }
}

/// Returns `None` after the time limit.
async fn count_files(request: &PageRequest, name: &Name) -> Result<Option<FileCounts>> {
    let counting = pin!(fetch(request, route("table", name)?.files()));
    match select(counting, request.console.env.clock.sleep(COUNTING_TIME_MAX)).await {
        Either::Left((counts, _)) => counts.map(Some),
        Either::Right((_, counting)) if request.query.has("wait") => counting.await.map(Some),
        Either::Right(_) => Ok(None),
    }
}

async fn figures(request: &PageRequest, name: &Name, table: &Description) -> Result<Html> {
    if table.current.is_none() {
        return Ok(html! { p.empty { "The table has no data." } });
    }
    let mut totals = table.totals();
    let (mut small, mut threshold) = (String::new(), html! {});
    let remark = match count_files(request, name).await {
        Ok(Some(counts)) => {
            (totals.data_files, totals.delete_files) = (number(counts.data_files), number(counts.delete_files));
            if totals.size.is_empty() {
                totals.size = counts.data_bytes.map(size).unwrap_or_default();
            }
            (small, threshold) =
                (number(counts.small_files), hint(&format!("Below {}", size(counts.small_below_bytes))));
            html! {}
        }
        Ok(None) => html! {
            p.hint { "Reading the manifests takes longer. " a href={ (request.here()) "&wait=true" } { "Count files" } }
        },
        Err(it) => complaint(Failure { message: format!("The files cannot be counted. {}", it.message), ..it })?,
    };
    let shown = |title, text: &str, below| figure(title, &cut(if text.is_empty() { "–" } else { text }, 30), below);
    let has_deletes = !matches!(totals.delete_files.as_str(), "" | "0");
    Ok(html! {
        section.card.figures aria-label="Totals" {
            (shown("Rows", &totals.records, html! { @if has_deletes { (hint("Includes deleted rows")) } }))
            (shown("Size", &totals.size, html! {}))
            (shown("Snapshots", &number(table.snapshot_count.unwrap_or(0)), html! {}))
            (shown("Data files", &totals.data_files, html! {}))
            (shown("Small files", &small, threshold))
            (shown("Delete files", &totals.delete_files, html! {}))
            (remark)
        }
    })
}

fn facts(request: &PageRequest, entry: &Description) -> Html {
    let kind = request.page();
    let home = entry.other_home(request.parameter("bucket")).filter(|_| kind == "table");
    let terms = |text: &str| short(if text.is_empty() { "None" } else { text }, 500);
    html! {
        section.card aria-label="Details" {
            dl {
                @if kind == "table" {
                    dt { "Partitioning" } dd { (terms(&entry.partitioning)) }
                    dt { "Sort order" } dd { (terms(&entry.sort_order)) }
                } @else {
                    dt { "Version" } dd { (or_dash(&entry.version)) }
                }
                dt { "Updated" } dd { (time_or_dash(entry.updated)) }
                dt { "Format version" } dd { (or_dash(&entry.format_version)) }
                dt { "UUID" } dd { (or_dash(&entry.uuid)) }
                dt { "Location" } dd { (short(&entry.location, 500)) }
                dt { "Metadata file" } dd { (short(&entry.metadata_location, 500)) }
            }
            @if let Some(home) = home {
                p.hint {
                    "The paths name the original bucket, " (short(home, 120)) ". They refer to this copy only with "
                    "credentials from the catalog."
                }
            }
        }
    }
}

/// A query is shown completely or not at all, because it can be copied.
fn queries(view: &Description) -> Html {
    let (mut room, mut shown) = (QUERIES_SIZE_MAX, Vec::new());
    for [dialect, sql] in view.queries.iter().filter(|[_, sql]| sql.len() <= QUERIES_SIZE_MAX) {
        let query = snippet(&format!("SQL ({})", cut(dialect, 60)), sql);
        let Some(rest) = room.checked_sub(html_size(&query)) else { break };
        room = rest;
        shown.push(query);
    }
    let omitted = (view.queries.len() - shown.len()) as u64;
    html! {
        @for query in shown { (query) }
        @if 0 < omitted {
            p.notice.fair {
                "The SQL of " (count(omitted, "dialect")) " is too long for this page. Use “stonecrop table show”."
            }
        }
    }
}
