//! Flags of `stonecrop bench`.

use clap::{Args, ValueEnum};

use super::{CONNECTION, Signing};

#[derive(Debug, Args)]
pub(crate) struct BenchArguments {
    /// Operation to measure. `get`, `head` and `delete` use the objects that `put` wrote with the same prefix.
    pub(crate) operation: BenchOperation,

    /// Send requests to this S3 endpoint.
    #[arg(long, value_name = "URL", env = "AWS_ENDPOINT_URL", default_value = "http://127.0.0.1:9000")]
    #[arg(help_heading = CONNECTION)]
    pub(crate) endpoint: String,

    #[command(flatten)]
    pub(crate) signing: Signing,

    /// Use this bucket.
    #[arg(long, value_name = "NAME", default_value = "stonecrop-bench")]
    pub(crate) bucket: String,

    /// Start the key of each benchmark object with this prefix.
    #[arg(long, value_name = "TEXT", default_value = "load")]
    pub(crate) prefix: String,

    /// Set the size of each object, in bytes.
    #[arg(long, value_name = "BYTES", default_value_t = 4096)]
    pub(crate) size: usize,

    /// Set the size of each part of a multipart upload, in bytes.
    #[arg(long, value_name = "BYTES", default_value_t = 16 * 1024 * 1024)]
    pub(crate) part_size: usize,

    /// Set the total number of operations.
    #[arg(long, value_name = "N", default_value_t = 1000)]
    pub(crate) count: u64,

    /// Run for this many seconds, 1 to 86400. `get` and `head` then read the `--count` objects repeatedly, and `put`
    /// keeps writing new objects.
    #[arg(long, value_name = "SECONDS", value_parser = clap::value_parser!(u64).range(1..=86_400))]
    pub(crate) seconds: Option<u64>,

    /// Set the number of concurrent connections.
    #[arg(long, value_name = "N", default_value_t = 8)]
    pub(crate) concurrency: usize,

    /// Print the result as one JSON object.
    #[arg(long)]
    pub(crate) json: bool,
}

/// The operation that a benchmark measures.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum BenchOperation {
    /// Create the bucket.
    CreateBucket,
    /// Write objects.
    Put,
    /// Read whole objects.
    Get,
    /// Read object metadata with HEAD requests.
    Head,
    /// List the objects, 1000 keys per operation.
    List,
    /// Delete objects.
    Delete,
    /// Write objects as multipart uploads.
    Multipart,
}
