//! Why a command failed, and what to do about it.

use std::io;
use std::path::PathBuf;

use s3_client::{Refusal, count, printable};

/// Why a command failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// Correct the command.
    #[error("{0}")]
    Usage(&'static str),
    /// Make the alias, or correct its name.
    #[error("{} is in no service: write s3://BUCKET/KEY, or an alias before the bucket (`stonecrop alias`)", printable(.name))]
    NoPlace {
        /// What was given.
        name: String,
    },
    /// Look at `stonecrop alias list`.
    #[error("there is no alias {} in {path:?}", printable(.name))]
    NoAlias {
        /// What was given.
        name: String,
        /// Our own file: others are for other programs to change.
        path: PathBuf,
    },
    /// Look at what there is, with `ls`.
    #[error("nothing begins with {}", printable(.name))]
    Nothing {
        /// What was given.
        name: String,
    },
    /// Read it, and set it by other means.
    #[error("the policy of {} is not understood", printable(.name))]
    Policy {
        /// Whose policy.
        name: String,
    },
    /// Choose another name.
    #[error("{} cannot be the name of an alias: it takes letters, digits, - and _, and begins with a letter", printable(.name))]
    AliasName {
        /// What was given.
        name: String,
    },
    /// Say as whom to ask.
    #[error(
        "there are no credentials for {endpoint}: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, name a --profile of \
         ~/.aws/credentials, or make an alias. --no-sign-request asks for what is public"
    )]
    NoCredentials {
        /// Where they are missing.
        endpoint: String,
    },
    /// Correct the file.
    #[error("{path:?} cannot be used: {reason}")]
    Settings {
        /// Which file.
        path: PathBuf,
        /// What is wrong with it.
        reason: String,
    },
    /// Look at the file, the permissions, the space on the disk.
    #[error("cannot {operation} {path:?}: {source}")]
    File {
        /// What was tried.
        operation: &'static str,
        /// The file or folder.
        path: PathBuf,
        /// What the system says.
        source: io::Error,
    },
    /// The name means something else on this machine: copy the object by itself, under another name.
    #[error("{} cannot be a file below the folder: {reason}", printable(.key))]
    Unnameable {
        /// The key.
        key: String,
        /// What it would mean.
        reason: &'static str,
    },
    /// Do it again: something else wrote at the same time.
    #[error("{} has changed while it was copied", printable(.name))]
    Changed {
        /// What changed.
        name: String,
    },
    /// Do it again; if it happens again, disks, memory or network are broken.
    #[error("{} did not arrive as it was stored: its checksum differs. If the ETags of its service are not MD5 digests, pass --opaque-etags", printable(.name))]
    Damaged {
        /// What arrived.
        name: String,
    },
    /// Find out what keeps it: a lock, a policy.
    #[error("{} cannot be deleted: {}", printable(.name), printable(.message))]
    Undeleted {
        /// What remains.
        name: String,
        /// What the server says.
        message: String,
    },
    /// Use it, or choose another name.
    #[error("{} is there already", printable(.name))]
    BucketExists {
        /// The bucket.
        name: String,
    },
    /// Allow it to be replaced.
    #[error("{} is there already and differs: --overwrite replaces it", printable(.name))]
    Exists {
        /// What would be replaced.
        name: String,
    },
    /// Copy it by itself, to another name.
    #[error("{} is not copied: {} {reason}", printable(.name), printable(.target))]
    Collision {
        /// The file or object that stays where it is.
        name: String,
        /// Its target.
        target: String,
        /// Why the target must not be written.
        reason: &'static str,
    },
    /// Grant the permission, or copy and delete in two steps.
    #[error(
        "{} and {} may be in the same bucket, so nothing is changed: the check needs s3:ListMultipartUploadParts on the source",
        printable(.name),
        printable(.target)
    )]
    UnknownOverlap {
        /// The source.
        name: String,
        /// The target.
        target: String,
    },
    /// Correct the name, or mount the disk.
    #[error(
        "{} has no files, so nothing is deleted from the target: check the name, or pass --allow-empty-source to delete {}",
        printable(.name),
        count(*.files, "file")
    )]
    EmptySource {
        /// The source.
        name: String,
        /// The number of files that would be deleted.
        files: u64,
    },
    /// Look at the deletions with `--dry-run`.
    #[error("nothing is deleted: {} to delete exceed --max-delete {limit}", count(*.files, "file"))]
    TooManyDeletions {
        /// The number of files that would be deleted.
        files: u64,
        /// The limit.
        limit: u64,
    },
    /// Change the policy or the ACL.
    #[error("{} is still public, by {reason}", printable(.name))]
    StillPublic {
        /// The bucket or prefix.
        name: String,
        /// The policy statement or ACL that grants the access.
        reason: String,
    },
    /// Copy without comparing.
    #[error("{} is out of order: the service does not list names as UTF-8 sorts them, and cannot be compared", printable(.name))]
    Disorder {
        /// The first name that does not follow the one before it.
        name: String,
    },
    /// What the server says, and what helps.
    #[error("{}", explain(.place, .source))]
    Service {
        /// What was asked for.
        place: String,
        /// Why it failed.
        source: s3_client::Error,
    },
    /// Do what the server says.
    #[error("{}: {}", printable(.place), printable(.message))]
    Refused {
        /// What was asked for.
        place: String,
        /// What the server says.
        message: String,
    },
    /// Ask a Stonecrop that has snapshots.
    #[error("{}: this service has no snapshots and forks", printable(.place))]
    NoPast {
        /// What was asked for.
        place: String,
    },
    /// Look at `stonecrop snapshot list`.
    #[error("{} has no snapshot {}", printable(.bucket), printable(.wanted))]
    NoSnapshot {
        /// The bucket.
        bucket: String,
        /// Which one was looked for.
        wanted: String,
    },
    /// Say which side wins.
    #[error("both sides have changed {}, so nothing was merged: --conflicts says which side wins", count(*.keys, "key"))]
    Conflicts {
        /// How many there are.
        keys: u64,
    },
    /// Do it again: something else wrote at the same time.
    #[error("left alone, as somebody wrote meanwhile: {}", count(*.keys, "key"))]
    Skipped {
        /// How many there are.
        keys: u64,
    },
    /// The answer to a question was no.
    #[error("nothing was changed")]
    Declined,
    /// Standard input or output is closed or broken.
    #[error("cannot read or write: {0}")]
    Pipe(io::Error),
}

