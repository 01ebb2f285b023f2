//! Flags of the commands for buckets and objects.

mod backup;
mod copies;
mod import;
mod objects;
mod sites;
mod snapshots;
mod span;

use std::ffi::OsString;

use clap::{Args, Subcommand};

pub(crate) use backup::{BackupCommand, In, Repository};
pub(crate) use copies::{CopyArguments, FilterArguments, FolderArguments, MirrorArguments, SyncArguments};
use import::ImportArguments;
pub(crate) use objects::{
    AliasAction, AliasArguments, CatArguments, DiffArguments, FindArguments, HeadArguments, ListArguments,
    LocateArguments, MakeBucketArguments, Openness, PublicArguments, PutArguments, RemoveArguments,
    RemoveBucketArguments, ShareArguments, StatArguments, UndoArguments, UsageArguments, VersionsArguments,
};
pub(crate) use sites::{DigestArguments, ReplicateArguments, ReplicateCommand, SiteCommand};
pub(crate) use snapshots::{HistoryCommand, SnapshotCommand};
pub use span::read_span;

/// The client commands. Their paths are `s3://BUCKET/KEY`, `ALIAS/BUCKET/KEY` or local paths.
#[derive(Debug, Subcommand)]
pub(crate) enum ShellCommand {
    /// List buckets or objects.
    Ls(With<ListArguments>),
    /// Copy files and objects: upload, download, or transfer between services.
    Cp(With<CopyArguments>),
    /// Move files and objects: copy them, then delete the originals.
    Mv(With<CopyArguments>),
    /// Delete objects.
    Rm(With<RemoveArguments>),
    /// Copy new and changed files from one folder to another.
    Sync(With<SyncArguments>),
    /// Synchronize a folder like `mc mirror`. Files that differ are replaced only with --overwrite.
    Mirror(With<MirrorArguments>),
    /// Import buckets, versions, settings and users from MinIO or any S3 service.
    ///
    /// The exit code is 1 if differences remain.
    Import(With<ImportArguments>),
    /// Write objects to standard output.
    Cat(With<CatArguments>),
    /// Upload a file or standard input as an object.
    Put(With<PutArguments>),
    /// Write the first lines of objects to standard output.
    Head(With<HeadArguments>),
    /// Show the metadata of objects and buckets.
    Stat(With<StatArguments>),
    /// Find objects by name, age and size.
    Find(With<FindArguments>),
    /// Show the space usage of buckets and folders.
    Du(With<UsageArguments>),
    /// Compare two folders.
    ///
    /// The output marks a file with `<` if it is only in the first folder, with `>` if it is only in the second, and
    /// with `!` if it differs. The exit code is 1 if there are differences.
    Diff(With<DiffArguments>),
    /// Create buckets.
    Mb(With<MakeBucketArguments>),
    /// Delete buckets.
    Rb(With<RemoveBucketArguments>),
    /// Print presigned URLs, which allow anyone to download or upload an object until they expire.
    Share(With<ShareArguments>),
    /// Show or set anonymous access to a bucket.
    Public(With<PublicArguments>),
    /// List object versions and delete markers.
    Versions(With<VersionsArguments>),
    /// List the locations that still hold a key's data: versions, snapshots, forks and known copies.
    Locate(With<LocateArguments>),
    /// Revert the last change to objects in a versioned bucket.
    ///
    /// The previous version is restored as a new version.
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

/// The endpoint and credentials for `s3://`. The defaults come from the AWS environment variables and `~/.aws`.
#[derive(Clone, Debug, Default, Args)]
#[command(next_help_heading = "Service")]
pub struct ServiceArguments {
    /// Use this endpoint for `s3://` paths [default: $AWS_ENDPOINT_URL_S3, $AWS_ENDPOINT_URL, the profile's
    /// endpoint_url, or the server on this machine, in this order].
    #[arg(long, value_name = "URL")]
    pub(crate) endpoint: Option<String>,

    /// Sign requests for this region [default: $AWS_REGION, $AWS_DEFAULT_REGION, the profile's region, or us-east-1, in
    /// this order].
    #[arg(long, value_name = "NAME")]
    pub(crate) region: Option<String>,

    /// Use this profile of ~/.aws/credentials and ~/.aws/config. The flag takes precedence over credentials in
    /// environment variables [default: $AWS_PROFILE].
    #[arg(long, value_name = "NAME")]
    pub(crate) profile: Option<String>,

    /// Send anonymous requests, for public buckets.
    #[arg(long)]
    pub(crate) no_sign_request: bool,

    /// Trust the CA certificates (PEM) in this file, in addition to the system trust store.
    // The CA file is not a `PathBuf`, because clap rejects an empty path. An empty environment variable means no file.
    #[arg(long, value_name = "FILE", env = "AWS_CA_BUNDLE")]
    pub(crate) ca_bundle: Option<OsString>,

    /// Accept any certificate. An attacker who intercepts the connection can then read and change the data.
    #[arg(long)]
    pub(crate) insecure: bool,

    /// Verify downloads only by checksums, for a service whose ETags are not MD5 digests.
    #[arg(long)]
    pub(crate) opaque_etags: bool,

    /// Print one JSON object per line.
    #[arg(long)]
    pub(crate) json: bool,
}
