//! Flags of the commands for snapshots and forks.

use std::time::Duration;

use clap::{Args, Subcommand};

use super::span::read_span;
use super::{ServiceArguments, With};

#[derive(Debug, Subcommand)]
pub(crate) enum PastCommand {
    /// Keep a bucket as it is now, once or by a schedule.
    #[command(subcommand)]
    Snapshot(SnapshotCommand),
    /// Put a bucket, a folder or a key back to what it was in a snapshot.
    Restore(With<RestoreArguments>),
    /// Make a writable copy of a bucket at once, which takes space only for what changes.
    Fork(With<ForkArguments>),
    /// Give a bucket what has changed in a fork of it.
    Merge(With<MergeArguments>),
    /// Tell the changes of a bucket in order. They are recorded from the first call on, and kept for 8 days.
    Changes(With<ChangesArguments>),
}

#[derive(Debug, Args)]
pub(crate) struct ChangesArguments {
    /// BUCKET, or BUCKET/PREFIX.
    pub(crate) bucket: String,
    /// Begin behind the change with this cursor [default: at the oldest one; with --follow, now].
    #[arg(long, value_name = "CURSOR")]
    pub(crate) after: Option<String>,
    /// Tell further changes as they happen, until Ctrl-C.
    #[arg(long, short)]
    pub(crate) follow: bool,
}

#[derive(Debug, Subcommand)]
pub(crate) enum SnapshotCommand {
    /// Take a snapshot. Every S3 client can read it as the bucket BUCKET--at-NAME.
    Create(With<CreateArguments>),
    /// List the snapshots of a bucket, and what deleting each would free.
    List(With<ListArguments>),
    /// Delete snapshots.
    Delete(With<DeleteArguments>),
    /// Keep everybody from deleting a snapshot for a time, the root user too.
    Lock(With<LockArguments>),
    /// Set when a snapshot is deleted.
    Expire(With<ExpireArguments>),
    /// Tell or set when snapshots are taken, and how many are kept.
    Schedule(With<ScheduleArguments>),
}

impl PastCommand {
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
    /// The bucket.
    #[arg(required_unless_present = "deleted")]
    pub(crate) bucket: Option<String>,

    /// List what deleted buckets of this name, or of any, have left.
    #[arg(long)]
    pub(crate) deleted: bool,
}

#[derive(Debug, Args)]
pub(crate) struct CreateArguments {
    /// The bucket.
    pub(crate) bucket: String,

    /// Up to 40 of a-z, 0-9 and - [default: the time in UTC].
    #[arg(long)]
    pub(crate) name: Option<String>,

    /// Keep everybody from deleting it for so long, such as 30d.
    #[arg(long, value_name = "TIME", value_parser = read_span)]
    pub(crate) lock: Option<Duration>,

    /// Have it deleted after so long.
    #[arg(long, value_name = "TIME", value_parser = read_span)]
    pub(crate) expire: Option<Duration>,

    /// Do not ask.
    #[arg(long, short)]
    pub(crate) yes: bool,
}

#[derive(Debug, Args)]
pub(crate) struct DeleteArguments {
    /// The bucket.
    pub(crate) bucket: String,

    /// The snapshots.
    #[arg(required_unless_present = "older_than")]
    pub(crate) names: Vec<String>,

    /// All of at least this age that are not locked, such as 7d.
    #[arg(long, value_name = "TIME", value_parser = read_span, conflicts_with = "names")]
    pub(crate) older_than: Option<Duration>,

    /// Only tell what would change.
    #[arg(long)]
    pub(crate) dry_run: bool,

    /// Do not ask.
    #[arg(long, short)]
    pub(crate) yes: bool,
}

#[derive(Debug, Args)]
pub(crate) struct LockArguments {
    /// The bucket.
    pub(crate) bucket: String,

    /// The snapshot.
    pub(crate) name: String,

    /// For how long from now, such as 30d. A lock can only be made longer.
    #[arg(value_parser = read_span)]
    pub(crate) time: Duration,

    /// Do not ask.
    #[arg(long, short)]
    pub(crate) yes: bool,
}

#[derive(Debug, Args)]
pub(crate) struct ExpireArguments {
    /// The bucket.
    pub(crate) bucket: String,

    /// The snapshot.
    pub(crate) name: String,

    /// How long from now, such as 30d.
    #[arg(value_parser = read_span, required_unless_present = "never")]
    pub(crate) time: Option<Duration>,

    /// Keep it until somebody deletes it, also if a schedule took it.
    #[arg(long, conflicts_with = "time")]
    pub(crate) never: bool,

    /// Do not ask.
    #[arg(long, short)]
    pub(crate) yes: bool,
}

#[derive(Debug, Args)]
pub(crate) struct ScheduleArguments {
    /// The bucket.
    pub(crate) bucket: String,

    /// Any of hourly:N, daily:N, weekly:N, monthly:N, every:PERIOD:SPAN and lock:SPAN; or off.
    pub(crate) rules: Vec<String>,

    /// Do not ask.
    #[arg(long, short)]
    pub(crate) yes: bool,
}

#[derive(Debug, Args)]
pub(crate) struct RestoreArguments {
    /// BUCKET, BUCKET/FOLDER/ or BUCKET/KEY.
    pub(crate) place: String,

    /// The name of a snapshot, or a time in UTC such as "2026-12-18 14:55" for the last snapshot up to it.
    #[arg(long, value_name = "SNAPSHOT", required_unless_present = "undo")]
    pub(crate) to: Option<String>,

    /// Go back to before the last restore or merge of these keys.
    #[arg(long, conflicts_with = "to")]
    pub(crate) undo: bool,

    /// Leave lifecycle rules enabled, which may expire the objects of a restored bucket again.
    #[arg(long)]
    pub(crate) keep_lifecycle: bool,

    /// Restore objects even if their encryption key or too many shards are missing. This skips both checks.
    #[arg(long)]
    pub(crate) allow_unreadable: bool,

    /// Only tell what would change.
    #[arg(long)]
    pub(crate) dry_run: bool,

    /// Do not ask.
    #[arg(long, short)]
    pub(crate) yes: bool,
}

#[derive(Debug, Args)]
pub(crate) struct ForkArguments {
    /// The bucket.
    pub(crate) bucket: String,

    /// The new bucket.
    pub(crate) fork: String,

    /// Begin with this snapshot of the bucket, not with the present.
    #[arg(long, value_name = "SNAPSHOT")]
    pub(crate) at: Option<String>,

    /// The bucket is deleted: begin with the last snapshot that it has left, unless --at names another.
    #[arg(long)]
    pub(crate) deleted: bool,
}

#[derive(Debug, Args)]
pub(crate) struct MergeArguments {
    /// The fork, or a snapshot of it.
    pub(crate) source: String,

    /// The bucket that gets its changes.
    pub(crate) target: String,

    /// Which side wins where both have changed a key: source, target, newest, or one of the two buckets. Without it
    /// nothing is merged then.
    #[arg(long, value_name = "SIDE")]
    pub(crate) conflicts: Option<String>,

    /// Merge objects even if their encryption key or too many shards are missing.
    #[arg(long)]
    pub(crate) allow_unreadable: bool,

    /// Only tell what would change.
    #[arg(long)]
    pub(crate) dry_run: bool,
}
