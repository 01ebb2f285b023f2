//! Flags of `backup`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};

use super::ServiceArguments;
use super::span::read_span;

#[derive(Debug, Subcommand)]
pub(crate) enum BackupCommand {
    /// Make a repository, and the key file unless it is there.
    Init(Repository),
    /// Add a restore point. Only what has changed is read.
    Run(In<RunArguments>),
    /// List the restore points.
    List(Repository),
    /// List the restore points that hold the data of a key. Needs no cluster.
    Locate(In<LocateArguments>),
    /// Check that all points can be restored. Needs no cluster.
    Verify(In<VerifyArguments>),
    /// Delete the points that no rule keeps, and what only they need.
    Prune(In<PruneArguments>),
    /// Bring buckets back, or all that a point has. No object is replaced.
    Restore(In<RestoreArguments>),
}

/// The arguments that all have, and those of one command.
#[derive(Debug, Args)]
pub(crate) struct In<T: Args> {
    #[command(flatten)]
    pub(crate) repository: Repository,

    #[command(flatten, next_help_heading = None)]
    pub(crate) own: T,
}

#[derive(Debug, Args)]
pub(crate) struct Repository {
    /// The repository: a directory, or a folder of any S3 service as ALIAS/BUCKET/FOLDER or s3://BUCKET/FOLDER.
    #[arg(value_name = "REPO")]
    pub(crate) place: String,

    /// The file with the key of the repository.
    #[arg(long, value_name = "FILE", env = "STONECROP_BACKUP_KEY_FILE")]
    pub(crate) key_file: PathBuf,

    #[command(flatten)]
    pub(crate) service: ServiceArguments,
}

#[derive(Debug, Args)]
pub(crate) struct RunArguments {
    /// The buckets to save.
    #[arg(value_name = "BUCKET", required_unless_present = "all", value_parser = read_bucket)]
    pub(crate) buckets: Vec<String>,

    /// Save the buckets of all accounts, and accounts, users, groups, roles and policies. Needs the root key.
    #[arg(long, conflicts_with = "buckets")]
    pub(crate) all: bool,

    /// With --all: also save access keys.
    #[arg(long, conflicts_with = "buckets")]
    pub(crate) with_secrets: bool,

    /// Read everything anew, and share nothing with earlier points.
    #[arg(long, conflicts_with = "every")]
    pub(crate) full: bool,

    /// Save the cluster even if it has none of the buckets that were saved last, and lacks their data.
    #[arg(long, conflicts_with = "every")]
    pub(crate) allow_missing: bool,

    /// Go on, and begin a run so often, such as 1h.
    #[arg(long, value_name = "TIME", value_parser = read_span)]
    pub(crate) every: Option<Duration>,
}

#[derive(Debug, Args)]
pub(crate) struct LocateArguments {
    /// BUCKET/KEY, or BUCKET/FOLDER/ for all keys in a folder.
    #[arg(value_name = "BUCKET/KEY")]
    pub(crate) key: String,
}

#[derive(Debug, Args)]
pub(crate) struct VerifyArguments {
    /// Also read and decrypt this share of the objects' bytes, such as 5% or 100%.
    #[arg(long, value_name = "PERCENT", value_parser = read_percent, default_value = "0%")]
    pub(crate) read: u8,
}

#[derive(Debug, Args)]
pub(crate) struct PruneArguments {
    /// What to keep: hourly:N, daily:N, weekly:N, monthly:N, every:PERIOD:SPAN. The newest point always stays.
    #[arg(value_name = "RULE", required = true)]
    pub(crate) rules: Vec<String>,

    /// Only tell what would be deleted.
    #[arg(long)]
    pub(crate) dry_run: bool,
}

#[derive(Debug, Args)]
pub(crate) struct RestoreArguments {
    /// The buckets to restore [default: all, and the identities].
    #[arg(value_name = "BUCKET", value_parser = read_bucket)]
    pub(crate) buckets: Vec<String>,

    /// The number of a point, or the newest one up to a day or a time in UTC [default: the newest].
    #[arg(long, value_name = "POINT")]
    pub(crate) at: Option<String>,

    /// Restore the versions of one bucket into this one, without settings and ACLs.
    #[arg(long, value_name = "BUCKET", value_parser = read_bucket)]
    pub(crate) into: Option<String>,

    /// Leave lifecycle rules enabled, although they may expire what comes back.
    #[arg(long, conflicts_with = "into")]
    pub(crate) keep_lifecycle: bool,

    /// Restore identities also into a cluster that is in use. Removed users return with their access keys.
    #[arg(long, conflicts_with_all = ["buckets", "without_identities"])]
    pub(crate) with_identities: bool,

    /// Restore all buckets, but no identities.
    #[arg(long)]
    pub(crate) without_identities: bool,
}

fn read_bucket(text: &str) -> Result<String, &'static str> {
    let name = text.strip_prefix("s3://").unwrap_or(text).trim_end_matches('/');
    s3_wire::is_valid_bucket_name(name).then(|| name.to_owned()).ok_or("no bucket has such a name")
}

fn read_percent(text: &str) -> Result<u8, &'static str> {
    text.strip_suffix('%').unwrap_or(text).parse().ok().filter(|share| *share <= 100).ok_or("a share is 0% to 100%")
}
