//! The overview of replication: all sites, and all buckets that are replicated from or to this cluster.

use admin_wire::request;
use admin_wire::services::{ListedLink, ListedReplica, ListedSite, Replications};
use axum::response::Response;
use futures_util::future::join_all;
use iam::Action;
use maud::{Html, html};
use s3_client::count;

use super::{link_forms, link_status, site};
use crate::failure::Result;
use crate::page_request::PageRequest;
use crate::view::table::{Column, pager, table};
use crate::view::text::short;
use crate::view::{Page, Tone, card, form, url};

/// The rows of one page. Each queries a site.
const PAGE_SIZE: usize = 10;
const SITES: [Column; 3] = [Column::Text("Site"), Column::Text("Address"), Column::Extra("Receives")];
const BUCKETS: [Column; 3] = [Column::Text("Bucket"), Column::Text("State"), Column::Extra("Lag")];

pub(super) async fn show(request: &PageRequest) -> Result<Response> {
    let Replications { sites, mut links, replicas } =
        request.api().admin(request::list_replications(&Default::default())).await?;
    links.sort_by_key(|link| link.error.is_none());
    let total = links.len() + replicas.len();
    let start = request.parameter("after").parse().unwrap_or(0).min(total);
    let mut rows = join_all(links.iter().skip(start).take(PAGE_SIZE).map(|link| link_row(request, link))).await;
    let replicas = replicas.iter().skip(start.saturating_sub(links.len())).take(PAGE_SIZE - rows.len());
    rows.extend(replicas.map(|replica| replica_row(request, replica)));
    let next = (start + PAGE_SIZE < total).then(|| (start + PAGE_SIZE).to_string());
    let site_rows: Vec<_> = sites.iter().map(|site| site_row(request, site)).collect();
    let tools = html! {
        (site::add_dialog(request))
        @if !sites.is_empty() && (request.permissions.root || request.may(Action::PutReplicationConfiguration)) {
            (form::dialog(request, "start", ["Replicate a bucket", "Start"], html! {
                (form::required("Source bucket", "bucket", "")) (link_forms::fields(request, &sites))
            }))
        }
    };
    Ok(Page::new(request, "Replication").tools(tools).render(html! {
        .stack id="replication" data-live {
            (card("Sites", table(&SITES, &site_rows, site::NONE)))
            (card("Buckets", html! {
                (table(&BUCKETS, &rows, "No bucket is replicated.")) (pager(request, next.as_deref()))
            }))
        }
    }))
}

fn site_row(request: &PageRequest, site: &ListedSite) -> Html {
    html! {
        td {
            @if request.permissions.root { a href=(url("site", &[("name", &site.name)])) { (site.name) } }
            @else { (site.name) }
        }
        td {
            (short(&site.url, 100))
            @if let Some(error) = &site.error {
                " " (Tone::Bad.badge("Identities failing")) small { (short(error, 300)) }
            }
        }
        td.extra {
            @if site.plain { "Current objects (plain S3)" } @else { "All versions and settings" }
            @if site.identities { ", identities" }
        }
    }
}

async fn link_row(request: &PageRequest, link: &ListedLink) -> Html {
    // The query fails if the user may not read the bucket's status.
    let queried = link_status::query_in_time(request, &link.bucket).await;
    let has_timed_out = matches!(queried, Ok(None));
    let mut targets = queried.ok().flatten().into_iter().flat_map(|status| status.targets);
    let status = targets.find(|target| target.site == link.site && target.bucket == link.target);
    let error = status.as_ref().map_or(&link.error, |status| &status.error);
    let conflicts = status.as_ref().and_then(|status| status.two_way.as_ref()).map_or(0, |it| it.conflicts);
    html! {
        td {
            (bucket_link(request, &link.bucket))
            small { @if link.two_way { "to and from " } @else { "to " } (link.site) "/" (link.target) }
        }
        td {
            @match &status {
                Some(status) => (link_status::badge(status)),
                None => (link_status::stored_badge(link)),
            }
            @if 0 < conflicts { " " (Tone::Fair.badge(&count(conflicts, "conflict"))) }
            @if let Some(error) = error { small { (short(error, 300)) } }
            @else if has_timed_out { small { (link_status::TIMED_OUT) } }
            @else if status.is_none() && !link.paused { small { "The last round reported no error." } }
        }
        td.extra { @if let Some(status) = &status { (link_status::lag(request, status)) } @else { "–" } }
    }
}

fn replica_row(request: &PageRequest, replica: &ListedReplica) -> Html {
    html! {
        td {
            (bucket_link(request, &replica.bucket)) small { @if replica.two_way { "to and " } "from another cluster" }
        }
        td { (Tone::Plain.badge(if replica.two_way { "Two-way partner" } else { "Read-only replica" })) }
        td.extra { "Shown at the other cluster" }
    }
}

fn bucket_link(request: &PageRequest, bucket: &str) -> Html {
    html! {
        @if request.may_open("bucket-replication") {
            a href=(url("bucket-replication", &[("bucket", bucket)])) { (bucket) }
        }
        @else { (bucket) }
    }
}
