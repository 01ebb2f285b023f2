//! Flags of the commands that copy nothing, or one object.

use std::time::Duration;

use clap::{Args, Subcommand, ValueEnum};
use env::units::{read_seconds, read_size};

use super::values::read_moment;
use super::{CustomerKeyArguments, FilterArguments, RevisionArguments, WriteArguments};
use crate::bulk::age::Moment;

#[derive(Debug, Args)]
pub(crate) struct ListArguments {
    /// Bucket or key prefix, as s3://BUCKET/PREFIX or ALIAS/BUCKET/PREFIX. Without a bucket, all buckets are listed.
    #[arg(value_name = "PATH", default_value = "s3://")]
    pub(crate) place: String,

    /// List all objects below the prefix, not only the next level.
    #[arg(long, short)]
    pub(crate) recursive: bool,

    /// List all versions and delete markers.
    #[arg(long)]
    pub(crate) versions: bool,
}

#[derive(Debug, Args)]
pub(crate) struct VersionsArguments {
    /// Object or key prefix, as s3://BUCKET/PREFIX or ALIAS/BUCKET/PREFIX.
    #[arg(value_name = "PATH")]
    pub(crate) place: String,
}

#[derive(Debug, Args)]
pub(crate) struct LocateArguments {
    /// Key to search for, as BUCKET/KEY, or BUCKET/FOLDER/ for all keys in a folder.
    #[arg(value_name = "PATH")]
    pub(crate) place: String,
}

#[derive(Debug, Args)]
pub(crate) struct RemoveArguments {
    /// Objects to delete, or folders with --recursive.
    #[arg(value_name = "PATH", required = true)]
    pub(crate) places: Vec<String>,

    /// Delete all objects below each folder.
    #[arg(long, short)]
    pub(crate) recursive: bool,

    /// Delete all versions of the objects permanently. Without this flag, a versioned bucket keeps them.
    ///
    /// Snapshots, forks, replicas and backups can still hold the data. `stonecrop locate` lists such places.
    #[arg(long)]
    pub(crate) versions: bool,

    /// With --versions, keep the current objects, and delete only older versions and delete markers.
    #[arg(long, requires = "versions")]
    pub(crate) non_current: bool,

    /// Delete this version or delete marker permanently.
    #[arg(long, alias = "vid", value_name = "ID", conflicts_with_all = ["versions", "recursive", "non_current"])]
    #[arg(value_parser = clap::builder::NonEmptyStringValueParser::new())]
    pub(crate) version_id: Option<String>,

    /// Abort incomplete multipart uploads instead of deleting objects.
    #[arg(long, short = 'I', conflicts_with_all = ["versions", "version_id", "non_current"])]
    pub(crate) incomplete: bool,

    /// Delete versions even during a retention period in governance mode.
    #[arg(long)]
    pub(crate) bypass: bool,

    /// Allow a recursive deletion of objects from a whole bucket. The bucket itself is kept.
    ///
    /// When the program runs as `mc`, every use of --recursive or --versions requires this flag.
    #[arg(long)]
    pub(crate) force: bool,

    /// Also delete objects in the locations of Iceberg tables, which can damage these tables.
    #[arg(long)]
    pub(crate) allow_table_files: bool,

    /// Show what would be deleted, without deleting it.
    #[arg(long)]
    pub(crate) dry_run: bool,

    /// Print the name of each deleted object.
    #[arg(long, short)]
    pub(crate) verbose: bool,

    #[command(flatten)]
    pub(crate) filter: FilterArguments,
}

#[derive(Debug, Args)]
pub(crate) struct CatArguments {
    /// Objects, as s3://BUCKET/KEY or ALIAS/BUCKET/KEY.
    #[arg(value_name = "PATH", required = true)]
    pub(crate) places: Vec<String>,

    /// Skip this many bytes.
    #[arg(long, value_name = "N", default_value_t = 0)]
    pub(crate) offset: u64,

    /// Write only this many bytes from the end.
    #[arg(long, value_name = "N", conflicts_with = "offset")]
    pub(crate) tail: Option<u64>,

    #[command(flatten)]
    pub(crate) revision: RevisionArguments,

    #[command(flatten)]
    pub(crate) keys: CustomerKeyArguments,
}

#[derive(Debug, Args)]
pub(crate) struct PutArguments {
    /// Source file, followed by the target object. If the file is `-` or omitted, standard input is read.
    ///
    /// A file keeps its name if the target is a bucket or ends with a slash.
    #[arg(value_name = "FILE|TARGET", num_args = 1..=2, required = true)]
    pub(crate) places: Vec<String>,

    #[command(flatten)]
    pub(crate) write: WriteArguments,
}

#[derive(Debug, Args)]
pub(crate) struct HeadArguments {
    /// Objects, as s3://BUCKET/KEY or ALIAS/BUCKET/KEY.
    #[arg(value_name = "PATH", required = true)]
    pub(crate) places: Vec<String>,

    /// Print this many lines of each object.
    #[arg(long, short = 'n', value_name = "N", default_value_t = 10)]
    pub(crate) lines: u64,

