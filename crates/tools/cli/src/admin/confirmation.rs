//! Asks before an admin command makes an irreversible change.

use admin_wire::cluster::Overview;
use admin_wire::request;
use s3_client::count;

use super::iam::Iam;
use super::session::Session;
use super::text::read;
use crate::arguments::{
    AccessKeyAction, AccountAction, AdminArguments, AdminCommand, BucketAction, DiskAction, GroupAction,
    IdentityCommand, NodeAction, NotifyAction, PolicyAction, ShadowAction, UpgradeAction, UserAction,
};
use crate::terminal::Consent;

/// Prompts on a terminal if the command is irreversible. Fails if the user does not agree.
pub(super) async fn ask(session: &Session, arguments: &AdminArguments) -> anyhow::Result<()> {
    let consent = Consent::on_terminal(arguments.yes);
    if consent == Consent::Ask
        && let Some(question) = question(session, &arguments.command).await
    {
        consent.confirm(&format!("{}: {question}?", session.url))?;
    }
    Ok(())
}

async fn question(session: &Session, command: &AdminCommand) -> Option<String> {
    Some(match command {
        AdminCommand::Identity(command) => format!("Permanently delete {}", identity(session, command).await?),
        AdminCommand::Account(AccountAction::Remove { name }) => {
            format!("Permanently delete the account {name} and its root credentials")
        }
        AdminCommand::Disk(DiskAction::Remove { disk, .. }) => {
            let location = disk_location(session, disk).await.unwrap_or_default();
            format!("Permanently remove the disk {disk}{location} from the cluster, and erase it")
        }
        AdminCommand::Node(NodeAction::Remove { node, .. }) => {
            format!("Move all data off node {node}, permanently remove it from the cluster, and erase its disks")
        }
        AdminCommand::RotateCa { keep_cluster_secret, .. } => format!(
            "Until the rotation ends, a holder of the old authority who reaches a node address can read the new one. \
             Permanently revoke the certificate authority{} and all join tokens",
            if *keep_cluster_secret { "" } else { ", the cluster secret" }
        ),
        AdminCommand::Notify(NotifyAction::Discard { name, count: events }) => {
            format!("Permanently discard up to {} of {name}", count(*events as u64, "undelivered event"))
        }
        AdminCommand::Bucket(BucketAction::Shadow(shadow)) if shadow.action == Some(ShadowAction::Abandon) => {
            format!("End the migration into {}, and stop serving all objects that are not copied yet", shadow.name)
        }
        AdminCommand::Apply(apply) if apply.prune && !apply.dry_run => {
            format!("Permanently delete the entries that {} has created and no longer lists", apply.plan.display())
        }
        AdminCommand::RotateRootSecret { delete_other_keys: true, .. } => {
            "Replace the root secret, end all sessions, and permanently delete the root user's other access keys"
                .to_owned()
        }
        AdminCommand::RotateRootSecret { .. } => {
            "Replace the root secret, and end the sessions and catalog tokens of all users".to_owned()
        }
        AdminCommand::RotateMasterKey { file } => {
            format!("Replace the master key, after which only {} opens all data", file.display())
        }
        AdminCommand::Upgrade(UpgradeAction::Finish) => {
            "Finish the upgrade, after which no node can return to the previous release".to_owned()
        }
        AdminCommand::Bundle => "Permanently switch this store to keeping small objects in bundles".to_owned(),
        _ => return None,
    })
}

/// Describes what `command` deletes. Details that the caller may not read are left out.
async fn identity(session: &Session, command: &IdentityCommand) -> Option<String> {
    Some(match command {
        IdentityCommand::User(UserAction::Remove { name }) => {
            let keys = Iam(session).names("ListAccessKeys", ("UserName", name), "AccessKeyMetadata", "AccessKeyId");
            let keys = keys.await.map_or("all access keys".to_owned(), |keys| count(keys.len() as u64, "access key"));
            format!("the user {name} with {keys} and all inline policies")
        }
        IdentityCommand::Group(GroupAction::Remove { name }) => format!("the group {name} and its inline policies"),
        IdentityCommand::Policy(PolicyAction::Remove { name }) => format!("the policy {name} and all its versions"),
        IdentityCommand::Key(AccessKeyAction::Remove { user, key }) => format!("the access key {key} of {user}"),
        _ => return None,
    })
}

async fn disk_location(session: &Session, id: &str) -> Option<String> {
    let seen: Overview = read(&session.request(request::overview()).await.ok()?).ok()?;
    let [disk] = Vec::from_iter(seen.disks.iter().filter(|disk| disk.id.starts_with(id)))[..] else { return None };
    Some(format!(" ({} on node {})", disk.path, disk.node))
}
