//! `mc admin accesskey`.

use clap::{Args, Subcommand};
use minio_wire::Operation;
use serde_json::{Value, json};

use super::key_attributes::{self, KeyChange, NewKey, expiry, policy_kind};
use super::server::Target;
use super::{entries, items, labelled, report, text};
use crate::mc::success;
use crate::{Result, Shell};

#[derive(Debug, Subcommand)]
pub(in crate::mc) enum AccessKey {
    /// Create a key.
    Create(NewKey),
    /// List users with their keys.
    #[command(visible_alias = "ls")]
    List(Listing),
    /// Show the attributes of keys.
    Info {
        #[command(flatten)]
        target: Target,
        /// Specify the IDs of the keys.
        #[arg(required = true)]
        keys: Vec<String>,
    },
    #[command(flatten)]
    Change(KeyChange),
}

#[derive(Debug, Args)]
pub(in crate::mc) struct Listing {
    #[command(flatten)]
    target: Target,
    /// Specify the users. The default is all users, or the caller if it may not list them.
    #[arg(group = "owners")]
    users: Vec<String>,
    /// List the caller's keys.
    #[arg(long = "self", group = "owners")]
    own: bool,
    /// List the keys of all users.
    #[arg(long, group = "owners")]
    all: bool,
    /// List only the users.
    #[arg(long, group = "kind")]
    users_only: bool,
    /// List only temporary keys, which only a MinIO server stores.
    #[arg(long, group = "kind")]
    temp_only: bool,
    /// List only the users that have service accounts.
    #[arg(long, group = "kind")]
    svcacc_only: bool,
}

impl AccessKey {
    pub(super) async fn run(self, shell: &Shell) -> Result<()> {
        match self {
            Self::Create(new) => create(shell, new).await,
            Self::List(listing) => entries(&listing.read(shell).await?).try_for_each(|owner| print_owner(shell, owner)),
            Self::Info { target, keys } => {
                for id in keys {
                    describe(shell, key_attributes::read(shell, &target, &id).await?)?;
                }
                Ok(())
            }
            Self::Change(change) => {
                let (id, verb) = change.apply(shell).await?;
                let line = format!("Successfully {} access key `{id}`.", verb.to_lowercase());
                report(shell, json!({ "accessKey": id }), &line)
            }
        }
    }
}

impl Listing {
    async fn read(&self, shell: &Shell) -> Result<Value> {
        let kinds = [(self.users_only, "users-only"), (self.temp_only, "sts-only"), (self.svcacc_only, "svcacc-only")];
        let kind = ("listType", kinds.iter().find(|(is_chosen, _)| *is_chosen).map_or("all", |(_, kind)| kind));
        if self.users.is_empty() && !self.own {
            match self.target.read(shell, Operation::ListAccessKeys, &[kind, ("all", "true")]).await {
                Err(error) if !self.all && error.has_code(&["AccessDenied"]) => {}
                listed => return listed,
            }
        }
        let query = Vec::from_iter(self.users.iter().map(|user| ("users", user.as_str())).chain([kind]));
        self.target.read(shell, Operation::ListAccessKeys, &query).await
    }
}

fn print_owner(shell: &Shell, (user, keys): (&String, &Value)) -> Result<()> {
    let (temporary, permanent, mut rows) = (&keys["stsKeys"], &keys["serviceAccounts"], String::new());
    for (list, is_temporary) in [(temporary, true), (permanent, false)] {
        for key in items(list) {
            rows +=
                &format!("\n    {}, expires: {}, sts: {is_temporary}", text(&key["accessKey"]), expiry(key, "never"));
        }
    }
    let heading = if rows.is_empty() { "" } else { "\n  Access Keys:" };
    let fields = json!({ "user": user, "stsKeys": temporary, "svcaccs": permanent });
    success(shell, fields, &format!("User: {user}{heading}{rows}"))
}

async fn create(shell: &Shell, new: NewKey) -> Result<()> {
    let mut key = new.create(shell).await?;
    key["name"] = new.attributes.name.into();
    key["description"] = new.attributes.description.into();
    let lines = labelled(&[
        ("Access Key", text(&key["accessKey"])),
        ("Secret Key", text(&key["secretKey"])),
        ("Expiration", &expiry(&key, "NONE")),
        ("Name", text(&key["name"])),
        ("Description", text(&key["description"])),
    ]);
    report(shell, key, &lines)
}

fn describe(shell: &Shell, key: Value) -> Result<()> {
    let lines = labelled(&[
        ("Access Key", text(&key["accessKey"])),
        ("Parent User", text(&key["parentUser"])),
        ("Status", if key["accountStatus"] == "off" { "disabled" } else { "enabled" }),
        ("Policy", policy_kind(&key)),
        ("Name", text(&key["name"])),
        ("Description", text(&key["description"])),
        ("Expiration", &expiry(&key, "NONE")),
    ]);
    report(shell, key, &lines)
}
