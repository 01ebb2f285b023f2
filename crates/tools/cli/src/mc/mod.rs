//! Emulates MinIO's client when the program is invoked as `mc`.
//!
//! Each family of commands has a file with its grammar. That file maps the words of `mc` to methods of `Shell`, and
//! their results to the output of `mc`. `globals` has the flags of all commands, `words` accepts Go's flag syntax, and
//! `dialect` and `results` format the output of shared code. Stonecrop's client commands whose names
//! `mc` lacks run unchanged.
//!
//! Invariant: every failure of a command of `mc` has the exit code 1.

mod dialect;
mod globals;
mod paths;
mod results;
mod text;
mod words;

mod admin;
mod settings;

mod alias;
mod buckets;
mod copies;
mod find;
mod find_action;
mod folders;
mod list;
mod ping;
mod ready;
mod remove;
mod share;
mod stat;
mod stat_bucket;

use std::ffi::OsString;
use std::path::Path;
use std::process::ExitCode;

use clap::{ArgMatches, Args, Command, FromArgMatches, Subcommand};

use crate::arguments::{CatArguments, DiffArguments, HeadArguments, ServiceArguments, ShellCommand, With};
use crate::bulk::run::Afterwards;
use crate::dispatch::shell::{carry_out, cat, head, run_in};
use crate::hooks::ServerHooks;
use crate::{Error, Result, Shell, exit};
use dialect::{McDialect, success, with_native};
use globals::Globals;

#[derive(Debug, Subcommand)]
enum Family {
    /// Wait until a server accepts reads and writes.
    Ready(ready::Ready),
    /// Check repeatedly whether a server responds.
    Ping(ping::Ping),
    /// Manage aliases, which are short names for S3 services and their credentials.
    #[command(subcommand)]
    Alias(alias::Alias),
    /// Create buckets, or folders in them.
    Mb(buckets::MakeBucket),
    /// Delete buckets.
    Rb(buckets::RemoveBucket),
    /// List buckets, objects or local files.
    Ls(list::List),
    /// Draw the folders below a path.
    Tree(folders::Tree),
    /// Show the total size and number of objects.
    Du(folders::Usage),
    /// Show the metadata of objects, or the settings of buckets.
    Stat(stat::Stat),
    /// Find objects or local files by name, age, size, metadata and tags.
    Find(Box<find::Find>),
    /// Compare two folders by file names and sizes. Without flags, differences do not affect the exit code.
    Diff(DiffArguments),
    /// Write objects or files to standard output.
    #[command(mut_arg("places", |places| places.required(false).default_value("-")))]
    Cat(CatArguments),
    /// Write the first lines of objects or files to standard output.
    #[command(mut_arg("places", |places| places.required(false).default_value("-")))]
    Head(HeadArguments),
    /// Copy files and objects.
    #[command(visible_alias = "get")]
    Cp(Box<copies::Transfer>),
    /// Move files and objects.
    Mv(Box<copies::Transfer>),
    /// Upload a file.
    Put(Box<copies::Put>),
    /// Upload standard input.
    Pipe(Box<copies::Put>),
    /// Copy one file or object, and print the speed.
    Od(copies::Measure),
    /// Copy the new files of a folder, a bucket or a whole service.
    Mirror(Box<copies::Mirror>),
    /// Delete objects.
    Rm(remove::Remove),
    /// Allow anyone to download or upload objects for a limited time.
    Share(share::Share),

    // Settings of buckets and objects.
    #[command(flatten)]
    Settings(settings::Settings),

    // Administration.
    /// Manage users, groups, policies and access keys, or show the state of a server.
    #[command(subcommand)]
    Admin(Box<admin::Admin>),
    /// Show or set the limit on the size of a bucket.
    #[command(subcommand)]
    Quota(admin::Quota),
    #[command(external_subcommand)]
    Other(Vec<OsString>),
}

