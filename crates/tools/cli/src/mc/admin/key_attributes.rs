//! The flags and requests that `mc admin user svcacct` and `mc admin accesskey` share. Only their output differs.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Args, Subcommand};
use env::UnixMillis;
use env::units::read_duration;
use minio_wire::Operation;
use s3_wire::timestamp::{iso_8601_seconds, parse_rfc_3339};
use serde_json::{Value, json};

use super::server::{Named, Target};
use super::{entries, text};
use crate::arguments::settings::read_date;
use crate::settings::file::read_text;
use crate::{Error, Result, Shell};

#[derive(Debug, Args)]
pub(in crate::mc) struct Attributes {
    /// Set the secret key.
    #[arg(long, allow_hyphen_values = true)]
    secret_key: Option<String>,
    /// Restrict the key by the policy in this file.
    #[arg(long, value_name = "FILE")]
    policy: Option<PathBuf>,
    /// Set a short name.
    #[arg(long)]
    pub(super) name: Option<String>,
    /// Set a description.
    #[arg(long, alias = "comment")]
    pub(super) description: Option<String>,
    /// Let the key expire at this time, such as 2030-01-31T12:00. The default time zone is UTC.
    #[arg(long, value_name = "TIME", value_parser = read_date)]
    expiry: Option<UnixMillis>,
    /// Let the key expire after this duration, such as 24h.
    #[arg(long, value_name = "DURATION", value_parser = read_duration, conflicts_with = "expiry")]
    expiry_duration: Option<Duration>,
}

#[derive(Debug, Args)]
pub(in crate::mc) struct NewKey {
    #[command(flatten)]
    target: Target,
    /// Specify the owner. The default is the caller.
    pub(super) user: Option<String>,
    /// Set the ID of the key.
    #[arg(long)]
    access_key: Option<String>,
    #[command(flatten)]
    pub(super) attributes: Attributes,
}

#[derive(Debug, Subcommand)]
pub(in crate::mc) enum KeyChange {
    /// Change the attributes of a key.
    #[command(alias = "set")]
    Edit {
        #[command(flatten)]
        key: Named,
        #[command(flatten)]
        attributes: Attributes,
    },
    /// Enable a key.
    Enable(Named),
    /// Disable a key.
    Disable(Named),
    /// Delete a key.
    #[command(visible_alias = "rm")]
    Remove(Named),
}

impl Attributes {
    fn expiration(&self, shell: &Shell) -> Option<String> {
        let millis = self.expiry_duration.filter(|span| !span.is_zero()).map(|span| span.as_millis());
        let after = millis.map(|millis| shell.env.clock.now().0.saturating_add(millis.try_into().unwrap_or(u64::MAX)));
        self.expiry.or(after.map(UnixMillis)).map(iso_8601_seconds)
    }

    fn policy(&self) -> Result<Option<Value>> {
        self.policy.as_deref().map(read_policy).transpose()
    }
}

impl NewKey {
    /// Creates the key, and returns its credentials.
    pub(super) async fn create(&self, shell: &Shell) -> Result<Value> {
        let policy = self.attributes.policy()?;
        if policy
            .as_ref()
            .is_some_and(|policy| iam::Policy::of_minio(&policy.to_string()).is_ok_and(|own| own.is_empty()))
        {
            return Err(Error::Usage("the policy has no statements: omit --policy for a key without restrictions"));
        }
        let body = without_nulls(&json!({
            "targetUser": self.user,
            "accessKey": self.access_key,
            "secretKey": self.attributes.secret_key,
            "policy": policy,
            "name": self.attributes.name,
            "description": self.attributes.description,
            "expiration": self.attributes.expiration(shell),
        }));
        let response = self.target.send(shell, Operation::AddServiceAccount, &[], &body.to_string()).await?;
        Ok(without_nulls(&response["credentials"]))
    }
}

impl KeyChange {
    /// Performs the change. Returns the ID of the key, and the verb that reports the change.
    pub(super) async fn apply(self, shell: &Shell) -> Result<(String, &'static str)> {
        let (Named { target, name }, verb, change) = match self {
            Self::Edit { key, attributes } => {
                let change = json!({
                    "newSecretKey": attributes.secret_key,
                    "newPolicy": attributes.policy()?,
                    "newName": attributes.name,
                    "newDescription": attributes.description,
                    "newExpiration": attributes.expiration(shell),
                });
                if entries(&change).all(|(_, value)| value.is_null() || value == "") {
                    return Err(Error::Usage("specify at least one attribute to change"));
                }
                (key, "Edited", without_nulls(&change))
            }
            Self::Enable(key) => (key, "Enabled", json!({ "newStatus": "on" })),
            Self::Disable(key) => (key, "Disabled", json!({ "newStatus": "off" })),
            Self::Remove(Named { target, name }) => {
                target.send(shell, Operation::DeleteServiceAccount, &[("accessKey", &name)], "").await?;
                return Ok((name, "Removed"));
            }
        };
        target.send(shell, Operation::UpdateServiceAccount, &[("accessKey", &name)], &change.to_string()).await?;
        Ok((name, verb))
    }
}

/// Returns the attributes of a key, with its policy as a document.
pub(super) async fn read(shell: &Shell, target: &Target, id: &str) -> Result<Value> {
    let mut key = without_nulls(&target.read(shell, Operation::GetServiceAccount, &[("accessKey", id)]).await?);
    key["policy"] = serde_json::from_str(text(&key["policy"])).map_err(|error| target.invalid(&error))?;
    key["accessKey"] = id.into();
    Ok(key)
}

pub(super) fn policy_kind(key: &Value) -> &'static str {
    if key["impliedPolicy"] == true { "implied" } else { "embedded" }
}

/// Formats the expiry time of `key`, or returns `none`. The Unix epoch stands for no expiry.
pub(super) fn expiry(key: &Value, none: &str) -> String {
    let time = parse_rfc_3339(text(&key["expiration"])).filter(|time| time.0 != 0);
    time.map_or_else(|| none.to_owned(), |time| iso_8601_seconds(time).replace('T', " ").replace('Z', " +0000 UTC"))
}

fn without_nulls(fields: &Value) -> Value {
    entries(fields).filter(|(_, value)| !value.is_null()).map(|(name, value)| (name, value.clone())).collect()
}

fn read_policy(path: &Path) -> Result<Value> {
    let parsed = serde_json::from_str(&read_text(path)?).map(Value::Object);
    parsed.map_err(|error| Error::Settings { path: path.to_owned(), reason: error.to_string() })
}
