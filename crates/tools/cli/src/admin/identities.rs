//! `stonecrop admin user`, `group`, `policy` and `key`: common IAM operations, with names instead of ARNs.

use admin_wire::buckets::Buckets;
use admin_wire::request;
use anyhow::{Context, ensure};
use percent_encoding::percent_decode_str;
use s3_client::configuration::template;
use s3_client::{printable_json, shell_word};
use serde_json::{Value, json};

use super::access_keys;
use super::iam::{Iam, OLDER_RELEASE, Refusal, text};
use super::session::Session;
use super::text::read;
use crate::arguments::{
    AdminArguments, GroupAction, Holder, IdentityCommand, PolicyAction, PolicyDialect, UserAction, read_text,
};
use crate::exit::UsageError;
use crate::terminal::{self, Column, Table, Tone, plain};

/// Maximum number of versions that IAM keeps of a policy.
const VERSIONS_MAX: usize = 5;

/// The output of a command, as JSON and as text.
pub(super) struct Reply {
    pub(super) json: Value,
    pub(super) text: String,
}

impl Reply {
    pub(super) fn done(kind: &str, name: &str, outcome: &str) -> Self {
        Self { json: json!({ kind: name }), text: plain(&format!("{kind} {name} {outcome}")) + "\n" }
    }

