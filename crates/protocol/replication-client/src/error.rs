//! Errors of operations on a bucket in a remote cluster (a peer): fatal errors, and failures of individual versions.

use replication_wire::message::Malformed;
use s3_wire::Reason;
use serde::{Deserialize, Serialize};

/// Maximum number of characters kept from a remote server's error message.
pub const REASON_LENGTH_MAX: usize = 400;
/// Maximum number of failed versions that are listed with their key.
const NAMED_MAX: usize = 10;

/// An error that aborts an operation on a bucket in a remote cluster (a peer).
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The remote cluster rejected a request, or the connection failed.
    #[error("{}", explain(.0))]
    Request(#[from] s3_client::Error),
    /// The response is not a valid replication message. The address may be wrong.
    #[error("the response is not from a Stonecrop server that supports replication and backup")]
    InvalidResponse(#[from] Malformed),
    /// The target bucket no longer has the expected binding (fencing token): it was promoted, or another source has
    /// claimed it.
    #[error("the bucket was promoted, or now has another source")]
    Unbound,
    /// Reading from the source of the replication or restore failed.
    #[error(transparent)]
    Source(Box<dyn std::error::Error + Send + Sync>),
}

/// Result of this crate.
pub type Result<T> = std::result::Result<T, Error>;

/// The object versions that could not be copied.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Failures {
    /// The total number of object versions that failed.
    pub count: u64,
    /// The object key and the reason of the first few failures.
    pub named: Vec<(String, String)>,
}

impl Error {
    /// Wraps an error of a [`Source`](crate::Source).
    pub fn of_source(error: impl std::error::Error + Send + Sync + 'static) -> Self {
        Self::Source(Box::new(error))
    }

    /// Returns whether the remote cluster rejected the request with this S3 error code.
    pub fn has_code(&self, code: &str) -> bool {
        matches!(self, Self::Request(error) if error.has_code(&[code]))
    }

    /// Returns whether the remote cluster runs an older release that does not support the request.
    pub fn is_unknown_request(&self) -> bool {
        matches!(self, Self::Request(error) if error.has_reason(Reason::UnknownMessage))
    }
}

impl Failures {
    /// Records that a version of `key` failed. Only the first few failures are listed with their key and reason.
    pub fn add(&mut self, key: &str, reason: &str) {
        self.count += 1;
        if self.named.len() < NAMED_MAX {
            self.named.push((key.to_owned(), reason.chars().take(REASON_LENGTH_MAX).collect()));
        }
    }

    /// Adds the failures of `other`.
    pub fn merge(&mut self, other: Self) {
        self.count += other.count;
        self.named.extend(other.named);
        self.named.truncate(NAMED_MAX);
    }
}

fn explain(error: &s3_client::Error) -> String {
    let reason = match error.refusal() {
        Some(refusal) if refusal.code == "MethodNotAllowed" => {
            format!(
                "{} Check that the bucket is on a Stonecrop server that supports replication and backup.",
                refusal.message
            )
        }
        Some(refusal) if refusal.code == "NotFound" => {
            format!("{}. Check that this is the site's S3 address, and not its console", refusal.message)
        }
        Some(refusal) => format!("{} ({})", refusal.message, refusal.code),
        None => {
            let causes = std::iter::successors(std::error::Error::source(error), |cause| cause.source());
            causes.last().map_or_else(|| error.to_string(), |cause| format!("{error}: {cause}"))
        }
    };
    reason.chars().take(REASON_LENGTH_MAX).collect()
}
