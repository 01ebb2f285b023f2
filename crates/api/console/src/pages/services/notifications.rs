//! The notification targets, with their backlogs.

use admin_wire::notify::{Discard, NotifyTarget, NotifyTargets};
use admin_wire::request;
use axum::response::Response;
use http::StatusCode;
use iam::Action;
use maud::{Html, html};
use s3_client::count;

use crate::failure::{Failure, Result};
use crate::page_request::PageRequest;
use crate::view::table::{ROWS_SIZE_MAX, paged};
use crate::view::text::{short, span};
use crate::view::{Page, Tone, form, hint};

pub(super) const NONE: &str = "There are no notification targets. To add one, start every node with --notify NAME=URL.";

pub(super) async fn show(request: &PageRequest) -> Result<Response> {
    let NotifyTargets { targets } = request.api().admin(request::notify_status()).await?;
    let (cards, pager) = paged(request, &targets, ROWS_SIZE_MAX, |target| target_card(request, target));
    Ok(Page::new(request, "Notifications").render(html! {
        .stack id="targets" data-live {
            @if targets.is_empty() { section.card { p.empty { (NONE) } } }
            @for card in &cards { (card) }
            (pager)
        }
        (hint("The Events tab of a bucket selects the events that a target receives. A test connects from this node \
               and sends s3:TestEvent, unless the target is a database."))
    }))
}

fn target_card(request: &PageRequest, target: &NotifyTarget) -> Html {
    let has_backlog = 0 < target.waiting;
    let error = target.error.as_ref().filter(|_| has_backlog);
    html! {
        section.card {
            h2 { (short(&target.name, 100)) }
            dl {
                dt { "Server" } dd { (short(target.server.as_deref().unwrap_or("Not configured on this node"), 100)) }
                dt { "ARN" } dd { (short(&target.arn, 150)) }
                dt { "Backlog" }
                dd {
                    @if error.is_some() { (Tone::Bad.badge("Failing")) " " }
                    @if has_backlog { (count(target.waiting, "event")) ", waiting for " (span(target.lag_seconds)) }
                    @else { "Empty" }
                    @if let Some(error) = error { small { (short(error, 400)) } }
                    @if 0 < target.dropped { small { "The full queue has dropped " (count(target.dropped, "event")) "." } }
                }
            }
            @if request.may(Action::AdminConfigUpdate) {
                (form::post(request, html! {
                    (form::hidden(&[("target", &target.name), ("count", &target.waiting.to_string())]))
                    .tools {
                        @if target.server.is_some() { (form::button("test", "Test")) }
                        @if error.is_some() { (form::button("discard", "Discard")) }
                    }
                }))
            }
        }
    }
}

pub(super) async fn test(request: &PageRequest) -> Result<Response> {
    let target = request.required("target")?;
    match request.api().admin(request::test_target(target)).await?.error {
        Some(error) => Err(Failure::new(StatusCode::BAD_GATEWAY, format!("The test of {target} failed: {error}"))),
        None => request.done(format!("The test of {target} succeeded.")),
    }
}

/// Discards at most as many events as the page has shown.
pub(super) async fn discard(request: &PageRequest) -> Result<Response> {
    let target = request.required("target")?;
    let shown = request.number("count")?.unwrap_or(0).min(Discard::COUNT_MAX as u64);
    let events = count(shown, "event");
    request.confirm(format!("Discard {events} of {target}, oldest first? Discarded events are never delivered."))?;
    let wanted = Discard { count: usize::try_from(shown).unwrap_or(Discard::COUNT_MAX) };
    let discarded = request.api().admin(request::discard_events(target, &wanted)).await?;
    request.done(format!("Discarded {} of {target}.", count(discarded.count as u64, "event")))
}
