//! Flags of the commands for snapshots and forks.

use std::time::Duration;

use clap::{Args, Subcommand};
use env::units::read_seconds;

use super::{Confirmed, ServiceArguments, With};

#[derive(Debug, Subcommand)]
pub(crate) enum HistoryCommand {
    /// Manage snapshots, which are read-only point-in-time copies of a bucket.
    #[command(subcommand)]
    Snapshot(SnapshotCommand),
    /// Restore a bucket, a folder or a key to its state in a snapshot. Later changes are reverted.
    ///
    /// Objects that were created since the snapshot are deleted. A whole bucket is restored atomically, which also
    /// removes its newer versions. A folder, a key or a bucket with object lock is restored key by key, as with PUT and
    /// DELETE. A policy's Deny can also force this. The previous state is kept in an undo snapshot for 7 days. After
    /// the atomic restore of a versioned bucket, it is kept until you delete that snapshot.
    Restore(With<RestoreArguments>),
    /// Create a fork: an instant writable copy of a bucket. Only changes use additional space.
    ///
    /// The fork inherits the objects, the versioning state, the default encryption, and the restrictions of access.
    Fork(With<ForkArguments>),
    /// Apply the changes of a fork (a writable copy of a bucket), including deletions, to a related bucket.
    ///
    /// The changes since the fork was created or last merged are applied key by key. On a terminal, the
    /// command asks first. The previous state of the target is kept for 7 days, and `restore --undo` returns to it.
    Merge(With<Confirmed<MergeArguments>>),
    /// Print the change feed of a bucket: the changes to its objects, in order.
    ///
    /// Changes are recorded from the first request for the feed on. They are kept for 8 days, up to 10 million changes.
    /// Recording stops after 8 days without a request.
    Changes(With<ChangesArguments>),
}

#[derive(Debug, Args)]
pub(crate) struct ChangesArguments {
    /// Bucket whose changes are printed, as BUCKET, or as BUCKET/PREFIX for only the keys with that prefix.
    pub(crate) bucket: String,
    /// Start after the change with this cursor, which is the first column of the change feed [default: at the oldest
    /// change; with --follow, at the current time].
    #[arg(long, value_name = "CURSOR")]
    pub(crate) after: Option<String>,
    /// Print new changes to the bucket's objects as they occur, until Ctrl-C.
    #[arg(long, short)]
    pub(crate) follow: bool,
}

#[derive(Debug, Subcommand)]
pub(crate) enum SnapshotCommand {
    /// Take a snapshot of a bucket. Every S3 client can read it as the bucket BUCKET--at-NAME.
    Create(With<CreateArguments>),
    /// List the snapshots of one or all buckets, and the maximum space that deleting each one alone would free.
    List(With<ListArguments>),
    /// Permanently delete snapshots of a bucket, by name or by age. Locked snapshots cannot be deleted.
    Delete(With<DeleteArguments>),
    /// Lock a snapshot for a period, so that no user can delete it, including the root user.
    Lock(With<LockArguments>),
    /// Set or remove the time at which a snapshot is deleted automatically.
    ///
    /// A snapshot that a schedule took is no longer kept or deleted by that schedule. A locked snapshot is not deleted
    /// before its lock ends.
    Expire(With<ExpireArguments>),
    /// Show or set the schedule that takes snapshots of a bucket and deletes the older ones.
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
    /// Bucket whose snapshots are listed, or an alias [default: all buckets].
    pub(crate) bucket: Option<String>,

    /// List the snapshots of deleted buckets with this name, or of all deleted buckets if no name is given.
    #[arg(long)]
    pub(crate) deleted: bool,
}

#[derive(Debug, Args)]
pub(crate) struct CreateArguments {
    /// Bucket to take the snapshot of.
    pub(crate) bucket: String,

