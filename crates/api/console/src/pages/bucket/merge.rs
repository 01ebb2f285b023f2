//! Previews and runs the merge of the bucket `from` into the page's bucket.
//!
//! As in `stonecrop merge`, a dry run of all pages comes first. A conflict or a failed check then changes nothing.

use std::time::Duration;

use axum::response::Response;
use catalog_client::Name;
use http::StatusCode;
use maud::{Html, html};
use s3_client::{Operation, Totals, count, number, size};
use s3_wire::extension::snapshots::{Merge, Selection, Winner};
use s3_wire::snapshots::{CatalogEntry, Change, ChangeKind, Outcome, Side};

use super::run::{self, Job, undo_text, warning_text};
use crate::failure::{Failure, Result};
use crate::page_request::PageRequest;
use crate::view::table::{Column, ROWS_SIZE_MAX, fitting, pager, table};
use crate::view::text::{cut, date, short};
use crate::view::{Tone, card, form, hint, url};

const PREVIEW_TIME_MAX: Duration = Duration::from_secs(2);
/// The time limit for counting the changes for the confirmation prompt. The job then checks all of them.
const QUESTION_TIME_MAX: Duration = Duration::from_secs(10);
const ROWS_MAX: usize = 100;
const COLUMNS: [Column; 4] =
    [Column::Text("Key"), Column::Text("Result"), Column::Number("Source"), Column::Number("Target")];

/// Returns the merge of the keys after `after`. Its options come from the page's address, as those of the preview do.
fn operation(request: &PageRequest, after: &str) -> Result<Operation> {
    let winner =
        |name: String| Winner::named(&name).ok_or_else(|| Failure::invalid("There is no such rule for conflicts."));
    let mut keys = Selection::below(request.parameter("prefix"));
    keys.continue_after(Some(after.to_owned()).filter(|key| !key.is_empty()));
    let (from, conflicts) = (request.required("from")?.to_owned(), request.given("conflicts").map(winner).transpose()?);
    Ok(Operation::Merge(Merge { from, conflicts, keys, step: run::options(request) }))
}

pub(crate) async fn show(request: &PageRequest) -> Result<Response> {
    let (target, source) = (request.required("bucket")?, request.required("from")?);
    let preview = match preview(request).await {
        // Other options may pass the checks, so the form stays on the page.
        Err(failure) if !failure.is_logged_out() => {
            html! { p.notice.bad { "This merge is not possible. " (short(&failure.message, 1000)) } }
        }
        preview => preview?,
    };
    let [source_wins, target_wins] = [source, target].map(|name| format!("{} wins", cut(name, 120)));
    let winners = [("", "Stop"), ("source", &source_wins), ("target", &target_wins), ("newest", "The newer one wins")];
    let switch = |label, name| form::checkbox(label, name, request.parameter(name) == "true");
    Ok(super::page(request).render(html! {
        section.card {
            .split {
                h2 { "Merge " (short(source, 120)) " (source) into " (short(target, 120)) " (target)" }
                a href=(url("merge", &[("bucket", source), ("from", target)])) { "Reverse the direction" }
            }
            form {
                (form::hidden(&[("bucket", target), ("from", source)]))
                .row {
                    (form::select("In a conflict", "conflicts", request.parameter("conflicts"), &winners))
                    (form::input("Key prefix", "prefix", request.parameter("prefix")))
                }
                (switch("List only conflicts", "only-conflicts"))
                (switch("Also merge objects that lack their encryption key or too many shards", "unreadable"))
                (run::unencrypted_checkbox(request))
                button { "Update preview" }
            }
        }
        (card("Preview", preview))
    }))
}

/// The parameter `after` is a dot and a key, or the number of listed catalog entries. These precede all keys.
async fn preview(request: &PageRequest) -> Result<Html> {
    let position = request.parameter("after");
    let (key, offset) = (position.strip_prefix('.').unwrap_or_default(), position.parse::<usize>().unwrap_or(0));
    let (mut listed, mut earlier) = (Vec::new(), 0..offset);
    let lists_all = request.parameter("only-conflicts") != "true";
    let keep = |change: Change| {
        let is_wanted = lists_all || change.outcome != Some(Outcome::Applied);
        if is_wanted && earlier.next().is_none() && listed.len() <= ROWS_MAX {
            listed.push(change);
        }
    };
    let pages = run::preview(request, &operation(request, key)?, PREVIEW_TIME_MAX, keep).await?;
    let rows = fitting(listed.iter().take(ROWS_MAX).map(|change| row(request, change)), ROWS_SIZE_MAX * 3 / 4);
    let next = match listed[..rows.len()].last().filter(|_| rows.len() < listed.len()) {
        Some(last) if last.entry.is_some() => Some((offset + rows.len()).to_string()),
        Some(last) => Some(format!(".{}", last.key)),
        None => (!pages.after.is_empty()).then(|| format!(".{}", pages.after)),
    };
    let (tally, is_first) = (pages.keys, key.is_empty());
    let is_empty = is_first && pages.has_ended && tally.changed() + tally.kept + tally.conflicts == 0;
    Ok(html! {
        @if pages.warning.is_some() { p.notice.fair { (short(&warning_text(&pages), 1000)) } }
        @if 0 < tally.conflicts { p.notice.bad { (conflict_text(&pages)) } }
        @if !pages.has_ended && pages.after.is_empty() {
            p.notice.fair {
                "The tables differ in at least " (count(pages.table_files, "file")) ", too many for this preview. "
                "Enter a prefix, or use “stonecrop merge --dry-run”."
            }
        }
        // A merge without further changes still finishes an interrupted one.
        @if !is_empty || request.query.has("unfinished") {
            .split {
                div {
                    p { @if is_first { "In total: " } @else { "From this page on: " } (summary(&pages)) "." }
                    (hint("A merge can be undone for 7 days."))
                }
                @if tally.conflicts == 0 && request.may_submit("merge") {
                    (form::post(request, form::primary("merge", "Merge")))
                }
            }
        }
        (table(&COLUMNS, &rows, if is_empty { "There is nothing to merge." } else { "No keys to list on this page." }))
        (pager(request, next.as_deref()))
    })
}