/// Result of this crate.
pub type Result<T> = std::result::Result<T, Error>;

impl Error {
    /// Whether the command itself was wrong.
    pub fn is_usage(&self) -> bool {
        matches!(self, Self::Usage(_) | Self::NoPlace { .. } | Self::AliasName { .. } | Self::NoCredentials { .. })
    }

    /// Whether others of the same kind can still be worked on.
    pub(crate) fn is_of_one_file(&self) -> bool {
        matches!(self, Self::File { .. } | Self::Unnameable { .. } | Self::Changed { .. } | Self::Damaged { .. })
    }

    /// Makes an error of what the system says about a file.
    pub(crate) fn file(operation: &'static str, path: impl Into<PathBuf>) -> impl FnOnce(io::Error) -> Self {
        let path = path.into();
        move |source| Self::File { operation, path, source }
    }
}

/// A failed request as people need it: what it was about, what is wrong, what helps.
fn explain(place: &str, error: &s3_client::Error) -> String {
    let place = printable(place);
    let Some(Refusal { code, message }) = error.refusal() else {
        let s3_client::Error::Connect { authority, source } = error else { return format!("{place}: {error}") };
        let advice = if error.is_untrusted() {
            ". If its certificate is of an authority of your own, name that with --ca-bundle"
        } else if source.kind() == io::ErrorKind::ConnectionRefused {
            ". Is the server started, and the address right? --endpoint or AWS_ENDPOINT_URL say it"
        } else {
            ""
        };
        return format!("cannot connect to {authority}: {source}{advice}");
    };
    match code.as_str() {
        "NoSuchBucket" => format!("{place}: there is no such bucket"),
        "NoSuchKey" | "NotFound" | "NoSuchVersion" => format!("{place}: there is no such object"),
        "InvalidAccessKeyId" => format!("{place}: the server does not know this access key. Is it one of this server?"),
        "SignatureDoesNotMatch" => format!("{place}: the secret key does not belong to the access key"),
        "RequestTimeTooSkewed" => {
            format!("{place}: the clocks of this machine and of the server differ by more than 15 minutes: set them")
        }
        "AccessDenied" | "Forbidden" => format!("{place}: access is denied to this user"),
        "BucketAlreadyOwnedByYou" => format!("{place}: the bucket is there already"),
        "BucketNotEmpty" if !message.contains("snapshots") => {
            format!("{place}: the bucket is not empty: --force deletes what is in it")
        }
        _ => format!("{place}: {} ({})", printable(message.trim_end_matches('.')), printable(&code)),
    }
}
