//! `mc admin user`.

use std::collections::BTreeMap;

use clap::Subcommand;
use minio_wire::Operation;
use serde_json::{Value, json};

use super::server::{Named, Target};
use super::service_account::ServiceAccount;
use super::{entries, items, labelled, report, report_document, text, texts};
use crate::commands::alias::prompt;
use crate::{Error, Result, Shell};

#[derive(Debug, Subcommand)]
pub(in crate::mc) enum User {
    /// Create a user, or set the secret key of an existing one.
    Add {
        #[command(flatten)]
        target: Target,
        /// Specify the user's name. Without it, the name is read from standard input.
        access_key: Option<String>,
        /// Specify the secret key. Without it, the key is read from standard input.
        #[arg(allow_hyphen_values = true)]
        secret_key: Option<String>,
    },
    /// List the users.
    #[command(visible_alias = "ls")]
    List(Target),
    /// Show a user's status, policies and groups.
    Info(Named),
    /// Print the statements of the policies that are attached to a user.
    Policy(Named),
    /// Enable a user.
    Enable(Named),
    /// Disable a user and all its keys.
    Disable(Named),
    /// Delete a user and all its keys.
    #[command(visible_alias = "rm")]
    Remove(Named),
    /// Manage service accounts.
    #[command(subcommand)]
    Svcacct(Box<ServiceAccount>),
}

impl User {
    pub(super) async fn run(self, shell: &Shell) -> Result<()> {
        match self {
            Self::Add { target, access_key, secret_key } => {
                let name = given_or_read(access_key, "Access key")?;
                let secret = given_or_read(secret_key, "Secret key")?;
                let body = json!({ "secretKey": secret, "status": "enabled" }).to_string();
                target.send(shell, Operation::AddUser, &[("accessKey", &name)], &body).await?;
                let fields = json!({ "accessKey": name, "secretKey": secret, "userStatus": "enabled" });
                report(shell, fields, &format!("Added user `{name}` successfully."))
            }
            Self::List(target) => list(shell, &target).await,
            Self::Info(user) => describe(shell, &user).await,
            Self::Policy(user) => print_policy(shell, &user).await,
            Self::Enable(user) => set_status(shell, &user, "Enabled").await,
            Self::Disable(user) => set_status(shell, &user, "Disabled").await,
            Self::Remove(Named { target, name }) => {
                target.send(shell, Operation::RemoveUser, &[("accessKey", &name)], "").await?;
                report(shell, json!({ "accessKey": name }), &format!("Removed user `{name}` successfully."))
            }
            Self::Svcacct(command) => command.run(shell).await,
        }
    }
}

fn given_or_read(given: Option<String>, what: &str) -> Result<String> {
    given.map_or_else(|| prompt(what), Ok).map_err(|error| match error {
        Error::Usage(_) => Error::Usage("a user requires an access key and a secret key"),
        other => other,
    })
}

async fn list(shell: &Shell, target: &Target) -> Result<()> {
    let mut groups = BTreeMap::new();
    for (name, user) in entries(&target.read(shell, Operation::ListUsers, &[]).await?) {
        let line = format!("{:<9}  {name:<20}  {:<20}", text(&user["status"]), text(&user["policyName"]));
        report(shell, fields(shell, target, (name, user), &mut groups).await?, &line)?;
    }
    Ok(())
}

async fn describe(shell: &Shell, Named { target, name }: &Named) -> Result<()> {
    let user = target.read(shell, Operation::GetUser, &[("accessKey", name)]).await?;
    let lines = labelled(&[
        ("AccessKey", name),
        ("Status", text(&user["status"])),
        ("PolicyName", text(&user["policyName"])),
        ("MemberOf", &format!("[{}]", texts(&user["memberOf"]).join(" "))),
    ]);
    report(shell, fields(shell, target, (name, &user), &mut BTreeMap::new()).await?, &lines)
}

/// Returns the JSON form of a user. `groups` keeps the groups that have been read.
async fn fields(
    shell: &Shell,
    target: &Target,
    (name, user): (&str, &Value),
    groups: &mut BTreeMap<String, Value>,
) -> Result<Value> {
    let mut memberships = Vec::new();
    for group in texts(&user["memberOf"]).into_iter().filter(|_| shell.output.is_json()) {
        if !groups.contains_key(group) {
            let entry = match text(&target.read(shell, Operation::GetGroup, &[("group", group)]).await?["policy"]) {
                "" => json!({ "name": group }),
                policies => json!({ "name": group, "policies": Vec::from_iter(policies.split(',')) }),
            };
            groups.insert(group.to_owned(), entry);
        }
        memberships.push(groups[group].clone());
    }
    Ok(
        json!({ "accessKey": name, "policyName": user["policyName"], "userStatus": user["status"], "memberOf": memberships }),
    )
}

async fn print_policy(shell: &Shell, Named { target, name }: &Named) -> Result<()> {
    let (user, mut statements) = (target.read(shell, Operation::GetUser, &[("accessKey", name)]).await?, Vec::new());
    if text(&user["policyName"]).is_empty() {
        return Err(Error::Refused { place: name.clone(), message: "the user has no policy".to_owned() });
    }
    for policy in text(&user["policyName"]).split(',') {
        let document = target.read(shell, Operation::GetPolicy, &[("name", policy)]).await?;
        statements.extend_from_slice(items(&document["Statement"]));
    }
    report_document(shell, &json!({ "Version": "2012-10-17", "Statement": statements }))
}

async fn set_status(shell: &Shell, Named { target, name }: &Named, status: &str) -> Result<()> {
    let query = [("accessKey", name.as_str()), ("status", &status.to_lowercase())];
    target.send(shell, Operation::SetUserStatus, &query, "").await?;
    report(shell, json!({ "accessKey": name }), &format!("{status} user `{name}` successfully."))
}
