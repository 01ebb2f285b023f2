//! Errors of site configuration, replication rules and replication rounds.

/// Prefix of the message of [`Error::Unreadable`]. It identifies that error when it is stored as text.
pub(crate) const UNREADABLE: &str = "unreadable versions remain";
/// Prefix of the message of [`Error::BaseLost`], for the same purpose.
pub(crate) const BASE_LOST: &str = "the pair has lost its merge base";

/// The reason why a site or a rule is rejected, or a round fails.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The request to configure replication is invalid and must be corrected.
    #[error("{0}")]
    Invalid(&'static str),
    /// No replication site has this name. The operator must add it first.
    #[error("site {name:?} does not exist: the root user must add it first (`stonecrop site create`)")]
    NoSite {
        /// The requested site name.
        name: String,
    },
    /// The site is in use, because a bucket is replicated to it. That replication must be stopped first.
    #[error("the bucket {bucket} is replicated to this site: run `stonecrop replicate delete {bucket} SITE` first")]
    InUse {
        /// One of the buckets that use the site.
        bucket: String,
    },
    /// Replicating would destroy data at the target. The operator must decide which side is authoritative.
    #[error("{0}. Nothing is sent. To replace the target, start again with the option to overwrite it (--overwrite)")]
    Occupied(&'static str),
    /// The replica failed verification after all changes were sent. No action is needed: the next round does a full
    /// comparison.
    #[error("the target differs after all changes were sent; the next round runs a full comparison")]
    Unverified,
    /// The replication was paused during a round. The round ends without storing an outcome.
    #[error("the replication was paused")]
    Paused,
    /// A bucket cannot take part in two-way replication. The message states the remedy.
    #[error("{bucket} {problem}")]
    Unpaired {
        /// The affected bucket.
        bucket: String,
        /// Why the bucket cannot take part in two-way replication, and the remedy.
        problem: &'static str,
    },
    /// Two-way replication cannot tell deleted versions from new ones. The operator must bring back the current disks
    /// of a site, or choose a side.
    #[error(
        "{BASE_LOST}, because a site is on old disks or the buckets have changed while they were not paired. Nothing \
         is replicated, so that no deleted object comes back. Start that site on its current disks, or repeat \
         `stonecrop replicate --two-way` with --recover-from local, remote or both"
    )]
    BaseLost,
    /// In two-way replication, the target's write receipts or fencing token do not match the acknowledged writes. No
    /// action is needed: the pass is repeated.
    #[error("the writes at the target do not match the writes that it acknowledged; the pass will be repeated")]
    Unsettled,
    /// Too many versions fail to replicate in both directions, and their merge bases cannot be recorded. Two-way
    /// replication is blocked until the cause is removed, or until an unfinished upgrade is finished.
    #[error("both directions are blocked by too many failed versions; the first is {key}: {reason}")]
    TooManyFailures {
        /// The key of the first version that failed to replicate.
        key: String,
        /// The reason why the first failed version was not replicated.
        reason: String,
    },
    /// A pass of two-way replication has more failed versions than can be recorded. All other versions are replicated
    /// until the cause is removed.
    #[error("{count} versions have failed; the first is {key}: {reason}")]
    ManyFailures {
        /// The number of versions that failed to replicate.
        count: usize,
        /// The key of the first version that failed to replicate.
        key: String,
        /// The reason why the first failed version was not replicated.
        reason: String,
    },
    /// Many versions fail in both directions of two-way replication. All other versions are replicated until the causes
    /// are removed.
    #[error("to the site: {0}; from the site: {1}")]
    BothWays(Box<Error>, Box<Error>),
    /// Versions of a replicated bucket remain unreadable. The operator must remove the cause or restore them from a
    /// backup.
    #[error("{UNREADABLE} at {site}; the first is {key}: {reason}")]
    Unreadable {
        /// The site that cannot read the versions.
        site: String,
        /// The key of the first unreadable version.
        key: String,
        /// The reason why the first unreadable version cannot be read, and why its repair failed.
        reason: String,
    },
    /// The replication client failed, usually in a request to the site.
    #[error(transparent)]
    Peer(#[from] replication_client::Error),
    /// The local object store failed.
    #[error(transparent)]
    Store(#[from] store::Error),
    /// The local identity directory failed.
    #[error(transparent)]
    Identity(#[from] identity::Error),
}

/// The result of a replication operation.
pub type Result<T> = std::result::Result<T, Error>;

impl From<s3_client::Error> for Error {
    fn from(error: s3_client::Error) -> Self {
        Self::Peer(error.into())
    }
}
