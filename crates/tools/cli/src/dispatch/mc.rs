//! Emulates MinIO's client when the program is invoked as `mc`, for init jobs and health checks of containers.
//!
//! Most commands map to Stonecrop's own commands for buckets and files. Where the meanings differ, that of `mc`
//! applies.

use std::ffi::OsString;
use std::path::Path;
use std::process::ExitCode;

use anyhow::bail;
use clap::{Args, Parser, Subcommand};

use crate::Error;
use crate::arguments::{Openness, ShellCommand, With};
use crate::bulk::pattern::PatternScope;
use crate::bulk::run::Afterwards;
use crate::commands::copy::FolderNames;
use crate::commands::public;
use crate::commands::remove::RemoveOptions;
use crate::dispatch::shell::{carry_out, copy, mirror, remove_options, with_shell};
use crate::hooks::ServerHooks;

/// Flags of `mc` that are accepted and ignored.
const IGNORED: [&str; 5] = ["--quiet", "-q", "--no-color", "--disable-pager", "--dp"];

/// Flags that `mc` takes in any position.
const GLOBAL: [&str; 2] = ["--json", "--insecure"];

/// Ignored flags of `alias set` that take a value. Requests always use Signature Version 4 and path-style addressing.
const IGNORED_OF_ALIAS: [&str; 3] = ["--api", "--path", "--lookup"];

/// Subcommand sequences from various releases of `mc`, and their equivalents in Stonecrop.
const SYNONYMS: [(&str, &str); 7] = [
    ("config host", "alias"),
    ("alias add", "alias set"),
    ("pipe", "put"),
    ("policy", "anonymous"),
    ("anonymous download", "anonymous set download"),
    ("anonymous upload", "anonymous set upload"),
    ("anonymous public", "anonymous set public"),
];

/// Run Stonecrop's client in place of MinIO's, for init jobs and health checks.
#[derive(Debug, Parser)]
#[command(name = "mc", version = concat!("(stonecrop) ", env!("CARGO_PKG_VERSION")), args_override_self = true)]
#[command(max_term_width = 100)]
enum Mc {
    /// Wait until a server accepts reads and writes.
    ///
    /// The health check is repeated every second, and the command never times out.
    Ready(With<Ready>),
    /// Show or set anonymous access to a bucket.
    #[command(subcommand)]
    Anonymous(Anonymous),
    /// Enable versioning for a bucket.
    #[command(subcommand)]
    Version(Version),
    #[command(flatten)]
    Shell(Box<ShellCommand>),
    #[command(external_subcommand)]
    Other(Vec<OsString>),
}

#[derive(Debug, Args)]
struct Ready {
    /// Select the server by its alias. `local` is port 9000 of this machine, unless an alias has that name.
    alias: String,
    /// Wait only until all objects can be read, even if writes still fail.
    #[arg(long)]
    cluster_read: bool,
    /// Wait until the cluster could still read and write all objects without the node that answers.
    #[arg(long, conflicts_with = "cluster_read")]
    maintenance: bool,
}

#[derive(Debug, Subcommand)]
enum Anonymous {
    /// Set the permissions of anonymous users for a bucket or a key prefix.
    Set(With<Grant>),
    /// Show the permissions of anonymous users for a whole bucket.
    Get(With<Target>),
}

#[derive(Debug, Subcommand)]
enum Version {
    /// Enable versioning, which keeps overwritten and deleted objects.
    Enable(With<Target>),
}

#[derive(Debug, Args)]
struct Grant {
    /// Grant anonymous users `download` (list and read), `upload` (write and delete), `public` (both) or `none`.
    ///
    /// `none` also removes the anonymous grants that other tools have added to the bucket policy. For a whole bucket,
    /// it disables public ACLs.
    #[arg(hide_possible_values = true)]
    permission: Openness,
    /// Specify the bucket as ALIAS/BUCKET, or as ALIAS/BUCKET/PREFIX for all keys that start with PREFIX.
    place: String,
}

#[derive(Debug, Args)]
struct Target {
    /// Specify the bucket as ALIAS/BUCKET.
    place: String,
}

/// Returns whether the first of `words` is the program name `mc`.
pub fn is_called(words: &[OsString]) -> bool {
    words.first().is_some_and(|program| Path::new(program).ends_with("mc"))
}

