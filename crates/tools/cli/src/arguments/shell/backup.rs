//! Flags of `backup`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};

use super::ServiceArguments;
use super::span::read_span;

#[derive(Debug, Subcommand)]
pub(crate) enum BackupCommand {
    /// Create a backup repository. The key file is created if it does not exist.
    Init(Repository),
    /// Create a restore point. Only changed data is read.
    Run(In<RunArguments>),
    /// List the restore points.
    List(Repository),
    /// List the restore points that hold the data of a key. The cluster is not needed.
    Locate(In<LocateArguments>),
    /// Check that all restore points can be restored. The cluster is not needed.
    Verify(In<VerifyArguments>),
    /// Delete the restore points that no retention rule keeps, and the data that only they reference.
    Prune(In<PruneArguments>),
    /// Restore some buckets or a whole restore point. Existing objects are never replaced.
    Restore(In<RestoreArguments>),
}

/// The arguments that all backup commands share, and a command's own arguments.
#[derive(Debug, Args)]
pub(crate) struct In<T: Args> {
    #[command(flatten)]
    pub(crate) repository: Repository,

    #[command(flatten, next_help_heading = None)]
    pub(crate) own: T,
}

#[derive(Debug, Args)]
pub(crate) struct Repository {
    /// Backup repository: a directory, or a folder of any S3 service as ALIAS/BUCKET/FOLDER or s3://BUCKET/FOLDER.
    #[arg(value_name = "REPO")]
    pub(crate) place: String,

    /// Read the repository's encryption key from this file.
    ///
    /// `backup init` creates the file if it does not exist.
    #[arg(long, value_name = "FILE", env = "STONECROP_BACKUP_KEY_FILE")]
    pub(crate) key_file: PathBuf,

    #[command(flatten)]
    pub(crate) service: ServiceArguments,
}

#[derive(Debug, Args)]
pub(crate) struct RunArguments {
    /// Buckets to back up.
    #[arg(value_name = "BUCKET", required_unless_present = "all", value_parser = read_bucket)]
    pub(crate) buckets: Vec<String>,

    /// Back up the buckets of all accounts, and all accounts, users, groups, roles and policies. Requires the root
    /// credentials.
    #[arg(long, conflicts_with = "buckets")]
    pub(crate) all: bool,

    /// Also back up access keys. Use this with --all.
    #[arg(long, conflicts_with = "buckets")]
    pub(crate) with_secrets: bool,

    /// Read all data again, and share no data with earlier restore points.
    #[arg(long, conflicts_with = "every")]
    pub(crate) full: bool,

    /// Back up even if the cluster has none of the buckets of the previous restore point and lacks their data. Use this
    /// once after deleting them on purpose.
    #[arg(long, conflicts_with = "every")]
    pub(crate) allow_missing: bool,

    /// Keep running, and start a backup at this interval, such as 1h. The units are d, h, m and s.
    #[arg(long, value_name = "TIME", value_parser = read_span)]
    pub(crate) every: Option<Duration>,
}

#[derive(Debug, Args)]
pub(crate) struct LocateArguments {
    /// Key to search for, as BUCKET/KEY, or BUCKET/FOLDER/ for all keys in a folder.
    #[arg(value_name = "BUCKET/KEY")]
    pub(crate) key: String,
}

#[derive(Debug, Args)]
pub(crate) struct VerifyArguments {
    /// Also read and decrypt this percentage of the object data, such as 5% or 100%.
    #[arg(long, value_name = "PERCENT", value_parser = read_percent, default_value = "0%")]
    pub(crate) read: u8,
}

#[derive(Debug, Args)]
pub(crate) struct PruneArguments {
    /// Retention rules: hourly:N, daily:N, weekly:N, monthly:N or every:PERIOD:SPAN. The newest restore point is always
    /// kept.
    #[arg(value_name = "RULE", required = true)]
    pub(crate) rules: Vec<String>,

    /// Show what would be deleted, without deleting it.
    #[arg(long)]
    pub(crate) dry_run: bool,
}

#[derive(Debug, Args)]
pub(crate) struct RestoreArguments {
    /// Buckets to restore [default: all buckets and the identities].
    #[arg(value_name = "BUCKET", value_parser = read_bucket)]
    pub(crate) buckets: Vec<String>,

    /// Use the restore point with this number, or the newest point up to this date or time in UTC [default: the
    /// newest].
    #[arg(long, value_name = "POINT")]
    pub(crate) at: Option<String>,

    /// Restore the versions of a single bucket into this bucket, without settings and ACLs.
    #[arg(long, value_name = "BUCKET", value_parser = read_bucket)]
    pub(crate) into: Option<String>,

    /// Leave lifecycle rules enabled, although they may expire the restored objects.
    #[arg(long, conflicts_with = "into")]
    pub(crate) keep_lifecycle: bool,

    /// Restore identities even if the cluster is in use. Removed users are recreated with their access keys.
    #[arg(long, conflicts_with_all = ["buckets", "without_identities"])]
    pub(crate) with_identities: bool,

    /// Restore all buckets, but no identities.
    #[arg(long)]
    pub(crate) without_identities: bool,
}

fn read_bucket(text: &str) -> Result<String, &'static str> {
    let name = text.strip_prefix("s3://").unwrap_or(text).trim_end_matches('/');
    s3_wire::is_valid_bucket_name(name).then(|| name.to_owned()).ok_or("not a valid bucket name")
}

fn read_percent(text: &str) -> Result<u8, &'static str> {
    text.strip_suffix('%').unwrap_or(text).parse().ok().filter(|share| *share <= 100).ok_or("expected 0% to 100%")
}
