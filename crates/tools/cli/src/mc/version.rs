//! `mc version`: the versioning of a bucket.

use clap::Subcommand;

use crate::{Result, Shell};

#[derive(Debug, Subcommand)]
pub(super) enum Version {
    /// Enable versioning, which keeps overwritten and deleted objects.
    Enable {
        /// Specify the bucket as ALIAS/BUCKET.
        place: String,
    },
}

impl Version {
    pub(super) async fn run(self, shell: &Shell) -> Result<()> {
        let Self::Enable { place } = self;
        shell.enable_versioning(&[place]).await
    }
}
