//! The errors of the commands, with their remedies.

use std::io;
use std::path::PathBuf;

use s3_client::{Refusal, count, printable};
use s3_wire::{ErrorCode, Reason};

const BUCKET_NAME_RULE: &str = "a bucket name has 3 to 63 lowercase letters, digits, dots and dashes, starts and ends \
                                with a letter or digit, and is neither an IP address nor reserved by S3";

/// Why a command failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    /// The arguments are invalid. Correct the command.
    #[error("{0}")]
    Usage(&'static str),
    /// The name is a local path where a bucket is required. Create the alias, or correct its name.
    #[error(
        "{} is not a remote location: use s3://BUCKET/KEY or ALIAS/BUCKET/KEY (see `stonecrop alias`)",
        printable(.name)
    )]
    NoPlace {
        /// The given name.
        name: String,
    },
    /// The name of a new bucket is invalid. Choose another.
    #[error("{} is not a valid bucket name: {}", printable(.name), BUCKET_NAME_RULE)]
    BucketName {
        /// The given name.
        name: String,
    },
    /// The name starts with neither an alias nor a bucket of `s3://`. Create either, or correct the name.
    #[error("{} is not a remote location: no alias matches (see `stonecrop alias`); {source}", printable(.name))]
    NoAliasOrBucket {
        /// The given name.
        name: String,
        /// Why the name cannot be used as a bucket.
        source: Box<Self>,
    },
    /// The alias does not exist. See `stonecrop alias list`.
    #[error("alias {} not found in {path:?}", printable(.name))]
    NoAlias {
        /// The given name.
        name: String,
        /// Stonecrop's alias file, in which the alias was not found. The files of other programs are never changed.
        path: PathBuf,
    },
    /// No key has the given prefix. Check the name with `ls`.
    #[error("no objects found at {}", printable(.name))]
    Nothing {
        /// The given name.
        name: String,
    },
    /// The bucket does not have the requested configuration. Set one first.
    #[error("{}: {message}", printable(.place))]
    Unset {
        /// The bucket.
        place: String,
        /// The S3 error code for the missing configuration.
        code: &'static str,
        /// The message that belongs to the code.
        message: &'static str,
    },
    /// The bucket policy cannot be parsed. Edit it with another tool.
    #[error("the bucket policy of {} cannot be parsed", printable(.name))]
    Policy {
        /// The bucket or prefix whose policy cannot be parsed.
        name: String,
    },
    /// The alias name is invalid. Choose another.
    #[error(
        "invalid alias name {}: a name must start with a letter and contain only letters, digits, - and _",
        printable(.name)
    )]
    AliasName {
        /// The given name.
        name: String,
    },
    /// No credentials were found. Configure some, or send anonymous requests.
    #[error(
        "no credentials found for {endpoint}: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, select a profile in \
         ~/.aws/credentials with --profile, or create an alias. For anonymous access, pass --no-sign-request"
    )]
    NoCredentials {
        /// The endpoint for which no credentials were found.
        endpoint: String,
    },
    /// A configuration or export file is invalid. Correct it.
    #[error("{path:?} cannot be used: {reason}")]
    Settings {
        /// The file.
        path: PathBuf,
        /// The reason.
        reason: String,
    },
    /// A file operation failed. Check the file, its permissions and the free space.
    #[error("cannot {operation} {path:?}: {source}")]
    File {
        /// The failed operation.
        operation: &'static str,
        /// The file or folder on which the operation failed.
        path: PathBuf,
        /// The operating system's error.
        source: io::Error,
    },
    /// The key is not a safe local path. Copy the object separately, under another name.
    #[error("{} cannot be stored as a file in the target folder: {reason}", printable(.key))]
    Unnameable {
        /// The key.
        key: String,
        /// Why the key cannot be used as a path.
        reason: &'static str,
    },
    /// A MinIO volume cannot be read. The message has the remedy.
    #[error(transparent)]
    Volume(#[from] minio_volume::Error),
    /// MinIO has run on a volume during its import. Stop MinIO, and retry.
    #[error("MinIO has used the volume during the import: stop MinIO and repeat the command, or import from its URL")]
    VolumeInUse,
    /// A conversion cannot resume. Start it again with an empty store.
    #[error(transparent)]
    Stale(#[from] crate::StaleTarget),
    /// The source was modified during the copy. Retry.
    #[error("{} was modified during the copy", printable(.name))]
    Changed {
        /// The file or object that was modified during the copy.
        name: String,
    },
    /// The received data does not match its checksum. Retry. Repeated failures indicate a faulty disk, memory or
    /// network.
    #[error(
        "checksum mismatch for {}: the received data differs from the stored data. If the ETags of the service are \
         not MD5 digests, pass --opaque-etags",
        printable(.name)
    )]
    Damaged {
        /// The object.
        name: String,
    },
    /// The server refused a deletion. Check for an object lock or a policy.
    #[error("{} cannot be deleted: {}", printable(.name), printable(.message))]
    Undeleted {
        /// The object that the server refused to delete.
        name: String,
        /// The server's message.
        message: String,
    },
    /// The bucket already exists. Use it, or choose another name.
    #[error("{} already exists", printable(.name))]
    BucketExists {
        /// The bucket.
        name: String,
    },
    /// The target exists and differs. Pass `--overwrite` to replace it.
    #[error("{} already exists and differs: pass --overwrite to replace it", printable(.name))]
    Exists {
        /// The existing file or object at the target, which differs from the source.
        name: String,
    },
    /// The copy would overwrite a source or another copy. Copy the file separately, to another name.
    #[error("{} was not copied: {} {reason}", printable(.name), printable(.target))]
    Collision {
        /// The file or object that was not copied.
        name: String,
        /// Its target.
        target: String,
        /// Why the copy must not write its target.
        reason: &'static str,
    },
    /// The source and the target may overlap, and the overlap check was denied. Grant `s3:ListMultipartUploadParts` on
    /// the source, or copy and delete in two steps.
    #[error(
        "{} and {} may be in the same bucket, so nothing was changed: the overlap check requires \
         s3:ListMultipartUploadParts on the source",
        printable(.name),
        printable(.target)
    )]
    UnknownOverlap {
        /// The source.
        name: String,
        /// The target.
        target: String,
    },
    /// The source has no files, so nothing was deleted from the target. Correct the source's name, or mount its disk.
    #[error(
        "{} contains no files, so nothing was deleted from the target: check the name, or pass --allow-empty-source \
         to delete {}",
        printable(.name),
        count(*.files, "file")
    )]
    EmptySource {
        /// The source.
        name: String,
        /// The number of files that would be deleted from the target.
        files: u64,
    },
    /// The deletions exceed `--max-delete`. Review them with `--dry-run`.
    #[error("nothing was deleted: deleting {} would exceed --max-delete {limit}", count(*.files, "file"))]
    TooManyDeletions {
        /// The number of files that would be deleted from the target.
        files: u64,
        /// The limit.
        limit: u64,
    },
    /// Anonymous access remains after `public none`. Change the bucket policy or the ACL.
    #[error("{} is still public because of {reason}", printable(.name))]
    StillPublic {
        /// The bucket or prefix that is still public.
        name: String,
        /// The policy statement or ACL that still grants anonymous access.
        reason: String,
    },
    /// The service's listing is not sorted by key, so it cannot be compared. Copy without comparing.
    #[error(
        "{} is listed out of order: the service does not sort keys in UTF-8 byte order, so its listing cannot be \
         compared",
        printable(.name)
    )]
    Disorder {
        /// The first name that the service listed out of order.
        name: String,
    },
    /// An S3 request failed. The message gives the cause and, if known, the remedy.
    #[error("{}", explain(.place, .source))]
    Service {
        /// The service, bucket or object for which the request failed.
        place: String,
        /// Why it failed.
        source: s3_client::Error,
    },
    /// The server or the command refused the operation. The message gives the reason.
    #[error("{}: {}", printable(.place), printable(.message))]
    Refused {
        /// The bucket, object or other item for which the operation was refused.
        place: String,
        /// The reason.
        message: String,
    },
    /// The service does not support snapshots. Use a Stonecrop release that does.
    #[error("{}: this service does not support snapshots and forks", printable(.place))]
    NoSnapshots {
        /// The location for which snapshots were requested.
        place: String,
    },
    /// The snapshot does not exist. See `stonecrop snapshot list`.
    #[error("{} has no snapshot {}", printable(.bucket), printable(.wanted))]
    NoSnapshot {
        /// The bucket.
        bucket: String,
        /// A description of the snapshot that was not found, such as its name or time.
        wanted: String,
    },
    /// A merge has conflicts. Choose the winning side with `--conflicts`.
    #[error(
        "both sides have changed {}, so nothing was merged: choose the winning side with --conflicts",
        count(*.keys, "key")
    )]
    Conflicts {
        /// The number of keys that both sides of the merge have changed.
        keys: u64,
    },
    /// A restore or a merge skipped some keys, because of concurrent writes or for the reason in its warning.
    #[error("skipped {} because of concurrent writes, unless a warning gives another reason", count(*.keys, "key"))]
    Skipped {
        /// The number of keys that were skipped.
        keys: u64,
    },
    /// The user declined a confirmation prompt.
    #[error("nothing was changed")]
    Declined,
    /// The user declined the deletions of a synchronization, whose copies are complete.
    #[error("nothing was deleted")]
    DeletionsDeclined,
    /// Standard input or output is closed or broken.
    #[error("I/O error on standard input or output: {0}")]
    Pipe(io::Error),
}

