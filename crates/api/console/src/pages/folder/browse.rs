//! The paginated listing of one folder.

use axum::response::{IntoResponse, Response};
use http::{Method, StatusCode};
use maud::{Html, html};
use s3_client::number;

use super::entries::{self, ROWS_MAX};
use super::order::Order;
use crate::api::listing::Listing;
use crate::assets;
use crate::failure::Result;
use crate::page_request::PageRequest;
use crate::pages::bucket;
use crate::view::table::pager;
use crate::view::text::short;
use crate::view::{form, url};

/// S3 lists only by name, so other orders apply to this many consecutive entries at a time.
const SORTED_MAX: usize = 1000;

/// One page of the listing.
struct Rows {
    rows: Vec<Html>,
    /// The parameter `after` of the next page.
    next: Option<String>,
    notice: Html,
}

pub(crate) async fn show(request: &PageRequest) -> Result<Response> {
    let (folder, order) = (super::scope(request), Order::of(request));
    let may_upload = bucket::snapshot_of(request).is_none() && request.may_submit("upload");
    let page = bucket::page(request).tools(html! { @if may_upload { (tools(request)) } });
    let rows = if order == Order::LISTED { listed(request).await } else { sorted(request, order).await };
    let Rows { rows, next, notice } = match rows {
        Err(failure) if failure.is_denied() => {
            let folders = request.denied_listing(&failure).await?;
            let content = html! {
                @if may_upload { (progress()) }
                section.card { (bucket::crumbs(folder[0].1, folder[1].1)) (folders) }
            };
            // The script refreshes this page after an upload.
            let status = if request.is_scripted() { StatusCode::OK } else { failure.status };
            return Ok((status, page.render(content)).into_response());
        }
        rows => rows?,
    };
    let empty = match (request.parameter("search"), may_upload) {
        _ if next.is_some() || !request.parameter("after").is_empty() => "This page has no objects.",
        ("", true) => "No objects. Drop files or folders on this page to upload them.",
        ("", false) => "No objects.",
        _ => "Nothing matched. No name in this folder starts with that text.",
    };
    let kept = ["bucket", "prefix", "deleted", "sort"].map(|name| (name, request.parameter(name)));
    Ok(page.render(html! {
        @if may_upload { (progress()) }
        section.card {
            .split { (bucket::crumbs(folder[0].1, folder[1].1)) (form::search(request, "Search by prefix", &kept)) }
            (links(request))
            .stack id="listing" {
                (notice)
                (entries::table(request, &order.headings(request), &rows, empty))
                (pager(request, next.as_deref()))
            }
        }
    }))
}

/// Returns up to `count` entries above `after`, and the marker for the following ones if there are any.
async fn list(request: &PageRequest, after: &str, count: usize) -> Result<(Listing, Option<String>)> {
    let (folder, count) = (request.parameter("prefix"), count.to_string());
    let prefix = format!("{folder}{}", request.parameter("search"));
    let page = |marker| [("prefix", prefix.as_str()), ("delimiter", "/"), ("max-keys", &count), (marker, after)];
    let mut listing = match request.parameter("deleted") {
        "" => Listing::keys(request, &page("marker")).await?,
        _ => Listing::versions(request, &page("key-marker")).await?,
    };
    let marker = listing.last_key().filter(|_| listing.has_more);
    // Hide an empty object with the folder's own name, which is only a placeholder for the folder.
    listing.entries.retain(|entry| entry.is_latest && (entry.key != folder || 0 < entry.size));
    Ok((listing, marker))
}

async fn listed(request: &PageRequest) -> Result<Rows> {
    let (Listing { entries, .. }, marker) = list(request, request.parameter("after"), ROWS_MAX).await?;
    let rows = entries::rows(request, &entries);
    let next = if rows.len() < entries.len() { Some(entries[rows.len() - 1].key.clone()) } else { marker };
    Ok(Rows { rows, next, notice: html! {} })
}

/// Here the parameter `after` has an offset in the sorted entries, a colon, and the marker that lists them.
async fn sorted(request: &PageRequest, order: Order) -> Result<Rows> {
    let (offset, after) = request.parameter("after").split_once(':').unwrap_or_default();
    let (Listing { mut entries, has_more }, marker) = list(request, after, SORTED_MAX).await?;
    let notice = html! {
        @if let (Some(first), Some(last), true) = (entries.first(), entries.last(), has_more || !after.is_empty()) {
            p.notice.fair {
                "Sorting covers only the loaded entries: the " (number(entries.len() as u64)) " from "
                strong { (short(&first.key, 80)) } " to " strong { (short(&last.key, 80)) } ". The folder has more."
            }
        }
    };
    order.sort(&mut entries);
    let start = offset.parse().unwrap_or(0).min(entries.len());
    let rows = entries::rows(request, &entries[start..]);
    let end = start + rows.len();
    let next = if end < entries.len() { Some(format!("{end}:{after}")) } else { marker.map(|key| format!("0:{key}")) };
    Ok(Rows { rows, next, notice })
}

fn links(request: &PageRequest) -> Html {
    let [bucket, prefix] = super::scope(request);
    let (deleted, label) =
        if request.parameter("deleted").is_empty() { ("yes", "Show deleted") } else { ("", "Hide deleted") };
    html! {
        nav.links aria-label="This folder" {
            a href=(url("search", &[bucket, prefix, ("name", request.parameter("search"))])) { "Search subfolders" }
            @if request.may_submit("zip") { a href=(url("zip", &[bucket, prefix])) { "Download as zip" } }
            @for (page, label) in [("share-folder", "Share this folder"), ("unfinished", "Unfinished uploads")] {
                @if bucket::snapshot_of(request).is_none() && request.may_open(page) {
                    a href=(url(page, &[bucket, prefix])) { (label) }
                }
            }
            @if request.may_submit("show-deleted") {
                a href=(url("objects", &[bucket, prefix, ("deleted", deleted)])) { (label) }
            }
        }
    }
}

fn tools(request: &PageRequest) -> Html {
    html! {
        (form::dialog(request, "folder", ["New folder", "Create"], form::required("Folder name", "name", "")))
        label.button { "Upload a folder" input.unseen type="file" webkitdirectory; }
        label.button.primary { "Upload files" input.unseen type="file" multiple; }
    }
}

/// Renders the upload progress panel, which `upload.js` updates.
fn progress() -> Html {
    html! {
        script type="module" src=(assets::url("upload.js")) {}
        link rel="modulepreload" href=(assets::url("transfer.js"));
        noscript { p.notice.fair { "Uploads need JavaScript." } }
        section.card id="uploads" hidden aria-label="Uploads" {
            .split { p role="status" {} button type="button" { "Cancel all" } }
            progress aria-label="Uploaded" {}
            small {}
            ul {}
            template {
                li.split {
                    div { strong { bdi {} } small {} }
                    .tools {
                        label.button { "Resume" input.unseen type="file"; }
                        button type="button" { "Cancel" }
                    }
                }
            }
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
