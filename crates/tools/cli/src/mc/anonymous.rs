//! `mc anonymous` and `mc policy`: anonymous access to a bucket.

use clap::{Args, Subcommand};

use crate::arguments::Openness;
use crate::commands::public::Openness::{Private, ReadOnly, ReadWrite, WriteOnly};
use crate::{Result, Shell};

#[derive(Debug, Subcommand)]
pub(super) enum Anonymous {
    /// Set the permissions of anonymous users for a bucket or a key prefix.
    Set {
        /// Grant anonymous users `download` (list and read), `upload` (write and delete), `public` (both) or `none`.
        ///
        /// `none` also removes the anonymous grants that other tools have added to the bucket policy. For a whole
        /// bucket, it disables public ACLs.
        #[arg(hide_possible_values = true)]
        permission: Openness,
        #[command(flatten)]
        target: Target,
    },
    /// Show the permissions of anonymous users for a whole bucket.
    Get(Target),
    #[command(hide = true)]
    Download(Target),
    #[command(hide = true)]
    Upload(Target),
    #[command(hide = true)]
    Public(Target),
}

#[derive(Debug, Args)]
pub(super) struct Target {
    /// Specify the bucket as ALIAS/BUCKET, or as ALIAS/BUCKET/PREFIX for all keys that start with PREFIX.
    place: String,
}

impl Anonymous {
    pub(super) async fn run(self, shell: &Shell) -> Result<()> {
        let (target, openness) = match self {
            Self::Get(target) => return shell.public(&target.place).await,
            Self::Set { permission: Openness::None, target } => (target, Private),
            Self::Set { permission: Openness::Download, target } | Self::Download(target) => (target, ReadOnly),
            Self::Set { permission: Openness::Upload, target } | Self::Upload(target) => (target, WriteOnly),
            Self::Set { permission: Openness::Public, target } | Self::Public(target) => (target, ReadWrite),
        };
        shell.set_public(target.place.trim_end_matches('*'), openness).await
    }
}
