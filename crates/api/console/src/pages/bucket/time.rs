//! The snapshot timeline of a bucket, newest first.

use axum::response::Response;
use http::Method;
use maud::{Markup, html};
use replication_wire::protocol::SnapshotPin;
use s3_wire::snapshots::{Snapshot, SnapshotList};

use crate::failure::Result;
use crate::page_request::PageRequest;
use crate::view::table::{ROWS_SIZE_MAX, paged};
use crate::view::text::date;
use crate::view::{Tone, card, form, hint, url};

/// Returns the bucket's snapshots, newest first.
pub(super) async fn snapshots(request: &PageRequest) -> Result<SnapshotList> {
    let mut list: SnapshotList = request.bucket(Method::GET, "stonecrop-snapshots")?.json().await?;
    list.snapshots.reverse();
    Ok(list)
}

pub(crate) async fn show(request: &PageRequest) -> Result<Response> {
    let SnapshotList { snapshots, schedule, .. } = snapshots(request).await?;
    let (points, pager) =
        paged(request, &snapshots, ROWS_SIZE_MAX, |snapshot| point(request.parameter("bucket"), snapshot));
    let name = html! { (form::input("Snapshot name", "name", "")) (hint("The default name is the creation time.")) };
    let schedule = html! {
        .row { (form::input("Rules", "rules", &schedule.unwrap_or_default())) (form::button("schedule", "Save")) }
        (hint("For example, hourly:24 daily:30 keeps a snapshot of each of the last 24 hours and 30 days."))
    };
    Ok(super::page(request).tools(form::dialog(request, "take", ["Take a snapshot", "Take"], name)).render(html! {
        section.card {
            @if points.is_empty() {
                p.empty {
                    "No snapshots. A snapshot preserves the bucket's current state. Only later changes use space."
                }
            } @else {
                ol.timeline { li { strong { "Now" } } @for point in &points { li.split { (point) } } }
            }
            (pager)
        }
        (card("Schedule", form::post(request, schedule)))
    }))
}

fn point(bucket: &str, snapshot: &Snapshot) -> Markup {
    html! {
        div { strong { (snapshot.name) } " " (Tone::Plain.badge(&snapshot.kind)) (dates(snapshot)) }
        .tools {
            a.button href=(url("objects", &[("bucket", &snapshot.bucket)])) { "Browse" }
            a.button href=(url("changes", &[("bucket", bucket), ("snapshot", &snapshot.name)])) {
                "Compare and restore"
            }
        }
    }
}

pub(super) fn dates(snapshot: &Snapshot) -> Markup {
    html! {
        p.hint {
            "Taken " (date(&snapshot.taken))
            @if let Some(end) = &snapshot.locked_until { " · locked until " (date(end)) }
            @if let Some(end) = &snapshot.expires { " · expires " (date(end)) }
        }
    }
}

/// Returns the warning to show in the confirmation prompt for deleting the snapshot `name`. Only pinned snapshots have
/// one.
pub(super) fn deletion_warning(name: &str) -> &'static str {
    if !SnapshotPin::is_name(name) {
        return "";
    }
    "This snapshot is pinned by a replication or backup. Without it, the next run compares all objects, and \
     two-way replication restores objects that only one site has deleted so far. In a paired bucket, stop writing \
     and wait for “stonecrop replicate status” to succeed first. "
}

pub(crate) async fn take(request: &PageRequest) -> Result<Response> {
    let call = request.bucket(Method::POST, "stonecrop-snapshots")?.with(&[("name", request.field("name"))]);
    request.done(format!("The snapshot {} was created.", call.json::<Snapshot>().await?.name))
}

pub(crate) async fn schedule(request: &PageRequest) -> Result<Response> {
    let rules = request.required("rules").unwrap_or("off");
    if rules != "off" {
        request
            .confirm(format!("Scheduled snapshots that “{rules}” does not keep will be deleted. Save the schedule?"))?;
    }
    request.bucket(Method::POST, "stonecrop-schedule")?.with(&[("rules", rules)]).run().await?;
    request.done("The schedule was saved.")
}
