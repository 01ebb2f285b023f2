//! The node list and the page of one node.

use admin_wire::cluster::{Disk, DiskState, JoinToken, Node, NodeState, Overview, Safety};
use admin_wire::query::LossConsent;
use admin_wire::request;
use admin_wire::work::SilentNode;
use axum::response::Response;
use maud::{Html, html};
use s3_client::{shell_word, size};

use super::{classes, disk, disk_health, grid, health_status};
use crate::failure::{Failure, Result};
use crate::page_request::PageRequest;
use crate::pages::missing;
use crate::view::table::{Column, ROWS_SIZE_MAX, paged, table};
use crate::view::text::{name, short};
use crate::view::{Page, Tone, card, form, hint, snippet};

/// The number of unresponsive nodes whose errors are shown.
const REASONS_MAX: usize = 3;
const COLUMNS: [Column; 5] = [
    Column::Text("Directory"),
    Column::Text("State"),
    Column::Number("Used"),
    Column::Extra("Errors"),
    Column::Extra("Last event"),
];

pub(super) fn link(node: u64) -> String {
    format!("/console/node?node={node}")
}

pub(super) fn badge(cluster: &Overview, node: &Node) -> Html {
    let tone = match node.state {
        NodeState::Up if node.metadata.is_some_and(|metadata| metadata.stalled) => return Tone::Bad.badge("stalled"),
        // Failure detection takes several seconds to declare a node down.
        NodeState::Up if cluster.silent_nodes.contains(&node.id) => return Tone::Fair.badge("not responding"),
        NodeState::Up => Tone::Good,
        NodeState::Down => Tone::Bad,
        NodeState::Leaving | NodeState::Other(_) => Tone::Fair,
    };
    tone.badge(node.state.as_str())
}

/// Names the nodes that a figure covers, such as `all 4 nodes` or `3 of 4 nodes`.
pub(crate) fn coverage(included: usize, silent: &[SilentNode]) -> String {
    match (included, silent.len()) {
        (1, 0) => "this server".to_owned(),
        (_, 0) => format!("all {included} nodes"),
        (_, omitted) => format!("{included} of {} nodes", included + omitted),
    }
}

/// Renders a notice about the nodes whose requests are missing from the page, if there are any.
pub(crate) fn omitted(silent: &[SilentNode]) -> Html {
    let numbers = silent.iter().map(|silent| silent.node.to_string()).collect::<Vec<_>>().join(", ");
    html! {
        @if !silent.is_empty() {
            p.notice.fair {
                "The requests of " @if silent.len() == 1 { "node " } @else { "nodes " } (numbers) " are not included."
                @for node in silent.iter().take(REASONS_MAX) { small { (short(&node.error, 200)) } }
            }
        }
    }
}

pub(crate) async fn list(request: &PageRequest) -> Result<Response> {
    let cluster = request.api().admin(request::overview()).await?;
    let upgrade =
        if health_status::is_available(&cluster) { request.api().admin(request::upgrade()).await.ok() } else { None };
    let (rows, pager) = paged(request, &cluster.nodes, ROWS_SIZE_MAX, |node| grid::row(&cluster, node));
    Ok(Page::new(request, "Nodes and disks").tools(form::action(request, "join", "Add a node", &[])).render(html! {
        (hint("Select a node to add a disk. Select a disk to see its events, or to replace or remove it."))
        section.card id="grid" data-live { @for row in &rows { (row) } (pager) (grid::work(request, &cluster)) }
        (card("Cluster", html! {
            dl {
                dt { "Cluster ID" } dd { code { (cluster.cluster) } }
                dt { "Erasure code" } dd { a href=(classes::LINK) { (cluster.profile) " data and parity shards" } }
                dt { "Leader" } dd { @if let Some(node) = cluster.leader { "Node " (node) } @else { "None" } }
                dt { "This console" } dd { "Node " (cluster.answered_by) ", Stonecrop " (env!("CARGO_PKG_VERSION")) }
                @if let Some(upgrade) = &upgrade {
                    dt { "Feature level" } dd { (upgrade.level) " of " (upgrade.highest) }
                }
            }
            @if upgrade.is_some_and(|upgrade| upgrade.level < upgrade.highest) {
                (form::action(request, "upgrade", "Finish the upgrade", &[]))
            }
        }))
    }))
}

pub(crate) async fn show(request: &PageRequest) -> Result<Response> {
    let (cluster, id): (Overview, _) = (request.api().admin(request::overview()).await?, request.required("node")?);
    let node = cluster.nodes.iter().find(|node| node.id.to_string() == id).ok_or_else(|| missing("node"))?;
    let safety = match health_status::is_available(&cluster) {
        true => safety(request, id).await,
        false => Err(Failure::invalid("the cluster is unavailable")),
    };
    let disks = grid::disks_of(&cluster, node);
    let is_drained = node.state == NodeState::Leaving
        || disks.iter().any(|disk| matches!(disk.state, DiskState::Draining | DiskState::Empty));
    let tools = html! {
        (form::dialog(request, "add", ["Add a disk", "Add"], disk::directory_field()))
        (form::action(request, "drain", "Drain", &[]))
        @if is_drained { (form::action(request, "undrain", "Undrain", &[])) }
        (form::action(request, "delete", "Remove", &[]))
    };
    let (rows, pager) = paged(request, &disks, ROWS_SIZE_MAX, |disk| row(disk));
    Ok(Page::new(request, &format!("Node {id}")).tools(tools).render(html! {
        .stack id="node" data-live {
            @if node.state == NodeState::Down {
                p.notice.bad {
                    "This node is not responding. It rejoins when restarted. "
                    @if health_status::is_available(&cluster) { "If it is permanently lost, remove it." }
                    @else { "Bring it back: objects that cannot be read now may be lost without it." }
                }
            }
            section.card { (details(&cluster, node, safety)) }
            (card("Disks", html! { (table(&COLUMNS, &rows, "This node has no disks.")) (pager) }))
        }
    }))
}

