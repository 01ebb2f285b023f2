//! Previews and runs the merge of the bucket `from` into the page's bucket.
//!
//! As in `stonecrop merge`, a dry run of all pages comes first. A conflict or a failed check then changes nothing.

use std::time::Duration;

use axum::response::Response;
use http::{Method, StatusCode};
use maud::{Markup, html};
use s3_client::{count, size};
use s3_wire::snapshots::{Change, ChangeKind, Outcome, Side};

use super::change_pages::ChangePages;
use crate::api::Call;
use crate::failure::{Failure, Result};
use crate::page_request::PageRequest;
use crate::view::table::{Column, ROWS_SIZE_MAX, fitting, pager, table};
use crate::view::text::{cut, date, short};
use crate::view::{Tone, card, form, hint, url};

const PREVIEW_TIME_MAX: Duration = Duration::from_secs(2);
/// The time limit of the dry run, and that of the merge itself.
const RUN_TIME_MAX: Duration = Duration::from_secs(25);
const ROWS_MAX: usize = 100;
const COLUMNS: [Column; 4] =
    [Column::Text("Key"), Column::Text("Result"), Column::Number("Source"), Column::Number("Target")];

/// Starts a merge request. Its options come from the page's address, so they are those of the preview.
fn call(request: &PageRequest) -> Result<Call<'_>> {
    let options = ["from", "conflicts", "prefix"].map(|name| (name, request.parameter(name)));
    let call = request.bucket(Method::POST, "stonecrop-merge")?.with(&options);
    Ok(if request.parameter("unreadable") == "true" { call.flag("allow-unreadable") } else { call })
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
                button { "Update preview" }
            }
        }
        (card("Preview", preview))
    }))
}

async fn preview(request: &PageRequest) -> Result<Markup> {
    let (mut pages, mut listed) = (ChangePages::starting_after(request.parameter("after")), Vec::new());
    let lists_all = request.parameter("only-conflicts") != "true";
    let keep = |change: Change| {
        if listed.len() <= ROWS_MAX && (lists_all || change.outcome != Some(Outcome::Applied)) {
            listed.push(change);
        }
    };
    pages.run(request, PREVIEW_TIME_MAX, || Ok(call(request)?.flag("dry-run")), keep).await?;
    let rows = fitting(listed.iter().take(ROWS_MAX).map(|change| row(request, change)), ROWS_SIZE_MAX * 3 / 4);
    let last = if rows.len() < listed.len() { &listed[rows.len() - 1].key } else { &pages.after };
    let (tally, is_first) = (pages.tally, request.parameter("after").is_empty());
    let is_empty = is_first && pages.has_ended && tally.changed() + tally.kept + tally.conflicts == 0;
    Ok(html! {
        @if pages.warning.is_some() { p.notice.fair { (short(&pages.warning_text(), 1000)) } }
        @if 0 < tally.conflicts { p.notice.bad { (conflict_text(&pages)) } }
        @if !is_empty {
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
        (pager(request, Some(last)))
    })
}

fn summary(pages: &ChangePages) -> String {
    format!("{}, {} kept", pages.counts(), s3_client::number(pages.tally.kept))
}

fn conflict_text(pages: &ChangePages) -> String {
    format!(
        "Both buckets have changed {}{} in different ways. Choose which side wins a conflict, and update the preview.",
        if pages.has_ended { "" } else { "at least " },
        count(pages.tally.conflicts, "key")
    )
}

fn row(request: &PageRequest, change: &Change) -> Markup {
    let (tone, word) = match (change.outcome, change.change) {
        (Some(Outcome::Conflict), _) => (Tone::Bad, "Conflict"),
        (Some(Outcome::Kept | Outcome::Skipped), _) => (Tone::Plain, "Keep"),
        (_, ChangeKind::Added) => (Tone::Good, "Add"),
        (_, ChangeKind::Replaced) => (Tone::Fair, "Replace"),
        (_, ChangeKind::Deleted) => (Tone::Fair, "Delete"),
    };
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

pub(crate) async fn run(request: &PageRequest) -> Result<Response> {
    let (target, source) = (request.required("bucket")?, request.required("from")?);
    let what = match request.parameter("prefix") {
        "" => format!("{source} into {target}"),
        prefix => format!("the prefix “{prefix}” of {source} into {target}"),
    };
    let trial = check(request).await?;
    let winner = match request.parameter("conflicts") {
        "source" => format!(" In a conflict, {source} wins."),
        "target" => format!(" In a conflict, {target} wins."),
        "newest" => " In a conflict, the newer object wins, and an object wins over a deletion.".to_owned(),
        _ => String::new(),
    };
    request.confirm(format!("Merge {what}, with {}?{winner}{}", summary(&trial), trial.warning_text()))?;
    let pages = ChangePages::apply(request, "merge", RUN_TIME_MAX, || call(request)).await?;
    let notice = format!("Merged {what}: {}.{}", summary(&pages), pages.undo_text());
    request.done_at(&url("time", &[("bucket", target)]), notice)
}

/// Dry-runs all pages. The server checks them against policies, the quota, encryption keys and shards.
async fn check(request: &PageRequest) -> Result<ChangePages> {
    let mut trial = ChangePages::default();
    trial.run(request, RUN_TIME_MAX, || Ok(call(request)?.flag("dry-run")), drop).await?;
    let reason = match trial.tally.conflicts {
        0 if trial.has_ended => return Ok(trial),
        0 => "There are too many changes to check here. Merge one prefix at a time, or use “stonecrop merge”.".into(),
        _ => conflict_text(&trial),
    };
    Err(Failure::new(StatusCode::CONFLICT, format!("Nothing was merged. {reason}")))
}
