//! Runs parsed commands: converts their flags and the environment into options, and their results into exit codes.

mod backup;
mod mcp;
mod replicate;
mod settings;
pub(crate) mod shell;
mod writes;

use std::process::ExitCode;

use crate::arguments::{ClientCommand, Command, ServiceArguments, TableCommand, With};
use crate::commands::snapshots::RestoreOptions;
use crate::commands::{bench, tables};
use crate::hooks::ServerHooks;

pub use crate::admin::run as admin;
pub use crate::commands::login::run as login;

/// Runs a client command.
///
/// # Errors
///
/// Fails if the runtime cannot start, or if `bench` or `reclaim` fails. The other commands print their errors and
/// report them in the exit code.
pub fn client(hooks: &'static ServerHooks, command: ClientCommand) -> anyhow::Result<ExitCode> {
    match command.0 {
        Command::Bench(arguments) => bench::run(&arguments),
        Command::Shell(command) => shell::run(hooks, *command),
        Command::Settings(command) => settings::run(hooks, *command),
        Command::Table(command) => table(hooks, &command),
        Command::Site(command) => replicate::site(hooks, *command),
        Command::Replicate(arguments) => replicate::run(hooks, *arguments),
        Command::Digest(arguments) => replicate::digest(hooks, *arguments),
        Command::Backup(command) => backup::run(hooks, *command),
        Command::Mcp(arguments) => mcp::run(hooks, *arguments),
        Command::Reclaim(arguments) => admin(hooks, (*arguments).into()),
    }
}

/// Runs `stonecrop key usage` for the encryption key `name`, or for all keys.
///
/// # Errors
///
/// Fails only if the runtime cannot start. Errors of the command are printed and reflected in the exit code.
pub fn key_usage(hooks: &ServerHooks, service: &ServiceArguments, name: Option<&str>) -> anyhow::Result<ExitCode> {
    shell::just(hooks, service, async |shell| shell.snapshots().key_usage(name).await)
}

fn table(hooks: &ServerHooks, command: &TableCommand) -> anyhow::Result<ExitCode> {
    let (TableCommand::List(With { service, .. })
    | TableCommand::Show(With { service, .. })
    | TableCommand::Maintain(With { service, .. })
    | TableCommand::Restore(With { service, .. })) = command;
    shell::just(hooks, service, async |shell| match command {
        TableCommand::List(With { own, .. }) => {
            tables::list(shell, &own.bucket, own.namespace.clone().unwrap_or_default()).await
        }
        TableCommand::Restore(With { own, .. }) => {
            let options = RestoreOptions {
                to: own.to.clone().filter(|_| !own.undo),
                keeps_lifecycle: false,
                allows_unreadable: own.allow_unreadable,
                allows_unencrypted: own.allow_unencrypted,
                mode: shell::mode(own.dry_run),
                consent: shell::consent(own.yes),
            };
            shell.snapshots().restore_table(&own.bucket, &own.table, &options).await
        }
        TableCommand::Maintain(With { own, .. }) => tables::maintain(shell, own).await,
        TableCommand::Show(With { own, .. }) => tables::show(shell, &own.bucket, &own.table).await,
    })
}
