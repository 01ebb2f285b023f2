//! The replication tab of a bucket: its targets, its conflicts, and whether it is a replica.

use admin_wire::services::Replications;
use axum::response::Response;
use http::Method;
use iam::Action;
use maud::{Markup, html};
use s3_client::{count, size};
use s3_wire::sites::{ConflictList, LostVersion, ReplicationStatus, TargetState, TargetStatus};

use super::{link_forms, link_status, promotion, site};
use crate::failure::Result;
use crate::page_request::PageRequest;
use crate::pages::bucket;
use crate::view::table::{Column, ROWS_SIZE_MAX, paged, table};
use crate::view::text::{date, short};
use crate::view::{card, form, hint, url};

const CONFLICTS: [Column; 3] = [Column::Text("Key"), Column::Extra("Written"), Column::Number("Size")];

pub(super) async fn show(request: &PageRequest) -> Result<Response> {
    let status: ReplicationStatus = request.bucket(Method::GET, "stonecrop-replication")?.json().await?;
    let sites = if request.may(Action::AdminServerInfo) {
        Some(request.api().status::<Replications>("replication").await?.sites)
    } else {
        None
    };
    let lacks_site = sites.as_ref().is_some_and(Vec::is_empty);
    let is_coordinator = status.targets.iter().any(|target| target.two_way.is_some());
    let last_card =
        if is_coordinator { Some(conflicts(request).await?) } else { promotion::offer(request, &status).await };
    let fields = link_forms::fields(request, &sites.unwrap_or_default());
    let tools = html! {
        (site::add_dialog(request))
        @if !lacks_site { (form::dialog(request, "start", ["Replicate this bucket", "Start"], fields)) }
    };
    Ok(bucket::page(request).tools(tools).render(html! {
        .stack id="targets" data-live {
            @for target in &status.targets { (target_card(request, target)) }
            @if let Some(card) = last_card { (card) }
            @else if status.targets.is_empty() {
                section.card { p.empty { "This bucket is not replicated. " @if lacks_site { (site::NONE) } } }
            }
        }
    }))
}

fn target_card(request: &PageRequest, target: &TargetStatus) -> Markup {
    let (way, mode) = if target.two_way.is_some() { ("To and from", "two-way") } else { ("To", "") };
    let fields = [("site", target.site.as_str()), ("mode", mode)];
    let body = html! {
        (link_status::details(request, target))
        .tools {
            @if link_status::is_paused(target) { (form::action(request, "resume", "Resume", &fields)) }
            @else if target.state != TargetState::Disabled { (form::action(request, "pause", "Pause", &fields)) }
            (form::action(request, "stop", "Stop", &fields))
        }
    };
    card(&format!("{way} {}/{}", target.site, target.bucket), body)
}

async fn conflicts(request: &PageRequest) -> Result<Markup> {
    let mut list: ConflictList = request.bucket(Method::GET, "stonecrop-replication")?.flag("conflicts").json().await?;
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

fn conflict_row(lost: &LostVersion) -> Markup {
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
