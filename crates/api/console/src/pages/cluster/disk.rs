//! The page of one disk, with the actions to add, drain, replace and remove it.

use admin_wire::cluster::{Disk, DiskState, NodeState, Overview, VerdictState};
use admin_wire::disks::{ChangedDisk, Directory, DiskLabel, NewDisk};
use admin_wire::query::{DrainConsent, LossConsent};
use admin_wire::request;
use axum::response::Response;
use maud::{Html, html};

use super::{disk_health, grid, nodes};
use crate::failure::{Failure, Result};
use crate::page_request::PageRequest;
use crate::pages::missing;
use crate::view::text::short;
use crate::view::{Page, Tone, card, form, hint};

pub(super) fn link(id: &str) -> String {
    format!("/console/disk?disk={id:.12}")
}

pub(super) fn state(disk: &Disk) -> (Tone, &str) {
    match disk.state {
        DiskState::In if disk.full => (Tone::Bad, "full"),
        DiskState::In if disk.space.is_none() => (Tone::Fair, "not responding"),
        DiskState::In => (Tone::Good, "in service"),
        DiskState::Absent | DiskState::Out => (Tone::Bad, disk.state.as_str()),
        _ => (Tone::Fair, disk.state.as_str()),
    }
}

/// The advice for a disk that unreadable objects may need.
const RECONNECT: &str = "Reconnect this disk: some objects cannot be read, and it may have their shards. Do not empty \
    or format it. Without the missing disks, these objects are lost, and cannot be rebuilt.";

/// Returns whether `disk` is out of service while objects cannot be read, so that it may have their missing shards.
pub(super) fn may_be_needed(cluster: &Overview, disk: &Disk) -> bool {
    matches!(disk.state, DiskState::Absent | DiskState::Out)
        && cluster.verdict.as_ref().is_some_and(|verdict| verdict.state == VerdictState::Unavailable)
}

pub(super) fn directory_field() -> Html {
    html! {
        (form::required("Directory of the new disk", "directory", ""))
        (hint("An empty directory on this node, such as /mnt/disk7."))
        (form::input("Kind", "kind", ""))
        (hint("ssd, hdd or another word. Leave it empty for the kind that the kernel reports."))
    }
}

fn find<'a>(request: &PageRequest, cluster: &'a Overview) -> Result<&'a Disk> {
    let id = request.required("disk")?;
    cluster.disks.iter().find(|disk| disk.id.starts_with(id)).ok_or_else(|| missing("disk"))
}

pub(crate) async fn show(request: &PageRequest) -> Result<Response> {
    let cluster = request.api().admin(request::overview()).await?;
    let id = request.required("disk")?;
    let is_successor =
        |disk: &&Disk| disk.events.iter().flat_map(|event| &event.replaces).any(|old| old.starts_with(id));
    let content = match (find(request, &cluster), cluster.disks.iter().find(is_successor)) {
        (Err(_), Some(new)) => html! {
            p.notice.plain {
                "This disk was replaced by " a href=(link(&new.id)) { (format!("disk {:.8}", new.id)) } "."
            }
        },
        (disk, _) => details(request, &cluster, disk?),
    };
    Ok(Page::new(request, &format!("Disk {id:.8}")).render(html! { .stack id="disk" data-live { (content) } }))
}

fn details(request: &PageRequest, cluster: &Overview, disk: &Disk) -> Html {
    let (tone, word) = state(disk);
    html! {
        section.card {
            dl {
                dt { "State" } dd { (tone.badge(word)) }
                (disk_health::details(disk))
                dt { "Node" } dd { a href=(nodes::link(disk.node)) { "Node " (disk.node) } }
                dt { "Directory" } dd { (short(&disk.path, 1000)) }
                dt { "Disk ID" } dd { code { (disk.id) } }
                dt { "Kind" } dd { (short(disk.kind.as_deref().unwrap_or("Unknown"), 64)) }
                @if let Some(has_mirror) = disk.mirror {
                    dt { "Metadata mirror" } dd { @if has_mirror { "Yes" } @else { "No" } }
                }
                dt { "Weight" } dd { (disk.weight) " GiB" small { "Determines the disk's share of the data." } }
            }
        }
        .columns {
            (card("Actions", html! { (steps(request, cluster, disk)) (grid::progress(cluster)) }))
            (card("Recent events", disk_health::events(disk)))
        }
    }
}

