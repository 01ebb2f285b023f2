//! Flags of the commands that copy nothing, or one object.

use std::time::Duration;

use clap::{Args, Subcommand, ValueEnum};

use super::super::admin::read_size;
use super::FilterArguments;
use super::span::read_span;

#[derive(Debug, Args)]
pub(crate) struct ListArguments {
    /// A bucket, or how the names in it begin; without it all buckets are listed.
    #[arg(default_value = "s3://")]
    pub(crate) place: String,

    /// List everything below, not only the next level.
    #[arg(long, short)]
    pub(crate) recursive: bool,

    /// List all versions, and what was deleted.
    #[arg(long)]
    pub(crate) versions: bool,
}

#[derive(Debug, Args)]
pub(crate) struct VersionsArguments {
    /// An object, or how the names of several begin.
    pub(crate) place: String,
}

#[derive(Debug, Args)]
pub(crate) struct LocateArguments {
    /// BUCKET/KEY, or BUCKET/FOLDER/ for all keys in a folder.
    pub(crate) place: String,
}

#[derive(Debug, Args)]
pub(crate) struct RemoveArguments {
    /// What to delete.
    #[arg(required = true)]
    pub(crate) places: Vec<String>,

    /// Delete everything below a name.
    #[arg(long, short)]
    pub(crate) recursive: bool,

    /// Delete all versions for good. Without it a bucket with versions keeps them.
    #[arg(long)]
    pub(crate) versions: bool,

    /// Allow a whole bucket to be emptied.
    #[arg(long)]
    pub(crate) force: bool,

    /// Only tell what would be deleted.
    #[arg(long)]
    pub(crate) dry_run: bool,

    /// Tell of each object.
    #[arg(long, short)]
    pub(crate) verbose: bool,

    #[command(flatten)]
    pub(crate) filter: FilterArguments,
}

#[derive(Debug, Args)]
pub(crate) struct CatArguments {
    /// The objects.
    #[arg(required = true)]
    pub(crate) places: Vec<String>,

    /// A version other than the newest.
    #[arg(long, value_name = "ID")]
    pub(crate) version_id: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct PutArguments {
    /// The file, or `-` for standard input, and the object; the object alone takes standard input.
    #[arg(value_name = "FILE|TARGET", num_args = 1..=2, required = true)]
    pub(crate) places: Vec<String>,
}

#[derive(Debug, Args)]
pub(crate) struct HeadArguments {
    /// The objects.
    #[arg(required = true)]
    pub(crate) places: Vec<String>,

    /// Number of lines.
    #[arg(long, short = 'n', value_name = "N", default_value_t = 10)]
    pub(crate) lines: u64,

