//! Flags of `backup`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};
use env::units::read_seconds;

use super::{Confirmed, ServiceArguments};
use crate::services::place::split_bucket;

#[derive(Debug, Subcommand)]
pub(crate) enum BackupCommand {
    /// Create a backup repository in an empty directory or S3 folder.
    ///
    /// The file with its encryption key is created if it does not exist. Nothing can be restored without that file, so
    /// keep a copy elsewhere.
    Init(Repository),
    /// Back up buckets into a repository, as a new restore point (the state that one backup run saves).
    ///
    /// Only changed data is read, unless --full is given. All object versions are saved. Snapshots and incomplete
    /// multipart uploads are not.
    Run(In<RunArguments>),
    /// List the restore points of a backup repository. Each is the state that one backup run has saved.
    List(Repository),
    /// List the backups (restore points) that hold the data of a key or a folder. The cluster is not needed.
    Locate(In<LocateArguments>),
    /// Check all backups (restore points) in a repository for missing and corrupt data.
    ///
    /// All object data is read, unless --read selects a sample. The cluster is not needed.
    Verify(In<VerifyArguments>),
    /// Delete the backups (restore points) that no retention rule keeps, and the data that only they reference.
    ///
    /// On a terminal, the command asks first. It deletes nothing if a point that would remain is damaged. In
    /// a versioned bucket, the deleted files remain as noncurrent versions.
    Prune(In<Confirmed<PruneArguments>>),
    /// Restore some or all buckets from a backup repository. Only missing or empty buckets are filled.
    ///
    /// A bucket that has objects is not rolled back, and its deleted objects do not return. Only its unreadable
    /// versions are repaired from the backup. Use --into to restore such a bucket under another name.
    Restore(In<RestoreArguments>),
    /// End the warning about the overdue backup of buckets that are no longer backed up.
    ///
    /// The cluster forgets their backups and deletes their pinned snapshots. No repository changes.
    Forget(ForgetArguments),
}

#[derive(Debug, Args)]
pub(crate) struct ForgetArguments {
    /// Buckets whose backups the cluster forgets, as BUCKET, s3://BUCKET or ALIAS/BUCKET.
    #[arg(value_name = "BUCKET", required = true, value_parser = read_bucket)]
    pub(crate) buckets: Vec<String>,

    #[command(flatten)]
    pub(crate) service: ServiceArguments,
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
    /// Buckets to back up, as BUCKET, s3://BUCKET or ALIAS/BUCKET.
    #[arg(value_name = "BUCKET", required_unless_present = "all", value_parser = read_bucket)]
    pub(crate) buckets: Vec<String>,

    /// Back up the buckets of all accounts, and all accounts, users, groups, roles, policies and access keys. Requires
    /// the root credentials.
    ///
    /// Secret keys are encrypted with the repository's key, like all other data. The root key is never saved.
    #[arg(long, conflicts_with = "buckets")]
    pub(crate) all: bool,

    /// Back up access keys with --all, which is the default. Overrides an earlier --without-secrets.
    #[arg(long, conflicts_with = "buckets", overrides_with = "without_secrets")]
    pub(crate) with_secrets: bool,

    /// Omit access keys from a backup with --all.
    ///
    /// Restored users then need new keys. For an additional account, run `stonecrop admin account create-key`.
    #[arg(long, conflicts_with = "buckets")]
    pub(crate) without_secrets: bool,

    /// Make a full backup: read all data again, and share no data with earlier backups in the repository.
    #[arg(long, conflicts_with = "every")]
    pub(crate) full: bool,

    /// Back up even if the cluster has none of the buckets of the previous backup and lacks their data. Use this once
    /// after deleting them on purpose.
    ///
    /// Without this flag, such a run is refused, so that an empty replacement cluster does not become the newest
    /// backup. A bucket that was created again under the same name counts as a different bucket.
    #[arg(long, conflicts_with = "every")]
    pub(crate) allow_missing: bool,

    /// Accept that a cluster below feature level 9 omits objects with customer-provided keys (SSE-C).
    ///
    /// Without this flag, such a run saves all other objects, and fails. From level 9 on, they are always saved.
    #[arg(long)]
    pub(crate) without_sse_c: bool,

