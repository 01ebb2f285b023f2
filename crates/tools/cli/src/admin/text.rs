//! Formats admin API responses as text.

use std::fmt::Write;

use admin_wire::accounts::{Account, Accounts, CreatedAccount};
use admin_wire::cluster::{JoinToken, MetricsToken, Safety};
use admin_wire::disks::ChangedDisk;
use anyhow::Context;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::{
    activity, buckets, bundles, class_text, inventory, limits, metadata, overview, start_command, table, upgrade, work,
};
use crate::arguments::{
    AccountAction, AdminCommand, BucketAction, DiskAction, MetadataAction, NodeAction, TableAction,
};
use crate::terminal::{Column, Table, Tone};

/// Formats the response to `command`.
pub(super) fn of(command: &AdminCommand, response: &Value) -> anyhow::Result<String> {
    Ok(match command {
        AdminCommand::Info(_) => overview::of(&read(response)?)?,
        AdminCommand::Token => format!("{}\n", read::<JoinToken>(response)?.token),
        AdminCommand::MasterKey => super::master_key::describe(&read(response)?),
        AdminCommand::Activity => activity::of(&read(response)?),
        AdminCommand::Jobs(_) => super::jobs::of(&read(response)?, env::Env::real().clock.now().0),
        AdminCommand::Certificates => activity::certificates(&read(response)?),
        AdminCommand::MetricsToken => format!("{}\n", read::<MetricsToken>(response)?.token),
        AdminCommand::Trace(_)
        | AdminCommand::Bundle
        | AdminCommand::Speedtest(_)
        | AdminCommand::Probe(_)
        | AdminCommand::RotateMasterKey { .. }
        | AdminCommand::Apply(_)
        | AdminCommand::FreeMinioVolume(_)
        | AdminCommand::Notify(_)
        | AdminCommand::Identity(_)
        | AdminCommand::RotateCa { .. }
        | AdminCommand::RotateRootSecret { .. }
        | AdminCommand::Bucket(BucketAction::Shadow(_)) => {
            unreachable!("these commands print their own output")
        }
        AdminCommand::Account(action) => account(action, response)?,
        AdminCommand::Limit(action) => limits::text(action, response)?,
        AdminCommand::Class(action) => class_text::of(action, response)?,
        AdminCommand::Disk(DiskAction::List) => inventory::disks(&read(response)?),
        AdminCommand::Node(NodeAction::List) => inventory::nodes(&read(response)?),
        AdminCommand::Disk(action) => {
            let changed: ChangedDisk = read(response)?;
            let advice = changed.start_command.as_ref().map(start_command::advice).unwrap_or_default();
            format!("disk {} {}\n{advice}", changed.disk, disk_outcome(action, &changed))
                + &super::drain::new_code(response)
        }
        AdminCommand::Node(action) => node_outcome(action) + &super::drain::new_code(response),
        AdminCommand::Heal(action) => work::heal(action, response)?,
        AdminCommand::Rebalance(action) => work::rebalance(action, response)?,
        AdminCommand::Scrub(action) => work::scrub(action, response)?,
        AdminCommand::Metadata(MetadataAction::Claim) => metadata::claimed(read(response)?),
        AdminCommand::Metadata(action) => metadata::text(action, &read(response)?),
        AdminCommand::Clock(_) => format!("confirmed the time {}\n", super::clock::shown(read(response)?)?),
        AdminCommand::Held => work::held(&read(response)?),
        AdminCommand::Reclaim(_) => bundles::reclaimed(&read(response)?),
        AdminCommand::Table(TableAction::Show) => table::of(&read(response)?)?,
        AdminCommand::Upgrade(_) => upgrade::of(&read(response)?)?,
        AdminCommand::Bucket(BucketAction::List(_)) => buckets::list(&read(response)?),
        AdminCommand::Bucket(BucketAction::Quota { .. }) => buckets::quota(&read(response)?),
        AdminCommand::SafeToStop { .. } => safety(&read(response)?)?,
    })
}

/// Deserializes a response into its admin API type.
pub(super) fn read<T: DeserializeOwned>(response: &Value) -> anyhow::Result<T> {
    T::deserialize(response).context("cannot parse the response")
}

fn account(action: &AccountAction, response: &Value) -> anyhow::Result<String> {
    let mut out = String::new();
    match action {
        AccountAction::Create { .. } | AccountAction::CreateKey { .. } => {
            let CreatedAccount { access_key, account, secret_key } = read(response)?;
            for (title, value) in [
                ("account", account.name),
                ("account id", account.account_id),
                ("canonical id", account.canonical_id),
                ("access key", access_key),
                ("secret key", secret_key),
            ] {
                writeln!(out, "{title:<13} {value}")?;
            }
            writeln!(out, "The secret key is shown only once.")?;
        }
        AccountAction::List => {
            let columns = ["NAME", "ACCOUNT ID", "EMAIL", "CANONICAL ID"].map(Column::Left);
            let mut table = Table::new(columns);
            for Account { account_id, canonical_id, email, name, .. } in read::<Accounts>(response)?.accounts {
                let cells = [name, account_id, email.unwrap_or_default(), canonical_id];
                table.row(cells.map(|cell| (cell, Tone::Plain)));
            }
            out.push_str(&table.text());
        }
        AccountAction::Remove { name } => writeln!(out, "account {name} was removed")?,
    }
    Ok(out)
}

fn disk_outcome(action: &DiskAction, changed: &ChangedDisk) -> String {
    let outcome = match action {
        DiskAction::List => unreachable!("the caller handles the list"),
        DiskAction::Add { .. } => "was added and is receiving its share of the data: see `stonecrop admin info`",
        DiskAction::Label { .. } => "was labelled",
        DiskAction::Drain { .. } => "is being drained: see `stonecrop admin info`",
        DiskAction::Undrain { .. } => "is no longer draining and receives its share of the data again",
        DiskAction::Offline { .. } => "was taken offline",
        DiskAction::Online { .. } => "was returned to service",
        DiskAction::Remove { .. } => return changed.removal(),
    };
    outcome.to_owned()
}

fn node_outcome(action: &NodeAction) -> String {
    match action {
        NodeAction::List => unreachable!("the caller handles the list"),
        NodeAction::Drain { node, .. } => {
            format!("the disks of node {node} are being drained: see `stonecrop admin info`\n")
        }
        NodeAction::Undrain { node, .. } => {
            format!("node {node} stays in the cluster, and its disks receive their share of the data again\n")
        }
        NodeAction::Remove { node, .. } => {
            format!(
                "node {node} will be removed when its disks are empty: see `stonecrop admin info`. It then erases \
                 them and exits. Wipe the disks that its log does not report as erased\n"
            )
        }
    }
}

fn safety(Safety { node, reasons, .. }: &Safety) -> Result<String, std::fmt::Error> {
    if reasons.is_empty() {
        return Ok(format!("node {node} can be stopped: the other nodes can serve all clients\n"));
    }
    let mut out = format!("node {node} cannot be stopped safely:\n");
    for reason in reasons {
        writeln!(out, "  {reason}")?;
    }
    Ok(out)
}
