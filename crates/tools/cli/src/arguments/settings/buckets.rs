//! Flags of `stonecrop versioning`, `encryption`, `cors` and `bucket-policy`.

use clap::builder::NonEmptyStringValueParser;
use clap::{Args, Subcommand, ValueEnum};

use super::{Bucket, BucketFile, BucketRules};
use crate::arguments::With;

#[derive(Debug, Subcommand)]
pub(crate) enum VersioningCommand {
    /// Show whether versioning is enabled, suspended or off.
    Status(With<Bucket>),
    /// Enable or suspend versioning.
    Set(With<NewVersioning>),
}

#[derive(Debug, Args)]
pub(crate) struct NewVersioning {
    /// Bucket, as BUCKET, s3://BUCKET or ALIAS/BUCKET.
    pub(crate) bucket: String,

    /// New state.
    pub(crate) state: VersioningState,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum VersioningState {
    /// Keep overwritten and deleted objects as noncurrent versions.
    Enabled,
    /// Create no further versions. Existing versions are kept.
    Suspended,
}

#[derive(Debug, Subcommand)]
pub(crate) enum EncryptionCommand {
    /// Show the default encryption.
    Status(With<Bucket>),
    /// Encrypt new objects with SSE-S3, or with SSE-KMS if --key is given. Existing objects are not changed.
    Set(With<NewEncryption>),
    /// Delete the encryption configuration. Existing objects stay encrypted.
    Delete(With<Bucket>),
}

#[derive(Debug, Args)]
pub(crate) struct NewEncryption {
    /// Bucket, as BUCKET, s3://BUCKET or ALIAS/BUCKET.
    pub(crate) bucket: String,

    /// Use SSE-KMS with this key.
    #[arg(long, value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    pub(crate) key: Option<String>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum CorsCommand {
    /// List the rules. A rule without an ID is shown with its position.
    List(With<Bucket>),
    /// Add a rule after the existing rules. The first rule that matches a request applies.
    Create(With<NewCorsRule>),
    /// Delete one rule or all rules.
    Delete(With<BucketRules>),
    /// Print the rules as JSON, in the format of the AWS CLI.
    Export(With<Bucket>),
    /// Replace all rules with those of a JSON or XML file.
    Import(With<BucketFile>),
}

#[derive(Debug, Args)]
pub(crate) struct NewCorsRule {
    /// Bucket, as BUCKET, s3://BUCKET or ALIAS/BUCKET.
    pub(crate) bucket: String,

    /// Give the rule this ID.
    #[arg(long)]
    pub(crate) id: Option<String>,

    /// Allow these origins, separated by commas, such as `https://*.example.com`.
    #[arg(long, required = true, value_delimiter = ',')]
    pub(crate) origin: Vec<String>,

    /// Allow these methods: GET, HEAD, PUT, POST or DELETE.
    #[arg(long, value_delimiter = ',', default_value = "GET,HEAD")]
    pub(crate) method: Vec<String>,

    /// Allow these request headers, or `*` for all.
    #[arg(long, value_delimiter = ',')]
    pub(crate) header: Vec<String>,

    /// Let scripts read these response headers, such as ETag.
    #[arg(long, value_name = "HEADER", value_delimiter = ',')]
    pub(crate) expose: Vec<String>,

    /// Let browsers cache the preflight response for this many seconds.
    #[arg(long, value_name = "SECONDS")]
    pub(crate) max_age: Option<u32>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum PolicyCommand {
    /// Print the policy as JSON.
    Export(With<Bucket>),
    /// Replace the policy with that of a JSON file.
    Import(With<BucketFile>),
    /// Delete the policy.
    Delete(With<Bucket>),
    /// Print the URLs of the objects below the prefixes that the policy opens for anonymous reading.
    ///
    /// Deny statements and the public access block are not evaluated.
    Links(With<Links>),
}

#[derive(Debug, Args)]
pub(crate) struct Links {
    /// Bucket or key prefix, as s3://BUCKET/PREFIX or ALIAS/BUCKET/PREFIX.
    #[arg(value_name = "PATH")]
    pub(crate) place: String,
}
