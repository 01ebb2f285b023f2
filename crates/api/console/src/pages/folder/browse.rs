//! The object browser: a paginated listing of one folder.

use axum::response::Response;
use http::Method;
use maud::{Markup, html};
use s3_client::size;
use s3_wire::uri::encode;

use crate::api::listing::{Entry, Kind, Listing};
use crate::assets;
use crate::failure::Result;
use crate::page_request::PageRequest;
use crate::pages::bucket;
use crate::view::table::{Column, ROWS_SIZE_MAX, fitting, pager, table};
use crate::view::text::{date, short};
use crate::view::{Icon, Tone, form, url};

const COLUMNS: [Column; 4] =
    [Column::Controls("Selection"), Column::Text("Name"), Column::Number("Size"), Column::Extra("Modified")];

pub(crate) async fn show(request: &PageRequest) -> Result<Response> {
    let folder = [("bucket", request.required("bucket")?), ("prefix", request.parameter("prefix"))];
    let (shows_deleted, is_writable) = (shows_deleted(request), bucket::snapshot_of(request).is_none());
    let (rows, last) = rows(request).await?;
    let empty =
        if is_writable { "No objects. Drop files or folders on this page to upload them." } else { "No objects." };
    let selection = html! {
        (table(&COLUMNS, &rows, empty))
        @if is_writable && !rows.is_empty() {
            .tools.selection {
                label.check { input type="checkbox" data-all; "Select all" }
                @if shows_deleted { (form::button("undelete", "Undelete")) }
                (form::button("delete", "Delete"))
            }
        }
    };
    let kept = [folder[0], folder[1], ("deleted", request.parameter("deleted"))];
    let (other, label) = if shows_deleted { ("", "Hide deleted") } else { ("yes", "Show deleted") };
    Ok(bucket::page(request).tools(html! { @if is_writable { (tools(request)) } }).render(html! {
        @if is_writable { (progress()) }
        section.card {
            .split {
                (bucket::crumbs(folder[0].1, folder[1].1))
                .tools {
                    (form::search(request, "Search by prefix", &kept))
                    a.button href=(url("objects", &[folder[0], folder[1], ("deleted", other)])) { (label) }
                }
            }
            .stack id="listing" { (form::post(request, selection)) (pager(request, last.as_deref())) }
        }
    }))
}

fn shows_deleted(request: &PageRequest) -> bool {
    !request.parameter("deleted").is_empty()
}

/// Returns the table rows of one page of a folder listing, and the page's last key if more pages follow.
async fn rows(request: &PageRequest) -> Result<(Vec<Markup>, Option<String>)> {
    let (folder, after) = (request.parameter("prefix"), request.parameter("after"));
    let prefix = format!("{folder}{}", request.parameter("search"));
    let page = |marker| [("prefix", prefix.as_str()), ("delimiter", "/"), ("max-keys", "100"), (marker, after)];
    let Listing { mut entries, has_more } = match shows_deleted(request) {
        true => Listing::versions(request, &page("key-marker")).await?,
        false => Listing::keys(request, &page("marker")).await?,
    };
    let last = entries.last().filter(|_| has_more).map(|entry| entry.key.clone());
    // Hide an empty object with the folder's own name, which is only a placeholder for the folder.
    entries.retain(|entry| entry.is_latest && (entry.key != folder || 0 < entry.size));
    let size_max = ROWS_SIZE_MAX.saturating_sub(16 * prefix.len());
    let rows = fitting(entries.iter().enumerate().map(|(index, entry)| row(request, index, entry)), size_max);
    let last = if rows.len() < entries.len() { Some(entries[rows.len() - 1].key.clone()) } else { last };
    Ok((rows, last))
}

fn row(request: &PageRequest, index: usize, Entry { kind, key, size: bytes, modified, .. }: &Entry) -> Markup {
    let (bucket, deleted) = (("bucket", request.parameter("bucket")), ("deleted", request.parameter("deleted")));
    let name = key.strip_prefix(request.parameter("prefix")).filter(|name| !name.trim().is_empty());
    let (icon, field, link) = match kind {
        Kind::Folder => (Icon::FOLDER, "folder", url("objects", &[bucket, ("prefix", key), deleted])),
        _ => (Icon::FILE, "object", url("object", &[bucket, ("key", key)])),
    };
    html! {
        // The object key in the form is percent-encoded, because browsers normalize line breaks in form values.
        td {
            @if bucket::snapshot_of(request).is_none() {
                input type="checkbox" name=(field) value=(encode(key)) aria-labelledby={ "k" (index) };
            }
        }
        td { a.entry id={ "k" (index) } href=(link) { (icon) (short(name.unwrap_or("(no name)"), 200)) } }
        td.number {
            @if *kind == Kind::Object { (size(*bytes)) }
            @if *kind == Kind::DeleteMarker { (Tone::Bad.badge("Deleted")) }
        }
        td.extra { @if *kind != Kind::Folder { (date(modified)) } }
    }
}

fn tools(request: &PageRequest) -> Markup {
    html! {
        (form::dialog(request, "folder", ["New folder", "Create"], form::required("Folder name", "name", "")))
        label.button { "Upload a folder" input.unseen type="file" webkitdirectory; }
        label.button.primary { "Upload files" input.unseen type="file" multiple; }
    }
}

/// Renders the upload progress panel, which `upload.js` updates.
fn progress() -> Markup {
    html! {
        script type="module" src=(assets::url("upload.js")) {}
        noscript { p.notice.fair { "Uploads need JavaScript." } }
        section.card id="uploads" hidden aria-label="Uploads" {
            .split { p role="status" {} button type="button" { "Cancel" } }
            progress aria-label="Uploaded" {}
            ul {}
        }
    }
}

pub(crate) async fn create_folder(request: &PageRequest) -> Result<Response> {
    let bucket = request.required("bucket")?;
    let prefix = format!("{}{}/", request.parameter("prefix"), request.required("name")?.trim_end_matches('/'));
    let created = request.api().object(Method::PUT, bucket, &prefix).header("if-none-match", "*").body(String::new());
    match created.run().await {
        Err(failure) if failure.code != "PreconditionFailed" => Err(failure),
        _ => Ok(request.redirect(&url("objects", &[("bucket", bucket), ("prefix", &prefix)]))),
    }
}