/// The result of a client command.
pub(crate) type Result<T> = std::result::Result<T, Error>;

impl Error {
    /// Returns whether this is a usage error.
    pub(crate) fn is_usage(&self) -> bool {
        matches!(
            self,
            Self::Usage(_)
                | Self::NoPlace { .. }
                | Self::BucketName { .. }
                | Self::NoAliasOrBucket { .. }
                | Self::AliasName { .. }
                | Self::NoCredentials { .. }
        )
    }

    /// Returns whether the error affects only one file, so that the command can continue with the others.
    pub(crate) fn is_of_one_file(&self) -> bool {
        matches!(self, Self::File { .. } | Self::Unnameable { .. } | Self::Changed { .. } | Self::Damaged { .. })
    }

    /// Returns whether the server refused a request with one of these error codes.
    pub(crate) fn has_code(&self, codes: &[&str]) -> bool {
        matches!(self, Self::Service { source, .. } if source.has_code(codes))
    }

    /// Returns a function that wraps the I/O error of an `operation` on `path`.
    pub(crate) fn file(operation: &'static str, path: impl Into<PathBuf>) -> impl FnOnce(io::Error) -> Self {
        let path = path.into();
        move |source| Self::File { operation, path, source }
    }
}

/// Formats a failed request for users: its subject, the cause and a remedy.
fn explain(place: &str, error: &s3_client::Error) -> String {
    let place = printable(place);
    let Some(Refusal { code, message }) = error.refusal() else {
        let s3_client::Error::Connect { authority, source } = error else { return format!("{place}: {error}") };
        let advice = if error.is_untrusted() {
            ". If a private certificate authority signed the server's certificate, pass the CA certificate with \
             --ca-bundle"
        } else if source.kind() == io::ErrorKind::ConnectionRefused {
            ". Check that the server is running and that the address is correct (--endpoint or AWS_ENDPOINT_URL)"
        } else {
            ""
        };
        return format!("cannot connect to {authority}: {source}{advice}");
    };
    match code.as_str() {
        "NoSuchBucket" => format!("{place}: no such bucket"),
        "NoSuchKey" | "NotFound" | "NoSuchVersion" => format!("{place}: no such object"),
        "InvalidAccessKeyId" => format!("{place}: unknown access key: check that the key belongs to this server"),
        "SignatureDoesNotMatch" => format!("{place}: the secret key does not match the access key"),
        "RequestTimeTooSkewed" => {
            format!(
                "{place}: the clocks of this machine and the server differ by more than 15 minutes: synchronize them"
            )
        }
        "AccessDenied" | "Forbidden" => format!("{place}: access denied"),
        "InvalidBucketName" if message.starts_with(ErrorCode::InvalidBucketName.message().trim_end_matches('.')) => {
            format!("{place}: {BUCKET_NAME_RULE} (InvalidBucketName)")
        }
        "BucketAlreadyOwnedByYou" => format!("{place}: the bucket already exists"),
        "BucketNotEmpty" if !error.has_reason(Reason::HasSnapshots) => {
            format!("{place}: the bucket is not empty: pass --force to delete its contents")
        }
        _ => format!("{place}: {} ({})", printable(message.trim_end_matches('.')), printable(&code)),
    }
}
