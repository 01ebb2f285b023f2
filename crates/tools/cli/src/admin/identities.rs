//! `stonecrop admin user`, `group`, `policy` and `key`: common IAM operations, with names instead of ARNs.

use anyhow::{Context, ensure};
use percent_encoding::percent_decode_str;
use s3_client::printable_json;
use serde_json::{Value, json};

use super::iam::{Iam, text};
use super::session::Session;
use crate::arguments::{
    AccessKeyAction, AdminArguments, GroupAction, Holder, IdentityCommand, PolicyAction, UserAction, read_text,
};
use crate::terminal::{self, Column, Table, Tone, plain};

/// Maximum number of versions that IAM keeps of a policy.
const VERSIONS_MAX: usize = 5;

/// The output of a command, as JSON and as text.
struct Reply {
    json: Value,
    text: String,
}

impl Reply {
    fn done(kind: &str, name: &str, outcome: &str) -> Self {
        Self { json: json!({ kind: name }), text: plain(&format!("{kind} {name} {outcome}")) + "\n" }
    }

    fn table<const N: usize>(list: &str, titles: [&'static str; N], rows: &[[String; N]]) -> Self {
        let mut table = Table::new(titles.map(Column::Left));
        rows.iter().for_each(|row| table.row(row.iter().map(|cell| (plain(cell), Tone::Plain))));
        let object = |row: &[String; N]| titles.map(field_name).into_iter().zip(row.clone()).collect::<Value>();
        let text = if rows.is_empty() { format!("There are no {list}.\n") } else { table.text() };
        Self { json: json!({ list: rows.iter().map(object).collect::<Value>() }), text }
    }

    fn lists(lists: &[(&str, Vec<String>)]) -> Self {
        let line = |(title, names): &(&str, Vec<String>)| {
            format!("{title:<16} {}\n", if names.is_empty() { "-".to_owned() } else { plain(&names.join(", ")) })
        };
        let json = lists.iter().map(|(title, names)| (field_name(title), names.clone())).collect();
        Self { json, text: lists.iter().map(line).collect() }
    }
}

fn field_name(title: &str) -> String {
    title.to_lowercase().replace(' ', "_")
}

/// Runs a user, group, policy or key command and prints its result.
pub(super) async fn run(
    session: &Session,
    arguments: &AdminArguments,
    command: &IdentityCommand,
) -> anyhow::Result<()> {
    let iam = Iam(session);
    let reply = match command {
        IdentityCommand::User(action) => user(iam, action).await?,
        IdentityCommand::Group(action) => group(iam, action).await?,
        IdentityCommand::Policy(action) => policy(iam, action).await?,
        IdentityCommand::Key(action) => key(iam, action).await?,
    };
    if arguments.json {
        return terminal::print_json(&reply.json);
    }
    terminal::print(&reply.text);
    Ok(())
}

async fn user(iam: Iam<'_>, action: &UserAction) -> anyhow::Result<Reply> {
    let groups = |name| iam.names("ListGroupsForUser", ("UserName", name), "Groups", "GroupName");
    let keys = |name| iam.names("ListAccessKeys", ("UserName", name), "AccessKeyMetadata", "AccessKeyId");
    Ok(match action {
        UserAction::Create { name } => {
            iam.call("CreateUser", &[("UserName", name)]).await?;
            Reply::done(
                "user",
                name,
                &format!("was created: run `stonecrop admin key create {name}` to create an access key"),
            )
        }
        UserAction::List => Reply::table(
            "users",
            ["NAME", "CREATED"],
            &iam.list("ListUsers", &[], "Users", ["UserName", "CreateDate"]).await?,
        ),
        UserAction::Show { name } => {
            let [attached, inline] = policies_of(iam, "User", name, "PolicyName").await?;
            let (groups, keys) = (groups(name).await?, keys(name).await?);
            Reply::lists(&[("groups", groups), ("policies", attached), ("inline policies", inline), ("keys", keys)])
        }
        UserAction::Remove { name } => {
            // Delete the user's access keys first. Removing a deny policy before them could widen their access.
            for key in keys(name).await? {
                iam.call("DeleteAccessKey", &[("UserName", name), ("AccessKeyId", &key)]).await?;
            }
            for group in groups(name).await? {
                iam.call("RemoveUserFromGroup", &[("UserName", name), ("GroupName", &group)]).await?;
            }
            remove_holder(iam, "User", name).await?;
            Reply::done("user", name, "was removed")
        }
    })
}

async fn group(iam: Iam<'_>, action: &GroupAction) -> anyhow::Result<Reply> {
    let members = |name| iam.names("GetGroup", ("GroupName", name), "Users", "UserName");
    Ok(match action {
        GroupAction::Create { name } => {
            iam.call("CreateGroup", &[("GroupName", name)]).await?;
            Reply::done("group", name, "was created")
        }
        GroupAction::List => Reply::table(
            "groups",
            ["NAME", "CREATED"],
            &iam.list("ListGroups", &[], "Groups", ["GroupName", "CreateDate"]).await?,
        ),
        GroupAction::Show { name } => {
            let [attached, inline] = policies_of(iam, "Group", name, "PolicyName").await?;
            Reply::lists(&[("users", members(name).await?), ("policies", attached), ("inline policies", inline)])
        }
        GroupAction::AddUser { group, user } => {
            iam.call("AddUserToGroup", &[("GroupName", group), ("UserName", user)]).await?;
            Reply::done("user", user, &format!("was added to group {group}"))
        }
        GroupAction::RemoveUser { group, user } => {
            iam.call("RemoveUserFromGroup", &[("GroupName", group), ("UserName", user)]).await?;
            Reply::done("user", user, &format!("was removed from group {group}"))
        }
        GroupAction::Remove { name } => {
            ensure!(members(name).await?.is_empty(), "the group has members: remove them with `remove-user` first");
            remove_holder(iam, "Group", name).await?;
            Reply::done("group", name, "was removed")
        }
    })
}

/// Returns the field `member` of each attached policy of a `User` or `Group`, and the names of its inline policies.
async fn policies_of(iam: Iam<'_>, kind: &str, name: &str, member: &str) -> anyhow::Result<[Vec<String>; 2]> {
    let about = (&*format!("{kind}Name"), name);
    let attached = iam.names(&format!("ListAttached{kind}Policies"), about, "AttachedPolicies", member).await?;
    Ok([attached, iam.names(&format!("List{kind}Policies"), about, "PolicyNames", "").await?])
}

/// Removes a `User` or `Group` whose only remaining dependencies are policies.
async fn remove_holder(iam: Iam<'_>, kind: &str, name: &str) -> anyhow::Result<()> {
    let about = (&*format!("{kind}Name"), name);
    let [attached, inline] = policies_of(iam, kind, name, "PolicyArn").await?;
    for arn in attached {
        iam.call(&format!("Detach{kind}Policy"), &[about, ("PolicyArn", &arn)]).await?;
    }
    for policy in inline {
        iam.call(&format!("Delete{kind}Policy"), &[about, ("PolicyName", &policy)]).await?;
    }
    iam.call(&format!("Delete{kind}"), &[about]).await.map(drop)
}

async fn policy(iam: Iam<'_>, action: &PolicyAction) -> anyhow::Result<Reply> {
    let read = |file| read_text(iam.0.env.files.as_ref(), file);
    Ok(match action {
        PolicyAction::Create { name, file } => {
            iam.call("CreatePolicy", &[("PolicyName", name), ("PolicyDocument", &read(file)?)]).await?;
            Reply::done("policy", name, "was created")
        }
        PolicyAction::Update { name, file } => {
            let (document, arn) = (read(file)?, policy_arn(iam, name).await?);
            let parameters = [("PolicyArn", &*arn), ("PolicyDocument", &document), ("SetAsDefault", "true")];
            trim_versions(iam, &arn, VERSIONS_MAX - 2).await?;
            iam.call("CreatePolicyVersion", &parameters).await?;
            Reply::done("policy", name, "was updated")
        }
        PolicyAction::List => Reply::table(
            "policies",
            ["NAME", "ARN"],
            &iam.list("ListPolicies", &[], "Policies", ["PolicyName", "Arn"]).await?,
        ),
        PolicyAction::Show { name } => {
            let about = ("PolicyArn", &*policy_arn(iam, name).await?);
            let version = text(&iam.call("GetPolicy", &[about]).await?, "GetPolicyResult/Policy/DefaultVersionId");
            let response = iam.call("GetPolicyVersion", &[about, ("VersionId", &version)]).await?;
            let escaped = text(&response, "GetPolicyVersionResult/PolicyVersion/Document");
            let json: Value = serde_json::from_str(&percent_decode_str(&escaped).decode_utf8()?)?;
            Reply { text: format!("{}\n", printable_json(&format!("{json:#}"))), json }
        }
        PolicyAction::Attach { name, holder } => {
            change_attachment(iam, "Attach", name, holder).await?;
            Reply::done("policy", name, "was attached")
        }
        PolicyAction::Detach { name, holder } => {
            change_attachment(iam, "Detach", name, holder).await?;
            Reply::done("policy", name, "was detached")
        }
        PolicyAction::Remove { name } => {
            let arn = policy_arn(iam, name).await?;
            let count =
                text(&iam.call("GetPolicy", &[("PolicyArn", &arn)]).await?, "GetPolicyResult/Policy/AttachmentCount");
            ensure!(count == "0", "the policy is attached: detach it first");
            trim_versions(iam, &arn, 0).await?;
            iam.call("DeletePolicy", &[("PolicyArn", &arn)]).await?;
            Reply::done("policy", name, "was removed")
        }
    })
}

/// Returns the ARN of the account's policy with this name, or else of the built-in one.
async fn policy_arn(iam: Iam<'_>, name: &str) -> anyhow::Result<String> {
    let all = iam.list("ListPolicies", &[], "Policies", ["PolicyName", "Arn"]).await?;
    let named = all.into_iter().filter(|row| row.iter().any(|text| text == name)).map(|[_, arn]| arn);
    let found = named.min_by_key(|arn| arn.starts_with("arn:aws:iam::aws:"));
    found.with_context(|| format!("the policy {name:?} does not exist: see `stonecrop admin policy list`"))
}

/// Deletes all versions of a policy except the default version and the `kept` newest others.
async fn trim_versions(iam: Iam<'_>, arn: &str, kept: usize) -> anyhow::Result<()> {
    let about = ("PolicyArn", arn);
    let mut versions = iam.list("ListPolicyVersions", &[about], "Versions", ["VersionId", "IsDefaultVersion"]).await?;
    versions.retain(|[_, is_default]| is_default == "false");
    // Sort policy version ids by length first, because v10 is newer than v9.
    versions.sort_by_key(|[version, _]| (version.len(), version.clone()));
    for [version, _] in versions.iter().rev().skip(kept) {
        iam.call("DeletePolicyVersion", &[about, ("VersionId", version)]).await?;
    }
    Ok(())
}

async fn change_attachment(iam: Iam<'_>, verb: &str, policy: &str, holder: &Holder) -> anyhow::Result<()> {
    let kind = if holder.user.is_some() { "User" } else { "Group" };
    let name = holder.user.as_ref().or(holder.group.as_ref()).expect("one of the flags is required");
    let arn = policy_arn(iam, policy).await?;
    iam.call(&format!("{verb}{kind}Policy"), &[(&format!("{kind}Name"), name), ("PolicyArn", &arn)]).await.map(drop)
}

async fn key(iam: Iam<'_>, action: &AccessKeyAction) -> anyhow::Result<Reply> {
    Ok(match action {
        AccessKeyAction::Create { user } => {
            let response = iam.call("CreateAccessKey", &[("UserName", user)]).await?;
            let member = |name| text(&response, &format!("CreateAccessKeyResult/AccessKey/{name}"));
            let (key, secret) = (member("AccessKeyId"), member("SecretAccessKey"));
            let text = format!("access key  {key}\nsecret key  {secret}\nThe secret key is shown only once.\n");
            Reply { json: json!({ "user": user, "access_key": key, "secret_key": secret }), text }
        }
        AccessKeyAction::List { user } => {
            let members = ["AccessKeyId", "Status", "CreateDate"];
            let keys = iam.list("ListAccessKeys", &[("UserName", user)], "AccessKeyMetadata", members).await?;
            Reply::table("keys", ["ACCESS KEY", "STATUS", "CREATED"], &keys)
        }
        AccessKeyAction::Disable { user, key } | AccessKeyAction::Enable { user, key } => {
            let status = if matches!(action, AccessKeyAction::Enable { .. }) { "Active" } else { "Inactive" };
            iam.call("UpdateAccessKey", &[("UserName", user), ("AccessKeyId", key), ("Status", status)]).await?;
            Reply::done("key", key, &format!("is {}", status.to_lowercase()))
        }
        AccessKeyAction::Remove { user, key } => {
            iam.call("DeleteAccessKey", &[("UserName", user), ("AccessKeyId", key)]).await?;
            Reply::done("key", key, "was removed")
        }
    })
}
