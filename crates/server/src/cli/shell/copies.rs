//! Flags of `cp`, `mv`, `sync` and `mirror`.

use std::time::Duration;

use clap::Args;

use super::span::read_span;

#[derive(Debug, Args)]
pub(crate) struct CopyArguments {
    /// What to copy, one or several, and where to: a folder if it ends with a slash, or if there are several sources.
    #[arg(value_names = ["SOURCE", "TARGET"], num_args = 2.., required = true)]
    pub(crate) places: Vec<String>,

    /// Copy folders with all that is in them: it goes right below the target.
    #[arg(long, short)]
    pub(crate) recursive: bool,

    /// Only tell what would be done.
    #[arg(long)]
    pub(crate) dry_run: bool,

    /// Tell of each file.
    #[arg(long, short)]
    pub(crate) verbose: bool,

    #[command(flatten)]
    pub(crate) filter: FilterArguments,
}

/// Which files of a folder are meant. `*` stands for anything and `?` for one character; a pattern without a slash is
/// about the last part of a name. `--exclude NAME/` leaves out everything below that folder.
#[derive(Debug, Args)]
pub(crate) struct FilterArguments {
    /// Leave out what is called so.
    #[arg(long, value_name = "PATTERN")]
    pub(crate) exclude: Vec<String>,

    /// Take only what is called so.
    #[arg(long, value_name = "PATTERN")]
    pub(crate) include: Vec<String>,
}

#[derive(Debug, Args)]
pub(crate) struct SyncArguments {
    #[command(flatten)]
    pub(crate) folders: FolderArguments,

    /// Delete what is only in the target.
    #[arg(long, group = "deletes")]
    pub(crate) delete: bool,
}

#[derive(Debug, Args)]
pub(crate) struct MirrorArguments {
    #[command(flatten)]
    pub(crate) folders: FolderArguments,

    /// Delete what is only in the target.
    #[arg(long, group = "deletes")]
    pub(crate) remove: bool,

    /// Replace what differs in the target.
    #[arg(long)]
    pub(crate) overwrite: bool,

    /// Go on until stopped, and copy what is new or changes.
    #[arg(long, short)]
    pub(crate) watch: bool,

    /// How long to wait between two looks. Looking takes at most a tenth of the time.
    #[arg(long, value_name = "TIME", default_value = "2s", value_parser = read_span)]
    pub(crate) interval: Duration,
}

/// Two folders that become alike.
#[derive(Debug, Args)]
pub(crate) struct FolderArguments {
    /// The folder to copy.
    pub(crate) source: String,

    /// The folder that becomes like it.
    pub(crate) target: String,

    /// Compare files of one size by their checksums instead of their dates.
    #[arg(long)]
    pub(crate) checksum: bool,

    /// Delete from the target even if the source has no files.
    #[arg(long, requires = "deletes")]
    pub(crate) allow_empty_source: bool,

    /// Delete nothing, and fail, if there are more files than this to delete.
    #[arg(long, value_name = "COUNT", requires = "deletes")]
    pub(crate) max_delete: Option<u64>,

    /// Only tell what would be done.
    #[arg(long)]
    pub(crate) dry_run: bool,

    /// Tell of each file.
    #[arg(long, short)]
    pub(crate) verbose: bool,

    #[command(flatten)]
    pub(crate) filter: FilterArguments,
}
