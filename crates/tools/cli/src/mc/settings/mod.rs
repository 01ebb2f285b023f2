//! The commands of `mc` for the settings of buckets and objects. They map to `crate::settings`.

mod anonymous;
mod cors;
mod encrypt;
mod event;
mod ilm;
mod ilm_flags;
mod ilm_output;
mod legalhold;
mod retention;
mod tag;
mod target;
mod version;
mod watch;

use clap::Subcommand;

use crate::{Result, Shell};

#[derive(Debug, Subcommand)]
pub(super) enum Settings {
    /// Manage anonymous access and bucket policies.
    #[command(alias = "policy")]
    Anonymous(anonymous::Anonymous),
    /// Manage the CORS configuration of a bucket.
    #[command(subcommand)]
    Cors(cors::Cors),
    /// Manage the default encryption of a bucket.
    #[command(subcommand)]
    Encrypt(encrypt::Encrypt),
    /// Manage the notification rules of a bucket.
    #[command(subcommand, alias = "events")]
    Event(event::Event),
    /// Manage the lifecycle rules of a bucket.
    #[command(subcommand)]
    Ilm(Box<ilm::Ilm>),
    /// Manage the legal holds of objects.
    #[command(subcommand)]
    Legalhold(legalhold::Legalhold),
    /// Manage the retention of objects, and the default retention of a bucket.
    #[command(subcommand)]
    Retention(retention::Retention),
    /// Manage the tags of buckets and objects.
    #[command(subcommand)]
    Tag(tag::Tag),
    /// Manage the versioning of a bucket.
    #[command(subcommand)]
    Version(version::Version),
    /// Print the events of a bucket as they occur.
    Watch(watch::Watch),
}

impl Settings {
    pub(super) async fn run(self, shell: &Shell) -> Result<()> {
        match self {
            Self::Anonymous(command) => command.run(shell).await,
            Self::Cors(command) => command.run(shell).await,
            Self::Encrypt(command) => command.run(shell).await,
            Self::Event(command) => command.run(shell).await,
            Self::Ilm(command) => command.run(shell).await,
            Self::Legalhold(command) => command.run(shell).await,
            Self::Retention(command) => command.run(shell).await,
            Self::Tag(command) => command.run(shell).await,
            Self::Version(command) => command.run(shell).await,
            Self::Watch(command) => command.run(shell).await,
        }
    }
}
