//! [`AdminConnection`]: the flags that select the server of an admin command.

use clap::Args;
use clap::builder::NonEmptyStringValueParser;

use super::{CONNECTION, Signing};

#[derive(Debug, Args)]
pub(crate) struct AdminConnection {
    /// Connect to this admin address, S3 address or alias. Any metadata node can be used [default:
    /// $STONECROP_ADMIN_URL, a server at 127.0.0.1:9001, or the endpoint of `s3://` paths, in this order].
    #[arg(long, value_name = "URL", global = true, help_heading = CONNECTION)]
    pub(crate) endpoint: Option<String>,

    /// Use the address and the credentials of this alias instead of those in environment variables.
    #[arg(long, value_name = "NAME", global = true, help_heading = CONNECTION)]
    pub(crate) alias: Option<String>,

    /// Use this profile of ~/.aws/credentials and ~/.aws/config, as the client commands do.
    #[arg(long, value_name = "NAME", global = true, help_heading = CONNECTION)]
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    pub(crate) profile: Option<String>,

    /// Accept any TLS certificate. An attacker who intercepts the connection can then read and change the data.
    #[arg(long, global = true, help_heading = CONNECTION)]
    pub(crate) insecure: bool,

    #[command(flatten)]
    pub(crate) signing: Signing,
}
