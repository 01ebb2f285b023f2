//! The page for background work: repair, rebalancing, scrubbing and garbage collection.

use admin_wire::work::{DiskScrub, HealStatus, Ordered, Progress, RebalanceStatus, ScrubStatus, ShardWork, Unreadable};
use axum::response::Response;
use http::Method;
use maud::{Markup, html};
use s3_client::{count, number, size};

use super::{disk, grid};
use crate::failure::{Failure, Result};
use crate::pages::missing;
use crate::view::table::{Column, ROWS_SIZE_MAX, paged, table};
use crate::view::text::{moment, short};
use crate::view::{Page, Tone, card, form, hint};
use crate::visit::Visit;

/// The admin API path of each command, and the notice shown when it succeeds.
const ORDERS: [(&str, &str); 6] = [
    ("heal/start", "All nodes look for what is missing, and repair it."),
    ("heal/stop", "Repair is stopped until you resume it."),
    ("rebalance/pause", "Moves are paused until you resume them."),
    ("rebalance/resume", "Moves go on."),
    ("scrub/start", "All disks are being reread."),
    ("reclaim", "What only deleted snapshots had is being freed."),
];
const COLUMNS: [Column; 4] =
    [Column::Text("Disk"), Column::Extra("Last pass"), Column::Text("Next pass"), Column::Number("Damaged")];

pub(super) fn button(visit: &Visit, order: &str, label: &str) -> Markup {
    form::action(visit, "order", label, &[("order", order)])
}

pub(crate) async fn show(visit: &Visit) -> Result<Response> {
    let api = visit.api();
    let (heal, moves, scrubs) = (api.status("heal").await?, api.status("rebalance").await?, api.status("scrub").await?);
    Ok(Page::new(visit, "Background work").render(html! {
        .columns id="work" data-live {
            (card("Repair", repair(visit, &heal))) (card("Moves", rebalance(visit, &moves)))
        }
        div id="scrub" data-live { (card("Scrub", scrub(visit, &scrubs))) }
        section.card.split {
            div { h2 { "Freeing space" } (hint("What only deleted snapshots and forks had is found within a day.")) }
            (button(visit, "reclaim", "Free it now"))
        }
    }))
}

fn progress(title: &str, ShardWork { done, rate, left }: ShardWork, seconds_left: Option<u64>) -> Markup {
    let waiting = left.filter(|left| 0 < left.shards);
    html! {
        dt { (title) }
        dd {
            (grid::summary(&Progress { paused: false, left, rate, seconds_left: waiting.and(seconds_left) }))
            small { (size(done.bytes)) " done since the start" }
            @if let Some(left) = waiting {
                progress value=(done.bytes) max=(done.bytes + left.bytes) aria-label=(title) {}
            }
        }
    }
}

fn repair(visit: &Visit, heal: &HealStatus) -> Markup {
    let state = match (heal.stopped, heal.complete) {
        (true, _) => Tone::Bad.badge("Stopped"),
        _ if heal.unreadable.as_ref().is_some_and(|objects| objects.lost) => Tone::Bad.badge("Objects are lost"),
        (false, true) => Tone::Good.badge("Nothing is missing"),
        (false, false) => Tone::Fair.badge("Checking and repairing"),
    };
    html! {
        (hint("Makes missing and damaged shards anew from the others of their stripe."))
        dl {
            dt { "State" } dd { (state) }
            (progress("Single shards", heal.repair, heal.seconds_left))
            (progress("Whole disks", heal.rebuild, heal.seconds_left))
            @if 0 < heal.slots_vacant { dt { "Without a disk" } dd { (count(heal.slots_vacant, "slot")) } }
        }
        @if let Some(objects) = &heal.unreadable { (unreadable(objects)) }
        .tools {
            (button(visit, "heal/start", if heal.stopped { "Resume repair" } else { "Check now" }))
            @if !heal.stopped { (button(visit, "heal/stop", "Stop repair")) }
        }
    }
}

fn unreadable(Unreadable { lost, count: total, truncated, objects, absent_disks }: &Unreadable) -> Markup {
    html! {
        p.notice.bad {
            @if *truncated { "At least " }
            (count(*total, "object"))
            @if *lost {
                " cannot be read or repaired. Restore from a backup or a replica, or delete what is lost."
            } @else {
                " cannot be read without " (short(&absent_disks.join(", "), 1000)) "."
            }
        }
        ul { @for object in objects { li { (short(object, 200)) } } }
        p.hint { code { "stonecrop admin heal lost" } " lists all of them." }
    }
}

fn rebalance(visit: &Visit, status: &RebalanceStatus) -> Markup {
    let state = match (status.paused, status.slots_moving) {
        (true, _) => Tone::Bad.badge("Paused"),
        (false, 0) => Tone::Good.badge("Everything is in place"),
        (false, slots) => Tone::Fair.badge(&format!("Moving {}", count(slots, "slot"))),
    };
    html! {
        (hint("Gives new disks their share, and empties those that are drained."))
        dl { dt { "State" } dd { (state) } (progress("Shards", status.moves, status.seconds_left)) }
        @if status.paused { (button(visit, "rebalance/resume", "Resume moves")) }
        @else { (button(visit, "rebalance/pause", "Pause moves")) }
    }
}

fn scrub(visit: &Visit, status: &ScrubStatus) -> Markup {
    let row = |DiskScrub { node, scrub }: &DiskScrub| {
        html! {
            td { a href=(disk::link(&scrub.disk)) { (short(&scrub.path, 60)) } small { "Node " (node) } }
            td.extra {
                @if let Some((ended, found)) = scrub.last { (moment(ended)) ", " (count(found.findings, "finding")) }
                @else { "–" }
            }
            td {
                @if let Some((_, done)) = scrub.under_way { "Under way: " (size(done.bytes)) " of " (size(scrub.size)) }
                @if let Some(due) = scrub.due { (moment(due)) }
            }
            td.number { (number(scrub.damaged)) }
        }
    };
    let (rows, pager) = paged(visit, &status.disks, ROWS_SIZE_MAX, row);
    html! {
        .split {
            (hint("Rereads everything slowly, to find damage early.")) (button(visit, "scrub/start", "Scrub now"))
        }
        @for silent in &status.silent { p.notice.fair { "Node " (silent.node) " does not answer." } }
        (table(&COLUMNS, &rows, "No disk answers."))
        (pager)
    }
}

pub(crate) async fn order(visit: &Visit) -> Result<Response> {
    let (path, notice) =
        ORDERS.into_iter().find(|(path, _)| *path == visit.field("order")).ok_or_else(|| missing("order"))?;
    if path == "heal/stop" {
        visit.confirm("Stop repair? What is lost stays lost until you resume it, also after a restart.")?;
    }
    let answer = visit.api().admin(Method::POST, &path.split('/').collect::<Vec<_>>()).run().await?;
    match serde_json::from_slice(&answer).map_or(0, |Ordered { silent }| silent.len()) {
        0 => visit.done(notice),
        silent => {
            Err(Failure::invalid(format!("{} did not answer. The others have begun.", count(silent as u64, "node"))))
        }
    }
}
