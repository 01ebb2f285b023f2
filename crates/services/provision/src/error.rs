//! Why a plan could not be carried out.

/// What this crate's operations return.
pub type Result<T> = std::result::Result<T, Error>;

/// Why a plan could not be carried out. Whatever it is, the next start goes on with it.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// Identities cannot be read or changed.
    #[error("cannot make the identities of the plan")]
    Identities(#[from] identity::Error),
    /// Buckets cannot be read or changed.
    #[error("cannot make the buckets of the plan")]
    Buckets(#[from] store::Error),
    /// What was given before cannot be read or noted.
    #[error("cannot note what was made")]
    Notes(#[from] meta::Error),
    /// Other nodes are at it all the time.
    #[error("other nodes carry out plans at the same time")]
    Contended,
}
