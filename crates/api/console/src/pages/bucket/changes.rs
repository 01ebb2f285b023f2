//! The page of one snapshot: lists later changes and restores the snapshot. The query parameter `prefix` or `key`
//! limits the scope of both.

use axum::response::Response;
use http::Method;
use maud::{Html, html};
use s3_client::size;
use s3_wire::extension::snapshots::{Diff, ExpireSnapshot, LockSnapshot, Selection};
use s3_wire::extension::{Expiry, Limit, Seconds};
use s3_wire::snapshots::{Change, ChangeKind, Side, Snapshot};

use super::{AT, forks, run, time};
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

/// Returns the keys that the page's address selects.
pub(super) fn selection(request: &PageRequest) -> Result<Selection> {
    match ["prefix", "key"].map(|name| request.parameter(name)) {
        [prefix, ""] => Ok(Selection::below(prefix)),
        ["", key] => Ok(Selection::Key(key.to_owned())),
        _ => Err(Failure::invalid("Select either a prefix or a key.")),
    }
}

pub(super) fn scope_in_words(request: &PageRequest) -> String {
    match ["prefix", "key"].map(|name| request.parameter(name)) {
        ["", ""] => "the whole bucket".to_owned(),
        [prefix, ""] => format!("all objects with the prefix “{prefix}”"),
        [_, key] => format!("the object “{key}”"),
    }
}

/// Returns the bucket name under which the snapshot is addressed.
pub(super) fn full_name(request: &PageRequest) -> Result<String> {
    Ok(format!("{}{AT}{}", request.required("bucket")?, request.required("snapshot")?))
}

pub(crate) async fn show(request: &PageRequest) -> Result<Response> {
    let (bucket, name) = (request.required("bucket")?, request.required("snapshot")?);
    let all = time::snapshots(request).await?.snapshots;
    let index = all.iter().position(|snapshot| snapshot.name == name).ok_or_else(|| missing("snapshot"))?;
    let sides = [all[index].bucket.as_str(), request.required("with").unwrap_or(bucket)];
    let mut keys = selection(request)?;
    if let Selection::Page(page) = &mut keys {
        (page.after, page.limit) = (request.given("after"), Some(Limit(100)));
    }
    let page = request.api().call(sides[1], Diff { from: sides[0].to_owned(), keys, is_sandbox: false }).await?;
    let rows = fitting(page.changes.iter().map(|change| row(sides, change)), ROWS_SIZE_MAX * 3 / 4);
    let last =
        if rows.len() < page.changes.len() { Some(&page.changes[rows.len() - 1].key) } else { page.next.as_ref() };
    Ok(super::page(request).render(html! {
        section.card.split {
            div { h2 { "Snapshot: " (time::title(&all[index])) } (time::dates(&all[index])) }
            .tools { (tools(request)) }
        }
        @if request.may_submit("restore") {
            section.card.split {
                p {
                    "Restore " (short(&scope_in_words(request), 200)) " to this snapshot. "
                    "The current state is kept in an undo snapshot."
                }
                (form::post(request, form::primary("restore", "Restore")))
            }
        }
        (card("Changes since the snapshot", html! {
            (chooser(request, &all[index.saturating_sub(OTHERS_MAX)..index]))
            (table(&COLUMNS, &rows, if last.is_some() { "No changes on this page." } else { "No changes." }))
            (pager(request, last.map(String::as_str)))
        }))
    }))
}

fn chooser(request: &PageRequest, later: &[Snapshot]) -> Html {
    html! {
        form.row {
            (form::hidden(&["bucket", "snapshot", "key"].map(|name| (name, request.parameter(name)))))
            (time::select("Compare with", "with", request.parameter("with"), later))
            @if request.parameter("key").is_empty() {
                (form::input("Key prefix", "prefix", request.parameter("prefix")))
            }
            (run::unencrypted_checkbox(request))
            button { "Compare" }
        }
    }
}

fn row([before, after]: [&str; 2], change: &Change) -> Html {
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

fn tools(request: &PageRequest) -> Html {
    let lock = form::number("Lock period in days", "period", "30");
    let expiry = form::number("Days until deletion (empty for no expiry)", "period", "");
    html! {
        (form::dialog(request, "fork", ["Fork", "Create"], form::required("Name of the writable copy", "name", "")))
        (form::dialog(request, "lock", ["Lock", "Save"], lock))
        (form::dialog(request, "expiry", ["Expiry", "Save"], expiry))
        (form::action(request, "delete", "Delete", &[]))
    }
}

pub(crate) async fn fork(request: &PageRequest) -> Result<Response> {
    forks::create_from(request, &full_name(request)?).await
}

pub(crate) async fn lock(request: &PageRequest) -> Result<Response> {
    request.confirm(format!(
        "The snapshot cannot be deleted for {}, and the lock cannot be shortened. Lock it?",
        period_in_days(request.required("period")?)
    ))?;
    let name = request.required("snapshot")?.to_owned();
    request.call(LockSnapshot { name, period: period(request)?.unwrap_or_default() }).await?;
    request.done("The period was saved.")
}

pub(crate) async fn expire(request: &PageRequest) -> Result<Response> {
    let name = request.required("snapshot")?;
    let warning = time::deletion_warning(name);
    if !warning.is_empty() && request.number("period")?.is_some() {
        request.confirm(format!("{warning}Set an expiry for {}?", time::in_words(name)))?;
    }
    request.call(ExpireSnapshot { name: name.to_owned(), period: Expiry(period(request)?) }).await?;
    request.done("The period was saved.")
}

fn period(request: &PageRequest) -> Result<Option<Seconds>> {
    Ok(request.number("period")?.map(|days| Seconds(days.saturating_mul(86_400))))
}

pub(crate) async fn delete(request: &PageRequest) -> Result<Response> {
    let name = request.required("snapshot")?;
    request.confirm(format!("{}Permanently delete {}?", time::deletion_warning(name), time::in_words(name)))?;
    request.api().bucket(Method::DELETE, &full_name(request)?).run().await?;
    request.done_at(&url("time", &[("bucket", request.parameter("bucket"))]), "The snapshot was deleted.")
}