/// Asks whether the node `id` can be stopped, unless each refresh of the page would read all manifests.
async fn safety(request: &PageRequest, id: &str) -> Result<Safety> {
    let upgrade = request.api().admin(request::upgrade()).await?;
    if upgrade.level < upgrade.highest {
        let id = shell_word(id);
        return Err(Failure::invalid(format!("use `stonecrop admin safe-to-stop {id}` until the upgrade is finished")));
    }
    request.api().admin(request::safe_to_stop(id)).await
}

fn details(cluster: &Overview, node: &Node, safety: Result<Safety>) -> Html {
    let safety = match safety {
        Ok(Safety { safe: true, .. }) => "Yes: clients are not affected".to_owned(),
        Ok(Safety { reasons, .. }) => format!("No: {}", reasons.join("; ")),
        Err(failure) => format!("Unknown: {}", failure.message),
    };
    html! {
        dl {
            dt { "State" } dd { (badge(cluster, node)) }
            dt { "Role" }
            dd {
                @if node.votes { "Voter" } @else { "Non-voter" }
                @match (node.stores_metadata(), node.stores_shards()) {
                    (true, true) => ", stores metadata and shards",
                    (true, false) => ", stores only metadata",
                    (false, _) if node.has_copy => ", stores shards and a copy of the metadata",
                    (false, _) => ", stores only shards",
                }
            }
            @if !node.address.is_empty() { dt { "Address" } dd { (name(&node.address)) } }
            @if !node.rack.is_empty() { dt { "Rack" } dd { (name(&node.rack)) } }
            @if let Some(offset) = node.clock_offset_seconds { dt { "Clock offset" } dd { (offset) " s" } }
            @if let Some(metadata) = node.metadata {
                dt { "Metadata" }
                dd {
                    (size(metadata.bytes)) " plus its log"
                    @if let Some(free) = metadata.free_bytes { ", " (size(free)) " free" }
                }
            }
            @if node.state != NodeState::Down { dt { "Safe to stop" } dd { (short(&safety, 2000)) } }
        }
    }
}

fn row(own: &Disk) -> Html {
    let (tone, state) = disk::state(own);
    html! {
        td {
            a href=(disk::link(&own.id)) { (short(&own.path, 200)) }
            small { (format!("{:.8}", own.id)) @if let Some(kind) = &own.kind { ", " (short(kind, 64)) } }
        }
        td { (tone.badge(state)) }
        (disk_health::cells(own))
    }
}

pub(crate) async fn command(request: &PageRequest) -> Result<Response> {
    let (node, command) = (request.required("node")?, request.field("do"));
    let change = if command == "drain" {
        let question = format!("Move all data on node {node} to other nodes? The node continues to serve requests.");
        let consent = super::disk::confirm_drain(request, &question, |disk| disk.node.to_string() == node).await?;
        request::drain_node(node).with_query(&consent)
    } else {
        request::undrain_node(node)
    };
    request.api().admin(change).await?;
    request.done(if command == "drain" { "The node is being drained." } else { "The node is in service again." })
}

pub(crate) async fn remove(request: &PageRequest) -> Result<Response> {
    let node = request.required("node")?;
    let question = format!("Move all data on node {node} to other nodes, then permanently remove the node?");
    let consent = super::disk::confirm_drain(request, &question, |disk| disk.node.to_string() == node).await?;
    request.api().admin(request::remove_node(node, &LossConsent::default()).with_query(&consent)).await?;
    request.done_at("/console/nodes", format!("Node {node} will be removed when its disks are empty."))
}

pub(crate) async fn invite(request: &PageRequest) -> Result<Response> {
    let cluster = request.api().admin(request::overview()).await?;
    let own = cluster.nodes.iter().find(|node| node.id == cluster.answered_by && !node.address.is_empty());
    let own =
        own.ok_or_else(|| Failure::invalid("To add nodes, start this server with --node-address HOST:PORT --init."))?;
    disk::confirm_more_disks(request, &cluster, "Add a node?")?;
    let JoinToken { token } = request.api().admin(request::create_join_token()).await?;
    let command = format!(
        "stonecrop server --node-address HOST:PORT --join {} --token {token} DISK...",
        shell_word(&own.address)
    );
    Ok(Page::new(request, "Add a node").tools(html! { a.button href=(request.here()) { "Done" } }).render(html! {
        p { "Run this command on the new machine, with its address and directories. The token is valid for one day." }
        (snippet("Command", &command))
    }))
}

pub(crate) async fn finish_upgrade(request: &PageRequest) -> Result<Response> {
    request.confirm("Finish the upgrade? You cannot downgrade to the previous release afterwards.")?;
    let upgrade = request.api().admin(request::finish_upgrade()).await?;
    request.done(format!("The cluster is at feature level {}.", upgrade.level))
}
