//! Why a site or a rule is refused, or a round fails.

/// The beginning of the message of [`Error::Unreadable`], by which a stored error is recognized.
pub(crate) const UNREADABLE: &str = "unreadable versions remain";

/// Why a site or a rule is refused, or a round fails.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// Correct the request.
    #[error("{0}")]
    Invalid(&'static str),
    /// Add it.
    #[error("there is no site {name:?}: `stonecrop site add` makes one")]
    NoSite {
        /// What was given.
        name: String,
    },
    /// Stop that replication first.
    #[error("the bucket {bucket} is replicated to this site")]
    InUse {
        /// One of the buckets.
        bucket: String,
    },
    /// Decide which side is right.
    #[error(
        "{0}, so nothing is sent. `stonecrop replicate --overwrite` makes it a replica of this bucket all the same"
    )]
    Occupied(&'static str),
    /// Nothing: the next round compares all.
    #[error("the target differs after all was sent, and is compared from the beginning")]
    Unproven,
    /// Do what it says.
    #[error("{bucket} {problem}")]
    Unpaired {
        /// A bucket of the pair.
        bucket: String,
        /// Why it cannot be one.
        problem: &'static str,
    },
    /// Nothing: the pass is repeated.
    #[error("the target has other writes than it has confirmed, and is looked at again")]
    Unsettled,
    /// Remove the cause.
    #[error("so many versions fail on both sides that both directions wait, the first being {key}: {reason}")]
    TooManyFailures {
        /// Of the first one.
        key: String,
        /// Why it has failed.
        reason: String,
    },
    /// Remove the cause. All other versions of a pair are replicated meanwhile.
    #[error("{count} versions fail, the first being {key}: {reason}")]
    ManyFailures {
        /// How many.
        count: usize,
        /// Of the first one.
        key: String,
        /// Why it has failed.
        reason: String,
    },
    /// Remove both causes. All other versions of a pair are replicated meanwhile.
    #[error("to the site, {0}; from the site, {1}")]
    BothWays(Box<Error>, Box<Error>),
    /// Remove the cause, or restore the versions from a backup.
    #[error("{UNREADABLE} at {site}, the first being {key}: {reason}")]
    Unreadable {
        /// The side of the pair.
        site: String,
        /// Of the first one.
        key: String,
        /// Why it cannot be read, and why the repair has failed.
        reason: String,
    },
    /// Check the site.
    #[error(transparent)]
    Peer(#[from] replication_client::Error),
    /// Check this cluster.
    #[error(transparent)]
    Store(#[from] store::Error),
    /// Check this cluster.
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
