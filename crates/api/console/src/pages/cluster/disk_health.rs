//! The space, errors and events of a disk.

use admin_wire::cluster::{Disk, DiskState};
use admin_wire::disks::DiskSpace;
use maud::{Html, html};
use s3_client::{count, size};

use crate::view::hint;
use crate::view::text::{short, time_tag};

fn bar(DiskSpace { used, free }: DiskSpace) -> Html {
    html! { progress value=(used) max=(used.saturating_add(free).max(1)) aria-label="Used space" {} }
}

/// Describes the live and the reclaimable bytes of a disk, which include its metadata.
fn division(disk: &Disk) -> String {
    let Some(usage) = disk.usage else { return "live and reclaimable space unknown".to_owned() };
    let spared = if usage.spared == 0 { String::new() } else { format!(" ({} in quarantine)", size(usage.spared)) };
    format!("{} live{spared}, {} reclaimable", size(usage.live), size(usage.reclaimable))
}

/// Renders the lines of a disk's tile in the grid.
pub(super) fn tile(disk: &Disk) -> Html {
    html! {
        @if let Some(space) = disk.space { small { (size(space.used)) " used" br; (size(space.free)) " free" } }
        @if let Some(errors) = disk.errors.filter(|errors| 0 < errors.total()) {
            small { strong { (count(errors.total(), "error")) } }
        }
    }
}

/// Renders table cells with the used space, the free space, the errors and the last event.
pub(super) fn cells(disk: &Disk) -> Html {
    html! {
        td.number {
            @if let Some(space) = disk.space { (size(space.used)) small { (size(space.free)) " free" } small { (division(disk)) } }
            @else { "–" }
        }
        td.extra { @if let Some(errors) = disk.errors { (errors) } @else { "–" } }
        td.extra {
            @if let Some(event) = disk.events.first() { (short(&event.message, 60)) small { (time_tag(event.time)) } }
            @else { "–" }
        }
    }
}

/// Renders the space and the errors as entries of a description list.
pub(super) fn details(disk: &Disk) -> Html {
    html! {
        dt { "Space" }
        dd {
            @if let Some(space) = disk.space {
                (size(space.used)) " used, " (size(space.free)) " free" (bar(space))
                small { (division(disk)) }
                small { "Includes parity. Directories on one file system divide its free space." }
            } @else { "Unknown while the disk is unavailable" }
        }
        @if let Some(errors) = disk.errors {
            dt { "Errors" }
            dd {
                @if errors.total() == 0 { "None" }
                @else {
                    (errors)
                    small {
                        "Includes repaired errors."
                        @if disk.state == DiskState::In { " Replace the disk if the numbers keep rising." }
                    }
                }
            }
        }
    }
}

pub(super) fn events(disk: &Disk) -> Html {
    html! {
        @if disk.errors.is_none() {
            (hint("The disk's node has not recorded errors or events yet. An unfinished upgrade delays the recording."))
        } @else if disk.events.is_empty() { (hint("No events have been recorded.")) }
        @else {
            ol.timeline {
                @for event in &disk.events { li { (short(&event.message, 300)) small { (time_tag(event.time)) } } }
            }
        }
    }
}
