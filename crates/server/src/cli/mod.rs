//! Flags and environment variables.

mod admin;
mod bench;
mod container;
mod examples;
mod identities;
mod key;
mod login;
mod server;
mod shadow;
mod shell;
mod targets;

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use anyhow::Context;
use clap::{Args, CommandFactory, FromArgMatches, Parser, Subcommand};
use env::Env;
use s3_client::Endpoint;

pub(crate) use admin::{
    AccountAction, AdminArguments, AdminCommand, BucketAction, DiskAction, HealAction, NodeAction, RebalanceAction,
    ScrubAction, SpeedtestArguments, SpeedtestPart, TableAction, TraceArguments, UpgradeAction, Wait, Watch, read_size,
};
pub(crate) use bench::{BenchArguments, BenchOperation};
pub(crate) use container::without_image;
pub(crate) use identities::{AccessKeyAction, GroupAction, Holder, IdentityCommand, PolicyAction, UserAction};
pub(crate) use key::{KeyAction, KeyArguments};
pub(crate) use login::LoginArguments;
pub(crate) use server::ServerArguments;
pub(crate) use shadow::{ShadowAction, ShadowArguments};
pub(crate) use shell::read_span;
pub(crate) use shell::{
    AliasAction, CopyArguments, DiffArguments, FilterArguments, FindArguments, FolderArguments, MirrorArguments,
    Openness, PastCommand, RemoveArguments, ServiceArguments, ShellCommand, SnapshotCommand, SyncArguments, With,
};
pub(crate) use shell::{
    BackupCommand, DigestArguments, In, ReplicateArguments, ReplicateCommand, Repository, SiteCommand,
};
pub(crate) use targets::NotifyAction;

use crate::config;
use crate::keys::read_text;

/// The help heading for the endpoint and credential flags.
const CONNECTION: &str = "Connection";

/// S3-compatible, erasure-coded object store.
#[derive(Debug, Parser)]
#[command(name = "stonecrop", version, about, max_term_width = 100)]
pub(crate) struct Cli {
    #[command(subcommand)]
    pub(crate) command: Command,
}

impl Cli {
    /// Returns the complete command definition, including examples.
    pub(crate) fn described() -> clap::Command {
        examples::add(Self::command(), "")
    }

    /// Parses a command line whose first word is the program. Exits the process on a usage error or a request for help.
    pub(crate) fn read(words: Vec<OsString>) -> Self {
        let matches = Self::described().get_matches_from(words);
        Self::from_arg_matches(&matches).unwrap_or_else(|error| error.exit())
    }
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Serve S3 from one or more storage directories, one per disk.
    Server(Box<ServerArguments>),
    /// Check that objects and shards are consistent. The server must be stopped.
    Fsck(FsckArguments),
    /// Recover a cluster that has permanently lost quorum. The node must be stopped.
    ///
    /// Without --take-over, the command only prints the node's last Raft term and index. See
    /// docs/operate/failure-recovery.md for the procedure.
    Recover(RecoverArguments),
    /// Inspect and manage a running server or cluster.
    ///
    /// Requests are signed with the root credentials. `user`, `group`, `policy` and `key` also accept other credentials
    /// with IAM permissions. On the server's machine, the command can read the credentials that the first start
    /// generated.
    Admin(AdminArguments),
    /// Get temporary credentials by logging in to the console with OpenID Connect, LDAP or an access key.
    Login(LoginArguments),
    /// Create encryption keys and show their usage.
    Key(KeyArguments),
    /// Benchmark any S3 endpoint, and print its throughput and latency.
    Bench(Box<BenchArguments>),
    #[command(flatten)]
    Shell(Box<ShellCommand>),
    /// Manage the remote sites to which buckets are replicated.
    #[command(subcommand)]
    Site(Box<SiteCommand>),
    /// Replicate a bucket to a site, or manage its replication.
    Replicate(Box<ReplicateArguments>),
    /// Print a digest of all versions in a bucket, to compare it with a replica or a restored backup.
    Digest(Box<With<DigestArguments>>),
    /// Back up buckets and identities to a directory or any S3 service, and restore them.
    #[command(subcommand)]
    Backup(Box<BackupCommand>),
    /// Start garbage collection now, to free the space that only deleted snapshots used.
    Reclaim(admin::ReclaimArguments),
    /// Print a shell completion script.
    Completions {
        /// Shell for which to print the script.
        shell: clap_complete::Shell,
    },
    /// Write a man page for each command.
    Manual {
        /// Existing output directory, such as /usr/local/share/man/man1.
        directory: PathBuf,
    },
}

