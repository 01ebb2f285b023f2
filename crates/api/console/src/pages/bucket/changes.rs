//! The page of one snapshot: lists later changes and restores the snapshot. The query parameter `prefix` or `key`
//! limits the scope of both.

use axum::response::Response;
use http::Method;
use maud::{Markup, html};
use s3_client::{count, size};
use s3_wire::snapshots::{Change, ChangeKind, ChangePage, Outcome, Side, Snapshot};

use super::{AT, time};
use crate::failure::{Failure, Result};
use crate::page_request::PageRequest;
use crate::pages::missing;
use crate::view::table::{Column, ROWS_SIZE_MAX, fitting, pager, table};
use crate::view::text::{period_in_days, short};
use crate::view::{Tone, card, form, url};

/// Maximum number of later snapshots offered for comparison.
const OTHERS_MAX: usize = 50;
const COLUMNS: [Column; 4] =
    [Column::Text("Key"), Column::Text("Change"), Column::Number("Before"), Column::Number("After")];

fn scope(request: &PageRequest) -> [(&str, &str); 2] {
    ["prefix", "key"].map(|name| (name, request.parameter(name)))
}

fn scope_in_words(request: &PageRequest) -> String {
    match scope(request) {
        [(_, ""), (_, "")] => "the whole bucket".to_owned(),
        [(_, prefix), (_, "")] => format!("all objects with the prefix “{prefix}”"),
        [_, (_, key)] => format!("the object “{key}”"),
    }
}

/// Returns the bucket name under which the snapshot is addressed.
fn full_name(request: &PageRequest) -> Result<String> {
    Ok(format!("{}{AT}{}", request.required("bucket")?, request.required("snapshot")?))
}

pub(crate) async fn show(request: &PageRequest) -> Result<Response> {
    let (bucket, name) = (request.required("bucket")?, request.required("snapshot")?);
    let all = time::snapshots(request).await?.snapshots;
    let index = all.iter().position(|snapshot| snapshot.name == name).ok_or_else(|| missing("snapshot"))?;
    let sides = [all[index].bucket.as_str(), request.required("with").unwrap_or(bucket)];
    let limit = if request.parameter("key").is_empty() { "100" } else { "" };
    let call = request.api().bucket(Method::GET, sides[1]).flag("stonecrop-diff").with(&scope(request));
    let page: ChangePage =
        call.with(&[("from", sides[0]), ("after", request.parameter("after")), ("max-keys", limit)]).json().await?;
    let rows = fitting(page.changes.iter().map(|change| row(sides, change)), ROWS_SIZE_MAX * 3 / 4);
    let last =
        if rows.len() < page.changes.len() { Some(&page.changes[rows.len() - 1].key) } else { page.next.as_ref() };
    Ok(super::page(request).render(html! {
        section.card.split { div { h2 { "Snapshot " (name) } (time::dates(&all[index])) } .tools { (tools(request)) } }
        (card("Changes since the snapshot", html! {
            (chooser(request, &all[index.saturating_sub(OTHERS_MAX)..index]))
            (table(&COLUMNS, &rows, if last.is_some() { "No changes on this page." } else { "No changes." }))
            (pager(request, last.map(String::as_str)))
        }))
        section.card.split {
            p {
                "Restore " (short(&scope_in_words(request), 200)) " to this snapshot. "
                "The current state is kept for 7 days."
            }
            (form::post(request, form::primary("restore", "Restore")))
        }
    }))
}

fn chooser(request: &PageRequest, later: &[Snapshot]) -> Markup {
    let later = later.iter().map(|snapshot| (snapshot.bucket.as_str(), snapshot.name.as_str()));
    let options: Vec<_> = [("", "Now")].into_iter().chain(later).collect();
    html! {
        form.row {
            (form::hidden(&["bucket", "snapshot", "key"].map(|name| (name, request.parameter(name)))))
            (form::select("Compare with", "with", request.parameter("with"), &options))
            @if request.parameter("key").is_empty() {
                (form::input("Key prefix", "prefix", request.parameter("prefix")))
            }
            button { "Compare" }
        }
    }
}

fn row([before, after]: [&str; 2], change: &Change) -> Markup {
    let (tone, word, bucket) = match change.change {
        ChangeKind::Added => (Tone::Good, "Added", after),
        ChangeKind::Replaced => (Tone::Fair, "Changed", before),
        ChangeKind::Deleted => (Tone::Bad, "Deleted", before),
    };
    let side = |side: &Option<Side>| side.as_ref().map_or("–".to_owned(), |side| size(side.size));
    html! {
        td { a href=(url("object", &[("bucket", bucket), ("key", &change.key)])) { (short(&change.key, 200)) } }
        td { (tone.badge(word)) }
        td.number { (side(&change.before)) }
        td.number { (side(&change.after)) }
    }
}

