//! Dispatches the `backup` commands.

use std::path::PathBuf;
use std::process::ExitCode;

use backup::RunOptions;
use replication_wire::protocol::Secrets;

use crate::arguments::{BackupCommand, Confirmed, In, Repository};
use crate::commands::backups::{Backups, CustomerKeys, IdentityChoice, RecoveryOptions};
use crate::dispatch::shell::{just, mode};
use crate::exit::UsageError;
use crate::hooks::ServerHooks;
use crate::services::place::split_bucket;
use crate::{Error, Result};

pub(crate) fn run(hooks: &ServerHooks, command: BackupCommand) -> anyhow::Result<ExitCode> {
    match command {
        BackupCommand::Init(repository) => with(hooks, &repository, async |backups| backups.init().await),
        BackupCommand::List(repository) => with(hooks, &repository, async |backups| backups.list().await),
        BackupCommand::Run(In { mut repository, mut own }) => {
            select_service(&mut repository, own.buckets.iter_mut())?;
            let secrets = if own.without_secrets { Secrets::Without } else { Secrets::With };
            let options = RunOptions {
                buckets: own.buckets.into_iter().collect(),
                secrets,
                is_full: own.full,
                allows_missing: own.allow_missing,
            };
            let customer_keys = if own.without_sse_c { CustomerKeys::Skip } else { CustomerKeys::Fail };
            with(hooks, &repository, async |backups| backups.run(&options, customer_keys, own.every).await)
        }
        BackupCommand::Forget(own) => {
            let (mut repository, mut buckets) =
                (Repository { place: String::new(), key_file: PathBuf::new(), service: own.service }, own.buckets);
            select_service(&mut repository, buckets.iter_mut())?;
            just(hooks, &repository.service, async |shell| shell.forget_backups(&buckets).await)
        }
        BackupCommand::Locate(In { repository, own }) => {
            with(hooks, &repository, async |backups| backups.locate(&own.key).await)
        }
        BackupCommand::Verify(In { repository, own }) => {
            with(hooks, &repository, async |backups| backups.verify(own.read).await)
        }
        BackupCommand::Prune(In { repository, own: Confirmed { own, yes } }) => {
            just(hooks, &repository.service, async |shell| {
                let usage = "valid rules are hourly:N, daily:N, weekly:N, monthly:N and every:PERIOD:SPAN; they may \
                             keep at most 1800 restore points";
                let keeps = (hooks.parse_retention)(&own.rules.join(" ")).ok_or(Error::Usage(usage))?;
                shell.asking(yes).backups(&repository.place, &repository.key_file).prune(keeps, mode(own.dry_run)).await
            })
        }
        BackupCommand::Restore(In { mut repository, mut own }) => {
            select_service(&mut repository, own.buckets.iter_mut().chain(&mut own.into))?;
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

/// Reduces `buckets` to their names. Their alias, if they have one, becomes the service of the command.
fn select_service<'a>(
    repository: &mut Repository,
    buckets: impl Iterator<Item = &'a mut String>,
) -> anyhow::Result<()> {
    let mut aliases = Vec::new();
    for bucket in buckets {
        let (alias, name) = split_bucket(bucket).map_err(UsageError)?;
        aliases.push(alias);
        *bucket = name;
    }
    aliases.dedup();
    anyhow::ensure!(aliases.len() <= 1, UsageError("all buckets must have the same alias"));
    if let Some(alias) = aliases.pop().flatten() {
        let is_free = repository.service.endpoint.is_none() && !repository.place.starts_with("s3://");
        anyhow::ensure!(
            is_free,
            UsageError("ALIAS/BUCKET cannot be combined with --endpoint or a repository in s3://")
        );
        repository.service.endpoint = Some(alias);
    }
    Ok(())
}

fn with(
    hooks: &ServerHooks,
    repository: &Repository,
    work: impl AsyncFnOnce(Backups<'_>) -> Result<()>,
) -> anyhow::Result<ExitCode> {
    just(hooks, &repository.service, async |shell| work(shell.backups(&repository.place, &repository.key_file)).await)
}
