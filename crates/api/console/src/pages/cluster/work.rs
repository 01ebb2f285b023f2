//! The page for background work: repair, rebalancing, scrubbing and garbage collection.

use admin_wire::bundles::SmallObjects;
use admin_wire::cluster::Overview;
use admin_wire::request;
use admin_wire::work::{
    DiskScrub, HealStatus, NodeWork, Ordered, Progress, RebalanceStatus, ScrubStatus, ShardWork, Unreadable,
    why_uncounted,
};
use axum::response::Response;
use iam::Action;
use maud::{Html, html};
use s3_client::{count, number, size};

use super::{disk, grid, health_status};
use crate::failure::{Failure, Result, permitted};
use crate::page_request::PageRequest;
use crate::pages::missing;
use crate::view::table::{Column, ROWS_SIZE_MAX, paged, table};
use crate::view::text::{short, time_tag};
use crate::view::{Page, Tone, card, form, hint};

const COLUMNS: [Column; 4] =
    [Column::Text("Disk"), Column::Extra("Last pass"), Column::Text("Next pass"), Column::Number("Awaiting repair")];

pub(super) fn button(request: &PageRequest, order: &str, label: &str) -> Html {
    let needed = if order.ends_with("-rebalancing") { Action::AdminRebalance } else { Action::AdminHeal };
    html! { @if request.may(needed) { (form::action(request, "order", label, &[("order", order)])) } }
}

pub(crate) async fn show(request: &PageRequest) -> Result<Response> {
    let api = request.api();
    let seen: Option<Overview> = permitted(api.admin(request::overview()).await)?;
    if let Some(seen) = seen.as_ref().filter(|seen| seen.leader.is_none()) {
        let status = html! { (health_status::banner(request, seen)) (hint("Background work waits for a quorum.")) };
        return Ok(Page::new(request, "Background work").render(html! { .stack id="work" data-live { (status) } }));
    }
    let (heal, scrubs) =
        (permitted(api.admin(request::heal_status()).await)?, permitted(api.admin(request::scrub_status()).await)?);
    let moves = api.admin(request::rebalance_status()).await;
    // A user who may see no part of the page gets the refusal.
    let moves = if heal.is_some() { permitted(moves)? } else { Some(moves?) };
    Ok(Page::new(request, "Background work").render(html! {
        .stack id="work" data-live {
            .columns {
                @if let Some(heal) = &heal { (card("Repair", repair(request, heal))) }
                @if let Some(moves) = &moves { (card("Rebalancing", rebalance(request, moves))) }
            }
            @if let Some(scrubs) = &scrubs { (card("Scrub", scrub(request, scrubs))) }
            @if let Some(small) = seen.and_then(|seen| seen.small_objects) {
                div id="small-objects" { (card("Small objects", small_objects(small))) }
            }
        }
        section.card.split {
            div {
                h2 { "Garbage collection" }
                (hint("Finds deleted small objects, and data that only deleted snapshots and forks referenced, within a day."))
            }
            (button(request, "reclaim", "Run now"))
        }
        @if request.may(Action::AdminServerInfo) {
            section.card.split {
                div { h2 { "Jobs" } (hint("The state, the last success and the last error of each background job.")) }
                a.button href=(crate::view::url("jobs", &[])) { "Show jobs" }
            }
        }
    }))
}

fn small_objects(SmallObjects { packed_bytes, waiting_bytes, dead_bytes, unbundled, .. }: SmallObjects) -> Html {
    html! {
        dl {
            dt { "In bundles" } dd { (size(packed_bytes)) }
            dt { "Waiting to be packed" } dd { (size(waiting_bytes)) }
            dt { "Deleted, but still in bundles" } dd { (size(dead_bytes)) }
            @if let Some(unbundled) = unbundled.filter(|unbundled| 0 < unbundled.objects) {
                dt { "Stored in the metadata" }
                dd { (size(unbundled.bytes)) small { code { "stonecrop admin bundle" } " moves them into bundles." } }
            }
        }
    }
}

/// Renders one kind of shard work, for which `slots` placement slots are waiting.
fn progress(title: &str, work: ShardWork, seconds_left: Option<u64>, slots: u64, nodes: &[NodeWork]) -> Html {
    let ShardWork { done, rate, left } = work;
    let uncounted = why_uncounted(nodes.iter().filter(|node| node.report.is_none()).count());
    html! {
        dt { (title) }
        dd {
            (grid::summary(&Progress { paused: false, left, rate, seconds_left }, slots, uncounted))
            small { (size(done.bytes)) " done since the server started" }
        }
    }
}

