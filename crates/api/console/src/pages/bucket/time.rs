//! The snapshot timeline of a bucket, newest first.

use axum::response::Response;
use maud::{Html, html};
use replication_wire::protocol::SnapshotPin;
use s3_wire::extension::snapshots::{ListSnapshots, ScheduleSnapshots, TakeSnapshot};
use s3_wire::snapshots::{Snapshot, SnapshotList, UNDO};
use s3_wire::timestamp;

use super::run;
use crate::failure::{Failure, Result, permitted};
use crate::page_request::PageRequest;
use crate::view::table::{ROWS_SIZE_MAX, paged};
use crate::view::text::date;
use crate::view::{Tone, card, form, hint, url};

/// The name and the kind of the first snapshot of a fork.
pub(super) const FORKED: &str = "forked";
pub(super) const FORK_BASE: &str = "fork-base";
const HOUR_MILLIS: u64 = 3_600_000;
const DAY_MILLIS: u64 = 24 * HOUR_MILLIS;
const SUGGESTED_SCHEDULE: &str = "hourly:24 daily:30";

/// Returns the bucket's snapshots, newest first.
pub(crate) async fn snapshots(request: &PageRequest) -> Result<SnapshotList> {
    let mut list = request.call(ListSnapshots::default()).await?;
    list.snapshots.reverse();
    Ok(list)
}

pub(crate) async fn show(request: &PageRequest) -> Result<Response> {
    let bucket = request.required("bucket")?;
    let SnapshotList { snapshots, schedule, undo, unfinished } = snapshots(request).await?;
    let page_of = |name: &str| url("changes", &[("bucket", bucket), ("snapshot", name)]);
    if let Some(snapshot) = find_by_age(request, &snapshots)? {
        return Ok(request.redirect(&page_of(&snapshot.name)));
    }
    let (points, pager) =
        paged(request, &snapshots, ROWS_SIZE_MAX, |snapshot| point(bucket, snapshot, undo.as_deref()));
    let name = html! { (form::input("Snapshot name", "name", "")) (hint("The default name is the creation time.")) };
    Ok(super::page(request).tools(form::dialog(request, "take", ["Take a snapshot", "Take"], name)).render(html! {
        (run::notices(request, &unfinished)?)
        .columns {
            (card("Restore an earlier state", age_form(request, snapshots.last())))
            (card("Schedule", schedule_form(request, schedule.as_deref())))
        }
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
    }))
}

/// Returns the newest snapshot that has at least the age that [`age_form`] has submitted.
fn find_by_age<'a>(request: &PageRequest, snapshots: &'a [Snapshot]) -> Result<Option<&'a Snapshot>> {
    let Some(age) = request.query.get_non_empty("age") else { return Ok(None) };
    let age: u64 = age.parse().map_err(|_| Failure::invalid("The age must be a whole number."))?;
    let unit = match request.parameter("unit") {
        "minutes" => HOUR_MILLIS / 60,
        "hours" => HOUR_MILLIS,
        _ => DAY_MILLIS,
    };
    let time = request.console.env.clock.now().0.saturating_sub(age.saturating_mul(unit));
    let mut snapshots = snapshots.iter().filter(|snapshot| !snapshot.is_internal());
    Ok(snapshots.find(|snapshot| timestamp::parse_any(&snapshot.taken).is_some_and(|taken| taken.0 <= time)))
}

fn age_form(request: &PageRequest, oldest: Option<&Snapshot>) -> Html {
    let Some(oldest) = oldest else {
        return hint(
            "A restore needs a snapshot from that time, and this bucket has none. With versioning, each object's page \
             can still restore its earlier versions.",
        );
    };
    let (age, units) = (request.query.get_non_empty("age"), ["days", "hours", "minutes"].map(|unit| (unit, unit)));
    html! {
        form.row {
            (form::hidden(&[("bucket", request.parameter("bucket"))]))
            (form::number("Go back by", "age", age.unwrap_or("1")))
            (form::select("Unit", "unit", request.parameter("unit"), &units))
            button { "Preview" }
        }
        @if age.is_some() { p.notice.fair { "No snapshot is that old. The oldest is from " (date(&oldest.taken)) "." } }
        @else { (hint("Compares the bucket with the last snapshot up to that time, which you can then restore.")) }
    }
}

