//! Flags of `stonecrop bench`.

use clap::{Args, ValueEnum};

use super::{CONNECTION, Signing};

#[derive(Debug, Args)]
pub(crate) struct BenchArguments {
    /// Operation to measure. Reads and `delete` use the objects that `put` wrote with the same prefix.
    pub(crate) operation: BenchOperation,

    /// Send requests to this S3 endpoint.
    #[arg(long, value_name = "URL", env = "AWS_ENDPOINT_URL", default_value = "http://127.0.0.1:9000")]
    #[arg(help_heading = CONNECTION)]
    pub(crate) endpoint: String,

    #[command(flatten)]
    pub(crate) signing: Signing,

    /// Run the benchmark in this bucket. Only the operation `create-bucket` creates it.
    #[arg(long, value_name = "NAME", default_value = "stonecrop-bench")]
    pub(crate) bucket: String,

    /// Name the benchmark objects TEXT/00000000, TEXT/00000001 and so on.
    ///
    /// `put` and `multipart` overwrite existing objects with these keys, and `delete` deletes them.
    #[arg(long, value_name = "TEXT", default_value = "load")]
    pub(crate) prefix: String,

    /// Set the size of each object that `put` or `multipart` writes, in bytes.
    ///
    /// `mixed` writes objects of this size too. `range` expects the existing objects to have it.
    #[arg(long, value_name = "BYTES", default_value_t = 4096)]
    pub(crate) size: usize,

    /// Set the size of each part that the operation `multipart` uploads, in bytes.
    #[arg(long, value_name = "BYTES", default_value_t = 16 * 1024 * 1024)]
    pub(crate) part_size: usize,

    /// Set the size of each range that the operation `range` reads, in bytes [default: 65536].
    #[arg(long, value_name = "BYTES", value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) range_size: Option<u64>,

    /// Protect written bodies in this way [default: md5, and unsigned for `multipart`].
    ///
    /// All bodies are equal if one body or part for each connection exceeds 256 MiB in total.
    #[arg(long, value_name = "KIND")]
    pub(crate) payload: Option<BenchPayload>,

    /// Read only the first N objects, and start over after the last [default: the value of --count].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) objects: Option<u64>,

    /// Run this many benchmark operations in total, over all connections.
    ///
    /// Reads need this many objects, unless --objects is set. With --seconds, this is the number of objects that reads
    /// and `delete` use, and the other operations ignore it.
    #[arg(long, value_name = "N", default_value_t = 1000)]
    pub(crate) count: u64,

    /// Run the benchmark for this many seconds, 1 to 86400, instead of for a number of operations.
    ///
    /// Reads use the same objects repeatedly. `put` and `multipart` keep writing new objects.
    /// `delete` ends early after --count objects.
    #[arg(long, value_name = "SECONDS", value_parser = clap::value_parser!(u64).range(1..=86_400))]
    pub(crate) seconds: Option<u64>,

    /// Set the number of concurrent connections of the benchmark, 1 to 10000.
    #[arg(long, value_name = "N", default_value_t = 8)]
    pub(crate) concurrency: usize,

    /// Print the result as one JSON object.
    #[arg(long)]
    pub(crate) json: bool,
}

/// The operation that a benchmark measures.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum BenchOperation {
    /// Create the benchmark's bucket, with one request.
    CreateBucket,
    /// Write objects with one PUT request each.
    Put,
    /// Read whole objects.
    Get,
    /// Read object metadata with HEAD requests.
    Head,
    /// List the objects under the prefix repeatedly, up to 1000 keys per operation.
    List,
    /// Delete the first --count benchmark objects, with one request each.
    Delete,
    /// Write objects as multipart uploads.
    Multipart,
    /// Read ranges that are spread evenly over each object.
    Range,
    /// Send 45% GET, 30% HEAD, 15% PUT and 10% DELETE. A third of the objects that it writes remain.
    Mixed,
}

/// The protection of the bodies that a benchmark writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum BenchPayload {
    /// Send Content-MD5. Bodies differ in their last 8 bytes.
    Md5,
    /// Send no digest. Bodies differ in every 4 KiB.
    Unsigned,
    /// Sign each body's SHA-256, which is computed in advance unless --seconds is set. Bodies differ in every 4 KiB.
    Signed,
}
