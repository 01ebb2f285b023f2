//! The list of storage classes, with the progress of the rewrite.

use admin_wire::classes::{CLASS_NAMES, Class, Pool, Rewrite, RewriteRate, Suggestion};
use admin_wire::request;
use axum::response::Response;
use maud::{Html, html};
use s3_client::{number, size};

use super::class;
use crate::failure::{Failure, Result};
use crate::page_request::PageRequest;
use crate::view::table::{Column, table};
use crate::view::text::{short, span, time_tag};
use crate::view::{Page, Tone, card, form, hint};

pub(super) const LINK: &str = "/console/classes";

const MIB: u64 = 1 << 20;
const COLUMNS: [Column; 6] = [
    Column::Text("Class"),
    Column::Text("Stored as"),
    Column::Number("Data"),
    Column::Extra("Space used"),
    Column::Extra("Tolerates the loss of"),
    Column::Extra("To rewrite"),
];

pub(crate) async fn list(request: &PageRequest) -> Result<Response> {
    let mut seen = request.api().admin(request::list_classes()).await?;
    // The script reloads the page every few seconds, which must not scan all manifests each time.
    if seen.needs_count() && !request.is_scripted() {
        seen = request.api().admin(request::count_pools()).await?;
    }
    let rows: Vec<Html> = seen
        .classes
        .iter()
        .map(|class| class_row(request, class))
        .chain(seen.closed_pools.iter().map(pool_row))
        .collect();
    let undefined = CLASS_NAMES.into_iter().filter(|name| seen.classes.iter().all(|class| class.name != *name));
    let definitions = html! {
        (hint("An undefined class is stored like STANDARD. GLACIER and DEEP_ARCHIVE must be defined before use."))
        .tools { @for name in undefined { a.button href=(class::link(name, "")) { (name) } } }
    };
    let tools = html! {
        @if request.may_open("class") { a.button href=(class::link("STANDARD", "")) { "Change the redundancy" } }
    };
    Ok(Page::new(request, "Storage classes").tools(tools).render(html! {
        .stack id="classes" data-live {
            @if let Some(suggestion) = &seen.suggestion { (self::suggestion(request, suggestion)) }
            section.card {
                (table(&COLUMNS, &rows, "No storage class is defined."))
                p.hint {
                    @if let Some(counted) = seen.counted { "Sizes were counted at " (time_tag(counted)) ". " }
                    @else { "Sizes have not been counted yet. " }
                    "Small objects that are stored in the metadata are not included."
                }
            }
        }
        div id="rewrite" data-live { (card("Rewrite", rewrite(request, &seen.rewrite))) }
        @if request.may_open("class") { (card("Define a class", definitions)) }
    }))
}

fn class_row(request: &PageRequest, class: &Class) -> Html {
    html! {
        td {
            @if request.may_open("class") { a href=(class::link(&class.name, "")) { (class.name) } }
            @else { (class.name) }
        }
        (cells(&class.pool, class.bytes))
        td.extra { @if 0 < class.bytes_left { (size(class.bytes_left)) } @else { "–" } }
    }
}

fn pool_row(pool: &Pool) -> Html {
    html! {
        td { (pool.class) small { "Former pool, " (pool.state) } }
        (cells(pool, pool.bytes))
        td.extra { "–" }
    }
}

fn cells(pool: &Pool, bytes: u64) -> Html {
    html! {
        td { (short(&pool.medium.to_string(), 120)) }
        td.number { (size(bytes)) }
        td.extra { (size(pool.stored_bytes)) }
        td.extra {
            @match pool.tolerance {
                Some(losses) => (losses),
                None if pool.medium.tier.is_some() => "–",
                None => (Tone::Bad.badge("Data may be unreadable")),
            }
        }
    }
}

/// Renders the suggested erasure code, with its command and a link to the form that applies it.
pub(super) fn suggestion(request: &PageRequest, suggestion: &Suggestion) -> Html {
    let Suggestion { erasure, command, adds_node_tolerance, automatic } = suggestion;
    html! {
        p.notice.plain {
            "The disks allow a better erasure code. "
            @if *adds_node_tolerance { "With it, reads and writes continue without any one node. " }
            @if *automatic {
                "The store changes to " (erasure) " by itself, if the data fits and loses no parity."
            } @else if request.may_open("class") {
                a href=(class::link("STANDARD", erasure)) { "Change to " (erasure) } ", or run " code { (command) } "."
            }
        }
    }
}

/// Renders a line about the rewrite that links to this page, if any work is left.
pub(super) fn progress_line(rewrite: &Rewrite) -> Option<Html> {
    rewrite
        .has_work()
        .then(|| html! { p { a href=(LINK) { "Rewrite" } ": " (short(&rewrite.summary(size, span), 500)) } })
}

fn rewrite(request: &PageRequest, rewrite: &Rewrite) -> Html {
    let state = match rewrite {
        Rewrite { finished: true, .. } => Tone::Good.badge("Finished"),
        Rewrite { stuck: true, .. } => Tone::Bad.badge("Objects are unreadable"),
        Rewrite { obstacle: Some(_), .. } => Tone::Fair.badge("Waiting"),
        Rewrite { bytes_left: 0, .. } => Tone::Plain.badge("Checking"),
        _ => Tone::Fair.badge("Rewriting"),
    };
    let limit = rewrite.rate_max.map(|rate| rate.div_ceil(MIB).to_string()).unwrap_or_default();
    let limit = html! { (form::number("Limit in MiB/s", "rate", &limit)) (hint("Leave it empty for no limit.")) };
    html! {
        (hint("Copies existing data into the pool of its class. Pausing rebalancing also pauses the rewrite."))
        dl {
            dt { "State" } dd { (state) }
            dt { "Progress" }
            dd {
                (short(&rewrite.summary(size, span), 500))
                @if 0 < rewrite.bytes_left {
                    @let all = rewrite.bytes_done.saturating_add(rewrite.bytes_left);
                    progress value=(rewrite.bytes_done) max=(all) aria-label="Rewritten data" {}
                }
            }
            dt { "Rate limit" } dd { @if let Some(rate) = rewrite.rate_max { (size(rate)) "/s" } @else { "None" } }
        }
        @if 0 < rewrite.unreadable_count {
            p.notice.bad {
                "Unreadable data stays in its old pool (objects and parts: " (number(rewrite.unreadable_count)) "). "
                "Reconnect the missing disks, or restore or delete these objects."
            }
            ul { @for object in &rewrite.unreadable_objects { li { (short(object, 200)) } } }
        }
        .tools { (form::dialog(request, "rate", ["Limit the rate", "Save"], limit)) }
    }
}

pub(crate) async fn limit_rate(request: &PageRequest) -> Result<Response> {
    let rate = request.number("rate")?.unwrap_or(0).checked_mul(MIB);
    let rate = rate.ok_or_else(|| Failure::invalid("The rate limit is too large."))?;
    request.api().admin(request::set_rewrite_rate(&RewriteRate { rate })).await?;
    request.done(if rate == 0 { "The rewrite has no rate limit." } else { "The rate limit was saved." })
}
