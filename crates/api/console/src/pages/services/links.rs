//! The replication tab of a bucket: its targets, its conflicts, and whether it is a replica.

use admin_wire::services::ListedLink;
use axum::response::Response;
use iam::Action;
use maud::{Html, html};
use s3_client::{count, size};
use s3_wire::extension::replication::ListConflicts;
use s3_wire::sites::{LostVersion, ReplicationStatus, TargetState, TargetStatus};

use super::{link_forms, link_status, promotion, site};
use crate::failure::Result;
use crate::page_request::PageRequest;
use crate::pages::bucket;
use crate::view::table::{Column, ROWS_SIZE_MAX, paged, table};
use crate::view::text::{date, short};
use crate::view::{card, form, hint, url};

const PAUSE: (&str, &str) = ("pause", "Pause");
const RESUME: (&str, &str) = ("resume", "Resume");
const CONFLICTS: [Column; 3] = [Column::Text("Key"), Column::Extra("Written"), Column::Number("Size")];

pub(super) async fn show(request: &PageRequest) -> Result<Response> {
    let name = request.required("bucket")?;
    let known = if request.may(Action::AdminServerInfo) { Some(site::configured(request).await?) } else { None };
    let (sites, links) = known.map(|known| (known.sites, known.links)).unzip();
    let links: Vec<_> = links.into_iter().flatten().filter(|link| link.bucket == name).collect();
    let status = if links.is_empty() || request.query.has("wait") {
        Some(link_status::query(request, name).await?)
    } else {
        link_status::query_in_time(request, name).await?
    };
    let cards = match status {
        Some(status) => live_cards(request, &status).await?,
        None => links.iter().map(|link| stored_card(request, link, &links)).collect(),
    };
    let lacks_site = sites.as_ref().is_some_and(Vec::is_empty);
    let fields = link_forms::fields(request, &sites.unwrap_or_default());
    let tools = html! {
        (site::add_dialog(request))
        @if !lacks_site { (form::dialog(request, "start", ["Replicate this bucket", "Start"], fields)) }
    };
    Ok(bucket::page(request).tools(tools).render(html! {
        .stack id="targets" data-live {
            @for card in &cards { (card) }
            @if cards.is_empty() {
                section.card {
                    p.empty {
                        "This bucket is not replicated. "
                        @if lacks_site { (site::NONE) }
                        @else if request.may_submit("start") { "Select “Replicate this bucket” to start." }
                    }
                }
            }
        }
    }))
}

async fn live_cards(request: &PageRequest, status: &ReplicationStatus) -> Result<Vec<Html>> {
    let partner = status.targets.iter().find(|target| target.two_way.is_some()).map(|target| target.site.as_str());
    let last =
        if partner.is_some() { Some(conflicts(request).await?) } else { promotion::offer(request, status).await };
    Ok(status.targets.iter().map(|target| target_card(request, target, partner)).chain(last).collect())
}

fn target_card(request: &PageRequest, target: &TargetStatus, partner: Option<&str>) -> Html {
    let switch = match target.state {
        _ if link_status::is_paused(target) => Some(RESUME),
        TargetState::Disabled => None,
        _ => Some(PAUSE),
    };
    let body = html! { (link_status::details(request, target)) (controls(request, &target.site, partner, switch)) };
    let way = if target.two_way.is_some() { "To and from" } else { "To" };
    card(&format!("{way} {}/{}", target.site, target.bucket), body)
}

/// Renders a link without its live status, so that it can be controlled while its site is down.
fn stored_card(request: &PageRequest, link: &ListedLink, all: &[ListedLink]) -> Html {
    let partner = all.iter().find(|link| link.two_way).map(|link| link.site.as_str());
    let body = html! {
        p { (link_status::stored_badge(link)) " " (link_status::TIMED_OUT) }
        @if let Some(error) = &link.error { p.notice.bad { (short(error, 600)) } }
        p { a href=(url("bucket-replication", &[("bucket", &link.bucket), ("wait", "1")])) { "Wait for all details" } }
        (controls(request, &link.site, partner, Some(if link.paused { RESUME } else { PAUSE })))
    };
    card(&format!("{} {}/{}", if link.two_way { "To and from" } else { "To" }, link.site, link.target), body)
}

/// Renders the buttons. They act on all replication with `site`, which includes the pair if that is the `partner`.
fn controls(request: &PageRequest, site: &str, partner: Option<&str>, switch: Option<(&str, &str)>) -> Html {
    let fields = [("site", site), ("mode", if partner == Some(site) { "two-way" } else { "" })];
    html! {
        .tools {
            @if let Some((name, label)) = switch { (form::action(request, name, label, &fields)) }
            (form::action(request, "stop", "Stop", &fields))
        }
    }
}

async fn conflicts(request: &PageRequest) -> Result<Html> {
    let mut list = request.call(ListConflicts {}).await?;
    list.lost.reverse();
    let (rows, pager) = paged(request, &list.lost, ROWS_SIZE_MAX / 2, conflict_row);
    let total = count(list.count, "write");
    let body = html! {
        @if 0 < list.count { (hint(&format!("{total} lost a conflict. Up to 100 of the last 7 days are listed."))) }
        (table(&CONFLICTS, &rows, "No write has lost a conflict in the last 7 days."))
        (pager)
    };
    Ok(card("Conflicts", body))
}

fn conflict_row(lost: &LostVersion) -> Html {
    let version = lost.version.as_deref().unwrap_or("null");
    html! {
        td {
            (short(&lost.key, 200))
            small {
                @if let Some(site) = &lost.site {
                    "Kept at " (site) " in " (lost.snapshot) @if lost.version.is_some() { ", version " (version) }
                } @else {
                    a href=(url("object", &[("bucket", &lost.snapshot), ("key", &lost.key), ("version", version)])) {
                        "Open the write that lost"
                    }
                }
            }
        }
        td.extra { (date(&lost.modified)) }
        td.number { (size(lost.size)) }
    }
}
