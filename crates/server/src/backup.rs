//! Dispatches `backup` to the crate `cli`.

use std::process::ExitCode;

use cli::{Backups, IdentityChoice, RecoveryOptions, RunOptions, Secrets};
use store::snapshot::Schedule;

use crate::cli::{BackupCommand, In, Repository};
use crate::shell::{just, mode};

pub(crate) fn run(command: BackupCommand) -> anyhow::Result<ExitCode> {
    match command {
        BackupCommand::Init(repository) => with(&repository, async |backups| backups.init().await),
        BackupCommand::List(repository) => with(&repository, async |backups| backups.list().await),
        BackupCommand::Run(In { repository, own }) => {
            let secrets = if own.all && own.with_secrets { Secrets::With } else { Secrets::Without };
            let options = RunOptions {
                buckets: own.buckets.into_iter().collect(),
                secrets,
                is_full: own.full,
                allows_missing: own.allow_missing,
            };
            with(&repository, async |backups| backups.run(&options, own.every).await)
        }
        BackupCommand::Locate(In { repository, own }) => {
            with(&repository, async |backups| backups.locate(&own.key).await)
        }
        BackupCommand::Verify(In { repository, own }) => {
            with(&repository, async |backups| backups.verify(own.read).await)
        }
        BackupCommand::Prune(In { repository, own }) => with(&repository, async |backups| {
            let usage = "valid rules are hourly:N, daily:N, weekly:N, monthly:N and every:PERIOD:SPAN; they may keep \
                         at most 1800 backups";
            let rules = Schedule::parse(&own.rules.join(" ")).ok().filter(|rules| !rules.locks());
            let rules = rules.ok_or(cli::Error::Usage(usage))?;
            backups.prune(|taken| rules.keeps(taken), mode(own.dry_run)).await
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
            with(&repository, async |backups| backups.restore(&options).await)
        }
    }
}

fn with(repository: &Repository, work: impl AsyncFnOnce(Backups<'_>) -> cli::Result<()>) -> anyhow::Result<ExitCode> {
    just(&repository.service, async |shell| work(shell.backups(&repository.place, &repository.key_file)).await)
}