#[derive(Debug, Args)]
pub(crate) struct FsckArguments {
    /// All storage directories of the server.
    #[arg(value_name = "DISK", required = true)]
    pub(crate) disks: Vec<PathBuf>,

    /// Check encrypted objects against the named keys in this file.
    #[arg(long, value_name = "FILE", env = "STONECROP_KEY_FILE")]
    pub(crate) key_file: Option<PathBuf>,

    /// Print the full report as one JSON object.
    #[arg(long)]
    pub(crate) json: bool,
}

#[derive(Debug, Args)]
pub(crate) struct RecoverArguments {
    /// All storage directories of the node.
    #[arg(value_name = "DISK", required = true)]
    pub(crate) disks: Vec<PathBuf>,

    /// Make this node the only voter. Without this flag, only the node's Raft state is printed.
    #[arg(long)]
    pub(crate) take_over: bool,

    /// Print the result as one JSON object.
    #[arg(long)]
    pub(crate) json: bool,
}

/// The flags for signing requests and verifying the endpoint's certificate.
#[derive(Debug, Args)]
pub(crate) struct Signing {
    /// Sign requests for this region.
    #[arg(long, value_name = "NAME", env = "AWS_DEFAULT_REGION", default_value = "us-east-1")]
    #[arg(global = true, help_heading = CONNECTION)]
    region: String,

    /// Sign requests with this access key.
    #[arg(long, value_name = "KEY", env = "AWS_ACCESS_KEY_ID", hide_env_values = true)]
    #[arg(global = true, help_heading = CONNECTION)]
    access_key: Option<String>,

    /// Sign requests with this secret key. Prefer the environment variable, because other users of the machine can read
    /// flags.
    #[arg(long, value_name = "SECRET", env = "AWS_SECRET_ACCESS_KEY", hide_env_values = true)]
    #[arg(global = true, help_heading = CONNECTION)]
    secret_key: Option<String>,

    /// Trust the CA certificates (PEM) in this file, in addition to the system trust store.
    // Not a `PathBuf`, because clap rejects an empty path. An empty variable means no file.
    #[arg(long, value_name = "FILE", env = "AWS_CA_BUNDLE", global = true, help_heading = CONNECTION)]
    ca_bundle: Option<OsString>,
}

impl Signing {
    /// Creates an endpoint that signs with the given credentials.
    ///
    /// # Errors
    ///
    /// Fails like [`Endpoint::new`], if the CA bundle is unusable, or if no credentials are given.
    pub(crate) fn endpoint(&self, url: &str) -> anyhow::Result<Endpoint> {
        const LACKING: &str = "no credentials are given: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY";
        let (access_key, secret_key) = self.keys().ok_or(config::Error::Together(LACKING))?;
        self.endpoint_as(url, access_key, secret_key)
    }

    /// Returns the given access key and secret key.
    pub(crate) fn keys(&self) -> Option<(&str, &str)> {
        self.access_key.as_deref().zip(self.secret_key.as_deref())
    }

    /// Works like [`Signing::endpoint`], but with other credentials.
    pub(crate) fn endpoint_as(&self, url: &str, access_key: &str, secret_key: &str) -> anyhow::Result<Endpoint> {
        let endpoint = Endpoint::new(url, &self.region, access_key, secret_key)?;
        match self.ca_bundle.as_deref().map(Path::new) {
            Some(path) if endpoint.is_encrypted() && !path.as_os_str().is_empty() => {
                let certificates = read_text(Env::real().files.as_ref(), path)?;
                endpoint.trust(certificates.as_bytes()).with_context(|| format!("cannot use {}", path.display()))
            }
            _ => Ok(endpoint),
        }
    }
}
