//! The errors of applying a provisioning plan.

/// The result of applying a provisioning plan.
pub type Result<T> = std::result::Result<T, Error>;

/// Why a provisioning plan could not be applied. In every case, the next server start continues the work.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// Identities cannot be read or changed.
    #[error("cannot provision the identities of the plan")]
    Identities(#[from] identity::Error),
    /// Buckets cannot be read or changed.
    #[error("cannot provision the buckets of the plan")]
    Buckets(#[from] store::Error),
    /// Rate limits cannot be read or changed.
    #[error("cannot provision the rate limits of the plan")]
    Limits(#[from] admission::stored::Error),
    /// A provisioning record cannot be read or written.
    #[error("cannot read or write the provisioning records")]
    Notes(#[from] meta::Error),
    /// The retry limit was reached because other nodes kept changing the same entry of the provisioning plan.
    #[error("other nodes are applying provisioning plans concurrently")]
    Contended,
}
