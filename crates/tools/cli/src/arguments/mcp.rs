//! The flags of `stonecrop mcp`.

use clap::Args;

#[derive(Debug, Args)]
pub(crate) struct McpArguments {
    /// Let the agent write to a fork of this bucket. The bucket itself changes only when you merge the fork.
    #[arg(long, value_name = "BUCKET")]
    pub(crate) sandbox: Option<String>,

    /// Use this name for the fork. An existing sandbox of the same bucket is resumed [default: BUCKET-sandbox].
    #[arg(long, value_name = "NAME", requires = "sandbox")]
    pub(crate) fork: Option<String>,
}
