//! Dispatches the `backup` commands.

use std::process::ExitCode;

use backup::RunOptions;
use replication_wire::protocol::Secrets;

use crate::arguments::{BackupCommand, In, Repository};
use crate::commands::backups::{Backups, IdentityChoice, RecoveryOptions};
use crate::dispatch::shell::{just, mode};
use crate::hooks::ServerHooks;
use crate::{Error, Result};

pub(crate) fn run(hooks: &ServerHooks, command: BackupCommand) -> anyhow::Result<ExitCode> {
    match command {
        BackupCommand::Init(repository) => with(hooks, &repository, async |backups| backups.init().await),
        BackupCommand::List(repository) => with(hooks, &repository, async |backups| backups.list().await),
        BackupCommand::Run(In { repository, own }) => {
            let secrets = if own.all && own.with_secrets { Secrets::With } else { Secrets::Without };
            let options = RunOptions {
                buckets: own.buckets.into_iter().collect(),
                secrets,
                is_full: own.full,
                allows_missing: own.allow_missing,
            };
            with(hooks, &repository, async |backups| backups.run(&options, own.every).await)
        }
        BackupCommand::Locate(In { repository, own }) => {
            with(hooks, &repository, async |backups| backups.locate(&own.key).await)
        }
        BackupCommand::Verify(In { repository, own }) => {
            with(hooks, &repository, async |backups| backups.verify(own.read).await)
        }
        BackupCommand::Prune(In { repository, own }) => with(hooks, &repository, async |backups| {
            let usage = "valid rules are hourly:N, daily:N, weekly:N, monthly:N and every:PERIOD:SPAN; they may keep \
                         at most 1800 restore points";
            let keeps = (hooks.parse_retention)(&own.rules.join(" ")).ok_or(Error::Usage(usage))?;
            backups.prune(keeps, mode(own.dry_run)).await
        }),
        BackupCommand::Restore(In { repository, own }) => {
            let identities = match (own.with_identities, own.without_identities) {
                (true, _) => IdentityChoice::Always,
                (_, true) => IdentityChoice::Never,
                _ => IdentityChoice::IfSafe,
            };
            let options = RecoveryOptions {
                identities,
                buckets: own.buckets,
                at: own.at,
                into: own.into,
                keeps_lifecycle: own.keep_lifecycle,
            };
            with(hooks, &repository, async |backups| backups.restore(&options).await)
        }
    }
}

fn with(
    hooks: &ServerHooks,
    repository: &Repository,
    work: impl AsyncFnOnce(Backups<'_>) -> Result<()>,
) -> anyhow::Result<ExitCode> {
    just(hooks, &repository.service, async |shell| work(shell.backups(&repository.place, &repository.key_file)).await)
}
