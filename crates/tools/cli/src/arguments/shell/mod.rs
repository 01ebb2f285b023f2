//! Flags of the commands for buckets and objects.

mod backup;
mod copies;
mod import;
mod objects;
mod sites;
mod snapshots;
pub(crate) mod values;
mod writes;

use std::ffi::OsString;

use clap::{Args, Subcommand};

pub(crate) use backup::{BackupCommand, In, Repository};
pub(crate) use copies::{
    AgeArguments, CopyArguments, FilterArguments, FolderArguments, MirrorArguments, RevisionArguments, SyncArguments,
};
use import::ImportArguments;
pub(crate) use objects::{
    AliasAction, AliasArguments, CatArguments, DiffArguments, FindArguments, HeadArguments, ListArguments,
    LocateArguments, MakeBucketArguments, Openness, PublicArguments, PutArguments, RemoveArguments,
    RemoveBucketArguments, ShareArguments, SharedPaths, StatArguments, UndoArguments, UsageArguments,
    VersionsArguments,
};
pub(crate) use sites::{DigestArguments, NewReplication, ReplicateArguments, ReplicateCommand, SiteCommand};
pub(crate) use snapshots::{HistoryCommand, SnapshotCommand};
pub(crate) use writes::{CustomerKeyArguments, WriteArguments};

/// The client commands. Their paths are `s3://BUCKET/KEY`, `ALIAS/BUCKET/KEY` or local paths.
#[derive(Debug, Subcommand)]
pub(crate) enum ShellCommand {
    /// List buckets or objects.
    Ls(With<ListArguments>),
    /// Copy files and objects: upload, download, or transfer between services.
    ///
    /// Existing files and objects in the target are overwritten without a prompt. The source and the target cannot both
    /// be local.
    Cp(With<CopyArguments>),
    /// Move files and objects: copy them, then delete the originals.
    ///
    /// Existing files and objects in the target are overwritten without a prompt. An original is kept if it changes
    /// during the move, or if it is behind a symbolic link to a directory.
    Mv(With<CopyArguments>),
    /// Delete objects.
    ///
    /// On a terminal, the command asks before it deletes data permanently. In a versioned bucket, it adds
    /// delete markers and keeps the data, unless --versions is given.
    Rm(With<Confirmed<RemoveArguments>>),
    /// Copy new and changed files from one folder to another.
    ///
    /// A file in the target is overwritten if its size differs or if the source is newer. The source and the target
    /// cannot both be local. From a bare alias, all buckets are copied, and missing buckets are created.
    Sync(With<Confirmed<SyncArguments>>),
    /// Copy new files from one folder to another, like `mc mirror`.
    ///
    /// Files that differ are replaced only with --overwrite. The source and the target cannot both be local. From
    /// a bare alias, all buckets are copied, and missing buckets are created.
    Mirror(With<Confirmed<MirrorArguments>>),
    /// Import buckets, versions, settings and users from MinIO or any S3 service.
    ///
    /// The target is the service of `s3://` paths (see --endpoint). Users are imported only from MinIO. Each run
    /// compares both stores and copies what is missing, so it can be repeated. A newer source object replaces the
    /// current object in the target. The exit code is 1 if differences remain.
    Import(With<Confirmed<ImportArguments>>),
    /// Write objects to standard output.
    Cat(With<CatArguments>),
    /// Upload a file or standard input as an object.
    ///
    /// An existing object is overwritten without a prompt.
    Put(With<PutArguments>),
    /// Write the first lines of objects to standard output.
    Head(With<HeadArguments>),
    /// Show the metadata of objects, or the versioning state of buckets.
    Stat(With<StatArguments>),
    /// Find objects or local files by name, age and size.
    ///
    /// A result must meet all given conditions.
    Find(With<FindArguments>),
    /// Show the total size and number of objects in buckets and folders.
    ///
    /// Only current versions count. Older versions, snapshots, incomplete uploads and parity are not included.
    Du(With<UsageArguments>),
    /// Compare two folders by file names and sizes.
    ///
    /// Files of equal size count as equal, unless --checksum is given. The output marks a file with `<` if it is only
    /// in the first folder, with `>` if it is only in the second, and with `!` if it differs. The exit code is 1 if
    /// there are differences. A snapshot name without `s3://`, such as BUCKET--at-NAME, implies --changes.
    Diff(With<DiffArguments>),
    /// Create buckets.
    Mb(With<MakeBucketArguments>),
    /// Delete buckets or snapshots.
    ///
    /// A bucket must be empty, unless --force or --with-objects is given. A snapshot, named BUCKET--at-NAME, is deleted
    /// even if it contains objects.
    Rb(With<RemoveBucketArguments>),
    /// Print presigned URLs, which allow anyone to download or upload objects until they expire.
    ///
    /// --recursive shares the present objects of a folder. `stonecrop public` opens a folder without a time limit.
    Share(With<SharedPaths>),
    /// Show or set anonymous access to a bucket or a folder.
    Public(With<PublicArguments>),
    /// List object versions and delete markers.
    Versions(With<VersionsArguments>),
    /// List the locations that still hold a key's data: versions, snapshots, forks and known copies.
    ///
    /// A fork is a writable copy of a bucket. Replicas and backups are mentioned, but their contents are not searched.
    Locate(With<LocateArguments>),
    /// Revert the last change to objects in a versioned bucket.
    ///
    /// An overwrite is reverted by copying the previous version to a new version, a deletion by removing its delete
    /// marker, and a creation by adding a delete marker. No data is lost. Versioning must be enabled, not suspended.
    Undo(With<UndoArguments>),
    /// Manage aliases, which are short names for S3 services and their credentials.
    Alias(With<AliasArguments>),
    #[command(flatten)]
    History(HistoryCommand),
}