    /// Keep running, and start a backup now and then at this interval, such as 1h.
    ///
    /// A failed backup is reported, and does not end the command.
    #[arg(long, value_name = "TIME", value_parser = read_seconds)]
    pub(crate) every: Option<Duration>,
}

#[derive(Debug, Args)]
pub(crate) struct LocateArguments {
    /// Object key to search for in the backups, as BUCKET/KEY, or BUCKET/FOLDER/ for all keys in a folder.
    #[arg(value_name = "BUCKET/KEY")]
    pub(crate) key: String,
}

#[derive(Debug, Args)]
pub(crate) struct VerifyArguments {
    /// Read and decrypt a random sample of this percentage of the backed-up object data, such as 5%.
    ///
    /// The metadata and the file lengths are always checked in full.
    #[arg(long, value_name = "PERCENT", value_parser = read_percent, default_value = "100%")]
    pub(crate) read: u8,
}

#[derive(Debug, Args)]
pub(crate) struct PruneArguments {
    /// Retention rules for the backups (restore points): hourly:N, daily:N, weekly:N, monthly:N or every:PERIOD:SPAN.
    ///
    /// A rule keeps the first point of each of the last N periods that have a point, in UTC. every:PERIOD:SPAN, such as
    /// every:6h:7d, does the same with N = SPAN / PERIOD. Points that no rule keeps are deleted. The period of
    /// the newest point counts only after the next run, because its date may come from a wrong clock.
    ///
    /// The rules apply separately to each series: the points that were created with the same bucket names, or with
    /// --all. The newest point and the newest complete point of each series are always kept.
    #[arg(value_name = "RULE", required = true)]
    pub(crate) rules: Vec<String>,

    /// Count the backups (restore points) and the bytes that would be deleted, without deleting them.
    #[arg(long)]
    pub(crate) dry_run: bool,
}

#[derive(Debug, Args)]
pub(crate) struct RestoreArguments {
    /// Buckets to restore from the backup [default: all its buckets, and its accounts, users and policies if it has
    /// any].
    #[arg(value_name = "BUCKET", value_parser = read_bucket)]
    pub(crate) buckets: Vec<String>,

    /// Restore the backup (restore point) with this number, or the newest one up to this date or time in UTC [default:
    /// the newest point that contains the named buckets].
    ///
    /// Only points that contain all named buckets are considered. Without bucket names, a point of `backup run --all`
    /// is preferred to newer points of single buckets. A date, such as 2026-12-18, includes that whole day. `backup
    /// list` shows the numbers.
    #[arg(long, value_name = "POINT")]
    pub(crate) at: Option<String>,

    /// Restore the object versions of one backed-up bucket into this bucket, without settings and ACLs.
    ///
    /// Exactly one bucket must be named. The target is created if it is missing, and is filled only if it is empty. Its
    /// own lifecycle rules are then disabled. Users who are denied access to the original are denied it in the copy.
    #[arg(long, value_name = "BUCKET", value_parser = read_bucket)]
    pub(crate) into: Option<String>,

    /// Leave the lifecycle rules and the table maintenance of restored buckets enabled, although they may delete
    /// restored objects.
    ///
    /// Without this flag, both are restored as disabled.
    #[arg(long, conflicts_with = "into")]
    pub(crate) keep_lifecycle: bool,

    /// Restore the backup's identities (accounts, users, groups, roles and policies) even if this recreates removed
    /// ones, with any access keys that were saved.
    ///
    /// Without this flag or --without-identities, a restore of all buckets is refused if the cluster's identities have
    /// ever changed and the backup has one that the cluster lacks. Existing identities are never replaced: if one
    /// differs from the backup, no identity is restored.
    #[arg(long, conflicts_with_all = ["buckets", "without_identities"])]
    pub(crate) with_identities: bool,

    /// Restore only buckets from the backup, and no identities (accounts, users, groups, roles, policies and keys).
    #[arg(long)]
    pub(crate) without_identities: bool,
}

fn read_bucket(text: &str) -> Result<String, &'static str> {
    let (_, name) = split_bucket(text)?;
    s3_wire::is_valid_bucket_name(&name).then(|| text.to_owned()).ok_or("not a valid bucket name")
}

fn read_percent(text: &str) -> Result<u8, &'static str> {
    text.strip_suffix('%').unwrap_or(text).parse().ok().filter(|share| *share <= 100).ok_or("expected 0% to 100%")
}