    #[command(flatten)]
    pub(crate) revision: RevisionArguments,

    #[command(flatten)]
    pub(crate) keys: CustomerKeyArguments,
}

#[derive(Debug, Args)]
pub(crate) struct StatArguments {
    /// Objects or buckets, as s3://BUCKET/KEY or ALIAS/BUCKET/KEY.
    #[arg(value_name = "PATH", required = true)]
    pub(crate) places: Vec<String>,

    /// Show this version of the object instead of the latest.
    #[arg(long, value_name = "ID")]
    pub(crate) version_id: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct FindArguments {
    /// Bucket, folder or local directory to search, including all its subfolders.
    #[arg(value_name = "PATH")]
    pub(crate) place: String,

    /// Match object names against this pattern. Repeatable: one pattern must match.
    ///
    /// `*` matches any text, including slashes, and `?` one character. A pattern with a slash matches the path below
    /// the searched folder. A pattern without one matches the last component of a name.
    #[arg(long, value_name = "PATTERN")]
    pub(crate) name: Vec<String>,

    /// Match objects that were last modified before this time, such as 7d (ago) or 2026-01-31.
    ///
    /// A date stands for its start in UTC.
    #[arg(long, value_name = "TIME", alias = "older-than", value_parser = read_moment)]
    pub(crate) older: Option<Moment>,

    /// Match objects that were last modified after this time, such as 12h (ago) or 2026-01-31.
    ///
    /// A date stands for its start in UTC.
    #[arg(long, value_name = "TIME", alias = "newer-than", value_parser = read_moment)]
    pub(crate) newer: Option<Moment>,

    /// Match objects that are larger than this size, in bytes or with a unit, such as 10MiB.
    #[arg(long, value_name = "SIZE", value_parser = read_size)]
    pub(crate) larger: Option<u64>,

    /// Match objects that are smaller than this size, in bytes or with a unit, such as 10MiB.
    #[arg(long, value_name = "SIZE", value_parser = read_size)]
    pub(crate) smaller: Option<u64>,
}

#[derive(Debug, Args)]
pub(crate) struct UsageArguments {
    /// Buckets, folders or local directories whose sizes are summed.
    #[arg(value_name = "PATH", required = true)]
    pub(crate) places: Vec<String>,

    /// Also show the usage of subfolders, down to this depth.
    #[arg(long, value_name = "N", default_value_t = 0)]
    pub(crate) depth: usize,

    /// Count only the current objects that were written to a fork (a writable copy of a bucket) after its creation.
    ///
    /// This requires the snapshot `forked`, which is taken when the fork is created.
    #[arg(long = "own")]
    pub(crate) is_own: bool,
}

#[derive(Debug, Args)]
pub(crate) struct DiffArguments {
    /// First folder, bucket or snapshot to compare.
    pub(crate) first: String,

    /// Second folder, bucket or snapshot to compare.
    pub(crate) second: String,

    /// Compare files of equal size by content.
    ///
    /// Objects are downloaded unless their stored checksums prove them equal.
    #[arg(long)]
    pub(crate) checksum: bool,

    /// Request the added, replaced and deleted keys between a bucket and its snapshots or forks from the server.
    ///
    /// A fork is a writable copy of a bucket. Both paths must name the same folder in the same Stonecrop service. The
    /// result is exact, and the run time depends only on the number of changes.
    #[arg(long, conflicts_with = "checksum")]
    pub(crate) changes: bool,

    /// Compare as with --changes, and show a deleted key and an added key with the same size and ETag as a rename.
    ///
    /// Empty objects are not paired. Keys are paired only within a batch of about 100,000 changes.
    #[arg(long, conflicts_with = "checksum")]
    pub(crate) renames: bool,

    /// Compare as with --changes, and write the result below s3://BUCKET/FOLDER as an S3 Inventory report. The exit
    /// code is 0 if the report was written.
    #[arg(long, value_name = "FOLDER", conflicts_with_all = ["checksum", "renames"])]
    pub(crate) inventory: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct MakeBucketArguments {
    /// Buckets, as BUCKET, s3://BUCKET or ALIAS/BUCKET.
    #[arg(value_name = "PATH", required = true)]
    pub(crate) places: Vec<String>,

    /// Enable versioning, which keeps overwritten and deleted objects.
    #[arg(long)]
    pub(crate) with_versioning: bool,

    /// Enable object lock, which lets retention periods and legal holds protect versions. This also enables versioning.
    #[arg(long, short = 'l')]
    pub(crate) with_lock: bool,

    /// Succeed if the bucket already exists.
    ///
    /// For an existing bucket, --with-versioning still applies, and --with-lock fails unless it has object lock.
    #[arg(long, short = 'p')]
    pub(crate) ignore_existing: bool,
}

#[derive(Debug, Args)]
pub(crate) struct RemoveBucketArguments {
    /// Buckets, as BUCKET, s3://BUCKET or ALIAS/BUCKET.
    #[arg(value_name = "PATH", required = true)]
    pub(crate) places: Vec<String>,