    /// A version other than the newest.
    #[arg(long, value_name = "ID")]
    pub(crate) version_id: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct StatArguments {
    /// Objects or buckets.
    #[arg(required = true)]
    pub(crate) places: Vec<String>,

    /// A version other than the newest.
    #[arg(long, value_name = "ID")]
    pub(crate) version_id: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct FindArguments {
    /// Where to look.
    pub(crate) place: String,

    /// Names, with `*` for anything and `?` for one character.
    #[arg(long, value_name = "PATTERN")]
    pub(crate) name: Vec<String>,

    /// Written longer ago than this, such as 7d.
    #[arg(long, value_name = "TIME", alias = "older-than", value_parser = read_span)]
    pub(crate) older: Option<Duration>,

    /// Written later than so long ago.
    #[arg(long, value_name = "TIME", alias = "newer-than", value_parser = read_span)]
    pub(crate) newer: Option<Duration>,

    /// Larger than this, such as 10MiB.
    #[arg(long, value_name = "SIZE", value_parser = read_size)]
    pub(crate) larger: Option<u64>,

    /// Smaller than this.
    #[arg(long, value_name = "SIZE", value_parser = read_size)]
    pub(crate) smaller: Option<u64>,
}

#[derive(Debug, Args)]
pub(crate) struct UsageArguments {
    /// Buckets or folders.
    #[arg(required = true)]
    pub(crate) places: Vec<String>,

    /// Tell of the folders in it, too, so many levels deep.
    #[arg(long, value_name = "N", default_value_t = 0)]
    pub(crate) depth: usize,

    /// Of a fork, count only the objects that were written since it was made.
    #[arg(long = "own")]
    pub(crate) is_own: bool,
}

#[derive(Debug, Args)]
pub(crate) struct DiffArguments {
    /// A folder.
    pub(crate) first: String,

    /// Another one.
    pub(crate) second: String,

    /// Compare files of one size by their checksums.
    #[arg(long)]
    pub(crate) checksum: bool,

    /// Have the server tell what was added, replaced and deleted between a bucket and its snapshots or forks. Exact,
    /// and takes time only for what has changed.
    #[arg(long, conflicts_with = "checksum")]
    pub(crate) changes: bool,

    /// As --changes, and show a deleted and an added key with the same content as a rename.
    #[arg(long, conflicts_with = "checksum")]
    pub(crate) renames: bool,

    /// As --changes, but write them below s3://BUCKET/FOLDER as an S3 Inventory report. Exit code 0: it is written.
    #[arg(long, value_name = "FOLDER", conflicts_with_all = ["checksum", "renames"])]
    pub(crate) inventory: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct MakeBucketArguments {
    /// The buckets.
    #[arg(required = true)]
    pub(crate) places: Vec<String>,

    /// Keep what is overwritten and deleted.
    #[arg(long)]
    pub(crate) with_versioning: bool,

    /// Allow objects to be locked, which keeps versions, too.
    #[arg(long)]
    pub(crate) with_lock: bool,

    /// Do nothing if the bucket is there already.
    #[arg(long, short = 'p')]
    pub(crate) ignore_existing: bool,
}

#[derive(Debug, Args)]
pub(crate) struct RemoveBucketArguments {
    /// The buckets.
    #[arg(required = true)]
    pub(crate) places: Vec<String>,

    /// Delete all that is in them first, with all versions.
    #[arg(long)]
    pub(crate) force: bool,

    /// Have the server remove them with all that is in them, in one step.
    #[arg(long, conflicts_with = "force")]
    pub(crate) with_objects: bool,

    /// Tell what would be deleted, and delete nothing.
    #[arg(long)]
    pub(crate) dry_run: bool,

    /// Do not ask before a snapshot is removed, or a bucket with --with-objects.
    #[arg(long, short)]
    pub(crate) yes: bool,
}

#[derive(Debug, Args)]
pub(crate) struct ShareArguments {
    /// The objects.
    #[arg(required = true)]
    pub(crate) places: Vec<String>,

    /// How long the link holds: seven days at most.
    #[arg(long, value_name = "TIME", default_value = "7d", value_parser = read_span)]
    pub(crate) expire: Duration,

    /// A link to write the object, with a PUT, instead of one to read it.
    #[arg(long)]
    pub(crate) upload: bool,
}

#[derive(Debug, Args)]
pub(crate) struct PublicArguments {
    /// A bucket, or how the names in it begin.
    pub(crate) place: String,

    /// What anybody may do from now on; without it the command tells what they may.
    pub(crate) openness: Option<Openness>,
}

/// What anybody may do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Openness {
    /// Nothing.
    #[value(alias = "private")]
    None,
    /// Read objects whose name they know.
    Download,
    /// Write objects, and overwrite them.
    Upload,
    /// List, read and write.
    Public,
}

#[derive(Debug, Args)]
pub(crate) struct UndoArguments {
    /// The object, or with --recursive a folder.
    pub(crate) place: String,

    /// How many changes of each object to undo.
    #[arg(long, value_name = "N", default_value_t = 1)]
    pub(crate) last: usize,

    /// Undo the last change of everything below a name.
    #[arg(long, short)]
    pub(crate) recursive: bool,

    /// Only tell what would be done.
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
    /// Give a service a name, once it has accepted the keys.
    Set {
        /// The name: letters, digits, `-` and `_`.
        name: String,

        /// Where the service is.
        url: String,

        /// Who asks there. Without it both keys are asked for, or read from standard input.
        access_key: Option<String>,

        /// What proves it. Other users of a machine can read arguments: prefer to be asked.
        secret_key: Option<String>,
    },
    /// All names, and the files or variables that they are kept in.
    #[command(alias = "ls")]
    List,
    /// Forget a name.
    #[command(alias = "rm")]
    Remove {
        /// The name.
        name: String,
    },
}
