//! Flags of `stonecrop notification` and `stonecrop watch`.

use clap::{Args, Subcommand};

use super::{Bucket, BucketRules};
use crate::arguments::With;

#[derive(Debug, Subcommand)]
pub(crate) enum NotificationCommand {
    /// List the rules.
    List(With<Bucket>),
    /// Add a rule that sends events to a target of the server.
    Create(With<NewNotification>),
    /// Delete one rule or all rules.
    ///
    /// An ARN in place of the ID selects all rules for that target.
    Delete(With<BucketRules>),
}

#[derive(Debug, Args)]
pub(crate) struct NewNotification {
    #[command(flatten)]
    pub(crate) source: WatchArguments,

    /// Target, as NAME:KIND, such as thumbnails:webhook, or as an ARN.
    pub(crate) target: String,

    /// Give the rule this ID [default: a random ID].
    #[arg(long)]
    pub(crate) id: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct WatchArguments {
    /// Bucket or key prefix, as s3://BUCKET/PREFIX or ALIAS/BUCKET/PREFIX.
    #[arg(value_name = "PATH")]
    pub(crate) place: String,

    /// Select these events, separated by commas: put, delete, get, or names such as s3:ObjectCreated:Copy.
    #[arg(long, value_delimiter = ',', default_value = "put,delete")]
    pub(crate) events: Vec<String>,

    /// Select only keys that end with this suffix.
    #[arg(long)]
    pub(crate) suffix: Option<String>,
}
