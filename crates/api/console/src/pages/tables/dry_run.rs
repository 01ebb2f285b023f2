//! The dry run of table maintenance, summed up by table.

use std::time::Duration;

use catalog_client::Name;
use catalog_client::Route;
use maud::{Html, html};
use s3_client::{count, number, size};
use s3_wire::table_maintenance::{Failure, TablePlan};

use super::fetch;
use crate::failure::Result;
use crate::page_request::PageRequest;
use crate::view::hint;
use crate::view::table::Column::{self, Number, Text};
use crate::view::table::{ROWS_SIZE_MAX, fitting, labelled_pager, table};
use crate::view::text::short;

/// No further page of the plan is requested after this time, or with this number of tables.
const TIME_MAX: Duration = Duration::from_secs(5);
const TABLES_MAX: usize = 25;
/// The number of files that are named for each table.
const EXAMPLES_MAX: usize = 3;
const COLUMNS: [Column; 4] = [Text("Table"), Number("Snapshots"), Number("Files"), Number("Size")];

/// The result of a dry run for one table.
#[derive(Default)]
struct Removal {
    table: Name,
    snapshots: u64,
    references: Vec<String>,
    files: u64,
    bytes: u64,
    examples: Vec<String>,
}

pub(super) async fn plan(request: &PageRequest) -> Result<Html> {
    let clock = &request.console.env.clock;
    let (start, mut removals, mut failed) = (clock.monotonic(), Vec::new(), Vec::new());
    let mut next = Some(request.parameter("after").to_owned());
    while removals.len() + failed.len() < TABLES_MAX
        && clock.monotonic() - start < TIME_MAX
        && let Some(token) = &next
    {
        let page = fetch(request, Route::plan(token, None)).await?;
        page.tables.into_iter().for_each(|table| add(&mut removals, table));
        failed.extend(page.failures);
        next = page.next_page_token;
    }
    let rows = fitting(removals.iter().map(row), ROWS_SIZE_MAX);
    let omitted = (removals.len() - rows.len()) as u64;
    let sum = |part: fn(&Removal) -> u64| removals.iter().map(part).sum::<u64>();
    Ok(html! {
        p {
            @if next.is_none() && request.parameter("after").is_empty() { "A run" }
            @else { "In this part of the catalog, a run" }
            " would expire " (count(sum(|it| it.snapshots), "Iceberg snapshot")) " and delete "
            (count(sum(|it| it.files), "file")) " (" (size(sum(|it| it.bytes))) "). Nothing has changed."
        }
        @if !rows.is_empty() {
            (table(&COLUMNS, &rows, ""))
            p.hint {
                @if 0 < omitted { "Not listed: " (count(omitted, "table")) ". " }
                "“stonecrop table maintain” with --dry-run lists every file."
            }
        }
        (failures(&failed, failed.len() as u64))
        (labelled_pager(request, next.as_deref(), "Continue"))
    })
}

/// The files of a table can span several pages.
fn add(removals: &mut Vec<Removal>, plan: TablePlan) {
    let earlier = removals.pop_if(|last| last.table.0 == plan.table);
    let mut removal = earlier.unwrap_or_else(|| Removal { table: Name(plan.table), ..Removal::default() });
    removal.snapshots += plan.snapshots.len() as u64;
    removal.references.extend(plan.references);
    removal.files += plan.files.len() as u64;
    removal.bytes += plan.files.iter().map(|file| file.size).sum::<u64>();
    let room = EXAMPLES_MAX - removal.examples.len();
    removal.examples.extend(plan.files.into_iter().take(room).map(|file| file.key));
    removals.push(removal);
}

fn row(Removal { table, snapshots, references, files, bytes, examples }: &Removal) -> Html {
    html! {
        td {
            (short(&table.to_string(), 200))
            @if !references.is_empty() { small { "Expiring branches and tags: " (short(&references.join(", "), 200)) } }
            @for key in examples { small.extra { (short(key, 120)) } }
            @if (examples.len() as u64) < *files { small.extra { "…" } }
        }
        td.number { (number(*snapshots)) } td.number { (number(*files)) } td.number { (size(*bytes)) }
    }
}

/// Renders the first of the `total` failures of a run or a dry run.
pub(super) fn failures(first: &[Failure], total: u64) -> Html {
    let notice = |Failure { table, error }: &Failure| {
        html! { p.notice.bad { strong { (short(&Name(table.clone()).to_string(), 200)) } ": " (short(error, 400)) } }
    };
    let shown = fitting(first.iter().map(notice), ROWS_SIZE_MAX / 8);
    let omitted = total.saturating_sub(shown.len() as u64);
    html! {
        @for notice in shown { (notice) }
        @if 0 < omitted { (hint(&format!("Not listed: {}.", count(omitted, "failure")))) }
    }
}
