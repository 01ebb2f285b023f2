//! `mc ready`: the health check of a server.

use clap::Args;
use s3_wire::health::{MAINTENANCE, MINIO_PREFIX, READ, WRITE};

use crate::{Result, Shell};

#[derive(Debug, Args)]
pub(super) struct Ready {
    /// Select the server by its alias. `local` is port 9000 of this machine, unless an alias has that name.
    alias: String,
    /// Wait only until all objects can be read, even if writes still fail.
    #[arg(long)]
    cluster_read: bool,
    /// Wait until the cluster could still read and write all objects without the node that answers.
    #[arg(long, conflicts_with = "cluster_read")]
    maintenance: bool,
}

impl Ready {
    pub(super) async fn run(self, shell: &Shell) -> Result<()> {
        let path = match self {
            Self { cluster_read: true, .. } => format!("{MINIO_PREFIX}{READ}"),
            Self { maintenance: true, .. } => format!("{MINIO_PREFIX}{WRITE}?{MAINTENANCE}"),
            _ => format!("{MINIO_PREFIX}{WRITE}"),
        };
        shell.wait_until_ready(&self.alias, &path).await
    }
}
