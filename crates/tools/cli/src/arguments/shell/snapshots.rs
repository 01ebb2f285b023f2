//! Flags of the commands for snapshots and forks.

use std::time::Duration;

use clap::{Args, Subcommand};

use super::span::read_span;
use super::{ServiceArguments, With};

#[derive(Debug, Subcommand)]
pub(crate) enum HistoryCommand {
    /// Manage snapshots, which are read-only point-in-time copies of a bucket.
    #[command(subcommand)]
    Snapshot(SnapshotCommand),
    /// Restore a bucket, a folder or a key to its state in a snapshot.
    Restore(With<RestoreArguments>),
    /// Create an instant writable copy of a bucket. Only changes use additional space.
    Fork(With<ForkArguments>),
    /// Apply the changes of a fork to a bucket.
    Merge(With<MergeArguments>),
    /// Print the change feed of a bucket.
    ///
    /// Changes are printed in order. They are recorded from the first request for the feed on, and kept for 8 days.
    Changes(With<ChangesArguments>),
}

#[derive(Debug, Args)]
pub(crate) struct ChangesArguments {
    /// BUCKET, or BUCKET/PREFIX.
    pub(crate) bucket: String,
    /// Start after the change with this cursor [default: at the oldest change; with --follow, at the current time].
    #[arg(long, value_name = "CURSOR")]
    pub(crate) after: Option<String>,
    /// Print new changes as they occur, until Ctrl-C.
    #[arg(long, short)]
    pub(crate) follow: bool,
}

#[derive(Debug, Subcommand)]
pub(crate) enum SnapshotCommand {
    /// Take a snapshot. Every S3 client can read it as the bucket BUCKET--at-NAME.
    Create(With<CreateArguments>),
    /// List the snapshots of a bucket, and the space that deleting each would free.
    List(With<ListArguments>),
    /// Delete snapshots.
    Delete(With<DeleteArguments>),
    /// Lock a snapshot for a period, so that no user can delete it, including the root user.
    Lock(With<LockArguments>),
    /// Set the expiry time of a snapshot, and remove the snapshot from its schedule.
    Expire(With<ExpireArguments>),
    /// Show or set the snapshot schedule of a bucket.
    Schedule(With<ScheduleArguments>),
}

impl HistoryCommand {
    pub(super) fn service(&self) -> &ServiceArguments {
        match self {
            Self::Snapshot(
                SnapshotCommand::Create(With { service, .. })
                | SnapshotCommand::List(With { service, .. })
                | SnapshotCommand::Delete(With { service, .. })
                | SnapshotCommand::Lock(With { service, .. })
                | SnapshotCommand::Expire(With { service, .. })
                | SnapshotCommand::Schedule(With { service, .. }),
            )
            | Self::Changes(With { service, .. })
            | Self::Restore(With { service, .. })
            | Self::Fork(With { service, .. })
            | Self::Merge(With { service, .. }) => service,
        }
    }
}

#[derive(Debug, Args)]
pub(crate) struct ListArguments {
    /// Bucket name.
    #[arg(required_unless_present = "deleted")]
    pub(crate) bucket: Option<String>,

    /// List the snapshots of deleted buckets with this name, or of all deleted buckets if no name is given.
    #[arg(long)]
    pub(crate) deleted: bool,
}

#[derive(Debug, Args)]
pub(crate) struct CreateArguments {
    /// Bucket name.
    pub(crate) bucket: String,

    /// Set the snapshot name: up to 40 characters from `a-z`, `0-9` and `-` [default: the time in UTC].
    #[arg(long)]
    pub(crate) name: Option<String>,

    /// Lock the snapshot against deletion for this long, such as 30d. The units are d, h, m and s.
    #[arg(long, value_name = "TIME", value_parser = read_span)]
    pub(crate) lock: Option<Duration>,

    /// Delete the snapshot automatically after this long, such as 90d. The units are d, h, m and s.
    #[arg(long, value_name = "TIME", value_parser = read_span)]
    pub(crate) expire: Option<Duration>,

    /// Do not prompt for confirmation.
    #[arg(long, short)]
    pub(crate) yes: bool,
}

#[derive(Debug, Args)]
pub(crate) struct DeleteArguments {
    /// Bucket name.
    pub(crate) bucket: String,

    /// Names of the snapshots to delete.
    #[arg(required_unless_present = "older_than")]
    pub(crate) names: Vec<String>,

    /// Delete all unlocked snapshots of at least this age, such as 7d. The units are d, h, m and s.
    #[arg(long, value_name = "TIME", value_parser = read_span, conflicts_with = "names")]
    pub(crate) older_than: Option<Duration>,

