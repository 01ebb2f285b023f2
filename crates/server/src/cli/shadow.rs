//! Flags of `stonecrop admin bucket shadow`.

use clap::{Args, ValueEnum};

use super::{Wait, read_size};

#[derive(Debug, Args)]
pub(crate) struct ShadowArguments {
    /// The bucket here.
    pub(crate) name: String,
    /// What to do with a shadow that has begun [default: status].
    #[arg(conflicts_with = "from")]
    pub(crate) action: Option<ShadowAction>,
    /// Begin: the address of the old bucket, or ALIAS/BUCKET. The keys for an address are in
    /// STONECROP_SOURCE_ACCESS_KEY and STONECROP_SOURCE_SECRET_KEY.
    #[arg(long, value_name = "URL")]
    pub(crate) from: Option<String>,
    /// Begin without the background copy, as clients still write to the old store.
    #[arg(long, requires = "from", conflicts_with = "wait")]
    pub(crate) paused: bool,
    /// Most bytes a second of the background copy, such as 100MiB; 0 is without limit.
    #[arg(long, value_name = "SIZE", value_parser = read_size)]
    pub(crate) rate: Option<u64>,
    #[command(flatten)]
    pub(crate) wait: Wait,
}

/// What to do with a shadow.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum ShadowAction {
    /// Tell how far it is. Exit code 0: nothing is missing.
    Status,
    /// Copy only what clients ask for.
    Pause,
    /// Go on with the background copy.
    Resume,
    /// End it now: what is not copied yet stays in the old store alone.
    Abandon,
}