fn schedule_form(request: &PageRequest, rules: Option<&str>) -> Html {
    if !request.may_submit("schedule") {
        return hint(rules.unwrap_or("No snapshots are scheduled."));
    }
    let fields = html! {
        .row { (form::input("Rules", "rules", rules.unwrap_or_default())) (form::button("schedule", "Save")) }
        p.hint { "For example, " (SUGGESTED_SCHEDULE) " keeps a snapshot of each of the last 24 hours and 30 days." }
    };
    html! {
        (form::post(request, fields))
        @if rules.is_none() {
            (form::action(request, "schedule", "Use this example", &[("rules", SUGGESTED_SCHEDULE)]))
        }
    }
}

/// Returns the name to show for a snapshot. A pinned snapshot is named after the purposes that its name allows.
pub(super) fn title(snapshot: &Snapshot) -> &str {
    if !SnapshotPin::is_name(&snapshot.name) {
        &snapshot.name
    } else if snapshot.is_internal() {
        "Digest or replication conflicts"
    } else {
        "Replication or backup base"
    }
}

/// Refers to the snapshot `name` in a sentence.
pub(crate) fn in_words(name: &str) -> String {
    if SnapshotPin::is_name(name) { "the pinned snapshot".to_owned() } else { format!("the snapshot {name}") }
}

/// Returns the text of a snapshot in a drop-down list.
pub(crate) fn label(snapshot: &Snapshot) -> String {
    format!("{} ({:.16} UTC)", title(snapshot), snapshot.taken.replace('T', " "))
}

/// Renders a choice between the current state and `snapshots`. Its value is the full name of the snapshot.
pub(super) fn select(title: &str, name: &str, chosen: &str, snapshots: &[Snapshot]) -> Html {
    let texts = Vec::from_iter(snapshots.iter().map(label));
    let options = snapshots.iter().zip(&texts).map(|(snapshot, text)| (snapshot.bucket.as_str(), text.as_str()));
    form::select(title, name, chosen, &Vec::from_iter([("", "Now")].into_iter().chain(options)))
}

/// Renders one snapshot of the timeline. `undo` names the snapshot from before the last restore or merge.
fn point(bucket: &str, snapshot: &Snapshot, undo: Option<&str>) -> Html {
    let kind = match snapshot.kind.as_str() {
        _ if SnapshotPin::is_name(&snapshot.name) => "pinned",
        UNDO if undo == Some(&snapshot.name) => "latest undo",
        FORK_BASE => "merge base",
        kind => kind,
    };
    html! {
        div { strong title=(snapshot.name) { (title(snapshot)) } " " (Tone::Plain.badge(kind)) (dates(snapshot)) }
        .tools {
            a.button href=(url("objects", &[("bucket", &snapshot.bucket)])) { "Browse" }
            a.button href=(url("changes", &[("bucket", bucket), ("snapshot", &snapshot.name)])) {
                "Compare and restore"
            }
        }
    }
}

pub(super) fn dates(snapshot: &Snapshot) -> Html {
    html! {
        p.hint {
            "Taken " (date(&snapshot.taken))
            @if let Some(end) = &snapshot.locked_until { " · locked until " (date(end)) }
            @if let Some(end) = &snapshot.expires { " · expires " (date(end)) }
        }
    }
}

/// Returns the warning to show in the confirmation prompt for deleting the snapshot `name`. Only pinned snapshots and
/// merge bases have one.
pub(super) fn deletion_warning(name: &str) -> &'static str {
    if name == FORKED || name.starts_with("merged-") {
        return "If this snapshot is a merge base, later merges may be refused without it. ";
    }
    if !SnapshotPin::is_name(name) {
        return "";
    }
    "This snapshot is pinned by a replication or backup. Without it, the next run compares all objects. "
}

pub(crate) async fn take(request: &PageRequest) -> Result<Response> {
    let name = Some(request.field("name").to_owned()).filter(|name| !name.is_empty());
    let taken = request.call(TakeSnapshot { name, ..TakeSnapshot::default() }).await?;
    request.done(format!("The snapshot {} was created.", taken.name))
}

pub(crate) async fn schedule(request: &PageRequest) -> Result<Response> {
    let rules = request.required("rules").unwrap_or("off");
    let has_scheduled = |list: SnapshotList| list.snapshots.iter().any(|snapshot| snapshot.kind == "scheduled");
    if rules != "off" && permitted(snapshots(request).await)?.is_none_or(has_scheduled) {
        request
            .confirm(format!("Scheduled snapshots that “{rules}” does not keep will be deleted. Save the schedule?"))?;
    }
    request.call(ScheduleSnapshots { rules: rules.to_owned() }).await?;
    request.done("The schedule was saved.")
}
