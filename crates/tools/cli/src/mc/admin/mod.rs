//! `mc admin` and `mc quota`. They use MinIO's admin protocol, because an alias names only the S3 address.

mod access_key;
mod attachment;
mod group;
mod key_attributes;
mod policy;
mod quota;
mod server;
mod service_account;
mod status;
mod user;

pub(super) use quota::Quota;

use clap::Subcommand;
use serde_json::Value;

use crate::{Error, Result, Shell};

#[derive(Debug, Subcommand)]
pub(super) enum Admin {
    /// Show the nodes, disks and usage of a server.
    Info(status::Status),
    /// Manage users and their service accounts.
    #[command(subcommand)]
    User(user::User),
    /// Manage groups.
    #[command(subcommand)]
    Group(group::Group),
    /// Manage policies and their attachments.
    #[command(subcommand)]
    Policy(policy::Policy),
    /// Manage access keys.
    #[command(subcommand)]
    Accesskey(access_key::AccessKey),
    #[command(subcommand, hide = true)]
    Bucket(quota::OlderQuota),
    #[command(external_subcommand)]
    Other(Vec<String>),
}

impl Admin {
    pub(super) async fn run(self, shell: &Shell) -> Result<()> {
        match self {
            Self::Info(command) => command.run(shell).await,
            Self::User(command) => command.run(shell).await,
            Self::Group(command) => command.run(shell).await,
            Self::Policy(command) => command.run(shell).await,
            Self::Accesskey(command) => command.run(shell).await,
            Self::Bucket(command) => Quota::from(command).run(shell).await,
            Self::Other(words) => Err(unsupported(&format!("admin {}", words[0]))),
        }
    }
}

/// Returns the error for an administrative command that Stonecrop replaces with something else.
pub(super) fn unsupported(command: &str) -> Error {
    let message = format!("Stonecrop's mc has no such command: use {}", minio_wire::equivalent(command));
    Error::Refused { place: command.to_owned(), message }
}

/// Prints one result. As in `mc`, the JSON form omits the fields that are null, false or empty.
fn report(shell: &Shell, mut fields: Value, text: &str) -> Result<()> {
    let is_empty =
        |value: &Value| value.is_null() || value == false || value == "" || *value == Value::Array(Vec::new());
    if let Value::Object(fields) = &mut fields {
        fields.retain(|_, value| !is_empty(value));
    }
    super::success(shell, fields, text)
}

/// Prints a policy document, which has the same form with and without `--json`.
fn report_document(shell: &Shell, document: &Value) -> Result<()> {
    shell.output.report(document, || s3_client::printable_json(&document.to_string()).into_owned())
}

/// Formats `fields` as lines of the form `Label: value`.
fn labelled(fields: &[(&str, &str)]) -> String {
    fields.iter().map(|(label, value)| format!("{label}: {value}")).collect::<Vec<_>>().join("\n")
}

/// Returns a string of a response. The protocol omits empty values.
fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

fn texts(list: &Value) -> Vec<&str> {
    items(list).iter().map(text).collect()
}

fn entries(map: &Value) -> impl Iterator<Item = (&String, &Value)> {
    map.as_object().into_iter().flatten()
}
