//! The `stonecrop` binary: command line, configuration, wiring and shutdown.
//!
//! `stonecrop server` parses its arguments in [`cli`] and validates its settings once in [`config`]. Flags and
//! environment variables take precedence over the file. [`serve`] then opens the layers from the bottom up and closes
//! them in reverse order. `stonecrop fsck` is in [`fsck`].
//!
//! Invariant: no other crate reads flags, environment variables or the configuration file.

mod acme;
mod admin;
mod authorities;
mod backup;
mod banner;
mod bench;
mod browser;
mod certificates;
mod cli;
mod config;
mod credentials;
mod descriptors;
mod exit;
mod fsck;
mod fsck_keys;
mod keyring;
mod keys;
mod logging;
mod login;
mod manual;
mod mc;
mod memory;
mod notifications;
mod observers;
mod operators;
mod recover;
mod replicate;
mod secret_file;
mod serve;
mod shell;
mod stack;
mod startup;
#[cfg(all(target_env = "gnu", target_feature = "crt-static"))]
mod static_glibc;
mod supervisor;
mod terminal;
mod trace;
mod warnings;

use std::process::ExitCode;

use cli::{Cli, Command};

/// jemalloc replaces glibc's allocator, which gives each thread an arena and reclaims little from them. With glibc, a
/// node under mixed load grew by 50% and kept growing.
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

fn main() -> ExitCode {
    #[cfg(all(target_env = "gnu", target_feature = "crt-static"))]
    static_glibc::use_builtin_resolvers();
    let words: Vec<_> = std::env::args_os().collect();
    let outcome = if mc::is_called(&words) { mc::run(words) } else { run(Cli::read(cli::without_image(words))) };
    outcome.unwrap_or_else(|error| {
        eprintln!("stonecrop: {}", format!("{error:#}").trim_end());
        ExitCode::from(if error.is::<config::Error>() { exit::WRONG_USE } else { exit::NO })
    })
}

fn run(cli: Cli) -> anyhow::Result<ExitCode> {
    match cli.command {
        Command::Server(arguments) => serve::run(&arguments),
        Command::Fsck(arguments) => fsck::run(&arguments),
        Command::Recover(arguments) => recover::run(&arguments),
        Command::Admin(arguments) => admin::run(&arguments),
        Command::Site(command) => replicate::site(*command),
        Command::Replicate(arguments) => replicate::run(*arguments),
        Command::Digest(arguments) => replicate::digest(*arguments),
        Command::Backup(command) => backup::run(*command),
        Command::Reclaim(arguments) => admin::run(&arguments.into()),
        Command::Login(arguments) => login::run(&arguments),
        Command::Key(arguments) => keys::run(&arguments),
        Command::Bench(arguments) => bench::run(&arguments),
        Command::Shell(command) => shell::run(*command),
        Command::Completions { shell } => Ok(manual::print_completions(shell)),
        Command::Manual { directory } => manual::write(&directory),
    }
}
