//! Flags of `import`.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use env::units::{read_seconds, read_size};

use crate::bulk::run::Mode;
use crate::commands::import::ImportOptions;

#[derive(Debug, Args)]
pub(crate) struct ImportArguments {
    /// S3 service to import from, as a URL or an alias, optionally followed by /BUCKET. Or all drives of a stopped
    /// MinIO, as directories that start with `/` or `.`.
    ///
    /// The credentials for a URL are read from STONECROP_SOURCE_ACCESS_KEY and STONECROP_SOURCE_SECRET_KEY, or else
    /// from an alias with that URL. Without either, requests are anonymous.
    ///
    /// Drives are only read, and `/mnt/disk{1...4}` stands for four of them. An encrypted volume needs
    /// MINIO_KMS_SECRET_KEY or MINIO_KMS_SECRET_KEY_FILE. Set MINIO_ROOT_USER if it differs from the target's access
    /// key.
    #[arg(value_name = "SOURCE", required = true)]
    pub(crate) from: Vec<String>,
    /// Import only this bucket. Repeatable [default: all buckets].
    ///
    /// Identities (users, groups, policies and access keys) are then imported only with --iam. An import of all buckets
    /// from MinIO includes them.
    #[arg(long, value_name = "NAME")]
    bucket: Vec<String>,
    /// Keep running until stopped, and copy new buckets and objects from the source.
    ///
    /// Identities are imported only at the start. Run a final import without this flag to copy bucket policies,
    /// lifecycle rules, quotas and most other bucket settings. The source must be a service.
    #[arg(long, conflicts_with_all = ["verify", "dry_run", "no_objects"])]
    follow: bool,
    /// Wait this long between two passes of --follow.
    #[arg(long, value_name = "TIME", default_value = "10s", value_parser = read_seconds)]
    interval: Duration,
    /// Read every version from both stores after the import, and compare content, metadata, tags and locks.
    #[arg(long, conflicts_with = "no_objects")]
    verify: bool,
    /// Print the differences between the migration source and the target, without changing anything.
    #[arg(long)]
    dry_run: bool,
    /// Permanently delete versions that exist only in the target, and replace objects and settings that differ.
    ///
    /// Buckets and identities that exist only in the target are kept. This flag has no effect on identities.
    #[arg(long)]
    exact: bool,
    /// Allow --exact to delete all versions in a target bucket whose source bucket is empty.
    #[arg(long, requires = "exact")]
    allow_empty_source: bool,
    /// Undo the changes that were made in the target, and import into buckets with objects of unknown origin.
    ///
    /// This restores the buckets, objects, settings and identities that were deleted there. With --exact, it also
    /// deletes the objects that clients have written, and replaces their tags, locks and settings.
    #[arg(long)]
    allow_changed_target: bool,
    /// Import only buckets, their settings and identities, without objects.
    ///
    /// Use this with shadow buckets, which serve the objects of a migration source while they copy them, but copy no
    /// settings.
    #[arg(long)]
    no_objects: bool,
    /// Limit reads from the source to this many bytes per second, such as 100MiB. 0 means no limit.
    #[arg(long, value_name = "SIZE", value_parser = read_size)]
    rate: Option<u64>,
    /// Read users, groups, policies and access keys from this output file of `mc admin cluster iam export` [default:
    /// request them from MinIO, if all buckets are imported].
    #[arg(long, value_name = "FILE")]
    iam: Option<PathBuf>,
    /// Read bucket settings from this output file of `mc admin cluster bucket export` [default: request them from the
    /// source].
    #[arg(long, value_name = "FILE")]
    bucket_metadata: Option<PathBuf>,
    /// Use this admin address of the target for identities and quotas [default: `http://127.0.0.1:9001` if the target
    /// is `http://127.0.0.1:9000`, otherwise none].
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
            allows_changed_target: self.allow_changed_target,
            verifies: self.verify,
            follow: self.follow.then_some(self.interval),
            rate: self.rate.filter(|rate| 0 < *rate),
            iam: self.iam.clone(),
            bucket_metadata: self.bucket_metadata.clone(),
            admin_url: self.admin_endpoint.clone(),
        }
    }
}
