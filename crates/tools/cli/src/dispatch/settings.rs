//! Dispatches the commands for the settings of buckets and objects.

use std::process::ExitCode;

use super::shell::just;
use crate::arguments::settings::{
    CorsCommand, EncryptionCommand, LegalHoldCommand, LifecycleCommand, NotificationCommand, PolicyCommand,
    RetentionCommand, SettingsCommand, TagCommand, VersioningCommand,
};
use crate::arguments::{ServiceArguments, With};
use crate::commands::settings::{
    cors, encryption, legal_hold, lifecycle, notifications, policy, retention, tags, versioning,
};
use crate::hooks::ServerHooks;

pub(super) fn run(hooks: &ServerHooks, command: SettingsCommand) -> anyhow::Result<ExitCode> {
    just(hooks, &service(&command).clone(), async |shell| match command {
        SettingsCommand::Lifecycle(command) => lifecycle::run(shell, *command).await,
        SettingsCommand::Versioning(command) => versioning::run(shell, command).await,
        SettingsCommand::Tag(command) => tags::run(shell, command).await,
        SettingsCommand::Retention(command) => retention::run(shell, command).await,
        SettingsCommand::LegalHold(command) => legal_hold::run(shell, command).await,
        SettingsCommand::Encryption(command) => encryption::run(shell, command).await,
        SettingsCommand::Cors(command) => cors::run(shell, command).await,
        SettingsCommand::BucketPolicy(command) => policy::run(shell, command).await,
        SettingsCommand::Notification(command) => notifications::run(shell, command).await,
        SettingsCommand::Watch(With { own, .. }) => notifications::watch(shell, own).await,
    })
}

fn service(command: &SettingsCommand) -> &ServiceArguments {
    match command {
        SettingsCommand::Lifecycle(command) => match &**command {
            LifecycleCommand::List(With { service, .. })
            | LifecycleCommand::Create(With { service, .. })
            | LifecycleCommand::Set(With { service, .. })
            | LifecycleCommand::Delete(With { service, .. })
            | LifecycleCommand::Export(With { service, .. })
            | LifecycleCommand::Import(With { service, .. })
            | LifecycleCommand::Restore(With { service, .. }) => service,
        },
        SettingsCommand::Versioning(
            VersioningCommand::Status(With { service, .. }) | VersioningCommand::Set(With { service, .. }),
        )
        | SettingsCommand::Tag(
            TagCommand::List(With { service, .. })
            | TagCommand::Set(With { service, .. })
            | TagCommand::Delete(With { service, .. }),
        )
        | SettingsCommand::Retention(
            RetentionCommand::Status(With { service, .. })
            | RetentionCommand::Set(With { service, .. })
            | RetentionCommand::Delete(With { service, .. }),
        )
        | SettingsCommand::LegalHold(
            LegalHoldCommand::Status(With { service, .. }) | LegalHoldCommand::Set(With { service, .. }),
        )
        | SettingsCommand::Encryption(
            EncryptionCommand::Status(With { service, .. })
            | EncryptionCommand::Set(With { service, .. })
            | EncryptionCommand::Delete(With { service, .. }),
        )
        | SettingsCommand::Cors(
            CorsCommand::List(With { service, .. })
            | CorsCommand::Create(With { service, .. })
            | CorsCommand::Delete(With { service, .. })
            | CorsCommand::Export(With { service, .. })
            | CorsCommand::Import(With { service, .. }),
        )
        | SettingsCommand::BucketPolicy(
            PolicyCommand::Export(With { service, .. })
            | PolicyCommand::Import(With { service, .. })
            | PolicyCommand::Delete(With { service, .. })
            | PolicyCommand::Links(With { service, .. }),
        )
        | SettingsCommand::Notification(
            NotificationCommand::List(With { service, .. })
            | NotificationCommand::Create(With { service, .. })
            | NotificationCommand::Delete(With { service, .. }),
        )
        | SettingsCommand::Watch(With { service, .. }) => service,
    }
}