fn steps(request: &PageRequest, cluster: &Overview, disk: &Disk) -> Html {
    let is_node_down = cluster.nodes.iter().any(|node| node.id == disk.node && node.state == NodeState::Down);
    if is_node_down && 0 < disk.slots {
        return html! {
            p { "The disk may be intact, but its node is not responding." }
            .tools { a.button href=(nodes::link(disk.node)) { "Check node " (disk.node) } }
        };
    }
    if may_be_needed(cluster, disk) {
        return html! {
            p { (RECONNECT) }
            p { "If it will never return, " code { "stonecrop admin disk add --accept-loss" } " gives it up." }
        };
    }
    let state = &disk.state;
    let (drain, undrain, remove) = (("drain", "Drain"), ("undrain", "Undrain"), ("delete", "Remove"));
    let (advice, actions): (_, &[_]) = match state {
        DiskState::In => (
            "Draining moves this disk's data to the other disks. Replacing adds a new disk first.",
            &[drain, ("offline", "Take offline")],
        ),
        DiskState::Draining => ("The disk is being drained. Remove it when it is empty.", &[undrain]),
        DiskState::Empty => ("The disk is empty. Remove it from the cluster, then detach it.", &[undrain, remove]),
        DiskState::Offline => {
            ("After 15 minutes offline, the disk's data is rebuilt on other disks.", &[("online", "Bring online")])
        }
        DiskState::Absent | DiskState::Out if disk.slots == 0 && cluster.slots_vacant == 0 => {
            ("No data is assigned to this disk. Remove it.", &[remove])
        }
        DiskState::Absent if disk.draining => {
            ("The disk's data is being rebuilt on other disks. Remove the disk afterwards.", &[])
        }
        DiskState::Absent | DiskState::Suspect | DiskState::Out => (
            "Reconnect the disk if it is intact. If it has failed, mount a new disk at the same path, and the data is \
             rebuilt automatically. Alternatively, replace it with a disk at another path.",
            &[remove],
        ),
        DiskState::Removed | DiskState::Other(_) => ("The disk is not in use.", &[]),
    };
    let is_replaceable =
        !disk.draining && matches!(state, DiskState::In | DiskState::Absent | DiskState::Suspect | DiskState::Out);
    let kind = form::suggesting("New kind", "kind", disk.kind.as_deref().unwrap_or_default(), &["ssd", "hdd"]);
    html! {
        p { (advice) }
        .tools {
            @if is_replaceable { (form::dialog(request, "replace", ["Replace", "Add and drain"], directory_field())) }
            @if *state == DiskState::In { (form::dialog(request, "label", ["Set the kind", "Save"], kind)) }
            @for (action, label) in actions { (form::action(request, action, label, &[])) }
        }
    }
}

/// Asks for confirmation before a store that stays without parity takes more disks.
pub(super) fn confirm_more_disks(request: &PageRequest, cluster: &Overview, question: &str) -> Result<()> {
    if !cluster.stays_without_parity() {
        return Ok(());
    }
    request.confirm(format!(
        "This store has no parity, and adding a disk does not add parity. Objects are spread over all disks, so the \
         loss of any one disk loses objects, until you change the erasure code under Storage classes. {question}"
    ))
}

