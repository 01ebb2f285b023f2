//! Flags of the commands for the settings of buckets and objects.

mod buckets;
mod events;
mod lifecycle;
mod objects;
mod values;

use std::path::PathBuf;

use clap::{Args, Subcommand};

use super::With;

pub(crate) use buckets::{
    CorsCommand, EncryptionCommand, NewCorsRule, PolicyCommand, VersioningCommand, VersioningState,
};
pub(crate) use events::{NewNotification, NotificationCommand, WatchArguments};
pub(crate) use lifecycle::{LifecycleCommand, RestoreArguments, RuleChange, RulePart};
pub(crate) use objects::{LegalHoldCommand, NewRetention, Objects, RetentionCommand, RetentionTarget, TagCommand};
pub(crate) use values::{Hold, Period, RetentionMode, read_date};

#[derive(Debug, Subcommand)]
pub(crate) enum SettingsCommand {
    /// Manage the lifecycle rules of a bucket, which delete objects or change their storage class.
    #[command(subcommand)]
    Lifecycle(Box<LifecycleCommand>),
    /// Show, enable or suspend the versioning of a bucket.
    #[command(subcommand)]
    Versioning(VersioningCommand),
    /// Manage the tags of buckets and objects.
    #[command(subcommand)]
    Tag(TagCommand),
    /// Manage retention periods, which protect object versions from deletion until a date.
    #[command(subcommand)]
    Retention(RetentionCommand),
    /// Manage legal holds, which protect object versions from deletion until the hold is released.
    #[command(subcommand)]
    LegalHold(LegalHoldCommand),
    /// Manage the default encryption of a bucket.
    #[command(subcommand)]
    Encryption(EncryptionCommand),
    /// Manage the CORS rules of a bucket, which allow requests from web pages of other origins.
    #[command(subcommand)]
    Cors(CorsCommand),
    /// Export, replace or delete the policy of a bucket.
    #[command(subcommand)]
    BucketPolicy(PolicyCommand),
    /// Manage the rules that send the events of a bucket to notification targets.
    #[command(subcommand)]
    Notification(NotificationCommand),
    /// Print the events of a bucket as they occur.
    ///
    /// The command runs until it is stopped. It reconnects after an interruption, and misses the events in between.
    /// `changes --follow` misses no changes.
    Watch(With<WatchArguments>),
}

#[derive(Debug, Args)]
pub(crate) struct Bucket {
    /// Bucket, as BUCKET, s3://BUCKET or ALIAS/BUCKET.
    pub(crate) bucket: String,
}

#[derive(Debug, Args)]
pub(crate) struct BucketFile {
    /// Bucket, as BUCKET, s3://BUCKET or ALIAS/BUCKET.
    pub(crate) bucket: String,

    /// File to read, or - for standard input.
    pub(crate) file: PathBuf,
}

#[derive(Debug, Args)]
pub(crate) struct BucketRules {
    /// Bucket, as BUCKET, s3://BUCKET or ALIAS/BUCKET.
    pub(crate) bucket: String,

    /// ID of the rule, as `list` shows it.
    #[arg(required_unless_present = "all", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    pub(crate) id: Option<String>,

    /// Delete all rules.
    #[arg(long, conflicts_with = "id")]
    all: bool,
}