    /// Set the snapshot name: up to 40 characters from `a-z`, `0-9` and `-` [default: the time in UTC].
    ///
    /// The name cannot start or end with `-`, or contain two of them in a row.
    #[arg(long)]
    pub(crate) name: Option<String>,

    /// Lock the snapshot against deletion for this long, such as 30d.
    ///
    /// No user can remove or shorten the lock, including the root user.
    #[arg(long, value_name = "TIME", value_parser = read_seconds)]
    pub(crate) lock: Option<Duration>,

    /// Delete the snapshot automatically after this long, such as 90d.
    ///
    /// A locked snapshot is not deleted before its lock ends. Without this flag, the snapshot does not expire.
    #[arg(long, value_name = "TIME", value_parser = read_seconds)]
    pub(crate) expire: Option<Duration>,

    /// Do not prompt for confirmation.
    #[arg(long, short)]
    pub(crate) yes: bool,
}

#[derive(Debug, Args)]
pub(crate) struct DeleteArguments {
    /// Bucket whose snapshots are deleted.
    pub(crate) bucket: String,

    /// Names of the snapshots to delete.
    #[arg(required_unless_present = "older_than")]
    pub(crate) names: Vec<String>,

    /// Delete the bucket's unlocked manual and scheduled snapshots of at least this age, such as 7d.
    ///
    /// Undo snapshots stay, and so do those that merges, replication, backups and inventories use.
    #[arg(long, value_name = "TIME", value_parser = read_seconds, conflicts_with = "names")]
    pub(crate) older_than: Option<Duration>,

    /// Show the snapshots that would be deleted and the space that would be freed, without deleting anything.
    #[arg(long)]
    pub(crate) dry_run: bool,

    /// Do not prompt for confirmation.
    #[arg(long, short)]
    pub(crate) yes: bool,
}

#[derive(Debug, Args)]
pub(crate) struct LockArguments {
    /// Bucket that the snapshot belongs to.
    pub(crate) bucket: String,

    /// Name of the snapshot to lock against deletion.
    pub(crate) name: String,

    /// Time from now during which the snapshot cannot be deleted, such as 30d. A lock can
    /// only be extended.
    #[arg(value_parser = read_seconds)]
    pub(crate) time: Duration,

    /// Do not prompt for confirmation.
    #[arg(long, short)]
    pub(crate) yes: bool,
}

#[derive(Debug, Args)]
pub(crate) struct ExpireArguments {
    /// Bucket that the snapshot belongs to.
    pub(crate) bucket: String,

    /// Name of the snapshot whose expiry time is set.
    pub(crate) name: String,

    /// Time from now until the snapshot is deleted, such as 30d.
    #[arg(value_parser = read_seconds, required_unless_present = "never")]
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
    /// Bucket whose snapshot schedule is shown or set.
    pub(crate) bucket: String,

    /// Rules that replace the bucket's snapshot schedule, or `off` to stop it and keep its snapshots. If omitted, the
    /// current schedule is shown.
    ///
    /// hourly:N, daily:N, weekly:N and monthly:N take one snapshot per period, in UTC, if the bucket has changed. They
    /// keep the first snapshot of each of the last N periods that have a snapshot. every:PERIOD:SPAN, such as
    /// every:1m:24h, does the same for any period, with N = SPAN / PERIOD. lock:SPAN, such as lock:7d, locks each new
    /// snapshot against deletion for that long, and takes snapshots of an unchanged bucket too.
    ///
    /// Scheduled snapshots that no rule keeps are deleted, except for locked ones and the newest. Other snapshots are
    /// not affected. Up to 8 rules may keep up to 1800 snapshots.
    pub(crate) rules: Vec<String>,

    /// Do not prompt for confirmation.
    #[arg(long, short)]
    pub(crate) yes: bool,
}

#[derive(Debug, Args)]
pub(crate) struct RestoreArguments {
    /// Bucket, folder or key to restore, as BUCKET, BUCKET/FOLDER/ or BUCKET/KEY. A folder needs the trailing slash.
    #[arg(value_name = "PATH")]
    pub(crate) place: String,

