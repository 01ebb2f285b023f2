//! Errors of site configuration, replication rules and replication rounds.

/// Prefix of the message of [`Error::Unreadable`]. It identifies that error when it is stored as text.
pub(crate) const UNREADABLE: &str = "unreadable versions remain";

/// The reason why a site or a rule is rejected, or a round fails.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The request is invalid and must be corrected.
    #[error("{0}")]
    Invalid(&'static str),
    /// No site has this name. The operator must add it first.
    #[error("site {name:?} does not exist: add it with `stonecrop site add`")]
    NoSite {
        /// The requested site name.
        name: String,
    },
    /// A bucket is replicated to the site. That replication must be stopped first.
    #[error("the bucket {bucket} is replicated to this site")]
    InUse {
        /// One of the buckets that use the site.
        bucket: String,
    },
    /// Replicating would destroy data at the target. The operator must decide which side is authoritative.
    #[error("{0}. Nothing is sent. To make the target a replica anyway, run `stonecrop replicate --overwrite`")]
    Occupied(&'static str),
    /// Verification failed after all changes were sent. No action is needed: the next round does a full comparison.
    #[error("the target differs after all changes were sent; the next round runs a full comparison")]
    Unverified,
    /// A bucket cannot take part in a pair. The message states the remedy.
    #[error("{bucket} {problem}")]
    Unpaired {
        /// The affected bucket.
        bucket: String,
        /// The problem and its remedy.
        problem: &'static str,
    },
    /// The target's receipts or binding do not match the acknowledged writes. No action is needed: the pass is
    /// repeated.
    #[error("the writes at the target do not match the writes that it acknowledged; the pass will be repeated")]
    Unsettled,
    /// Too many versions fail in both directions. The pair is blocked until the cause is removed.
    #[error("both directions are blocked by too many failed versions; the first is {key}: {reason}")]
    TooManyFailures {
        /// The key of the first failed version.
        key: String,
        /// The reason for the first failure.
        reason: String,
    },
    /// A pass has more failures than can be recorded. All other versions are replicated until the cause is removed.
    #[error("{count} versions have failed; the first is {key}: {reason}")]
    ManyFailures {
        /// The number of failed versions.
        count: usize,
        /// The key of the first failed version.
        key: String,
        /// The reason for the first failure.
        reason: String,
    },
    /// Both directions have many failures. All other versions are replicated until the causes are removed.
    #[error("to the site: {0}; from the site: {1}")]
    BothWays(Box<Error>, Box<Error>),
    /// Versions remain unreadable. The operator must remove the cause or restore them from a backup.
    #[error("{UNREADABLE} at {site}; the first is {key}: {reason}")]
    Unreadable {
        /// The side of the pair that cannot read them.
        site: String,
        /// The key of the first unreadable version.
        key: String,
        /// The reason why that version is unreadable, and why its repair failed.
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

/// Result of this crate.
pub type Result<T> = std::result::Result<T, Error>;

impl From<s3_client::Error> for Error {
    fn from(error: s3_client::Error) -> Self {
        Self::Peer(error.into())
    }
}
