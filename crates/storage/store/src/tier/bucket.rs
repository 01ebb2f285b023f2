//! [`TierBucket`]: the operations that a tier must support.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;

use super::request::{TierAddress, TierRequest};

/// The result of a request to a tier.
pub type TierFuture<'a, T> = BoxFuture<'a, Result<T, TierError>>;

/// The reason why a request to a tier failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TierError {
    /// The tier works, but the object does not exist or ends before the requested range does.
    #[error("the object is missing or truncated")]
    Missing,
    /// The tier is unreachable or has refused the request. A write may have taken effect.
    #[error("{reason}")]
    Failed {
        /// The cause, without any secret.
        reason: String,
    },
}

/// An entry in the listing of a tier.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TierObject {
    /// The full key within the bucket.
    pub key: String,
    /// Size in bytes.
    pub size: u64,
}

/// A remote bucket with strong read-after-write consistency. Each request can be repeated, and can be cancelled.
pub trait TierBucket: Send + Sync {
    /// Stores an object durably. Fails unless the bytes that the tier has received have the digest `md5`.
    fn put<'a>(&'a self, key: &'a str, body: Bytes, md5: [u8; 16]) -> TierFuture<'a, ()>;

    /// Reads exactly the bytes `range` of an object. The range is not empty.
    fn get<'a>(&'a self, key: &'a str, range: Range<u64>) -> TierFuture<'a, Bytes>;

    /// Returns the next page of objects whose keys start with `prefix` and follow `after`, in ascending order. Only the
    /// end of the listing yields an empty page.
    fn list<'a>(&'a self, prefix: &'a str, after: &'a str) -> TierFuture<'a, Vec<TierObject>>;

    /// Deletes an object. Succeeds also if the object does not exist.
    fn delete<'a>(&'a self, key: &'a str) -> TierFuture<'a, ()>;
}

/// Opens remote buckets.
pub trait TierConnector: Send + Sync {
    /// Returns a client for the bucket at `address`, with the region and the credentials of `request`.
    fn connect<'a>(&'a self, address: &'a TierAddress, request: &'a TierRequest)
    -> TierFuture<'a, Arc<dyn TierBucket>>;
}
