//! Flags of `cp`, `mv`, `sync` and `mirror`.

use std::time::Duration;

use clap::Args;

use super::span::read_span;

#[derive(Debug, Args)]
pub(crate) struct CopyArguments {
    /// One or more sources, followed by the target. Each is s3://BUCKET/KEY, ALIAS/BUCKET/KEY or a local path. The
    /// target is a folder if it ends with a slash, or if there are several sources.
    #[arg(value_names = ["SOURCE", "TARGET"], num_args = 2.., required = true)]
    pub(crate) places: Vec<String>,

    /// Include all contents of folders. The contents of a single source folder are placed directly below the target.
    #[arg(long, short)]
    pub(crate) recursive: bool,

    /// Show what would be done, without changing anything.
    #[arg(long)]
    pub(crate) dry_run: bool,

    /// Print each file.
    #[arg(long, short)]
    pub(crate) verbose: bool,

    #[command(flatten)]
    pub(crate) filter: FilterArguments,
}

/// The patterns that select files within a folder.
#[derive(Debug, Args)]
pub(crate) struct FilterArguments {
    /// Skip files that match this pattern. Repeatable. `*` matches any text and `?` one character. A pattern without a
    /// slash matches the last component of a name. `NAME/` skips everything below that folder.
    #[arg(long, value_name = "PATTERN")]
    pub(crate) exclude: Vec<String>,

    /// Process only files that match this pattern, which has the same wildcards as in --exclude. Repeatable.
    #[arg(long, value_name = "PATTERN")]
    pub(crate) include: Vec<String>,
}

#[derive(Debug, Args)]
pub(crate) struct SyncArguments {
    #[command(flatten)]
    pub(crate) folders: FolderArguments,

    /// Delete files that exist only in the target.
    #[arg(long, group = "deletes")]
    pub(crate) delete: bool,
}

#[derive(Debug, Args)]
pub(crate) struct MirrorArguments {
    #[command(flatten)]
    pub(crate) folders: FolderArguments,

    /// Delete files that exist only in the target.
    #[arg(long, group = "deletes")]
    pub(crate) remove: bool,

    /// Replace files in the target that differ from the source.
    #[arg(long)]
    pub(crate) overwrite: bool,

    /// Keep running until stopped, and copy new and changed files.
    #[arg(long, short)]
    pub(crate) watch: bool,

    /// Wait this long between two scans of --watch. The units are d, h, m and s. The interval is extended so that
    /// scanning takes at most a tenth of the time.
    #[arg(long, value_name = "TIME", default_value = "2s", value_parser = read_span)]
    pub(crate) interval: Duration,
}

/// The arguments that `sync` and `mirror` share.
#[derive(Debug, Args)]
pub(crate) struct FolderArguments {
    /// Source folder: s3://BUCKET/FOLDER, ALIAS/BUCKET/FOLDER or a local path.
    pub(crate) source: String,

    /// Target folder: s3://BUCKET/FOLDER, ALIAS/BUCKET/FOLDER or a local path.
    pub(crate) target: String,

    /// Compare files of equal size by checksum instead of modification time.
    #[arg(long)]
    pub(crate) checksum: bool,

    /// Delete from the target even if the source has no files.
    #[arg(long, requires = "deletes")]
    pub(crate) allow_empty_source: bool,

    /// Fail without deleting anything if more than this many files would be deleted.
    #[arg(long, value_name = "COUNT", requires = "deletes")]
    pub(crate) max_delete: Option<u64>,

    /// Show what would be done, without changing anything.
    #[arg(long)]
    pub(crate) dry_run: bool,

    /// Print each file.
    #[arg(long, short)]
    pub(crate) verbose: bool,

    #[command(flatten)]
    pub(crate) filter: FilterArguments,
}
