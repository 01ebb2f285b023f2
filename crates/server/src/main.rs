//! The `stonecrop` binary: the top-level command, configuration, wiring and shutdown.
//!
//! `stonecrop server` parses its arguments in [`arguments`] and validates its settings once in [`config`]. Flags and
//! environment variables take precedence over the file. [`serve`] then opens the layers from the bottom up and starts
//! the background [`tasks`]. It stops both in reverse order.
//!
//! [`fsck`], [`recover`] and [`keys`] have the commands that access storage directories and key files. The client and
//! admin commands are in the crate `cli`, which receives [`hooks`].
//!
//! Invariant: only this crate reads the server's flags, environment variables and configuration file. `cli` reads the
//! flags and variables of its own commands. No other crate reads any.

mod admin_pointer;
mod arguments;
mod authorities;
mod banner;
mod browser;
mod config;
mod cors;
mod descriptors;
mod ephemeral;
mod first_classes;
mod forming;
mod fsck;
mod fsck_keys;
mod hard_disks;
mod hooks;
mod keys;
mod logging;
mod memory;
mod minio_volume;
mod notifications;
mod observers;
mod operators;
mod rate_limits;
mod recover;
mod recover_copy;
mod serve;
mod service_reports;
mod signals;
mod stack;
mod startup;
mod storage_node;
mod supervisor;
mod tasks;
mod trace;
mod warnings;

use std::process::ExitCode;

use cli::{dispatch, exit, manual, mc, terminal};

use arguments::{Cli, Command};
use hooks::HOOKS;

/// jemalloc replaces glibc's allocator, which gives each thread an arena and reclaims little from them. With glibc, a
/// node under mixed load grew by 50% and kept growing.
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

fn main() -> ExitCode {
    #[cfg(all(target_env = "gnu", target_feature = "crt-static"))]
    env::linux::use_builtin_resolvers();
    let words: Vec<_> = std::env::args_os().collect();
    if let Some(warning) = config::origins::line_end_warning() {
        logging::print_error(&format!("stonecrop: {warning}"));
    }
    let mut is_json = false;
    let mut remark = None;
    let outcome = if mc::is_called(&words) {
        mc::run(&HOOKS, words)
    } else {
        let words = config::minio_flags::translate(arguments::without_image(words));
        is_json = arguments::wants_json(&words);
        run(Cli::read(&words)).inspect_err(|error| remark = config::origins::remark_on(error, &words))
    };
    let code = outcome.unwrap_or_else(|error| {
        let message = describe(&error) + &remark.map(|remark| format!(" ({remark})")).unwrap_or_default();
        if is_json {
            terminal::print_json_error(message.trim_end());
        }
        logging::print_error(&format!("stonecrop: {}", message.trim_end()));
        let is_usage =
            error.is::<config::Error>() || error.is::<keyring::IncompleteKeyPair>() || error.is::<exit::UsageError>();
        ExitCode::from(if is_usage { exit::WRONG_USE } else { exit::NO })
    });
    logging::flush();
    code
}

/// Joins the messages of an error and its causes. A cause that its error has already quoted is omitted.
fn describe(error: &anyhow::Error) -> String {
    let causes = error.chain().skip(1).map(ToString::to_string);
    causes.fold(error.to_string(), |text, cause| if text.ends_with(&cause) { text } else { format!("{text}: {cause}") })
}

fn run(cli: Cli) -> anyhow::Result<ExitCode> {
    match cli.command {
        Command::Server(arguments) if arguments.is_ephemeral => ephemeral::run(&arguments),
        Command::Server(arguments) => serve::run(&arguments),
        Command::Fsck(arguments) => fsck::run(&arguments),
        Command::Recover(arguments) => recover::run(&arguments),
        Command::MinioVolume(action) => minio_volume::command::run(action),
        Command::Admin(arguments) => dispatch::admin(&HOOKS, *arguments),
        Command::Login(arguments) => dispatch::login(&HOOKS, &arguments),
        Command::Key(arguments) => keys::run(&arguments),
        Command::Client(command) => dispatch::client(&HOOKS, command),
        Command::Completions { shell } => Ok(manual::print_completions(Cli::described(), shell)),
        Command::Version => {
            terminal::print(&Cli::described().render_version());
            Ok(ExitCode::SUCCESS)
        }
        Command::Manual { directory } => manual::write(Cli::described(), &directory),
    }
}