    /// Restore from the snapshot with this name, or from the last snapshot up to this time in UTC, such as "2026-12-18
    /// 14:55", 2026-12-18, yesterday or 2h (ago). A day stands for its end.
    ///
    /// `snapshot list` shows the available states. `snapshot schedule` takes snapshots regularly. For a versioned
    /// bucket without snapshots, use `cp --recursive --rewind`.
    #[arg(long, value_name = "SNAPSHOT", required_unless_present = "undo")]
    pub(crate) to: Option<String>,

    /// Return the bucket, folder or key to its state before the last restore or merge that included any of its keys.
    ///
    /// All writes since then are reverted too. Lifecycle rules that the restore disabled stay disabled.
    #[arg(long, conflicts_with = "to")]
    pub(crate) undo: bool,

    /// Leave the bucket's lifecycle rules enabled, although they may expire the restored objects again.
    ///
    /// Without this flag, the atomic restore of a whole bucket disables the rules. A key-by-key restore, such as that
    /// of a folder, never changes them.
    #[arg(long)]
    pub(crate) keep_lifecycle: bool,

    /// Restore objects even if they cannot be read, because their encryption key or too many shards are missing.
    ///
    /// Without this flag, one such object stops the restore before it changes anything.
    #[arg(long)]
    pub(crate) allow_unreadable: bool,

    /// Add unencrypted objects even if the bucket has a default encryption.
    #[arg(long)]
    pub(crate) allow_unencrypted: bool,

    /// List the keys that the restore would add, replace or delete, without changing anything.
    #[arg(long)]
    pub(crate) dry_run: bool,

    /// Do not prompt for confirmation.
    #[arg(long, short)]
    pub(crate) yes: bool,
}

#[derive(Debug, Args)]
pub(crate) struct ForkArguments {
    /// Bucket to make a writable copy (fork) of.
    pub(crate) bucket: String,

    /// Name of the fork: the new bucket that starts as a writable copy.
    pub(crate) fork: String,

    /// Copy the bucket's snapshot with this name into the new bucket, instead of the bucket's current state.
    #[arg(long, value_name = "SNAPSHOT")]
    pub(crate) at: Option<String>,

    /// Recover a deleted bucket as a new bucket, from its last snapshot or from the snapshot that --at selects.
    ///
    /// Changes after that snapshot are not recovered. If several deleted buckets had the name, the newest one with such
    /// a snapshot is used.
    #[arg(long)]
    pub(crate) deleted: bool,
}

#[derive(Debug, Args)]
pub(crate) struct MergeArguments {
    /// Fork (writable copy of a bucket) whose changes are merged, or a snapshot of it as FORK--at-NAME.
    pub(crate) source: String,

    /// Bucket that receives the changes, such as the bucket from which the fork was copied.
    pub(crate) target: String,

    /// Choose the winner for keys and tables that both merged buckets have changed differently: source, target, newest,
    /// or the name of either bucket.
    ///
    /// newest takes the object that was modified last, and prefers an object to a deletion. Without this flag, a
    /// conflict stops the merge before it starts.
    #[arg(long, value_name = "SIDE")]
    pub(crate) conflicts: Option<String>,

    /// Merge only the keys, and the locations of tables, that start with this prefix.
    #[arg(long)]
    pub(crate) prefix: Option<String>,

    /// Merge objects even if they cannot be read, because their encryption key or too many shards are missing.
    ///
    /// Without this flag, one such object stops the merge before it changes anything.
    #[arg(long)]
    pub(crate) allow_unreadable: bool,

    /// Add unencrypted objects even if the bucket has a default encryption.
    #[arg(long)]
    pub(crate) allow_unencrypted: bool,

    /// List the keys that the merge would add, replace or delete, and the conflicts, without changing anything.
    #[arg(long)]
    pub(crate) dry_run: bool,
}
