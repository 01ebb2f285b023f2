//! The top-level command, and the flags of the commands that access storage directories or key files. The crate `cli`
//! defines the flags of the other commands.

mod container;
mod examples;
mod groups;
mod key;
mod minio_volume;
#[cfg(test)]
mod reference_tests;
mod server;
mod synonyms;

use std::ffi::OsString;
use std::path::PathBuf;

use clap::{Args, CommandFactory, FromArgMatches, Parser, Subcommand};
use cli::arguments::{AdminArguments, ClientCommand, LoginArguments};

pub(crate) use self::minio_volume::{DriveArguments, Side, VolumeAction};
pub(crate) use container::without_image;
pub(crate) use key::{KeyAction, KeyArguments};
pub(crate) use server::ServerArguments;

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
        groups::apply(examples::add(synonyms::add(Self::command()), ""))
    }

    /// Parses a command line whose first word is the program. Exits the process on a usage error or a request for help.
    pub(crate) fn read(words: &[OsString]) -> Self {
        let mut program = Self::described();
        if has_flag(words, "--ephemeral") {
            // The variables may describe a real store, so an ephemeral server does not even parse them.
            program = program.mut_subcommand("server", |server| server.mut_args(|argument| argument.env(None)));
        }
        let parsed = program.try_get_matches_from(words).and_then(|matches| Self::from_arg_matches(&matches));
        parsed.unwrap_or_else(|error| {
            if error.use_stderr() && wants_json(words) {
                let text = error.to_string();
                let reason = text.trim_start_matches("error: ").split("\n\n").next().unwrap_or_default();
                cli::terminal::print_json_error(&Vec::from_iter(reason.lines().map(str::trim)).join(" "));
            }
            let reason = error.to_string();
            let remark = crate::config::origins::remark(reason.lines().next().unwrap_or_default(), words);
            if let Some(remark) = remark.filter(|_| error.use_stderr()) {
                crate::logging::print_error(&format!("stonecrop: {remark}"));
            }
            error.exit()
        })
    }
}

/// Returns whether a command line has `--json`, even if it cannot be parsed.
pub(crate) fn wants_json(words: &[OsString]) -> bool {
    has_flag(words, "--json")
}

fn has_flag(words: &[OsString], flag: &str) -> bool {
    words.iter().take_while(|word| *word != "--").any(|word| word == flag)
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Serve S3 from one or more storage directories, one per disk.
    Server(Box<ServerArguments>),
    /// Check the stored objects for missing or corrupt shards and missing encryption keys. The server must be stopped.
    Fsck(FsckArguments),
    /// Recover a cluster that has permanently lost a majority of its voting nodes. This node must be stopped.
    ///
    /// Without --take-over, the command only prints the node's last Raft term and index, and the cluster's members. See
    /// docs/operate/failure-recovery.md for the procedure.
    Recover(RecoverArguments),
    /// Check a MinIO volume before a switch, choose a state after a rollback, or delete MinIO's files.
    ///
    /// See docs/start/minio-volume.md for the procedure.
    #[command(subcommand)]
    MinioVolume(VolumeAction),
    /// Manage a running server or cluster: health, users, access keys, disks, nodes and redundancy.
    ///
    /// The commands require the root credentials, or a key whose policies allow them. On the server's machine, they can
    /// read the credentials that the first start generated.
    Admin(Box<AdminArguments>),
    /// Get temporary credentials by logging in to the console with OpenID Connect, LDAP or an access key.
    ///
    /// The command prints an address to open in a browser, and a code to enter there. The credentials are valid for up
    /// to an hour.
    Login(LoginArguments),
    /// Create encryption keys and show their usage. For access keys, see `admin key`.
    Key(KeyArguments),
    #[command(flatten)]
    Client(ClientCommand),
    /// Print the version of this program.
    Version,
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
    ///
    /// Without it, the named keys that objects need are reported as unchecked, and do not fail the check.
    #[arg(long, value_name = "FILE", env = "STONECROP_KEY_FILE")]
    pub(crate) key_file: Option<PathBuf>,

    /// Print the full report as one JSON object.
    #[arg(long)]
    pub(crate) json: bool,
}

#[derive(Debug, Args)]
pub(crate) struct RecoverArguments {
    /// All storage directories of the node. With --from-copy, the empty directories of the new node.
    #[arg(value_name = "DISK", required_unless_present = "from_copy")]
    pub(crate) disks: Vec<PathBuf>,

    /// Make a metadata node from a storage node's copy of the metadata. Writes since the copy are lost.
    ///
    /// Use this only if all metadata nodes are permanently lost. DIR is a directory `meta-copy` of a storage node, and
    /// is not changed. Without DISK, only the position and the time of the copy are printed.
    #[arg(long, value_name = "DIR", conflicts_with = "take_over")]
    pub(crate) from_copy: Option<PathBuf>,

    /// Make this node the cluster's only Raft voter from its next start. Writes that its Raft log lacks are lost.
    ///
    /// Use this only if a majority of the voters is permanently lost. Stop all remaining nodes, and choose the one with
    /// the highest term, then the highest index. Never start the lost nodes with their old data. Without this flag,
    /// only the node's Raft state is printed.
    #[arg(long)]
    pub(crate) take_over: bool,

    /// Take over with this copy of the metadata, although the present disks cannot prove that it is current.
    ///
    /// A refused --take-over prints the IDs.
    #[arg(long, value_name = "ID", requires = "take_over")]
    pub(crate) accept_metadata: Option<String>,

    /// Do not prompt before --take-over. The prompt appears only on a terminal.
    #[arg(long, short)]
    pub(crate) yes: bool,

    /// Print the result as one JSON object.
    #[arg(long)]
    pub(crate) json: bool,
}