    pub(super) fn table<const N: usize>(list: &str, titles: [&'static str; N], rows: &[[String; N]]) -> Self {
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

pub(super) fn field_name(title: &str) -> String {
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
        IdentityCommand::Key(action) => access_keys::run(iam, action).await?,
    };
    if arguments.json {
        return terminal::print_json(&reply.json);
    }
    terminal::print(&reply.text);
    Ok(())
}

/// Warns of a mistyped bucket name. The caller may lack access to the admin API, so errors are ignored.
async fn warn_if_missing(session: &Session, name: &str) {
    if let Ok(Buckets { buckets }) =
        session.request(request::list_buckets(&Default::default())).await.and_then(|listed| read(&listed))
        && buckets.iter().all(|bucket| bucket.bucket != name)
    {
        eprintln!("stonecrop: the bucket {name} does not exist, and the user cannot create it: see `stonecrop mb`");
    }
}

async fn user(iam: Iam<'_>, action: &UserAction) -> anyhow::Result<Reply> {
    let groups = |name| iam.names("ListGroupsForUser", ("UserName", name), "Groups", "GroupName");
    let keys = |name| iam.names("ListAccessKeys", ("UserName", name), "AccessKeyMetadata", "AccessKeyId");
    Ok(match action {
        UserAction::Create { name, bucket, read_only } => {
            // A wildcard in the name would extend the policy to other buckets.
            ensure!(bucket.as_deref().is_none_or(s3_wire::is_valid_bucket_name), UsageError("invalid bucket name"));
            iam.call("CreateUser", &[("UserName", name)]).await?;
            if let Some(bucket) = bucket {
                let document = if *read_only { template::read(bucket) } else { template::read_write(bucket) };
                let policy = [("UserName", name.as_str()), ("PolicyName", bucket), ("PolicyDocument", &document)];
                iam.call("PutUserPolicy", &policy).await.context("the user was created, but has no permissions")?;
                warn_if_missing(iam.0, bucket).await;
            }
            Reply::done(
                "user",
                name,
                &format!("was created: run `stonecrop admin key create {}` to create an access key", shell_word(name)),
            )
        }
        UserAction::List => Reply::table(
            "users",
            ["NAME", "CREATED", "STATUS"],
            &iam.list("ListUsers", &[], "Users", ["UserName", "CreateDate", "Status"]).await?,
        ),
        UserAction::Show { name } => {
            let [attached, inline] = policies_of(iam, "User", name, "PolicyName").await?;
            let (groups, keys) = (groups(name).await?, keys(name).await?);
            Reply::lists(&[("groups", groups), ("policies", attached), ("inline policies", inline), ("keys", keys)])
        }
        UserAction::Disable { name } => set_status(iam, "User", name, "Inactive").await?,
        UserAction::Enable { name } => set_status(iam, "User", name, "Active").await?,
        UserAction::Remove { name } if try_remove(iam, "User", name).await? => Reply::done("user", name, "was removed"),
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
            ["NAME", "CREATED", "STATUS"],
            &iam.list("ListGroups", &[], "Groups", ["GroupName", "CreateDate", "Status"]).await?,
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
        GroupAction::Disable { name } => set_status(iam, "Group", name, "Inactive").await?,
        GroupAction::Enable { name } => set_status(iam, "Group", name, "Active").await?,
        GroupAction::Remove { name } if try_remove(iam, "Group", name).await? => {
            Reply::done("group", name, "was removed")
        }
        GroupAction::Remove { name } => {
            ensure!(members(name).await?.is_empty(), "the group has members: remove them with `remove-user` first");
            remove_holder(iam, "Group", name).await?;
            Reply::done("group", name, "was removed")
        }
    })
}

/// Enables or disables a `User` or `Group`.
async fn set_status(iam: Iam<'_>, kind: &str, name: &str, status: &str) -> anyhow::Result<Reply> {
    let response = iam.call(&format!("Update{kind}"), &[(&format!("{kind}Name"), name), ("Status", status)]).await?;
    ensure!(text(&response, &format!("Update{kind}Result/Status")) == status, OLDER_RELEASE);
    Ok(Reply::done(&kind.to_lowercase(), name, &format!("is {}", status.to_lowercase())))
}

/// Removes a `User` or `Group` unless it has dependent resources, and returns whether it was removed. Trying this first
/// stops a caller without the permission before any key or policy is removed.
async fn try_remove(iam: Iam<'_>, kind: &str, name: &str) -> anyhow::Result<bool> {
    match iam.call(&format!("Delete{kind}"), &[(&format!("{kind}Name"), name)]).await {
        Err(error) if error.downcast_ref().is_some_and(|refusal: &Refusal| refusal.code == "DeleteConflict") => {
            Ok(false)
        }
        removed => removed.map(|_| true),
    }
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
        PolicyAction::Create { name, file, dialect } => {
            let created = iam
                .call(
                    "CreatePolicy",
                    &[("PolicyName", name), ("PolicyDocument", &read(file)?), dialect_parameter(*dialect)],
                )
                .await?;
            check_dialect(&text(&created, "CreatePolicyResult/Policy/PolicyDialect"), *dialect)?;
            Reply::done("policy", name, "was created")
        }
        PolicyAction::Update { name, file, dialect } => {
            let (document, arn) = (read(file)?, policy_arn(iam, name).await?);
            let dialect = match dialect {
                Some(dialect) => *dialect,
                None => default_version(iam, &arn).await?.1,
            };
            let parameters = [
                ("PolicyArn", &*arn),
                ("PolicyDocument", &document),
                ("SetAsDefault", "true"),
                dialect_parameter(dialect),
            ];
            trim_versions(iam, &arn, VERSIONS_MAX - 2).await?;
            let created = iam.call("CreatePolicyVersion", &parameters).await?;
            check_dialect(&text(&created, "CreatePolicyVersionResult/PolicyVersion/PolicyDialect"), dialect)?;
            Reply::done("policy", name, "was updated")
        }
        PolicyAction::List => Reply::table(
            "policies",
            ["NAME", "ARN"],
            &iam.list("ListPolicies", &[], "Policies", ["PolicyName", "Arn"]).await?,
        ),
        PolicyAction::Show { name } => {
            let (document, dialect) = default_version(iam, &policy_arn(iam, name).await?).await?;
            if dialect == PolicyDialect::Minio {
                eprintln!("stonecrop: this policy is evaluated by MinIO's rules");
            }
            let json: Value = serde_json::from_str(&document)?;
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

/// Returns the document and the dialect of the policy version that is in effect.
async fn default_version(iam: Iam<'_>, arn: &str) -> anyhow::Result<(String, PolicyDialect)> {
    let about = ("PolicyArn", arn);
    let version = text(&iam.call("GetPolicy", &[about]).await?, "GetPolicyResult/Policy/DefaultVersionId");
    let response = iam.call("GetPolicyVersion", &[about, ("VersionId", &version)]).await?;
    let member = |name| text(&response, &format!("GetPolicyVersionResult/PolicyVersion/{name}"));
    let dialect = if member("PolicyDialect") == "MinIO" { PolicyDialect::Minio } else { PolicyDialect::Aws };
    Ok((percent_decode_str(&member("Document")).decode_utf8()?.into_owned(), dialect))
}

fn dialect_parameter(dialect: PolicyDialect) -> (&'static str, &'static str) {
    ("PolicyDialect", if dialect == PolicyDialect::Minio { "MinIO" } else { "AWS" })
}

/// Fails if the node has ignored the dialect, as earlier releases do. `stored` is the dialect in its response.
fn check_dialect(stored: &str, wanted: PolicyDialect) -> anyhow::Result<()> {
    ensure!(
        wanted == PolicyDialect::Aws || stored == "MinIO",
        "the policy was stored in the dialect aws: {OLDER_RELEASE}"
    );
    Ok(())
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
