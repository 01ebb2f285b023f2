//! Flags of the commands for buckets and objects.

mod backup;
mod copies;
mod import;
mod objects;
mod past;
mod sites;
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
pub(crate) use past::{PastCommand, SnapshotCommand};
pub(crate) use sites::{DigestArguments, ReplicateArguments, ReplicateCommand, SiteCommand};
pub(crate) use span::read_span;

/// What is done with buckets, objects and files. `s3://BUCKET/KEY`, `ALIAS/BUCKET/KEY` and paths name them.
#[derive(Debug, Subcommand)]
pub(crate) enum ShellCommand {
    /// List buckets, or what is in one.
    Ls(With<ListArguments>),
    /// Copy files and objects, in either direction or between services.
    Cp(With<CopyArguments>),
    /// Move files and objects: copy them, then delete the originals.
    Mv(With<CopyArguments>),
    /// Delete objects.
    Rm(With<RemoveArguments>),
    /// Copy what is new or has changed.
    Sync(With<SyncArguments>),
    /// Keep a copy, as `mc mirror` does: what differs is replaced only with --overwrite.
    Mirror(With<MirrorArguments>),
    /// Bring buckets, versions, settings and users over from MinIO or any S3. Exit code 1: differences are left.
    Import(With<ImportArguments>),
    /// Write objects to standard output.
    Cat(With<CatArguments>),
    /// Write a file or standard input to an object.
    Put(With<PutArguments>),
    /// Write the first lines of objects to standard output.
    Head(With<HeadArguments>),
    /// Tell what is known of objects and buckets.
    Stat(With<StatArguments>),
    /// Find objects by name, age and size.
    Find(With<FindArguments>),
    /// Tell how much there is below a name.
    Du(With<UsageArguments>),
    /// Tell how two folders differ: < is only in the first, > only in the second, ! in both. Exit code 1: they do.
    Diff(With<DiffArguments>),
    /// Make buckets.
    Mb(With<MakeBucketArguments>),
    /// Remove buckets.
    Rb(With<RemoveBucketArguments>),
    /// Print links with which anybody can read or write an object for a while.
    Share(With<ShareArguments>),
    /// Tell or set what anybody may do with a bucket.
    Public(With<PublicArguments>),
    /// List the versions of objects, and what was deleted.
    Versions(With<VersionsArguments>),
    /// List every place that still holds the data of a key: versions, snapshots, forks and known copies.
    Locate(With<LocateArguments>),
    /// Bring objects back to what they were before their last change.
    Undo(With<UndoArguments>),
    /// Give services short names.
    Alias(With<AliasArguments>),
    #[command(flatten)]
    Past(PastCommand),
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
            Self::Past(command) => command.service(),
        }
    }
}

/// The arguments of one command, and those that all have.
#[derive(Debug, Args)]
pub(crate) struct With<T: Args> {
    #[command(flatten)]
    pub(crate) own: T,

    #[command(flatten)]
    pub(crate) service: ServiceArguments,
}

/// Which service `s3://` is, and as whom it is asked. What is not said comes from the variables of AWS and `~/.aws`.
#[derive(Clone, Debug, Default, Args)]
#[command(next_help_heading = "Service")]
pub(crate) struct ServiceArguments {
    /// The service behind `s3://` [default: $AWS_ENDPOINT_URL, else the server on this machine].
    #[arg(long, value_name = "URL")]
    pub(crate) endpoint: Option<String>,

    /// Region to sign for [default: $AWS_REGION, else us-east-1].
    #[arg(long, value_name = "NAME")]
    pub(crate) region: Option<String>,

    /// Profile of ~/.aws/credentials to ask as [default: $AWS_PROFILE].
    #[arg(long, value_name = "NAME")]
    pub(crate) profile: Option<String>,

    /// Ask without credentials, for what is public.
    #[arg(long)]
    pub(crate) no_sign_request: bool,

    /// File with certificates (PEM) of authorities that may vouch for `https`, besides those that the machine trusts.
    // Not a path: none may be empty, as the variable of somebody who wants no file is.
    #[arg(long, value_name = "FILE", env = "AWS_CA_BUNDLE")]
    pub(crate) ca_bundle: Option<OsString>,

    /// Accept any certificate. Whoever intercepts the connection can then read and change the data.
    #[arg(long)]
    pub(crate) insecure: bool,

    /// Verify downloads only by checksums, for a service whose ETags are not MD5 digests.
    #[arg(long)]
    pub(crate) opaque_etags: bool,

    /// Print JSON, one object a line.
    #[arg(long)]
    pub(crate) json: bool,
}
