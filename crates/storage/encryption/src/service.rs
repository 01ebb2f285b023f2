//! The interface to a key management service (KMS).

use std::pin::Pin;

use crate::data_key::DataKey;
use crate::error::Result;
use crate::key_name::KeyName;

/// The boxed future that the methods of [`KeyService`] return, so that the trait can be used as `dyn`.
pub type KeyFuture<'a, T> = Pin<Box<dyn Future<Output = Result<T>> + Send + 'a>>;

/// A service that holds named keys, never exports them, and wraps other keys under them.
pub trait KeyService: Send + Sync + 'static {
    /// Wraps `key` under the key `name`. Unwrapping requires the same `context`.
    ///
    /// Fails with [`NoSuchKey`](crate::Error::NoSuchKey), [`KeyRefused`](crate::Error::KeyRefused) or
    /// [`ServiceUnavailable`](crate::Error::ServiceUnavailable).
    fn wrap<'a>(&'a self, name: &'a KeyName, key: &'a DataKey, context: &'a [u8]) -> KeyFuture<'a, Vec<u8>>;

    /// Unwraps the output of [`KeyService::wrap`].
    ///
    /// Fails with the same errors as `wrap`, or with [`Damaged`](crate::Error::Damaged).
    fn unwrap<'a>(&'a self, name: &'a KeyName, wrapped: &'a [u8], context: &'a [u8]) -> KeyFuture<'a, DataKey>;

    /// Returns whether calls to this key service are expensive enough for their results to be cached.
    fn is_remote(&self) -> bool;
}
