//! Why work with a peer has failed, as a whole or for single versions.

use replication_wire::message::Malformed;
use serde::{Deserialize, Serialize};

/// Characters that are kept of what another server says.
pub const REASON_LENGTH_MAX: usize = 400;
/// Failures that are named.
const NAMED_MAX: usize = 10;

/// Why work with a peer cannot go on.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// Do what the peer says, or check the link.
    #[error("{}", explain(.0))]
    Request(#[from] s3_client::Error),
    /// Check the address.
    #[error("the answer is not that of a Stonecrop with sites and backup")]
    Answer(#[from] Malformed),
    /// Find out who has done so.
    #[error("the bucket was promoted, or has another source now")]
    Unbound,
    /// Repair the source.
    #[error(transparent)]
    Source(Box<dyn std::error::Error + Send + Sync>),
}

/// Result of this crate.
pub type Result<T> = std::result::Result<T, Error>;

/// Versions that were not copied.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Failures {
    /// How many.
    pub count: u64,
    /// Key and reason of the first ones.
    pub named: Vec<(String, String)>,
}

impl Error {
    /// An error of a [`Source`](crate::Source).
    pub fn of_source(error: impl std::error::Error + Send + Sync + 'static) -> Self {
        Self::Source(Box::new(error))
    }

    /// Whether the peer has refused with this code of S3.
    pub fn has_code(&self, code: &str) -> bool {
        matches!(self, Self::Request(error) if error.has_code(&[code]))
    }

    /// Whether the peer is of an older release that does not know the request.
    pub fn is_unknown_request(&self) -> bool {
        let Self::Request(error) = self else { return false };
        error.refusal().is_some_and(|it| it.code == "InvalidRequest" && it.message == Malformed.to_string())
    }
}

impl Failures {
    /// Counts one more.
    pub fn add(&mut self, key: &str, reason: &str) {
        self.count += 1;
        if self.named.len() < NAMED_MAX {
            self.named.push((key.to_owned(), reason.chars().take(REASON_LENGTH_MAX).collect()));
        }
    }

    /// Counts those of `other` too.
    pub fn merge(&mut self, other: Self) {
        self.count += other.count;
        self.named.extend(other.named);
        self.named.truncate(NAMED_MAX);
    }
}

fn explain(error: &s3_client::Error) -> String {
    let reason = match error.refusal() {
        Some(refusal) if refusal.code == "MethodNotAllowed" => {
            format!("{} Is it a bucket of a Stonecrop that has sites and backup?", refusal.message)
        }
        Some(refusal) => format!("{} ({})", refusal.message, refusal.code),
        None => {
            let causes = std::iter::successors(std::error::Error::source(error), |cause| cause.source());
            causes.last().map_or_else(|| error.to_string(), |cause| format!("{error}: {cause}"))
        }
    };
    reason.chars().take(REASON_LENGTH_MAX).collect()
}