impl Family {
    async fn run(self, shell: &Shell) -> Result<()> {
        match self {
            Self::Ready(command) => command.run(shell).await,
            Self::Ping(command) => command.run(shell).await,
            Self::Alias(command) => command.run(shell).await,
            Self::Mb(command) => command.run(shell).await,
            Self::Rb(command) => command.run(shell).await,
            Self::Ls(command) => command.run(shell).await,
            Self::Tree(command) => command.run(shell).await,
            Self::Du(command) => command.run(shell).await,
            Self::Stat(command) => command.run(shell).await,
            Self::Find(command) => command.run(shell).await,
            Self::Put(command) => command.run(shell).await,
            Self::Od(command) => command.run(shell).await,
            Self::Mirror(command) => command.run(shell).await,
            Self::Rm(command) => command.run(shell).await,
            Self::Share(command) => command.run(shell).await,
            Self::Cp(command) => command.run(shell, Afterwards::Keep).await,
            Self::Mv(command) => command.run(shell, Afterwards::Delete).await,
            Self::Pipe(command) => command.pipe(shell).await,
            Self::Cat(own) => cat(shell, own).await,
            Self::Head(own) => head(shell, own).await,
            Self::Diff(own) => diff(shell, own).await,

            // Settings of buckets and objects.
            Self::Settings(command) => command.run(shell).await,

            // Administration.
            Self::Admin(command) => command.run(shell).await,
            Self::Quota(command) => command.run(shell).await,
            Self::Other(words) if words[0] == "idp" || words[0] == "replicate" => {
                Err(admin::unsupported(&words[0].to_string_lossy()))
            }
            Self::Other(words) => Err(Error::Refused {
                place: words[0].to_string_lossy().into_owned(),
                message: "Stonecrop's mc has no such command: see `mc --help`, and `stonecrop server --provision FILE`"
                    .to_owned(),
            }),
        }
    }
}

/// Runs `diff`. Differences are a failure only in the comparisons that `mc` lacks.
async fn diff(shell: &Shell, own: DiffArguments) -> Result<()> {
    let has_snapshot = [&own.first, &own.second].iter().any(|name| shell.snapshots().names_snapshot(name));
    let is_native = own.checksum || own.changes || own.renames || has_snapshot;
    let code = carry_out(shell, ShellCommand::Diff(With { own, service: ServiceArguments::default() })).await?;
    if is_native && code != ExitCode::SUCCESS {
        shell.output.count_failure();
    }
    Ok(())
}

/// Returns whether the first of `words` is the program name `mc`.
pub fn is_called(words: &[OsString]) -> bool {
    words.first().is_some_and(|program| Path::new(program).ends_with("mc"))
}

/// Runs an `mc` command line.
///
/// # Errors
///
/// Fails if the runtime cannot start. Errors of the command are printed and reflected in the exit code.
pub fn run(hooks: &ServerHooks, words: Vec<OsString>) -> anyhow::Result<ExitCode> {
    let (grammar, native_names) = grammar();
    let words = words::normalized(&grammar, words);
    let matches = match grammar.try_get_matches_from(words) {
        Ok(matches) => matches,
        Err(error) => {
            // A closed output changes nothing about the result.
            let _ = error.print();
            return Ok(exit::of_check(!error.use_stderr()));
        }
    };
    let globals = Globals::from_arg_matches(&matches)?;
    if native_names.iter().any(|name| matches.subcommand_name() == Some(name)) {
        let command = ShellCommand::from_arg_matches(&matches)?;
        return run_in(&globals.open(hooks, globals.output()), async |shell| carry_out(shell, command).await);
    }
    let family = Family::from_arg_matches(&matches)?;
    let output = globals.output().in_dialect(McDialect::new(command_path(&matches), &globals));
    let done = async |shell: &Shell| Box::pin(family.run(shell)).await.map(|()| ExitCode::SUCCESS);
    Ok(exit::of_check(run_in(&globals.open(hooks, output), done)? == ExitCode::SUCCESS))
}

/// Returns the grammar of `mc`, and the names of Stonecrop's own commands in it.
fn grammar() -> (Command, Vec<String>) {
    let families = Family::augment_subcommands(Globals::augment_args(Command::new("mc")).mut_args(globals::spread));
    let native = ShellCommand::augment_subcommands(Command::new("mc"));
    let is_free = |command: &&Command| families.find_subcommand(command.get_name()).is_none();
    let native = Vec::from_iter(native.get_subcommands().filter(is_free).cloned());
    let names = native.iter().map(|command| command.get_name().to_owned()).collect();
    let grammar = families
        .subcommands(native.into_iter().map(|command| command.display_order(usize::MAX)))
        .about("Run Stonecrop's client in place of MinIO's")
        .long_about(None)
        .version(concat!("(stonecrop) ", env!("CARGO_PKG_VERSION")))
        .subcommand_required(true)
        .arg_required_else_help(true)
        .args_override_self(true)
        .max_term_width(100);
    (grammar, names)
}

/// Returns the names of the selected command and its subcommands, such as `alias set`.
fn command_path(matches: &ArgMatches) -> String {
    let levels = std::iter::successors(matches.subcommand(), |(_, matches)| matches.subcommand());
    levels.map(|(name, _)| name).collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    #[test]
    fn no_flag_of_a_family_collides_with_a_global_flag() {
        super::grammar().0.debug_assert();
    }
}