    /// Permanently delete all objects and versions in the buckets first.
    ///
    /// Nothing is deleted from a bucket in which object lock protects a version. A replicated bucket is removed in one
    /// step, so that its replicas keep their objects.
    #[arg(long)]
    pub(crate) force: bool,

    /// Permanently delete each bucket with all its contents in one step on the server. Stonecrop only.
    ///
    /// The command asks for confirmation. It fails for a bucket with object lock. No event notifications are sent for
    /// the objects.
    #[arg(long, conflicts_with = "force")]
    pub(crate) with_objects: bool,

    /// Show what would be deleted, without deleting it.
    #[arg(long)]
    pub(crate) dry_run: bool,

    /// Do not prompt for confirmation before deleting a snapshot, or a bucket with its objects.
    ///
    /// Without a terminal, --with-objects requires this flag, but --force and the deletion of a snapshot do not.
    #[arg(long, short)]
    pub(crate) yes: bool,
}

#[derive(Debug, Args)]
pub(crate) struct SharedPaths {
    #[command(flatten)]
    pub(crate) share: ShareArguments,

    /// Share folders: print a download URL for every object below each path.
    #[arg(long, short, conflicts_with = "upload")]
    pub(crate) recursive: bool,
}

#[derive(Debug, Args)]
pub(crate) struct ShareArguments {
    /// Objects, as s3://BUCKET/KEY or ALIAS/BUCKET/KEY.
    #[arg(value_name = "PATH", required = true)]
    pub(crate) places: Vec<String>,

    /// Set how long the presigned URL is valid, at most 7d.
    #[arg(long, value_name = "TIME", default_value = "7d", value_parser = read_seconds)]
    pub(crate) expire: Duration,

    /// Create a URL for uploading the object with PUT, instead of for downloading it.
    ///
    /// The URL can be used repeatedly until it expires, and each upload overwrites the object.
    #[arg(long)]
    pub(crate) upload: bool,
}

#[derive(Debug, Args)]
pub(crate) struct PublicArguments {
    /// Bucket or key prefix, as s3://BUCKET/PREFIX or ALIAS/BUCKET/PREFIX.
    #[arg(value_name = "PATH")]
    pub(crate) place: String,

    /// New access level for anonymous requests. If omitted, the anonymous access to the whole bucket is shown.
    ///
    /// The level applies to all keys that start with the prefix, so end a folder with a slash. It replaces the level
    /// that was set for the same prefix. Only `none` removes other anonymous grants from the bucket policy.
    #[arg(value_name = "LEVEL")]
    pub(crate) openness: Option<Openness>,
}

/// An access level for anonymous requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Openness {
    /// Remove anonymous access, or fail if some remains. For a whole bucket, this also disables public ACLs.
    #[value(alias = "private")]
    None,
    /// Allow reading objects, but not listing them.
    Download,
    /// Allow writing and overwriting objects, but not reading or deleting them.
    Upload,
    /// Allow listing, reading, writing and overwriting objects, but not deleting them.
    Public,
}

#[derive(Debug, Args)]
pub(crate) struct UndoArguments {
    /// Object whose changes are reverted, or a folder with --recursive.
    #[arg(value_name = "PATH")]
    pub(crate) place: String,

    /// Revert this many changes of each object. Each version and each delete marker is one change.
    ///
    /// An object that has no version before these changes is deleted with a delete marker.
    #[arg(long, value_name = "N", default_value_t = 1)]
    pub(crate) last: usize,

    /// Revert the last change of every object below the folder, however old that change is.
    ///
    /// Every object that has only one version is deleted with a delete marker. Preview the result with --dry-run.
    #[arg(long, short)]
    pub(crate) recursive: bool,

    /// Show what would be done, without changing anything.
    #[arg(long)]
    pub(crate) dry_run: bool,
}

#[derive(Debug, Args)]
pub(crate) struct AliasArguments {
    #[command(subcommand)]
    pub(crate) action: AliasAction,
}

#[derive(Debug, Subcommand)]
pub(crate) enum AliasAction {
    /// Create or replace an alias, a short name for an S3 service. The service must accept the credentials.
    ///
    /// The URL, the keys and --region are stored unencrypted in Stonecrop's alias file. --insecure and --ca-bundle are
    /// not stored.
    #[command(name = "create", alias = "set")]
    Set {
        /// Alias name: a letter, followed by letters, digits, `-` and `_`.
        name: String,

        /// URL of the S3 service.
        url: String,

        /// Access key. If omitted, the command prompts for both keys or reads them from standard input.
        access_key: Option<String>,

        /// Secret key. Prefer the prompt, because other users of the machine can read arguments.
        secret_key: Option<String>,
    },
    /// List all aliases, and the files or environment variables that define them.
    #[command(alias = "ls")]
    List,
    /// Delete an alias and its credentials from Stonecrop's alias file.
    ///
    /// Aliases from the configuration of `mc` or from environment variables cannot be removed with this command.
    #[command(name = "delete", aliases = ["remove", "rm"])]
    Remove {
        /// Name of the alias to remove.
        name: String,
    },
}
