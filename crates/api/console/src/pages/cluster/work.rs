//! The page for background work: repair, rebalancing, scrubbing and garbage collection.

use admin_wire::bundles::SmallObjects;
use admin_wire::cluster::Overview;
use admin_wire::work::{DiskScrub, HealStatus, Ordered, Progress, RebalanceStatus, ScrubStatus, ShardWork, Unreadable};
use axum::response::Response;
use http::Method;
use iam::Action;
use maud::{Markup, html};
use s3_client::{count, number, size};

use super::{disk, grid};
use crate::failure::{Failure, Result, permitted};
use crate::page_request::PageRequest;
use crate::pages::missing;
use crate::view::table::{Column, ROWS_SIZE_MAX, paged, table};
use crate::view::text::{short, time_tag};
use crate::view::{Page, Tone, card, form, hint};

/// The admin API path of each command that controls background work, and the notice shown when it succeeds.
const COMMANDS: [(&str, &str); 6] = [
    ("heal/start", "All nodes are checking for missing shards and repairing them."),
    ("heal/stop", "Repair is stopped until you resume it."),
    ("rebalance/pause", "Rebalancing is paused until you resume it."),
    ("rebalance/resume", "Rebalancing was resumed."),
    ("scrub/start", "All disks are being scrubbed."),
    ("reclaim", "Garbage collection was started."),
];
const COLUMNS: [Column; 4] =
    [Column::Text("Disk"), Column::Extra("Last pass"), Column::Text("Next pass"), Column::Number("Corrupt shards")];

pub(super) fn button(request: &PageRequest, order: &str, label: &str) -> Markup {
    let needed = if order.starts_with("rebalance/") { Action::AdminRebalance } else { Action::AdminHeal };
    html! { @if request.may(needed) { (form::action(request, "order", label, &[("order", order)])) } }
}

pub(crate) async fn show(request: &PageRequest) -> Result<Response> {
    let api = request.api();
    let (heal, scrubs) = (permitted(api.status("heal").await)?, permitted(api.status("scrub").await)?);
    let moves = api.status("rebalance").await;
    // A user who may see no part of the page gets the refusal.
    let moves = if heal.is_some() { permitted(moves)? } else { Some(moves?) };
    let seen: Option<Overview> = permitted(api.status("cluster").await)?;
    Ok(Page::new(request, "Background work").render(html! {
        .columns id="work" data-live {
            @if let Some(heal) = &heal { (card("Repair", repair(request, heal))) }
            @if let Some(moves) = &moves { (card("Rebalancing", rebalance(request, moves))) }
        }
        @if let Some(scrubs) = &scrubs { div id="scrub" data-live { (card("Scrub", scrub(request, scrubs))) } }
        @if let Some(small) = seen.and_then(|seen| seen.small_objects) {
            div id="small-objects" data-live { (card("Small objects", small_objects(small))) }
        }
        section.card.split {
            div {
                h2 { "Garbage collection" }
                (hint("Finds deleted small objects, and data that only deleted snapshots and forks referenced, within a day."))
            }
            (button(request, "reclaim", "Run now"))
        }
    }))
}

fn small_objects(SmallObjects { packed_bytes, waiting_bytes, dead_bytes, unbundled, .. }: SmallObjects) -> Markup {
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

fn progress(title: &str, ShardWork { done, rate, left }: ShardWork, seconds_left: Option<u64>) -> Markup {
    let waiting = left.filter(|left| 0 < left.shards);
    html! {
        dt { (title) }
        dd {
            (grid::summary(&Progress { paused: false, left, rate, seconds_left: waiting.and(seconds_left) }))
            small { (size(done.bytes)) " done since the server started" }
            @if let Some(left) = waiting {
                progress value=(done.bytes) max=(done.bytes + left.bytes) aria-label=(title) {}
            }
        }
    }
}

fn repair(request: &PageRequest, heal: &HealStatus) -> Markup {
    let state = match (heal.stopped, heal.complete) {
        (true, _) => Tone::Bad.badge("Stopped"),
        _ if heal.unreadable.as_ref().is_some_and(|objects| objects.lost) => Tone::Bad.badge("Objects are lost"),
        (false, true) => Tone::Good.badge("No missing shards"),
        (false, false) => Tone::Fair.badge("Checking and repairing"),
    };
    html! {
        (hint("Reconstructs missing and corrupt shards from the remaining shards."))
        dl {
            dt { "State" } dd { (state) }
            (progress("Shard repair", heal.repair, heal.seconds_left))
            (progress("Disk rebuild", heal.rebuild, heal.seconds_left))
            @if 0 < heal.slots_vacant { dt { "Waiting for a disk" } dd { "Some shards have no disk assigned." } }
        }
        @if let Some(objects) = &heal.unreadable { (unreadable(objects)) }
        .tools {
            (button(request, "heal/start", if heal.stopped { "Resume repair" } else { "Check now" }))
            @if !heal.stopped { (button(request, "heal/stop", "Stop repair")) }
        }
    }
}

fn unreadable(Unreadable { lost, count: total, truncated, objects, absent_disks }: &Unreadable) -> Markup {
    html! {
        p.notice.bad {
            @if *truncated { "At least " }
            (count(*total, "object"))
            @if *lost {
                " cannot be read or repaired. Restore lost objects from a backup or a replica, or delete them."
            } @else {
                " cannot be read without " (short(&absent_disks.join(", "), 1000)) "."
            }
        }
        ul { @for object in objects { li { (short(object, 200)) } } }
        p.hint { code { "stonecrop admin heal lost" } " prints the full list." }
    }
}

fn rebalance(request: &PageRequest, status: &RebalanceStatus) -> Markup {
    let state = match (status.paused, status.slots_moving) {
        (true, _) => Tone::Bad.badge("Paused"),
        (false, 0) => Tone::Good.badge("Balanced"),
        (false, _) => Tone::Fair.badge("Moving data"),
    };
    html! {
        (hint("Moves data to new disks and off draining disks."))
        dl { dt { "State" } dd { (state) } (progress("Shards", status.moves, status.seconds_left)) }
        @if status.paused { (button(request, "rebalance/resume", "Resume rebalancing")) }
        @else { (button(request, "rebalance/pause", "Pause rebalancing")) }
    }
}

fn scrub(request: &PageRequest, status: &ScrubStatus) -> Markup {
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
            (button(request, "scrub/start", "Scrub now"))
        }
        @for silent in &status.silent { p.notice.fair { "Node " (silent.node) " is not responding." } }
        (table(&COLUMNS, &rows, "No disks are responding."))
        (pager)
    }
}

pub(crate) async fn order(request: &PageRequest) -> Result<Response> {
    let (path, notice) =
        COMMANDS.into_iter().find(|(path, _)| *path == request.field("order")).ok_or_else(|| missing("command"))?;
    if path == "heal/stop" {
        request.confirm("Stop repair? Missing shards are not rebuilt until you resume it, even after a restart.")?;
    }
    let response = request.api().admin(Method::POST, &path.split('/').collect::<Vec<_>>()).run().await?;
    match serde_json::from_slice(&response).map_or(0, |Ordered { silent }| silent.len()) {
        0 => request.done(notice),
        silent => Err(Failure::invalid(format!(
            "{} did not respond. The other nodes have started.",
            count(silent as u64, "node")
        ))),
    }
}
