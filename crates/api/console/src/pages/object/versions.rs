//! The version history of an object, with the actions to delete, undelete and revert.

use axum::response::Response;
use http::Method;
use maud::{Markup, html};
use s3_client::size;

use super::{file_name, metadata};
use crate::api::listing::{Entry, Kind, Listing};
use crate::failure::{Failure, Result, permitted};
use crate::pages::bucket::{self, settings::VERSIONING};
use crate::view::table::{Column, ROWS_SIZE_MAX, fitting, pager, table};
use crate::view::text::date;
use crate::view::{self, Tone, form, url};
use crate::visit::Visit;

const PAGE_SIZE: usize = 20;
const COLUMNS: [Column; 4] =
    [Column::Text("Modified"), Column::Extra("Version"), Column::Number("Size"), Column::Controls("Actions")];

/// Renders the version list. Returns `None` if the object has no versions or the user may not list them.
pub(super) async fn card(visit: &Visit) -> Result<Option<Markup>> {
    let history = Listing::history(visit, visit.required("key")?, visit.parameter("after"), PAGE_SIZE).await;
    let Listing { entries, has_more } = permitted(history)?.unwrap_or_default();
    if entries.iter().all(|entry| entry.version == "null" && entry.is_latest && entry.kind == Kind::Object) {
        return Ok(None);
    }
    let rows = fitting(entries.iter().map(|entry| row(visit, entry)), ROWS_SIZE_MAX / 4);
    let last = (has_more || rows.len() < entries.len()).then(|| entries[rows.len() - 1].version.as_str());
    Ok(Some(view::card("Versions", html! { (table(&COLUMNS, &rows, "")) (pager(visit, last)) })))
}

fn link(visit: &Visit, version: &str) -> String {
    url("object", &[("bucket", visit.parameter("bucket")), ("key", visit.parameter("key")), ("version", version)])
}

fn folder(visit: &Visit) -> String {
    let prefix = visit.parameter("key").trim_end_matches(|character| character != '/');
    url("objects", &[("bucket", visit.parameter("bucket")), ("prefix", prefix)])
}

fn row(visit: &Visit, Entry { kind, version, is_latest, modified, size: bytes, .. }: &Entry) -> Markup {
    let is_object = *kind == Kind::Object;
    let buttons = html! {
        (form::hidden(&[("id", version)]))
        @if is_object && !is_latest { (form::button("revert", "Make current")) }
        (form::button("delete-version", "Remove"))
    };
    html! {
        td {
            @if is_object { a href=(link(visit, if *is_latest { "" } else { version })) { (date(modified)) } }
            @else { (date(modified)) }
            @if *is_latest { " " (Tone::Good.badge("Current")) }
            @if version == visit.parameter("version") { " " (Tone::Fair.badge("Shown")) }
        }
        td.extra { code { (version) } }
        td.number { @if is_object { (size(*bytes)) } @else { (Tone::Bad.badge("Deleted")) } }
        td { @if bucket::snapshot_of(visit).is_none() { (form::post(visit, buttons)) } }
    }
}

/// Asks for confirmation before `what` is deleted. The prompt states whether the deletion can be undone.
pub(crate) async fn confirm_deletion(visit: &Visit, what: &str) -> Result<()> {
    let consequence = match permitted(VERSIONING.get(visit).await)?.as_deref() {
        Some("Enabled") => "Versioning is enabled, so this can be undone.",
        Some(_) => "Versioning is off, so this cannot be undone.",
        None => "This can be undone only if versioning is enabled.",
    };
    visit.confirm(format!("Delete {what}? {consequence}"))
}

pub(crate) async fn delete_object(visit: &Visit) -> Result<Response> {
    let key = visit.required("key")?;
    confirm_deletion(visit, &format!("“{}”", file_name(key))).await?;
    visit.api().object(Method::DELETE, visit.required("bucket")?, key).run().await?;
    visit.done_at(&folder(visit), "The object was deleted.")
}

/// Removes the delete markers above the newest version of `key`. Returns whether a version was restored.
pub(crate) async fn undelete(visit: &Visit, key: &str) -> Result<bool> {
    let history = Listing::history(visit, key, "", PAGE_SIZE).await?.entries;
    let Some(markers @ 1..) = history.iter().position(|entry| entry.kind == Kind::Object) else { return Ok(false) };
    for marker in &history[..markers] {
        remove(visit, key, &marker.version).await?;
    }
    Ok(true)
}

async fn remove(visit: &Visit, key: &str, version: &str) -> Result<()> {
    visit
        .api()
        .object(Method::DELETE, visit.required("bucket")?, key)
        .with(&[("versionId", version)])
        .run()
        .await
        .map(drop)
}

pub(crate) async fn undelete_object(visit: &Visit) -> Result<Response> {
    if !undelete(visit, visit.required("key")?).await? {
        return Err(Failure::invalid("There is no recent version to restore."));
    }
    visit.done_at(&link(visit, ""), "The object was restored.")
}

pub(crate) async fn revert(visit: &Visit) -> Result<Response> {
    if permitted(VERSIONING.get(visit).await)?.as_deref() != Some("Enabled") {
        visit.confirm("If versioning is off, the current object may be permanently overwritten. Continue?")?;
    }
    metadata::copy(visit, visit.required("id")?).await?.1.xml("CopyObjectResult").await?;
    visit.done_at(&link(visit, ""), "A copy of that version is now the current version.")
}

pub(crate) async fn delete(visit: &Visit) -> Result<Response> {
    let key = visit.required("key")?;
    visit.confirm("Permanently remove this version?")?;
    remove(visit, key, visit.required("id")?).await?;
    let is_gone = Listing::history(visit, key, "", 1).await?.entries.is_empty();
    visit.done_at(&if is_gone { folder(visit) } else { link(visit, "") }, "The version was removed.")
}
