//! Flags of `stonecrop login`.

use std::ffi::OsString;

use clap::Args;

#[derive(Debug, Args)]
pub(crate) struct LoginArguments {
    /// Address of the console.
    #[arg(value_name = "URL", env = "STONECROP_ADMIN_URL", default_value = "http://127.0.0.1:9001")]
    pub(crate) url: String,
    /// The alias that gets the keys.
    #[arg(long, value_name = "NAME", default_value = "sso")]
    pub(crate) alias: String,
    /// Keep nothing, and print the variables of AWS for a shell to evaluate.
    #[arg(long, conflicts_with = "alias")]
    pub(crate) export: bool,
    /// File with certificates (PEM) of further authorities that may vouch for the console.
    #[arg(long, value_name = "FILE", env = "AWS_CA_BUNDLE")]
    pub(crate) ca_bundle: Option<OsString>,
}