fn summary(pages: &Totals) -> String {
    let mut text = format!("{}{}, {} kept", pages.bound(), pages.keys.text(), number(pages.keys.kept));
    if 0 < pages.entries.changed() {
        let (changes, files) = (count(pages.entries.changed(), "change"), count(pages.table_files, "file"));
        text += &format!(" (including {changes} of tables, views or namespaces, with {files})");
    }
    text
}

fn conflict_text(pages: &Totals) -> String {
    let (noun, remark) = match pages.entries.conflicts {
        0 => ("key", ""),
        _ => ("item", " A table is taken whole from the winner. Its rows are not combined."),
    };
    format!(
        "Both buckets have changed {}{} in different ways. Choose which side wins a conflict, and update the \
         preview.{remark}",
        pages.bound(),
        count(pages.keys.conflicts, noun)
    )
}

fn row(request: &PageRequest, change: &Change) -> Html {
    let (tone, word) = match (change.outcome, change.change) {
        (Some(Outcome::Conflict), _) => (Tone::Bad, "Conflict"),
        (Some(Outcome::Kept | Outcome::Skipped), _) => (Tone::Plain, "Keep"),
        (_, ChangeKind::Added) => (Tone::Good, "Add"),
        (_, ChangeKind::Replaced) => (Tone::Fair, "Replace"),
        (_, ChangeKind::Deleted) => (Tone::Fair, "Delete"),
    };
    if let Some(entry) = &change.entry {
        return entry_row(request, change, entry, tone.badge(word));
    }
    let side = |bucket: &str, side: &Option<Side>| {
        let address = url("object", &[("bucket", request.parameter(bucket)), ("key", &change.key)]);
        html! {
            td.number {
                @if let Some(side) = side {
                    a href=(address) { (size(side.size)) } small.extra { (date(&side.modified)) }
                } @else { "–" }
            }
        }
    };
    html! {
        td { (short(&change.key, 200)) } td { (tone.badge(word)) }
        (side("from", &change.after)) (side("bucket", &change.before))
    }
}

/// The key and the size of an entry's record mean nothing to users.
fn entry_row(request: &PageRequest, change: &Change, entry: &CatalogEntry, result: Html) -> Html {
    let name = Name(entry.name.clone()).to_string();
    let (page, parameter) = if entry.kind == "namespace" { ("tables", "namespace") } else { (&*entry.kind, "name") };
    html! {
        td { (short(&name, 200)) " " (Tone::Plain.badge(&entry.kind)) } td { (result) }
        @for (bucket, side) in [("from", &change.after), ("bucket", &change.before)] {
            @let address = url(page, &[("bucket", request.parameter(bucket)), (parameter, &name)]);
            td.number {
                @if let Some(side) = side {
                    @if request.may_open(page) { a href=(address) { "Open" } } @else { "Exists" }
                    small.extra { (date(&side.modified)) }
                } @else { "–" }
            }
        }
    }
}

pub(crate) async fn run(request: &PageRequest) -> Result<Response> {
    let (target, source) = (request.required("bucket")?, request.required("from")?);
    let what = match request.parameter("prefix") {
        "" => format!("{source} into {target}"),
        prefix => format!("the prefix “{prefix}” of {source} into {target}"),
    };
    let operation = operation(request, "")?;
    let winner = match request.parameter("conflicts") {
        "source" => format!(" In a conflict, {source} wins."),
        "target" => format!(" In a conflict, {target} wins."),
        "newest" => " In a conflict, the newer object wins, and an object wins over a deletion.".to_owned(),
        _ => String::new(),
    };
    if !request.form.has("confirmed") {
        let trial = run::preview(request, &operation, QUESTION_TIME_MAX, drop).await?;
        check(&trial)?;
        request.confirm(format!("Merge {what}, with {}?{winner}{}", summary(&trial), warning_text(&trial)))?;
    }
    let (subject, page, merge) = (what.clone(), url("time", &[("bucket", target)]), operation.clone());
    let report =
        move |done: &Totals, _: &[_]| (page, format!("Merged {what}: {}.{}", summary(done), undo_text(&merge, done)));
    Job { operation, subject, check, report }.start(request).await
}

fn check(trial: &Totals) -> Result<()> {
    match trial.keys.conflicts {
        0 => Ok(()),
        _ => Err(Failure::new(StatusCode::CONFLICT, format!("Nothing was merged. {}", conflict_text(trial)))),
    }
}