/// Runs an `mc` command line.
///
/// # Errors
///
/// Fails if the command is not supported, or if the runtime cannot start.
pub fn run(hooks: &ServerHooks, words: Vec<OsString>) -> anyhow::Result<ExitCode> {
    let done = |()| ExitCode::SUCCESS;
    match Mc::parse_from(normalized(words)) {
        Mc::Ready(With { own, service }) => {
            let path = match own {
                Ready { cluster_read: true, .. } => "/minio/health/cluster/read",
                Ready { maintenance: true, .. } => "/minio/health/cluster?maintenance=true",
                _ => "/minio/health/cluster",
            };
            with_shell(hooks, &service, async |shell| shell.wait_until_ready(&own.alias, path).await.map(done))
        }
        Mc::Anonymous(Anonymous::Set(With { own, service })) => {
            let openness = match own.permission {
                Openness::None => public::Openness::Private,
                Openness::Download => public::Openness::ReadOnly,
                Openness::Upload => public::Openness::WriteOnly,
                Openness::Public => public::Openness::ReadWrite,
            };
            with_shell(hooks, &service, async |shell| {
                shell.set_public(own.place.trim_end_matches('*'), openness).await.map(done)
            })
        }
        Mc::Anonymous(Anonymous::Get(With { own, service })) => {
            with_shell(hooks, &service, async |shell| shell.public(&own.place).await.map(done))
        }
        Mc::Version(Version::Enable(With { own, service })) => {
            with_shell(hooks, &service, async |shell| shell.enable_versioning(&[own.place]).await.map(done))
        }
        Mc::Shell(command) => with_shell(hooks, &command.service().clone(), async |shell| match *command {
            ShellCommand::Cp(With { own, .. }) => {
                copy(shell, own, Afterwards::Keep, FolderNames::WithoutSlash).await.map(done)
            }
            ShellCommand::Mv(With { own, .. }) => {
                copy(shell, own, Afterwards::Delete, FolderNames::WithoutSlash).await.map(done)
            }
            ShellCommand::Mirror(With { own, .. }) => mirror(shell, own, PatternScope::WholePath).await.map(done),
            ShellCommand::Rm(With { own, .. }) if (own.recursive || own.versions) && !own.force && !own.dry_run => {
                Err(Error::Usage("mc requires --force for rm --recursive and rm --versions"))
            }
            ShellCommand::Rm(With { own, .. }) => {
                let options = RemoveOptions { includes_named_object: true, ..remove_options(&own) };
                shell.telling(own.verbose).remove(&own.places, &options).await.map(done)
            }
            other => carry_out(shell, other).await,
        }),
        Mc::Other(words) => bail!(
            "Stonecrop's mc has no command {:?}: `mc --help` lists the supported commands. Create users, policies and \
             bucket settings with `stonecrop server --provision FILE`",
            words[0]
        ),
    }
}

/// Normalizes an `mc` command line: removes ignored flags, replaces synonyms, and moves global flags to where the
/// parser accepts them.
fn normalized(mut words: Vec<OsString>) -> Vec<OsString> {
    let literal = words.split_off(words.iter().position(|word| word == "--").unwrap_or(words.len()));
    let global = Vec::from_iter(GLOBAL.map(OsString::from).into_iter().filter(|flag| words.contains(flag)));
    words.retain(|word| !GLOBAL.iter().chain(&IGNORED).any(|flag| word == flag));
    for (theirs, ours) in SYNONYMS {
        let theirs: Vec<OsString> = theirs.split(' ').map(OsString::from).collect();
        if words[1..].starts_with(&theirs) {
            words.splice(1..=theirs.len(), ours.split(' ').map(OsString::from));
        }
    }
    if words.get(1).is_some_and(|command| command == "alias") {
        let mut is_value = false;
        words.retain(|word| {
            let word = word.to_string_lossy();
            let is_flag = IGNORED_OF_ALIAS.contains(&word.split('=').next().unwrap_or_default());
            !std::mem::replace(&mut is_value, is_flag && !word.contains('=')) && !is_flag
        });
        words.splice(2..2, global);
    } else {
        words.extend(global);
    }
    words.extend(literal);
    words
}
