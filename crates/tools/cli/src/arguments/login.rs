//! Flags of `stonecrop login`.

use std::ffi::OsString;

use clap::Args;

/// Flags of `stonecrop login`.
#[derive(Debug, Args)]
pub struct LoginArguments {
    /// URL of the web console to log in to. An http:// URL is accepted only for this machine.
    #[arg(value_name = "URL", env = "STONECROP_ADMIN_URL", default_value = "http://127.0.0.1:9001")]
    pub(crate) url: String,
    /// Store the login's endpoint and temporary credentials under this alias, for paths such as NAME/BUCKET.
    ///
    /// The credentials are valid for up to an hour. An earlier login under the alias is replaced. The command fails if
    /// the alias has permanent credentials.
    #[arg(long, value_name = "NAME", default_value = "sso")]
    pub(crate) alias: String,
    /// Print the login's temporary credentials as shell commands that export AWS variables, instead of storing them.
    #[arg(long, conflicts_with = "alias")]
    pub(crate) export: bool,
    /// Trust the CA certificates (PEM) in this file, in addition to the system trust store.
    #[arg(long, value_name = "FILE", env = "AWS_CA_BUNDLE")]
    pub(crate) ca_bundle: Option<OsString>,
}
