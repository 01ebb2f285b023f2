//! Why a shadow cannot begin.

/// Why a shadow cannot begin.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// Choose another name.
    #[error("no bucket can be called {name:?}")]
    BucketName {
        /// What was given.
        name: String,
    },
    /// End that shadow first.
    #[error("the bucket shadows another one already, {bucket:?}")]
    OtherSource {
        /// The name of that bucket in its store.
        bucket: String,
    },
    /// This store refuses, or the old one fails.
    #[error(transparent)]
    Store(#[from] store::Error),
    /// Try again: the secret cannot be sealed.
    #[error(transparent)]
    Identity(#[from] identity::Error),
}

/// Result of this crate.
pub type Result<T> = std::result::Result<T, Error>;

/// What the store is told of a request that has failed.
pub(crate) fn failure(error: s3_client::Error) -> store::Error {
    /// Characters that are kept of what another server says.
    const LENGTH_MAX: usize = 300;
    let reason = match (error.refusal(), &error) {
        (Some(refusal), _) => format!("{} ({})", refusal.message, refusal.code),
        (None, s3_client::Error::Connect { source, .. }) => format!("{error}: {source}"),
        (None, _) => error.to_string(),
    };
    store::Error::OldStore(reason.chars().take(LENGTH_MAX).collect())
}
