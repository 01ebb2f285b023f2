//! The errors of applying a provisioning plan.

use crate::faults::Faults;

/// The result of applying a provisioning plan.
pub type Result<T> = std::result::Result<T, Error>;

/// Why a provisioning plan could not be applied. The next server start or run continues the work.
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
    /// The name of the plan is not acceptable.
    #[error("the name of a plan must have 1 to 128 bytes, and no control characters")]
    InvalidName,
    /// The file must be corrected, although a server can start with it.
    #[error(transparent)]
    Ambiguous(Faults),
    /// The file is probably empty by mistake, or belongs to another plan.
    #[error(
        "the file has no entry in common with the plan `{name}`, which lists `{entry}`: pass --name for a separate \
         plan, or --replace if the file replaces that plan"
    )]
    Unrelated {
        /// The name of the plan.
        name: String,
        /// One of its recorded entries.
        entry: String,
    },
}
