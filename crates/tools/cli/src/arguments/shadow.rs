//! Flags of `stonecrop admin bucket shadow`.

use clap::{Args, ValueEnum};

use super::{Wait, read_size};

#[derive(Debug, Args)]
pub(crate) struct ShadowArguments {
    /// Name of the bucket in this store that serves the migration source's objects.
    pub(crate) name: String,
    /// Action on an existing shadow bucket [default: status].
    #[arg(conflicts_with = "from")]
    pub(crate) action: Option<ShadowAction>,
    /// Start a shadow of this source bucket, given as a URL or as ALIAS/BUCKET.
    ///
    /// The credentials for a URL are read from STONECROP_SOURCE_ACCESS_KEY and STONECROP_SOURCE_SECRET_KEY. The bucket
    /// in this store must be empty, and is created if it does not exist. On an existing shadow, the flag changes the
    /// URL and the credentials.
    #[arg(long, value_name = "URL")]
    pub(crate) from: Option<String>,
    /// Start the shadow bucket without its background copy. Use this while clients still write to the migration source.
    #[arg(long, requires = "from", conflicts_with = "wait")]
    pub(crate) paused: bool,
    /// Limit the background copy to this many bytes per second, such as 100MiB. 0 means no limit.
    #[arg(long, value_name = "SIZE", value_parser = read_size)]
    pub(crate) rate: Option<u64>,
    #[command(flatten)]
    pub(crate) wait: Wait,
}

/// An action on an existing shadow bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum ShadowAction {
    /// Show the progress of the migration. The exit code is 0 if the shadow has ended and nothing is missing.
    Status,
    /// Pause the background copy from the migration source. Objects that clients request are still copied.
    Pause,
    /// Resume the background copy from the migration source.
    Resume,
    /// End the shadow now. Objects that are not yet copied remain only in the migration source.
    Abandon,
}
