//! [`ClientCommand`]: the top-level commands for buckets, files, replication, backups and benchmarks.

use clap::{ArgMatches, FromArgMatches, Subcommand};

use super::admin::ReclaimArguments;
use super::mcp::McpArguments;
use super::settings::SettingsCommand;
use super::tables::TableCommand;
use super::{BackupCommand, BenchArguments, DigestArguments, ReplicateArguments, ShellCommand, SiteCommand, With};

/// A client command, which the binary flattens into its top-level command. The wrapper keeps the flags private.
#[derive(Debug)]
pub struct ClientCommand(pub(crate) Command);

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Benchmark one operation on any S3 endpoint, and print its throughput and latency.
    ///
    /// Run `create-bucket` first, and `put` before the operations that need objects. The objects remain until `delete`
    /// is run. The first failed request ends the benchmark.
    Bench(Box<BenchArguments>),
    #[command(flatten)]
    Shell(Box<ShellCommand>),
    #[command(flatten)]
    Settings(Box<SettingsCommand>),
    /// List, inspect, maintain and restore the Apache Iceberg tables of a bucket.
    #[command(subcommand)]
    Table(Box<TableCommand>),
    /// Manage sites: the other Stonecrop clusters or S3 services to which buckets are replicated.
    #[command(subcommand)]
    Site(Box<SiteCommand>),
    /// Replicate a bucket to a site (another cluster or S3 service), or manage its replication.
    Replicate(Box<ReplicateArguments>),
    /// Print a hash of all versions in a bucket, to compare the bucket with a replica or a restored backup.
    Digest(Box<With<DigestArguments>>),
    /// Back up buckets and identities to a directory or any S3 service, and restore them.
    #[command(subcommand)]
    Backup(Box<BackupCommand>),
    /// Start garbage collection now, to free the space of deleted snapshots and small objects.
    ///
    /// The command waits up to 20 seconds for the work, which then continues in the background. With `--all`, it shows
    /// the progress until the end, and reports the bytes freed. The exit code is 1 if some space cannot be freed.
    Reclaim(Box<ReclaimArguments>),
    /// Serve buckets to an AI agent by the Model Context Protocol, on standard input and output.
    ///
    /// The agent can list, search, read, query and compare objects with your credentials. It can write only with
    /// --sandbox, and only to a fork that you review and merge.
    Mcp(Box<With<McpArguments>>),
}

impl Subcommand for ClientCommand {
    fn augment_subcommands(command: clap::Command) -> clap::Command {
        Command::augment_subcommands(command)
    }

    fn augment_subcommands_for_update(command: clap::Command) -> clap::Command {
        Command::augment_subcommands_for_update(command)
    }

    fn has_subcommand(name: &str) -> bool {
        Command::has_subcommand(name)
    }
}

impl FromArgMatches for ClientCommand {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        Command::from_arg_matches(matches).map(Self)
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        self.0.update_from_arg_matches(matches)
    }
}
