//! `mc admin group`.

use clap::{Args, Subcommand};
use minio_wire::Operation;
use serde_json::json;

use super::server::{Named, Target};
use super::{labelled, report, text, texts};
use crate::{Result, Shell};

#[derive(Debug, Subcommand)]
pub(in crate::mc) enum Group {
    /// Add users to a group, and create the group if necessary.
    Add(Members),
    /// Remove users from a group. Without users, delete the group, which must be empty.
    #[command(visible_alias = "rm")]
    Remove(Members),
    /// List the groups.
    #[command(visible_alias = "ls")]
    List(Target),
    /// Show a group's status, policies and members.
    Info(Named),
    /// Enable a group.
    Enable(Named),
    /// Disable a group. Its members lose all permissions.
    Disable(Named),
}

#[derive(Debug, Args)]
pub(in crate::mc) struct Members {
    #[command(flatten)]
    group: Named,
    /// Specify the users.
    members: Vec<String>,
}

impl Group {
    pub(super) async fn run(self, shell: &Shell) -> Result<()> {
        match &self {
            Self::Add(change) | Self::Remove(change) => {
                let Members { group: Named { target, name }, members } = change;
                let is_removal = matches!(self, Self::Remove(_));
                let body = json!({ "group": name, "members": members, "isRemove": is_removal }).to_string();
                target.send(shell, Operation::UpdateGroupMembers, &[], &body).await?;
                let line = match (is_removal, members.join(",").as_str()) {
                    (false, names) => format!("Added members `{names}` to group `{name}` successfully."),
                    (true, "") => format!("Removed group {name} successfully."),
                    (true, names) => format!("Removed members {{{names}}} from group {name} successfully."),
                };
                report(shell, json!({ "groupName": name, "members": members }), &line)
            }
            Self::List(target) => {
                let groups = target.read(shell, Operation::ListGroups, &[]).await?;
                report(shell, json!({ "groups": groups }), &texts(&groups).join("\n"))
            }
            Self::Info(group) => describe(shell, group).await,
            Self::Enable(group) => set_status(shell, group, "Enabled").await,
            Self::Disable(group) => set_status(shell, group, "Disabled").await,
        }
    }
}

async fn describe(shell: &Shell, Named { target, name }: &Named) -> Result<()> {
    let group = target.read(shell, Operation::GetGroup, &[("group", name)]).await?;
    let (status, policy, members) = (text(&group["status"]), text(&group["policy"]), texts(&group["members"]));
    let lines = labelled(&[("Group", name), ("Status", status), ("Policy", policy), ("Members", &members.join(","))]);
    let fields = json!({ "groupName": name, "members": members, "groupStatus": status, "groupPolicy": policy });
    report(shell, fields, &lines)
}

async fn set_status(shell: &Shell, Named { target, name }: &Named, verb: &str) -> Result<()> {
    let status = verb.to_lowercase();
    target.send(shell, Operation::SetGroupStatus, &[("group", name), ("status", &status)], "").await?;
    report(shell, json!({ "groupName": name, "groupStatus": status }), &format!("{verb} group `{name}` successfully."))
}
