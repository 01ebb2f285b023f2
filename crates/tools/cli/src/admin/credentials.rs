//! Finds the root credentials for a user on the server's machine who may read the server's files.

use std::path::PathBuf;

use admin_wire::cluster::CredentialsFile;
use anyhow::Context;
use s3_client::Keys;

use super::request::Request;
use super::session::{S3Address, Session};
use super::text::read;
use crate::arguments::read_text;
use crate::exit::UsageError;

/// The error message for missing credentials.
const LACKING: &str =
    "no credentials were given: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY to the root credentials";

/// Reads the credentials file whose path the server reports. The server reports it only to local clients, and the
/// file's permissions control access.
pub(super) async fn find(asking: &Session) -> anyhow::Result<Keys> {
    let lacking = || UsageError(LACKING);
    let response = asking.request(Request::plain("/-/credentials-file")).await.map_err(|error| {
        // Report an unreachable server or a wrong address as such, because credentials would not help in these cases.
        let is_elsewhere = error.is::<s3_client::Error>() || error.is::<S3Address>();
        if is_elsewhere { error } else { error.context(lacking()) }
    })?;
    let path = PathBuf::from(read::<CredentialsFile>(&response)?.file);
    let text = read_text(asking.env.files.as_ref(), &path).with_context(lacking)?;
    (asking.hooks.decode_root_keys)(text.as_bytes())
        .with_context(|| format!("{path:?} is corrupt"))
        .with_context(lacking)
}

/// Returns the root credentials from the server's environment variables, which are set in its container.
pub(super) fn of_server_variables() -> Option<(String, String)> {
    let given = |name| std::env::var_os(name)?.into_string().ok().filter(|value| !value.is_empty());
    let pairs = [("STONECROP_ACCESS_KEY", "STONECROP_SECRET_KEY"), ("MINIO_ROOT_USER", "MINIO_ROOT_PASSWORD")];
    pairs.into_iter().find_map(|(access_key, secret_key)| given(access_key).zip(given(secret_key)))
}