impl ShellCommand {
    /// Returns the command's arguments for connecting to the service.
    pub(crate) fn service(&self) -> &ServiceArguments {
        match self {
            Self::Ls(With { service, .. })
            | Self::Cp(With { service, .. })
            | Self::Mv(With { service, .. })
            | Self::Rm(With { service, .. })
            | Self::Sync(With { service, .. })
            | Self::Mirror(With { service, .. })
            | Self::Import(With { service, .. })
            | Self::Cat(With { service, .. })
            | Self::Put(With { service, .. })
            | Self::Head(With { service, .. })
            | Self::Stat(With { service, .. })
            | Self::Find(With { service, .. })
            | Self::Du(With { service, .. })
            | Self::Diff(With { service, .. })
            | Self::Mb(With { service, .. })
            | Self::Rb(With { service, .. })
            | Self::Share(With { service, .. })
            | Self::Public(With { service, .. })
            | Self::Versions(With { service, .. })
            | Self::Locate(With { service, .. })
            | Self::Undo(With { service, .. })
            | Self::Alias(With { service, .. }) => service,
            Self::History(command) => command.service(),
        }
    }
}

/// A command's own arguments, and the arguments that all client commands share.
#[derive(Debug, Args)]
pub(crate) struct With<T: Args> {
    #[command(flatten)]
    pub(crate) own: T,

    #[command(flatten)]
    pub(crate) service: ServiceArguments,
}

/// The arguments of a command that can delete data, and the flag that skips its prompt.
#[derive(Debug, Args)]
pub(crate) struct Confirmed<T: Args> {
    /// Do not prompt before data is deleted. The prompt appears only on a terminal.
    #[arg(long, short)]
    pub(crate) yes: bool,

    #[command(flatten)]
    pub(crate) own: T,
}

/// The endpoint and credentials for `s3://`. The defaults come from the AWS environment variables and `~/.aws`.
#[derive(Clone, Debug, Default, Args)]
#[command(next_help_heading = "Service")]
pub struct ServiceArguments {
    /// Use this URL or alias for `s3://` paths [default: $AWS_ENDPOINT_URL_S3, $AWS_ENDPOINT_URL, the profile's
    /// endpoint_url, or the server on this machine, in this order].
    #[arg(long, value_name = "URL")]
    pub(crate) endpoint: Option<String>,

    /// Sign requests to `s3://` paths for this region [default: $AWS_REGION, $AWS_DEFAULT_REGION, the profile's region,
    /// or us-east-1, in this order].
    #[arg(long, value_name = "NAME")]
    pub(crate) region: Option<String>,

    /// Use this profile of ~/.aws/credentials and ~/.aws/config for `s3://` paths. The flag takes precedence over
    /// credentials in environment variables [default: $AWS_PROFILE, $AWS_DEFAULT_PROFILE, or the profile `default`, in
    /// this order].
    #[arg(long, value_name = "NAME")]
    pub(crate) profile: Option<String>,

    /// Send anonymous requests, for public buckets.
    ///
    /// If the command has both `s3://` paths and paths with an alias, only the `s3://` paths are anonymous. With `alias
    /// create`, the flag creates an alias without credentials.
    #[arg(long)]
    pub(crate) no_sign_request: bool,

    /// Trust the CA certificates (PEM) in this file, in addition to the system trust store.
    // The CA file is not a `PathBuf`, because clap rejects an empty path. An empty environment variable means no file.
    #[arg(long, value_name = "FILE", env = "AWS_CA_BUNDLE")]
    pub(crate) ca_bundle: Option<OsString>,

    /// Accept any TLS certificate. An attacker who intercepts the connection can then read and change the data.
    #[arg(long)]
    pub(crate) insecure: bool,

    /// Verify downloads only by checksums, for a service whose ETags are not MD5 digests.
    #[arg(long)]
    pub(crate) opaque_etags: bool,

    /// Print one JSON object per line.
    #[arg(long)]
    pub(crate) json: bool,
}
