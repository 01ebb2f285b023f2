//! `stonecrop admin disk list` and `node list`, which show parts of the cluster overview, and the join command.

use admin_wire::cluster::{DiskState, JoinToken, NodeState, Overview};
use admin_wire::request;
use s3_client::shell_word;
use serde_json::{Value, json};

use super::overview;
use super::session::Session;
use super::text::read;
use crate::arguments::{AdminCommand, DiskAction, NodeAction};
use crate::terminal::{Column, Table, Tone, plain};

/// Returns the part of `response` that `command` prints as JSON.
pub(super) fn select(command: &AdminCommand, response: &Value) -> Value {
    match command {
        AdminCommand::Disk(DiskAction::List) => json!({ "disks": response["disks"] }),
        AdminCommand::Node(NodeAction::List) => json!({ "nodes": response["nodes"], "leader": response["leader"] }),
        _ => response.clone(),
    }
}

/// Formats the disks of each node.
pub(super) fn disks(seen: &Overview) -> String {
    let sections =
        seen.nodes.iter().map(|node| format!("{}\n{}", overview::title(seen, node), overview::disks(seen, node.id)));
    Vec::from_iter(sections).join("\n")
}

/// Formats one line for each node.
pub(super) fn nodes(seen: &Overview) -> String {
    let mut table = Table::new(["NODE", "STATE", "ROLE", "DISKS IN", "RACK", "ADDRESS"].map(Column::Left));
    for node in &seen.nodes {
        let vote = match node.votes {
            _ if seen.leader == Some(node.id) => "leader",
            true => "voter",
            false => "non-voter",
        };
        let role = match &node.role {
            Some(role @ admin_wire::cluster::NodeRole::Storage) => role.to_string(),
            Some(role @ admin_wire::cluster::NodeRole::Metadata) => format!("{vote} ({role})"),
            _ => vote.to_owned(),
        };
        let disks = seen.disks.iter().filter(|disk| disk.node == node.id && disk.state != DiskState::Removed);
        let disks =
            format!("{} of {}", disks.clone().filter(|disk| disk.state == DiskState::In).count(), disks.count());
        let cells = [
            node.id.to_string(),
            overview::state(&node.state, seen.silent_nodes.contains(&node.id)).to_owned(),
            role,
            disks,
            node.rack.clone(),
            node.address.clone(),
        ];
        table.row(cells.map(|cell| (cell, if node.state == NodeState::Down { Tone::Bad } else { Tone::Plain })));
    }
    table.text()
}

/// Prints the command with which a node joins by the token in `response`, if the caller may read the node addresses.
pub(super) async fn print_join_command(session: &Session, response: &Value) -> anyhow::Result<()> {
    let Ok(seen) = session.request(request::overview()).await else { return Ok(()) };
    let (JoinToken { token }, seen) = (read(response)?, read::<Overview>(&seen)?);
    if let Some(node) = seen.nodes.iter().find(|node| node.id == seen.answered_by) {
        let command = format!(
            "stonecrop server --node-address HOST:PORT --join {} --token {} DISK...",
            shell_word(&node.address),
            shell_word(&token)
        );
        eprintln!("\nTo add a node, run this on its machine within one day:\n\n  {}", plain(&command));
    }
    Ok(())
}
