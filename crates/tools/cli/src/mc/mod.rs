//! Emulates MinIO's client when the program is invoked as `mc`.
//!
//! Each family of commands has a file with its grammar. That file maps the words of `mc` to methods of `Shell`, and
//! their results to the output of `mc`. `globals` has the flags of all commands, `words` accepts Go's flag syntax, and
//! `dialect` formats errors. Stonecrop's client commands whose names `mc` lacks run unchanged.
//!
//! Invariant: every failure of a command of `mc` has the exit code 1.

mod dialect;
mod globals;
mod words;

mod anonymous;
mod version;

mod ready;

use std::ffi::OsString;
use std::path::Path;
use std::process::ExitCode;

use clap::{ArgMatches, Args, Command, FromArgMatches, Subcommand};

use crate::arguments::{ShellCommand, With};
use crate::bulk::pattern::PatternScope;
use crate::bulk::run::Afterwards;
use crate::commands::copy::FolderNames;
use crate::commands::remove::RemoveOptions;
use crate::dispatch::shell::{carry_out, copy, mirror, remove_options, run_in};
use crate::hooks::ServerHooks;
use crate::{Error, Result, Shell, exit};
use dialect::{McDialect, success};
use globals::Globals;

#[derive(Debug, Subcommand)]
enum Family {
    /// Wait until a server accepts reads and writes.
    Ready(ready::Ready),

    // Settings of buckets and objects.
    /// Show or set anonymous access to a bucket.
    #[command(subcommand, alias = "policy")]
    Anonymous(anonymous::Anonymous),
    /// Enable versioning for a bucket.
    #[command(subcommand)]
    Version(version::Version),

    // Administration.
    #[command(external_subcommand)]
    Other(Vec<OsString>),
}

impl Family {
    async fn run(self, shell: &Shell) -> Result<()> {
        match self {
            Self::Ready(command) => command.run(shell).await,

            // Settings of buckets and objects.
            Self::Anonymous(command) => command.run(shell).await,
            Self::Version(command) => command.run(shell).await,

            // Administration.
            Self::Other(words) => Err(Error::Refused {
                place: words[0].to_string_lossy().into_owned(),
                message: "Stonecrop's mc has no such command: see `mc --help`, and `stonecrop server --provision FILE`"
                    .to_owned(),
            }),
        }
    }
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
        return run_in(&globals.open(hooks, globals.output()), async |shell| run_native(shell, command).await);
    }
    let family = Family::from_arg_matches(&matches)?;
    let output = globals.output().in_dialect(McDialect::new(command_path(&matches), &globals));
    let done = async |shell: &Shell| Box::pin(family.run(shell)).await.map(|()| ExitCode::SUCCESS);
    Ok(exit::of_check(run_in(&globals.open(hooks, output), done)? == ExitCode::SUCCESS))
}

async fn run_native(shell: &Shell, command: ShellCommand) -> Result<ExitCode> {
    match command {
        ShellCommand::Cp(With { own, .. }) => copy(shell, own, Afterwards::Keep, FolderNames::WithoutSlash).await?,
        ShellCommand::Mv(With { own, .. }) => copy(shell, own, Afterwards::Delete, FolderNames::WithoutSlash).await?,
        ShellCommand::Mirror(With { own, .. }) => mirror(shell, own, PatternScope::WholePath).await?,
        ShellCommand::Rm(With { own, .. }) if (own.recursive || own.versions) && !own.force && !own.dry_run => {
            return Err(Error::Usage("mc requires --force for rm --recursive and rm --versions"));
        }
        ShellCommand::Rm(With { own, .. }) => {
            let options = RemoveOptions { includes_named_object: true, ..remove_options(&own) };
            shell.telling(own.verbose).remove(&own.places, &options).await?;
        }
        other => return carry_out(shell, other).await,
    }
    Ok(ExitCode::SUCCESS)
}

/// Returns the grammar of `mc`, and the names of Stonecrop's own commands in it.
fn grammar() -> (Command, Vec<String>) {
    let families = Family::augment_subcommands(Globals::augment_args(Command::new("mc")).mut_args(globals::spread));
    let native = ShellCommand::augment_subcommands(Command::new("mc"));
    let is_free = |command: &&Command| families.find_subcommand(command.get_name()).is_none();
    let native = Vec::from_iter(native.get_subcommands().filter(is_free).cloned());
    let names = native.iter().map(|command| command.get_name().to_owned()).collect();
    let spread = |flag: clap::Arg| if flag.get_help_heading() == Some("Service") { flag.global(true) } else { flag };
    let grammar = families
        .subcommands(native.into_iter().map(|command| command.mut_args(spread).display_order(usize::MAX)))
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
