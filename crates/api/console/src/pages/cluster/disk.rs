//! The page of one disk, with the actions to add, drain, replace and remove it.

use admin_wire::cluster::{Disk, DiskState, Overview};
use admin_wire::disks::{Directory, DiskLabel, NewDisk};
use axum::response::Response;
use http::Method;
use maud::{Markup, html};
use serde_json::json;

use super::{grid, nodes};
use crate::failure::{Failure, Result};
use crate::page_request::PageRequest;
use crate::pages::missing;
use crate::view::text::short;
use crate::view::{Page, Tone, form, hint};

pub(super) fn link(id: &str) -> String {
    format!("/console/disk?disk={id:.12}")
}

pub(super) fn state(disk: &Disk) -> (Tone, &str) {
    match disk.state {
        DiskState::In if disk.full => (Tone::Bad, "full"),
        DiskState::In => (Tone::Good, "in service"),
        DiskState::Absent | DiskState::Out => (Tone::Bad, disk.state.as_str()),
        _ => (Tone::Fair, disk.state.as_str()),
    }
}

pub(super) fn directory_field() -> Markup {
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
    let cluster: Overview = request.api().status("cluster").await?;
    let disk = find(request, &cluster)?;
    let (tone, word) = state(disk);
    Ok(Page::new(request, &format!("Disk {:.8}", disk.id)).render(html! {
        section.card id="disk" data-live {
            dl {
                dt { "State" } dd { (tone.badge(word)) }
                dt { "Node" } dd { a href=(nodes::link(disk.node)) { "Node " (disk.node) } }
                dt { "Directory" } dd { (short(&disk.path, 1000)) }
                dt { "Disk ID" } dd { code { (disk.id) } }
                dt { "Kind" } dd { (short(disk.kind.as_deref().unwrap_or("Unknown"), 64)) }
                dt { "Weight" } dd { (disk.weight) " GiB" }
            }
            (grid::work(&cluster))
        }
        section.card id="steps" data-live { h2 { "Actions" } (steps(request, disk)) }
    }))
}

fn steps(request: &PageRequest, disk: &Disk) -> Markup {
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
        DiskState::Absent | DiskState::Out if disk.slots == 0 => {
            ("No data is assigned to this disk. Remove it.", &[remove])
        }
        DiskState::Absent | DiskState::Suspect | DiskState::Out => (
            "Mount an empty file system at the same path, and the data is rebuilt automatically. Alternatively, \
             replace the disk with a disk at another path.",
            &[remove],
        ),
        DiskState::Removed | DiskState::Other(_) => ("The disk is not in use.", &[]),
    };
    let is_replaceable = matches!(state, DiskState::In | DiskState::Absent | DiskState::Suspect | DiskState::Out);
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

/// Asks for confirmation before a store without parity takes more disks.
pub(super) fn confirm_more_disks(request: &PageRequest, cluster: &Overview, question: &str) -> Result<()> {
    if !cluster.profile.ends_with("+0") {
        return Ok(());
    }
    request.confirm(format!(
        "This store has no parity, and adding a disk does not add parity. Objects are spread over all disks, so the \
         loss of any one disk loses objects, until you change the erasure code under Storage classes. {question}"
    ))
}

async fn add_to(request: &PageRequest, cluster: &Overview, node: &str) -> Result<()> {
    let kind = Some(request.field("kind").to_owned()).filter(|kind| !kind.is_empty());
    let new = NewDisk { directory: Directory::from_bytes(request.required("directory")?.into()), kind };
    confirm_more_disks(request, cluster, "Add the disk?")?;
    request.api().admin(Method::POST, &["nodes", node, "disks"]).body(json!(new).to_string()).run().await.map(drop)
}

pub(crate) async fn add(request: &PageRequest) -> Result<Response> {
    let cluster: Overview = request.api().status("cluster").await?;
    add_to(request, &cluster, request.required("node")?).await?;
    request.done("The disk was added. Data is being rebalanced to it.")
}

pub(crate) async fn replace(request: &PageRequest) -> Result<Response> {
    let cluster: Overview = request.api().status("cluster").await?;
    add_to(request, &cluster, &find(request, &cluster)?.node.to_string()).await?;
    let drained = request.api().admin(Method::POST, &["disks", request.required("disk")?, "drain"]).run().await;
    let explain = |failure: Failure| Failure {
        message: format!("The new disk was added, but the old disk could not be drained: {}", failure.message),
        ..failure
    };
    drained.map_err(explain)?;
    request.done("The new disk was added. The old disk is being drained.")
}

pub(crate) async fn command(request: &PageRequest) -> Result<Response> {
    let command = request.field("do");
    let notice = match command {
        "drain" => {
            request.confirm("Move all data on this disk to other disks?").map(|()| "The disk is being drained.")?
        }
        "offline" => request
            .confirm("Take this disk offline? Objects on it will have one less redundant shard.")
            .map(|()| "The disk is offline.")?,
        _ => "The disk is in service again.",
    };
    request.api().admin(Method::POST, &["disks", request.required("disk")?, command]).run().await?;
    request.done(notice)
}

pub(crate) async fn label(request: &PageRequest) -> Result<Response> {
    let body = json!(DiskLabel { kind: request.required("kind")?.to_owned() }).to_string();
    request.api().admin(Method::PUT, &["disks", request.required("disk")?, "kind"]).body(body).run().await?;
    request.done("The kind of the disk was saved.")
}

pub(crate) async fn remove(request: &PageRequest) -> Result<Response> {
    request.confirm("Permanently remove this disk from the cluster?")?;
    request.api().admin(Method::DELETE, &["disks", request.required("disk")?]).run().await?;
    request.done_at("/console/nodes", "The disk was removed and can be detached.")
}