/// Asks `question` before a drain of the disks that are `drained`, and adds the risk if the code must become narrower.
pub(super) async fn confirm_drain(
    request: &PageRequest,
    question: &str,
    drained: impl Fn(&Disk) -> bool,
) -> Result<DrainConsent> {
    let too_wide = request.api().admin(request::overview()).await.ok().filter(|cluster| {
        let stores_shards = |id| cluster.nodes.iter().any(|node| node.id == id && node.stores_shards());
        let stays = |disk: &&Disk| disk.state == DiskState::In && stores_shards(disk.node) && !drained(disk);
        let shards: usize = cluster.profile.split('+').filter_map(|count| count.parse::<usize>().ok()).sum();
        cluster.profile_follows && (1..shards).contains(&cluster.disks.iter().filter(stays).count())
    });
    let Some(Overview { profile, .. }) = too_wide else {
        return request.confirm(question).map(|()| DrainConsent { narrow_code: Some(false) });
    };
    request.confirm(format!(
        "Too few disks remain for the erasure code {profile}. All data will be rewritten with a narrower code, which \
         can tolerate fewer failures, or none. {question}"
    ))?;
    Ok(DrainConsent { narrow_code: Some(true) })
}

async fn add_to(request: &PageRequest, cluster: &Overview, node: &str) -> Result<ChangedDisk> {
    let kind = Some(request.field("kind").to_owned()).filter(|kind| !kind.is_empty());
    let new = NewDisk { directory: Directory::from_bytes(request.required("directory")?.into()), kind };
    confirm_more_disks(request, cluster, "Add the disk?")?;
    request.api().admin(request::add_disk(node, &LossConsent::default(), &new)).await
}

pub(crate) async fn add(request: &PageRequest) -> Result<Response> {
    let cluster = request.api().admin(request::overview()).await?;
    add_to(request, &cluster, request.required("node")?).await?;
    request.done("The disk was added. Data is being rebalanced to it.")
}

pub(crate) async fn replace(request: &PageRequest) -> Result<Response> {
    let cluster = request.api().admin(request::overview()).await?;
    let old = find(request, &cluster)?;
    if may_be_needed(&cluster, old) {
        return Err(Failure::invalid(RECONNECT));
    }
    let new = add_to(request, &cluster, &old.node.to_string()).await?;
    // A disk in the directory of a failed disk takes its place at once, which leaves nothing to drain.
    let after = request.api().admin(request::overview()).await?;
    if after.disks.iter().all(|disk| disk.id != old.id) {
        return request.done_at(&link(&new.disk), "The disk was replaced.");
    }
    let drained = request.api().admin(request::drain_disk(request.required("disk")?)).await;
    let explain = |failure: Failure| Failure {
        message: format!("The new disk was added, but the old disk could not be drained: {}", failure.message),
        ..failure
    };
    drained.map_err(explain)?;
    request.done("The new disk was added. It takes over from this disk.")
}

pub(crate) async fn command(request: &PageRequest) -> Result<Response> {
    let disk = request.required("disk")?;
    let (change, notice) = match request.field("do") {
        "drain" => {
            let question = "Move all data on this disk to other disks?";
            let consent = confirm_drain(request, question, |other| other.id.starts_with(disk)).await?;
            (request::drain_disk(disk).with_query(&consent), "The drain was started.")
        }
        "offline" => {
            request.confirm("Take this disk offline? Objects on it will have one less redundant shard.")?;
            (request::take_disk_offline(disk), "The disk is offline.")
        }
        "undrain" => (request::undrain_disk(disk), "The disk is in service again."),
        _ => (request::take_disk_online(disk), "The disk is in service again."),
    };
    request.api().admin(change).await?;
    request.done(notice)
}

pub(crate) async fn label(request: &PageRequest) -> Result<Response> {
    let label = DiskLabel { kind: request.required("kind")?.to_owned() };
    request.api().admin(request::label_disk(request.required("disk")?, &label)).await?;
    request.done("The kind of the disk was saved.")
}

pub(crate) async fn remove(request: &PageRequest) -> Result<Response> {
    request.confirm("Permanently remove this disk from the cluster, and erase it?")?;
    let removed = request.api().admin(request::remove_disk(request.required("disk")?, &LossConsent::default())).await?;
    request.done_at("/console/nodes", format!("The disk {}.", removed.removal()))
}
