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
    /// Check every object against every shard and back. The server must be stopped.
    Fsck(FsckArguments),
    /// Make one node decide alone, after a majority of the nodes that vote was lost for good. The node must be stopped.
    Recover(RecoverArguments),
    /// Ask how the cluster is, and have it changed.
    Admin(AdminArguments),
    /// Get temporary keys by logging in to the console: with OpenID Connect, LDAP or a key.
    Login(LoginArguments),
    /// Create encryption keys, and list what needs them.
    Key(KeyArguments),
    /// Put a measured load on an S3 endpoint (this server or any other) and print how it answered.
    Bench(Box<BenchArguments>),
    #[command(flatten)]
    Shell(Box<ShellCommand>),
    /// Name other stores that buckets are replicated to.
    #[command(subcommand)]
    Site(Box<SiteCommand>),
    /// Keep a copy of a bucket at a site, and tell how it stands.
    Replicate(Box<ReplicateArguments>),
    /// Print a hash of all versions of a bucket. Replicas and restored backups have the same.
    Digest(Box<With<DigestArguments>>),
    /// Save buckets and identities into a directory or any S3 service, and restore them.
    #[command(subcommand)]
    Backup(Box<BackupCommand>),
    /// Free the space that only deleted snapshots took, now and not within minutes.
    Reclaim(admin::ReclaimArguments),
    /// Print what a shell needs to complete commands and flags.
    Completions {
        /// The shell.
        shell: clap_complete::Shell,
    },
    /// Write the manual pages, one for each command.
    Manual {
        /// An existing directory, such as /usr/local/share/man/man1.
        directory: PathBuf,
    },
}

#[derive(Debug, Args)]
pub(crate) struct FsckArguments {
    /// All storage directories of the server.
    #[arg(value_name = "DISK", required = true)]
    pub(crate) disks: Vec<PathBuf>,

    /// Check the encrypted objects against the named keys in this file.
    #[arg(long, value_name = "FILE", env = "STONECROP_KEY_FILE")]
    pub(crate) key_file: Option<PathBuf>,

    /// Print the whole report as one JSON object.
    #[arg(long)]
    pub(crate) json: bool,
}

#[derive(Debug, Args)]
pub(crate) struct RecoverArguments {
    /// All storage directories of the node.
    #[arg(value_name = "DISK", required = true)]
    pub(crate) disks: Vec<PathBuf>,

    /// Make this node the only one that votes. Without it, only tell what the node knows.
    #[arg(long)]
    pub(crate) take_over: bool,

    /// Print one JSON object.
    #[arg(long)]
    pub(crate) json: bool,
}

/// How requests are signed, and whose answers count.
#[derive(Debug, Args)]
pub(crate) struct Signing {
    /// Region to sign for.
    #[arg(long, value_name = "NAME", env = "AWS_DEFAULT_REGION", default_value = "us-east-1")]
    #[arg(global = true, help_heading = CONNECTION)]
    region: String,

    /// Access key to sign with.
    #[arg(long, value_name = "KEY", env = "AWS_ACCESS_KEY_ID", hide_env_values = true)]
    #[arg(global = true, help_heading = CONNECTION)]
    access_key: Option<String>,

    /// Secret key to sign with. Prefer the environment variable: other users of a machine can read flags.
    #[arg(long, value_name = "SECRET", env = "AWS_SECRET_ACCESS_KEY", hide_env_values = true)]
    #[arg(global = true, help_heading = CONNECTION)]
    secret_key: Option<String>,

    /// File with certificates (PEM) of authorities that may vouch for an `https` endpoint, besides those that the
    /// machine trusts.
    // Not a path: none may be empty, as the variable of somebody who wants no file is.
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
