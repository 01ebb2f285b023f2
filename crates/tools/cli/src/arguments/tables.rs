//! Flags of `stonecrop table`.

use std::time::Duration;

use clap::{Args, Subcommand, ValueEnum};
use env::units::read_seconds;

use super::With;
use crate::commands::tables::Name;

#[derive(Debug, Subcommand)]
pub(crate) enum TableCommand {
    /// List the namespaces, tables and views of a bucket, including nested namespaces.
    #[command(visible_alias = "ls")]
    List(With<ListArguments>),
    /// Show the columns, size, branches and latest snapshots of a table, or the SQL of a view.
    ///
    /// With --json, the output has the complete Iceberg metadata.
    Show(With<ShowArguments>),
    /// Show or control maintenance, which expires Iceberg snapshots and deletes orphan files.
    ///
    /// An orphan file is a file of an Iceberg writer that its table does not reference. Snapshots expire by the
    /// table's history.expire.* properties. Tables with gc.enabled=false are skipped.
    Maintain(With<MaintainArguments>),
    /// Return a table or a view to its state in a snapshot of the bucket, even after a drop or a purge.
    ///
    /// Missing files come back without copying their data, and the table then changes atomically. The previous state is
    /// kept for 7 days. Restart the table's writers and streaming readers afterwards.
    Restore(With<RestoreArguments>),
}

#[derive(Debug, Args)]
pub(crate) struct ListArguments {
    /// Bucket, fork or snapshot (BUCKET--at-NAME) whose catalog is listed.
    pub(crate) bucket: String,
    /// List only the contents of this namespace. Dots separate its levels.
    #[arg(value_parser = Name::parse)]
    pub(crate) namespace: Option<Name>,
}

#[derive(Debug, Args)]
pub(crate) struct ShowArguments {
    /// Bucket, fork or snapshot (BUCKET--at-NAME) that has the table.
    pub(crate) bucket: String,
    /// Table or view, as NAMESPACE.NAME. A part that contains a dot needs double quotes, as in SQL.
    #[arg(value_parser = Name::parse)]
    pub(crate) table: Name,
}

#[derive(Debug, Args)]
pub(crate) struct RestoreArguments {
    /// Bucket or fork in which the table is restored.
    pub(crate) bucket: String,
    /// Table or view, as NAMESPACE.NAME, with the name that it has in the snapshot.
    #[arg(value_parser = Name::parse)]
    pub(crate) table: Name,
    /// Restore from the bucket's snapshot with this name, or from its last snapshot up to this time in UTC, such as
    /// "2026-12-18 14:55", yesterday or 2h (ago).
    #[arg(long, value_name = "SNAPSHOT", required_unless_present = "undo")]
    pub(crate) to: Option<String>,
    /// Return the table to its state before its last restore, or before a later restore or merge of the whole bucket.
    ///
    /// All commits since then are reverted too. A table that did not exist then is dropped.
    #[arg(long, conflicts_with = "to")]
    pub(crate) undo: bool,
    /// Restore data files even if they cannot be read, because their encryption key or too many shards are missing.
    #[arg(long)]
    pub(crate) allow_unreadable: bool,
    /// Add unencrypted objects even if the bucket has a default encryption.
    #[arg(long)]
    pub(crate) allow_unencrypted: bool,
    /// List the changes of the catalog and count the missing files, without changing anything.
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Do not prompt for confirmation.
    #[arg(long, short)]
    pub(crate) yes: bool,
}

#[derive(Debug, Args)]
pub(crate) struct MaintainArguments {
    /// Bucket or fork whose tables are maintained.
    pub(crate) bucket: String,
    /// Action to perform. The default is status.
    pub(crate) action: Option<MaintainAction>,
    /// List what a run would remove, and change nothing.
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Delete only orphan files of at least this age, such as 12h or 0s. The actions on and off store the value, which
    /// is initially 3d.
    #[arg(long, value_name = "DURATION", value_parser = read_seconds)]
    pub(crate) orphan_age: Option<Duration>,
    /// Set the time between scheduled runs, which is initially 1d.
    #[arg(long, value_name = "DURATION", value_parser = read_seconds)]
    pub(crate) interval: Option<Duration>,
    /// Do not prompt before the actions on and run. The prompt appears only on a terminal.
    #[arg(long, short)]
    pub(crate) yes: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum MaintainAction {
    /// Start runs on a schedule.
    On,
    /// Stop the schedule, and cancel unfinished runs.
    Off,
    /// Show the settings and the last run.
    Status,
    /// Run once, and wait for the result.
    Run,
}