    /// Show what would change, without changing anything.
    #[arg(long)]
    pub(crate) dry_run: bool,

    /// Do not prompt for confirmation.
    #[arg(long, short)]
    pub(crate) yes: bool,
}

#[derive(Debug, Args)]
pub(crate) struct LockArguments {
    /// Bucket name.
    pub(crate) bucket: String,

    /// Snapshot name.
    pub(crate) name: String,

    /// Duration of the lock from now, such as 30d. The units are d, h, m and s. A lock can only be extended.
    #[arg(value_parser = read_span)]
    pub(crate) time: Duration,

    /// Do not prompt for confirmation.
    #[arg(long, short)]
    pub(crate) yes: bool,
}

#[derive(Debug, Args)]
pub(crate) struct ExpireArguments {
    /// Bucket name.
    pub(crate) bucket: String,

    /// Snapshot name.
    pub(crate) name: String,

    /// Time from now until the snapshot is deleted, such as 30d. The units are d, h, m and s.
    #[arg(value_parser = read_span, required_unless_present = "never")]
    pub(crate) time: Option<Duration>,

    /// Keep the snapshot until it is deleted manually, even if a schedule created it.
    #[arg(long, conflicts_with = "time")]
    pub(crate) never: bool,

    /// Do not prompt for confirmation.
    #[arg(long, short)]
    pub(crate) yes: bool,
}

#[derive(Debug, Args)]
pub(crate) struct ScheduleArguments {
    /// Bucket name.
    pub(crate) bucket: String,

    /// Schedule rules, or `off` to remove the schedule. If omitted, the current schedule is shown.
    ///
    /// hourly:N, daily:N, weekly:N and monthly:N keep the first snapshot of each of the last N periods, in UTC.
    /// every:PERIOD:SPAN, such as every:1m:24h, does the same for any period. lock:SPAN, such as lock:7d, locks each
    /// snapshot for that duration.
    pub(crate) rules: Vec<String>,

    /// Do not prompt for confirmation.
    #[arg(long, short)]
    pub(crate) yes: bool,
}

#[derive(Debug, Args)]
pub(crate) struct RestoreArguments {
    /// Bucket, folder or key to restore, as BUCKET, BUCKET/FOLDER/ or BUCKET/KEY.
    #[arg(value_name = "PATH")]
    pub(crate) place: String,

    /// Restore from the snapshot with this name, or from the last snapshot up to this time in UTC, such as "2026-12-18
    /// 14:55".
    #[arg(long, value_name = "SNAPSHOT", required_unless_present = "undo")]
    pub(crate) to: Option<String>,

    /// Revert the last restore or merge that included the given keys.
    #[arg(long, conflicts_with = "to")]
    pub(crate) undo: bool,

    /// Leave lifecycle rules enabled, although they may expire the restored objects again.
    #[arg(long)]
    pub(crate) keep_lifecycle: bool,

    /// Restore objects even if their encryption key or too many shards are missing. This skips both checks.
    #[arg(long)]
    pub(crate) allow_unreadable: bool,

    /// Show what would change, without changing anything.
    #[arg(long)]
    pub(crate) dry_run: bool,

    /// Do not prompt for confirmation.
    #[arg(long, short)]
    pub(crate) yes: bool,
}

#[derive(Debug, Args)]
pub(crate) struct ForkArguments {
    /// Bucket name.
    pub(crate) bucket: String,

    /// Name of the new bucket that the fork creates.
    pub(crate) fork: String,

    /// Fork from this snapshot of the bucket instead of its current state.
    #[arg(long, value_name = "SNAPSHOT")]
    pub(crate) at: Option<String>,

    /// Fork a deleted bucket from its last snapshot, or from the snapshot that --at selects.
    #[arg(long)]
    pub(crate) deleted: bool,
}

#[derive(Debug, Args)]
pub(crate) struct MergeArguments {
    /// Fork, or a snapshot of the fork, whose changes are merged.
    pub(crate) source: String,

    /// Bucket that receives the fork's changes.
    pub(crate) target: String,

    /// Choose the winner for keys that both sides have changed: source, target, newest, or the name of either bucket.
    /// Without this flag, a conflict stops the merge before it starts.
    #[arg(long, value_name = "SIDE")]
    pub(crate) conflicts: Option<String>,

    /// Merge objects even if their encryption key or too many shards are missing.
    #[arg(long)]
    pub(crate) allow_unreadable: bool,

    /// Show what would change, without changing anything.
    #[arg(long)]
    pub(crate) dry_run: bool,
}