fn tools(request: &PageRequest) -> Markup {
    let lock = form::number("Lock period in days", "period", "30");
    let expiry = form::number("Days until deletion (empty for no expiry)", "period", "");
    html! {
        (form::dialog(request, "fork", ["Fork", "Create"], form::required("Name of the writable copy", "name", "")))
        (form::dialog(request, "lock", ["Lock", "Save"], lock))
        (form::dialog(request, "expiry", ["Expiry", "Save"], expiry))
        (form::action(request, "delete", "Delete", &[]))
    }
}

pub(crate) async fn restore(request: &PageRequest) -> Result<Response> {
    let (name, what) = (request.required("snapshot")?, scope_in_words(request));
    request.confirm(format!("Restore {what} to the snapshot {name}? Objects added since then will be deleted."))?;
    check_restore(request, name).await?;
    let (undo, mut first_undo) = (format!("before-restore-{:.12}", request.console.random_token()), None);
    let (mut after, mut skipped, mut is_changed, mut is_lifecycle_disabled) = (Some(String::new()), 0, false, false);
    let mut warning = String::new();
    while let Some(marker) = after {
        let call = request.bucket(Method::POST, "stonecrop-restore")?.with(&scope(request));
        let page: ChangePage = call.with(&[("to", name), ("undo", &undo), ("after", &marker)]).json().await?;
        skipped += page.changes.iter().filter(|change| change.outcome != Some(Outcome::Applied)).count() as u64;
        is_changed |= page.atomic || !page.changes.is_empty();
        is_lifecycle_disabled |= page.lifecycle_disabled;
        warning.extend(page.warning.filter(|_| warning.is_empty()).map(|text| format!(" {text}")));
        (after, first_undo) = (page.next, page.undo);
    }
    let undo = first_undo.unwrap_or(undo);
    if 0 < skipped {
        return Err(Failure::invalid(format!(
            "Skipped {} that changed during the restore. Run the restore again.",
            count(skipped, "key")
        )));
    }
    let rules = if is_lifecycle_disabled {
        " Lifecycle rules were disabled, because they would expire old objects again."
    } else {
        ""
    };
    let notice = if is_changed {
        format!("Restored {what}. To undo this, restore the snapshot {undo}.{rules}{warning}")
    } else {
        "There were no changes to restore.".to_owned()
    };
    request.done_at(&url("time", &[("bucket", request.parameter("bucket"))]), notice)
}

/// Dry-runs every page of a restore, so that the server validates all of them before any key changes.
async fn check_restore(request: &PageRequest, name: &str) -> Result<()> {
    let (mut after, mut checked) = (String::new(), String::new());
    loop {
        let call = request.bucket(Method::POST, "stonecrop-restore")?.flag("dry-run").with(&scope(request));
        let page: ChangePage = call.with(&[("to", name), ("after", &after), ("checked", &checked)]).json().await?;
        if page.next.is_none() && page.checked.is_none() {
            return Ok(());
        }
        (after, checked) = (page.next.unwrap_or_default(), page.checked.unwrap_or_default());
    }
}

pub(crate) async fn fork(request: &PageRequest) -> Result<Response> {
    let name = request.required("name")?;
    request.api().bucket(Method::POST, &full_name(request)?).flag("stonecrop-fork").with(&[("to", name)]).run().await?;
    request.done_at(&url("objects", &[("bucket", name)]), format!("The fork {name} was created."))
}

pub(crate) async fn lock(request: &PageRequest) -> Result<Response> {
    request.confirm(format!(
        "The snapshot cannot be deleted for {}, and the lock cannot be shortened. Lock it?",
        period_in_days(request.required("period")?)
    ))?;
    set_period(request, "stonecrop-lock").await
}

pub(crate) async fn expire(request: &PageRequest) -> Result<Response> {
    let name = request.required("snapshot")?;
    let warning = time::deletion_warning(name);
    if !warning.is_empty() && request.number("period")?.is_some() {
        request.confirm(format!("{warning}Set an expiry for the snapshot {name}?"))?;
    }
    set_period(request, "stonecrop-expiry").await
}

async fn set_period(request: &PageRequest, subresource: &str) -> Result<Response> {
    let seconds = request.number("period")?.map_or("never".to_owned(), |days| days.saturating_mul(86_400).to_string());
    request
        .bucket(Method::POST, subresource)?
        .with(&[("name", request.required("snapshot")?), ("seconds", &seconds)])
        .run()
        .await?;
    request.done("The period was saved.")
}

pub(crate) async fn delete(request: &PageRequest) -> Result<Response> {
    let name = request.required("snapshot")?;
    request.confirm(format!("{}Permanently delete the snapshot {name}?", time::deletion_warning(name)))?;
    request.api().bucket(Method::DELETE, &full_name(request)?).run().await?;
    request.done_at(&url("time", &[("bucket", request.parameter("bucket"))]), "The snapshot was deleted.")
}
