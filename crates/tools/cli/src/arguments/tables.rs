//! Flags of `stonecrop table`.

use clap::{Args, Subcommand};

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
