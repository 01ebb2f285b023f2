//! Flags for the attributes and the encryption of the objects that a command writes or reads.

use std::time::Duration;

use clap::{Args, value_parser};
use env::units::read_duration;
use http::HeaderMap;

use super::values::{read_bytes, read_metadata};

#[derive(Debug, Args)]
#[command(next_help_heading = "Objects")]
pub(crate) struct WriteArguments {
    /// Set the content type [default: that of the source object, or one that suits the file name].
    #[arg(long, value_name = "TYPE")]
    pub(crate) content_type: Option<String>,

    /// Set headers and user metadata, as in `Cache-Control=no-cache;owner=ann`. Quotes protect a semicolon in a value.
    #[arg(long, visible_alias = "attr", value_name = "PAIRS", value_parser = read_metadata)]
    pub(crate) metadata: Vec<HeaderMap>,

    /// Set the tags, as in `team=web&stage=test`.
    #[arg(long, value_name = "PAIRS")]
    pub(crate) tags: Option<String>,

    /// Set the storage class.
    #[arg(long, alias = "sc", value_name = "CLASS")]
    pub(crate) storage_class: Option<String>,

    /// Store the permissions, owner and times of files as metadata, and restore them in downloads.
    ///
    /// A copy to another service keeps its tags. A new bucket gets the policy and the object lock of its source.
    #[arg(long, short = 'a')]
    pub(crate) preserve: bool,

    /// Lock the objects in this mode for --retention-duration.
    #[arg(long, value_name = "MODE", value_parser = ["governance", "compliance"], ignore_case = true)]
    #[arg(requires = "retention_duration")]
    pub(crate) retention_mode: Option<String>,

    /// Lock the objects for this long after the start of the command, such as 30d or 1y.
    #[arg(long, value_name = "TIME", value_parser = read_duration, requires = "retention_mode")]
    pub(crate) retention_duration: Option<Duration>,

    /// Set the legal hold.
    #[arg(long, value_name = "STATE", value_parser = ["on", "off"], ignore_case = true)]
    pub(crate) legal_hold: Option<String>,

    /// Encrypt the objects whose paths start with PATH with the server's default key (SSE-S3). Repeatable.
    #[arg(long, value_name = "PATH", value_delimiter = ',')]
    pub(crate) enc_s3: Vec<String>,

    /// Encrypt the objects whose paths start with PATH with a named key of the server (SSE-KMS). Repeatable.
    #[arg(long, value_name = "PATH=NAME", value_delimiter = ',')]
    pub(crate) enc_kms: Vec<String>,

    /// Do not request encryption for the copy of an object that has SSE-C, or is encrypted in another service.
    #[arg(long)]
    pub(crate) allow_unencrypted: bool,

    /// Upload parts of this size, between 5MiB and 5GiB [default: 16MiB].
    #[arg(long, short = 's', value_name = "SIZE", value_parser = read_bytes)]
    pub(crate) part_size: Option<u64>,

    /// Upload each object of up to 5 GiB in one request. The object is held in memory.
    #[arg(long)]
    pub(crate) disable_multipart: bool,

    /// Upload at most this many parts of an object concurrently [default: 8].
    #[arg(long, short = 'P', alias = "concurrent", value_name = "N", value_parser = value_parser!(u16).range(1..))]
    pub(crate) parallel: Option<u16>,

    /// Copy at most this many files concurrently [default: 64].
    #[arg(long, value_name = "N")]
    pub(crate) max_workers: Option<u16>,

    #[command(flatten)]
    pub(crate) keys: CustomerKeyArguments,
}

#[derive(Debug, Args)]
pub(crate) struct CustomerKeyArguments {
    /// Use this customer key (SSE-C) for the objects whose paths start with PATH. Repeatable.
    ///
    /// The key has 32 bytes, in Base64 or hexadecimal. Other users of the machine can read arguments.
    #[arg(long, value_name = "PATH=KEY")]
    pub(crate) enc_c: Vec<String>,
}