fn repair(request: &PageRequest, heal: &HealStatus) -> Html {
    let is_lost = heal.unreadable.as_ref().is_some_and(|objects| objects.lost);
    let rebuilding = if is_lost { 0 } else { heal.slots_rebuilding };
    let estimate = heal.seconds_left.filter(|_| !heal.stopped);
    let state = match (heal.stopped, heal.complete) {
        (true, _) => Tone::Bad.badge("Paused"),
        _ if is_lost => Tone::Bad.badge("Objects are lost"),
        (false, true) => Tone::Good.badge("No missing shards"),
        _ if rebuilding == 0 && heal.obstacle.is_some() => Tone::Fair.badge("Waiting for disks"),
        _ if rebuilding == 0 && heal.queue.is_empty() => Tone::Plain.badge("Checking for missing shards"),
        (false, false) => Tone::Fair.badge("Repairing"),
    };
    html! {
        (hint("Reconstructs missing and corrupt shards from the remaining shards."))
        dl {
            dt { "State" }
            dd {
                (state)
                @if let Some(obstacle) = &heal.obstacle { small { "Redundancy is reduced: " (obstacle) "." } }
            }
            // The shards of an unavailable disk are not queued yet, so an empty queue is not shown as finished work.
            @if heal.obstacle.is_none() || !heal.queue.is_empty() {
                (progress("Shard repair", heal.repair, estimate, 0, &heal.nodes))
            }
            @if heal.obstacle.is_none() || 0 < rebuilding {
                (progress("Disk rebuild", heal.rebuild, estimate, rebuilding, &heal.nodes))
            }
        }
        @if let Some(objects) = &heal.unreadable { (unreadable(objects)) }
        .tools {
            (button(request, "repair", if heal.stopped { "Resume repair" } else { "Check now" }))
            @if !heal.stopped { (button(request, "pause-repair", "Pause repair")) }
        }
    }
}

fn unreadable(Unreadable { lost, count: total, truncated, overestimated, objects, absent_disks }: &Unreadable) -> Html {
    html! {
        p.notice.bad {
            @match (*truncated, *overestimated) {
                (false, false) => {},
                (true, false) => { "At least " },
                (false, true) => { "At most " },
                (true, true) => { "An estimated " },
            }
            (count(*total, "object"))
            @if *lost {
                " cannot be read or repaired. If a disk that was replaced or removed is intact, add it again. "
                "Restore lost objects from a backup or a replica, or delete them."
            } @else {
                " cannot be read without " (short(&absent_disks.join(", "), 1000)) "."
            }
        }
        ul { @for object in objects { li { (short(object, 200)) } } }
        p.hint { code { "stonecrop admin heal lost" } " prints the full list." }
    }
}

fn rebalance(request: &PageRequest, status: &RebalanceStatus) -> Html {
    let state = match (status.paused, status.slots_moving) {
        (true, _) => Tone::Bad.badge("Paused"),
        (false, 0) => Tone::Good.badge("Balanced"),
        (false, _) => Tone::Fair.badge("Moving data"),
    };
    html! {
        (hint("Moves data to new disks and off draining disks."))
        dl {
            dt { "State" } dd { (state) }
            (progress("Shards", status.moves, status.seconds_left, status.slots_moving, &status.nodes))
        }
        @if status.paused { (button(request, "resume-rebalancing", "Resume rebalancing")) }
        @else { (button(request, "pause-rebalancing", "Pause rebalancing")) }
    }
}

fn scrub(request: &PageRequest, status: &ScrubStatus) -> Html {
    let row = |DiskScrub { node, scrub }: &DiskScrub| {
        html! {
            td { a href=(disk::link(&scrub.disk)) { (short(&scrub.path, 60)) } small { "Node " (node) } }
            td.extra {
                @if let Some((ended, found)) = scrub.last { (time_tag(ended)) ", " (count(found.findings, "finding")) }
                @else { "–" }
            }
            td {
                @if let Some((_, done)) = scrub.under_way { "Running: " (size(done.bytes)) " of " (size(scrub.size)) }
                @if let Some(due) = scrub.due { (time_tag(due)) }
            }
            td.number { (number(scrub.damaged)) }
        }
    };
    let (rows, pager) = paged(request, &status.disks, ROWS_SIZE_MAX, row);
    html! {
        .split {
            (hint("Rereads all shards at a limited rate to detect corruption."))
            (button(request, "scrub", "Scrub now"))
        }
        @for silent in &status.silent { p.notice.fair { "Node " (silent.node) " is not responding." } }
        (table(&COLUMNS, &rows, "No disks are responding."))
        (pager)
    }
}

pub(crate) async fn order(request: &PageRequest) -> Result<Response> {
    let (order, notice) = match request.field("order") {
        "repair" => (request::start_heal().untyped(), "All nodes are checking for missing shards and repairing them."),
        "pause-repair" => {
            request
                .confirm("Pause repair? Missing shards are not rebuilt until you resume it, even after a restart.")?;
            (request::stop_heal().untyped(), "Repair is paused until you resume it.")
        }
        "pause-rebalancing" => (request::pause_rebalance().untyped(), "Rebalancing is paused until you resume it."),
        "resume-rebalancing" => (request::resume_rebalance().untyped(), "Rebalancing was resumed."),
        "scrub" => (request::start_scrub().untyped(), "All disks are being scrubbed."),
        "reclaim" => (request::reclaim(&Default::default()).untyped(), "Garbage collection was started."),
        _ => return Err(missing("command")),
    };
    match serde_json::from_value(request.api().admin(order).await?).map_or(0, |Ordered { silent }| silent.len()) {
        0 => request.done(notice),
        silent => Err(Failure::invalid(format!(
            "{} did not respond. The other nodes have started.",
            count(silent as u64, "node")
        ))),
    }
}
