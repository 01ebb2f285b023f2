//! `mc admin user svcacct`.

use clap::Subcommand;
use minio_wire::Operation;
use serde_json::json;

use super::key_attributes::{self, KeyChange, NewKey, expiry, policy_kind};
use super::server::Named;
use super::{items, labelled, report, report_document, text};
use crate::{Error, Result, Shell};

const NO_EXPIRY: &str = "no-expiry";

#[derive(Debug, Subcommand)]
pub(in crate::mc) enum ServiceAccount {
    /// Create a key for a user.
    #[command(mut_arg("user", |user| user.required(true).help("Specify the owner")))]
    Add(NewKey),
    /// List the keys of a user.
    #[command(visible_alias = "ls")]
    List(Named),
    /// Show the attributes of a key.
    Info {
        #[command(flatten)]
        key: Named,
        /// Print only the policy.
        #[arg(long)]
        policy: bool,
    },
    #[command(flatten)]
    Change(KeyChange),
}

impl ServiceAccount {
    pub(super) async fn run(self, shell: &Shell) -> Result<()> {
        match self {
            Self::Add(new) => add(shell, &new).await,
            Self::List(user) => list(shell, &user).await,
            Self::Info { key, policy: false } => describe(shell, &key).await,
            Self::Info { key, policy: true } => {
                report_document(shell, &key_attributes::read(shell, &key.target, &key.name).await?["policy"])
            }
            Self::Change(change) => {
                let (id, verb) = change.apply(shell).await?;
                report(shell, json!({ "accessKey": id }), &format!("{verb} service account `{id}` successfully."))
            }
        }
    }
}

async fn add(shell: &Shell, new: &NewKey) -> Result<()> {
    // An unset shell variable must not create a key of the caller, who is often the root user.
    if new.user.as_deref() == Some("") {
        return Err(Error::Usage("the name of the owner is empty"));
    }
    let mut key = new.create(shell).await?;
    key["accountStatus"] = "enabled".into();
    let lines = labelled(&[
        ("Access Key", text(&key["accessKey"])),
        ("Secret Key", text(&key["secretKey"])),
        ("Expiration", &expiry(&key, NO_EXPIRY)),
    ]);
    report(shell, key, &lines)
}

async fn list(shell: &Shell, Named { target, name }: &Named) -> Result<()> {
    let listing = target.read(shell, Operation::ListServiceAccounts, &[("user", name)]).await?;
    let (keys, row) = (items(&listing["accounts"]), |id: &str, expiry: &str| format!("{id:<20} | {expiry:<29}"));
    if !shell.output.is_json() {
        let heading = if keys.is_empty() { "No service accounts found" } else { &row("   Access Key", "Expiry") };
        report(shell, json!({}), heading)?;
    }
    for key in keys {
        let (id, shown) = (text(&key["accessKey"]), expiry(key, NO_EXPIRY));
        let expiration = (shown != NO_EXPIRY).then(|| &key["expiration"]);
        report(shell, json!({ "accessKey": id, "expiration": expiration }), &row(id, &shown))?;
    }
    Ok(())
}

async fn describe(shell: &Shell, Named { target, name }: &Named) -> Result<()> {
    let key = key_attributes::read(shell, target, name).await?;
    let lines = labelled(&[
        ("AccessKey", name),
        ("ParentUser", text(&key["parentUser"])),
        ("Status", text(&key["accountStatus"])),
        ("Name", text(&key["name"])),
        ("Description", text(&key["description"])),
        ("Policy", policy_kind(&key)),
        ("Expiration", &expiry(&key, NO_EXPIRY)),
    ]);
    report(shell, key, &lines)
}
