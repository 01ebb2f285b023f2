//! Queries and renders the status of the replication to one target.

use std::time::Duration;

use admin_wire::services::ListedLink;
use maud::{Html, html};
use replication_client::PAUSED_NOTE;
use s3_client::{count, size};
use s3_wire::extension::replication::GetReplication;
use s3_wire::sites::{Arrived, Pending, ReplicationStatus, TargetState, TargetStatus};
use s3_wire::timestamp;

use crate::failure::Result;
use crate::page_request::PageRequest;
use crate::view::Tone;
use crate::view::text::{date, short, span};

const KEYS_SHOWN_MAX: usize = 10;
/// The time after which a page shows the outcome of the last round instead of the live status.
const STATUS_TIME_MAX: Duration = Duration::from_secs(3);
pub(super) const TIMED_OUT: &str = "The status check timed out. The site may be unreachable.";

/// Queries both sides of each replication of `bucket`.
pub(super) async fn query(request: &PageRequest, bucket: &str) -> Result<ReplicationStatus> {
    request.api().call(bucket, GetReplication {}).await
}

/// Like [`query`], but returns `None` if the query is slow.
pub(super) async fn query_in_time(request: &PageRequest, bucket: &str) -> Result<Option<ReplicationStatus>> {
    env::timeout(&*request.console.env.clock, STATUS_TIME_MAX, query(request, bucket)).await.transpose()
}

/// Renders the state that is known without querying the site.
pub(super) fn stored_badge(link: &ListedLink) -> Html {
    match link.error {
        _ if link.paused => Tone::Fair.badge("Paused"),
        Some(_) => Tone::Bad.badge("Failing"),
        None => Tone::Plain.badge("Not checked"),
    }
}

pub(super) fn is_paused(target: &TargetStatus) -> bool {
    target.notes.iter().any(|note| note == PAUSED_NOTE)
}

/// Returns the tone, the name and the meaning of the state.
fn state(target: &TargetStatus) -> (Tone, &'static str, &'static str) {
    match target.state {
        _ if is_paused(target) => (Tone::Fair, "Paused", "No changes are replicated until you resume."),
        TargetState::Proven if target.exact => (Tone::Good, "Proven", "Both buckets are identical."),
        TargetState::Proven => (Tone::Good, "Proven", "The target has all versions that the rules select."),
        TargetState::Compared => {
            (Tone::Good, "Compared", "The target has acknowledged everything. It cannot report unreadable data.")
        }
        TargetState::Incomplete => (Tone::Fair, "Incomplete", "All changes were sent, but the target may differ."),
        TargetState::Behind => (Tone::Fair, "Behind", "Some changes are not yet sent or verified."),
        TargetState::Failing => (Tone::Bad, "Failing", "Each round tries again."),
        TargetState::Disabled => (Tone::Plain, "Disabled", "No replication rule is enabled."),
    }
}

pub(super) fn badge(target: &TargetStatus) -> Html {
    let (tone, name, _) = state(target);
    tone.badge(name)
}

/// Describes the changes that wait. The time of the oldest is unknown, but it follows the last replicated state.
pub(super) fn lag(request: &PageRequest, target: &TargetStatus) -> String {
    let Pending { versions, bytes, more, .. } = target.pending;
    if versions == 0 {
        return match target.state {
            TargetState::Proven | TargetState::Compared | TargetState::Incomplete => "None",
            _ if more => "Unknown",
            _ if target.last.is_none() => "No complete round yet",
            _ => "No local changes to send",
        }
        .to_owned();
    }
    let now = request.console.env.clock.now().0;
    let taken = target.last.as_ref().and_then(|last| timestamp::parse_any(&last.taken));
    let age = taken.map(|taken| format!(", up to {} old", span(now.saturating_sub(taken.0).div_ceil(1000))));
    let more = if more { "More than " } else { "" };
    format!("{more}{} ({}){}", count(versions, "version"), size(bytes), age.unwrap_or_default())
}

pub(super) fn details(request: &PageRequest, target: &TargetStatus) -> Html {
    html! {
        p { (badge(target)) " " (state(target).2) }
        @if let Some(error) = &target.error { p.notice.bad { (short(error, 600)) } }
        dl {
            dt { "Lag" } dd { (lag(request, target)) }
            @if let Some(last) = &target.last { dt { "Sent" } dd { (arrived(last)) } }
            @if let Some(two_way) = &target.two_way {
                @if let Some(received) = &two_way.received { dt { "Received" } dd { (arrived(received)) } }
                @if two_way.site_has_changes { dt { "Site" } dd { "May have changes that are not yet replicated" } }
            }
            @if 0 < target.pending.held { dt { "Pinned snapshot" } dd { "Retains " (size(target.pending.held)) } }
            @for note in target.notes.iter().filter(|note| *note != PAUSED_NOTE) {
                dt { "Note" } dd { (short(note, 500)) }
            }
        }
        @if 0 < target.failed {
            strong { (count(target.failed, "version")) " failed" }
            ul {
                @for (key, reason) in target.failures.iter().take(KEYS_SHOWN_MAX) {
                    li { (short(key, 200)) small { (short(reason, 400)) } }
                }
            }
        }
        @if !target.diverged.is_empty() {
            strong { "The target has kept a newer version of these keys. Write them again here." }
            ul {
                @for key in target.diverged.iter().take(KEYS_SHOWN_MAX) { li { (short(key, 200)) } }
                @if KEYS_SHOWN_MAX < target.diverged.len() { li { "and others" } }
            }
        }
    }
}

fn arrived(Arrived { taken, digest, versions, bytes, skipped, .. }: &Arrived) -> Html {
    html! {
        "The state of " (date(taken))
        small {
            (count(*versions, "version")) ", " (size(*bytes)) ", digest " (format!("{digest:.16}"))
            @if 0 < *skipped { ", excluding " (count(*skipped, "version")) " encrypted with SSE-C" }
        }
    }
}
