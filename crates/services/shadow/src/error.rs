//! The errors that prevent a bucket from starting to shadow a migration source.

/// Why a bucket cannot start to shadow a migration source.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The bucket name is invalid. Choose another.
    #[error("invalid bucket name {name:?}")]
    BucketName {
        /// The given name.
        name: String,
    },
    /// The bucket already shadows a different source bucket. End that shadow first.
    #[error("the bucket already shadows a different source bucket, {bucket:?}")]
    OtherSource {
        /// The name of the source bucket that is already shadowed.
        bucket: String,
    },
    /// This store refused the operation, or the migration source failed.
    #[error(transparent)]
    Store(#[from] store::Error),
    /// The secret key for the migration source could not be encrypted. Retry.
    #[error(transparent)]
    Identity(#[from] identity::Error),
}

/// Result of this crate.
pub type Result<T> = std::result::Result<T, Error>;

/// Converts the error of a request to the migration source into a store error.
pub(crate) fn failure(error: s3_client::Error) -> store::Error {
    store::Error::MigrationSource(error.summary())
}
