//! Tests a remote bucket before a class may use it as a tier.

use bytes::Bytes;
use md5::{Digest, Md5};
use meta::query;
use meta::record::TierPool;

use super::connection::Connection;
use super::objects::ObjectName;
use super::request::TierRequest;
use crate::error::{Error, Result};
use crate::store::Store;

/// The body of the test object.
const BODY: &[u8] = b"Stonecrop has tested this bucket. This object can be deleted.\n";

/// Tries every kind of request on the tier, and returns the settings of a pool for it.
///
/// The test object is named like that of a layout, so a sweep deletes it if this function cannot.
///
/// # Errors
///
/// `ClassRefused` if the request is invalid, if a request to the tier fails, or if the tier is this store.
pub(crate) async fn prepare(store: &Store, request: &TierRequest) -> Result<TierPool> {
    let settings = request.seal(store.keys().tier_key()?)?;
    let connection = store.bodies().tiers.connect(request).await.map_err(refusal)?;
    let write = store.bodies().begin_write();
    let name = ObjectName { layout: write.write_id(), intent_epoch: write.intent_epoch(), number: 0 };
    connection.put(name, Bytes::from_static(BODY), Md5::digest(BODY).into()).await.map_err(refusal)?;
    let tested = test(store, &connection, name).await;
    let deleted = connection.delete(name).await;
    tested.and(deleted).map_err(refusal)?;
    Ok(settings)
}

/// Tests the tier, which has just stored the object `name`.
async fn test(store: &Store, connection: &Connection, name: ObjectName) -> Result<()> {
    let refuse = |problem: &str| Err(Error::ClassRefused { reason: format!("{} {problem}", connection.address) });
    if is_stored_locally(store, connection, name).await? {
        return refuse("is a bucket of this store, which cannot be its own tier");
    }
    if connection.get(name, 10..20).await? != BODY[10..20] {
        return refuse("cannot be a tier: a GET of a range returned other bytes");
    }
    let page = connection.list_from(name.layout).next().await?.unwrap_or_default();
    if !page.iter().any(|listed| listed.name == Some(name) && listed.size == BODY.len() as u64) {
        return refuse("cannot be a tier: LIST does not show an object that was just stored");
    }
    if connection.put(name, Bytes::from_static(BODY), Md5::digest(b"").into()).await.is_ok() {
        return refuse("cannot be a tier: it accepted an object with a wrong Content-MD5");
    }
    Ok(())
}

/// Returns whether this store holds the object. That identifies the store under any host name and behind any proxy.
async fn is_stored_locally(store: &Store, connection: &Connection, name: ObjectName) -> Result<bool> {
    let (bucket, key) = (connection.address.bucket.clone(), connection.key(name));
    let is_stored = store.metadata().query(move |view| match query::bucket(view, &bucket)? {
        Some(bucket) => Ok(query::object_without_body(view, bucket.id, &key)?.is_some()),
        None => Ok(false),
    });
    is_stored.await
}

fn refusal(error: Error) -> Error {
    match error {
        Error::TierUnavailable { reason } | Error::LostAtTier { reason } | Error::Unavailable { reason } => {
            Error::ClassRefused { reason: format!("the test of the tier failed: {reason}") }
        }
        error => error,
    }
}
