//! The version history of an object, with the actions to delete, undelete and revert.

use axum::response::Response;
use http::Method;
use maud::{Html, html};
use s3_client::size;

use super::{file_name, metadata};
use crate::api::listing::{Entry, Kind, Listing};
use crate::failure::{Failure, Result, permitted};
use crate::page_request::PageRequest;
use crate::pages::bucket::{self, settings::VERSIONING};
use crate::view::table::{Column, ROWS_SIZE_MAX, fitting, pager, table};
use crate::view::text::date;
use crate::view::{self, Tone, form, url};

const PAGE_SIZE: usize = 20;
const COLUMNS: [Column; 4] =
    [Column::Text("Modified"), Column::Extra("Version"), Column::Number("Size"), Column::Controls("Actions")];

/// Renders the version list. Returns `None` if the object has no versions or the user may not list them.
pub(super) async fn card(request: &PageRequest) -> Result<Option<Html>> {
    let history = Listing::history(request, request.required("key")?, request.parameter("after"), PAGE_SIZE).await;
    let Listing { entries, has_more } = permitted(history)?.unwrap_or_default();
    if entries.iter().all(|entry| entry.version == "null" && entry.is_latest && entry.kind == Kind::Object) {
        return Ok(None);
    }
    let rows = fitting(entries.iter().map(|entry| row(request, entry)), ROWS_SIZE_MAX / 4);
    let last = (has_more || rows.len() < entries.len()).then(|| entries[rows.len() - 1].version.as_str());
    Ok(Some(view::card("Versions", html! { (table(&COLUMNS, &rows, "")) (pager(request, last)) })))
}

fn link(request: &PageRequest, version: &str) -> String {
    url("object", &[("bucket", request.parameter("bucket")), ("key", request.parameter("key")), ("version", version)])
}

fn folder(request: &PageRequest) -> String {
    let prefix = request.parameter("key").trim_end_matches(|character| character != '/');
    url("objects", &[("bucket", request.parameter("bucket")), ("prefix", prefix)])
}

fn row(request: &PageRequest, Entry { kind, version, is_latest, modified, size: bytes, .. }: &Entry) -> Html {
    let is_object = *kind == Kind::Object;
    let buttons = html! {
        (form::hidden(&[("id", version)]))
        @if is_object && !is_latest { (form::button("revert", "Make current")) }
        (form::button("delete-version", "Remove"))
    };
    html! {
        td {
            @if is_object { a href=(link(request, if *is_latest { "" } else { version })) { (date(modified)) } }
            @else { (date(modified)) }
            @if *is_latest { " " (Tone::Good.badge("Current")) }
            @if version == request.parameter("version") { " " (Tone::Fair.badge("Shown")) }
        }
        td.extra { code { (version) } }
        td.number { @if is_object { (size(*bytes)) } @else { (Tone::Bad.badge("Deleted")) } }
        td { @if bucket::snapshot_of(request).is_none() { (form::post(request, buttons)) } }
    }
}

/// Asks for confirmation before `what` is deleted. The prompt states whether the deletion can be undone.
pub(crate) async fn confirm_deletion(request: &PageRequest, what: &str) -> Result<()> {
    let consequence = match permitted(VERSIONING.get(request).await)?.as_deref() {
        Some("Enabled") => "Versioning is enabled, so this can be undone.",
        Some(_) => "Versioning is off, so this cannot be undone.",
        None => "This can be undone only if versioning is enabled.",
    };
    request.confirm(format!("Delete {what}? {consequence}"))
}

pub(crate) async fn delete_object(request: &PageRequest) -> Result<Response> {
    let key = request.required("key")?;
    confirm_deletion(request, &format!("“{}”", file_name(key))).await?;
    request.api().object(Method::DELETE, request.required("bucket")?, key).run().await?;
    request.done_at(&folder(request), "The object was deleted.")
}

/// Removes the delete markers above the newest version of `key`. Returns whether a version was restored.
pub(crate) async fn undelete(request: &PageRequest, key: &str) -> Result<bool> {
    let history = Listing::history(request, key, "", PAGE_SIZE).await?.entries;
    let Some(markers @ 1..) = history.iter().position(|entry| entry.kind == Kind::Object) else { return Ok(false) };
    for marker in &history[..markers] {
        remove(request, key, &marker.version).await?;
    }
    Ok(true)
}

async fn remove(request: &PageRequest, key: &str, version: &str) -> Result<()> {
    request
        .api()
        .object(Method::DELETE, request.required("bucket")?, key)
        .with(&[("versionId", version)])
        .run()
        .await
        .map(drop)
}

pub(crate) async fn undelete_object(request: &PageRequest) -> Result<Response> {
    if !undelete(request, request.required("key")?).await? {
        return Err(Failure::invalid("There is no recent version to restore."));
    }
    request.done_at(&link(request, ""), "The object was restored.")
}

pub(crate) async fn revert(request: &PageRequest) -> Result<Response> {
    if permitted(VERSIONING.get(request).await)?.as_deref() != Some("Enabled") {
        request.confirm("If versioning is off, the current object may be permanently overwritten. Continue?")?;
    }
    metadata::copy(request, request.required("id")?).await?.1.xml("CopyObjectResult").await?;
    request.done_at(&link(request, ""), "A copy of that version is now the current version.")
}

pub(crate) async fn delete(request: &PageRequest) -> Result<Response> {
    let key = request.required("key")?;
    request.confirm("Permanently remove this version?")?;
    remove(request, key, request.required("id")?).await?;
    let is_gone = Listing::history(request, key, "", 1).await?.entries.is_empty();
    request.done_at(&if is_gone { folder(request) } else { link(request, "") }, "The version was removed.")
}
