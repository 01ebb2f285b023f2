//! Dispatches `site`, `replicate` and `digest`.

use std::process::ExitCode;

use s3_wire::sites::SiteOptions;

use crate::arguments::{DigestArguments, NewReplication, ReplicateArguments, ReplicateCommand, SiteCommand, With};
use crate::commands::sites::ReplicateOptions;
use crate::dispatch::shell::{consent, just, with_shell};
use crate::exit;
use crate::hooks::ServerHooks;
use crate::services::REGION;

pub(crate) fn site(hooks: &ServerHooks, command: SiteCommand) -> anyhow::Result<ExitCode> {
    match command {
        SiteCommand::Add(With { own, service }) => {
            let options = SiteOptions {
                url: own.url,
                region: REGION.to_owned(),
                plain: own.plain,
                identities: own.identities,
                every_seconds: own.every.as_secs(),
                hold_seconds: own.hold.as_secs(),
                limits: own.limit,
            };
            just(hooks, &service, async |shell| {
                shell.replication().add_site(own.name, options, own.access_key, own.site_region).await
            })
        }
        SiteCommand::List(service) => just(hooks, &service, async |shell| shell.replication().list_sites().await),
        SiteCommand::Remove(With { own, service }) => {
            just(hooks, &service, async |shell| shell.replication().remove_site(&own.name).await)
        }
    }
}

pub(crate) fn run(hooks: &ServerHooks, arguments: ReplicateArguments) -> anyhow::Result<ExitCode> {
    match arguments.command.unwrap_or_else(|| ReplicateCommand::Create(Box::new(arguments.new))) {
        ReplicateCommand::Create(new) => {
            let NewReplication {
                bucket,
                site,
                to,
                keep_deleted,
                overwrite,
                two_way,
                last_writer_wins,
                recover_from,
                yes,
                service,
            } = *new;
            let (bucket, site) = bucket.zip(site).expect("the bucket and the site are required");
            let options = ReplicateOptions {
                to,
                keeps_deleted: keep_deleted,
                overwrite: overwrite.then(|| consent(yes)),
                is_two_way: two_way,
                last_writer_wins,
                recovery: recover_from.map(|recovery| (recovery, consent(yes))),
            };
            just(hooks, &service, async |shell| shell.replication().start(&bucket, &site, options).await)
        }
        ReplicateCommand::Status(With { own, service }) => with_shell(hooks, &service, async |shell| {
            shell.replication().status(own.bucket.as_deref(), own.wait.unwrap_or_default()).await.map(exit::of_check)
        }),
        ReplicateCommand::Conflicts(With { own, service }) => {
            just(hooks, &service, async |shell| shell.replication().conflicts(&own.bucket).await)
        }
        ReplicateCommand::Pause(With { own, service }) => {
            just(hooks, &service, async |shell| shell.replication().control(&own.bucket, &own.site, "pause").await)
        }
        ReplicateCommand::Resume(With { own, service }) => {
            just(hooks, &service, async |shell| shell.replication().control(&own.bucket, &own.site, "resume").await)
        }
        ReplicateCommand::Stop(With { own, service }) => {
            just(hooks, &service, async |shell| shell.replication().stop(&own.bucket, &own.site).await)
        }
        ReplicateCommand::Promote(With { own, service }) => {
            just(hooks, &service, async |shell| shell.replication().promote(&own.bucket, consent(own.yes)).await)
        }
    }
}

pub(crate) fn digest(hooks: &ServerHooks, With { own, service }: With<DigestArguments>) -> anyhow::Result<ExitCode> {
    just(hooks, &service, async |shell| shell.replication().digest(&own.bucket).await)
}
