//! Flags of `import`.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use cli::{ImportOptions, Mode};

use super::span::read_span;
use crate::cli::read_size;

#[derive(Debug, Args)]
pub(crate) struct ImportArguments {
    /// The old store: its address or an alias. The keys for an address are in STONECROP_SOURCE_ACCESS_KEY and
    /// STONECROP_SOURCE_SECRET_KEY.
    #[arg(value_name = "URL")]
    pub(crate) from: String,
    /// Only this bucket; may be repeated [default: all buckets, and the identities of a MinIO].
    #[arg(long, value_name = "NAME")]
    bucket: Vec<String>,
    /// Go on until stopped, and copy what is new. A last run without it sets policies and lifecycle rules.
    #[arg(long, conflicts_with_all = ["verify", "dry_run", "no_objects"])]
    follow: bool,
    /// How long to wait between two passes of --follow.
    #[arg(long, value_name = "TIME", default_value = "10s", value_parser = read_span)]
    interval: Duration,
    /// Read every version from both stores in the end, and compare bytes, metadata, tags and locks.
    #[arg(long, conflicts_with = "no_objects")]
    verify: bool,
    /// Change nothing, and print the table of differences.
    #[arg(long)]
    dry_run: bool,
    /// Delete the versions that only the new store has, and replace the objects and settings that differ.
    #[arg(long)]
    exact: bool,
    /// Let --exact delete all versions of a bucket that is empty in the old store.
    #[arg(long, requires = "exact")]
    allow_empty_source: bool,
    /// Only buckets, their settings and identities: what a shadow does not bring.
    #[arg(long)]
    no_objects: bool,
    /// Most bytes a second to read from the old store, such as 100MiB.
    #[arg(long, value_name = "SIZE", value_parser = read_size)]
    rate: Option<u64>,
    /// What `mc admin cluster iam export` has written [default: asked of a MinIO].
    #[arg(long, value_name = "FILE")]
    iam: Option<PathBuf>,
    /// What `mc admin cluster bucket export` has written [default: asked of the old store].
    #[arg(long, value_name = "FILE")]
    bucket_metadata: Option<PathBuf>,
    /// The admin address of the new store, for identities and quotas [default: that of the server on this machine, if
    /// it is the new store].
    #[arg(long, value_name = "URL", env = "STONECROP_ADMIN_URL")]
    admin_endpoint: Option<String>,
}

impl ImportArguments {
    pub(crate) fn options(&self) -> ImportOptions {
        ImportOptions {
            buckets: self.bucket.clone(),
            mode: if self.dry_run { Mode::DryRun } else { Mode::Act },
            with_objects: !self.no_objects,
            is_exact: self.exact,
            allows_empty_source: self.allow_empty_source,
            verifies: self.verify,
            follow: self.follow.then_some(self.interval),
            rate: self.rate.filter(|rate| 0 < *rate),
            iam: self.iam.clone(),
            bucket_metadata: self.bucket_metadata.clone(),
            admin_url: self.admin_endpoint.clone(),
        }
    }
}
