//! Tests a remote bucket before a class may use it as a tier.

use bytes::Bytes;
use md5::{Digest, Md5};
use meta::record::{StorageClass, TierPool};
use meta::{level, query};

use super::address::{FormerUrls, KnownTiers, known_tiers};
use super::bucket::{TierDeletion, TierRules};
use super::connection::Connection;
use super::objects::ObjectName;
use super::request::TierRequest;
use crate::error::{Error, Result};
use crate::gate::Gate;
use crate::store::Store;

/// The body of the test object.
const BODY: &[u8] = b"Stonecrop has tested this bucket. This object can be deleted.\n";

/// A tier that has passed its test.
pub(crate) struct Prepared {
    /// The settings of a pool for it.
    pub(crate) settings: TierPool,
    /// The URLs under which pools still know this tier.
    pub(crate) former_urls: FormerUrls,
    /// The findings that the operator should know, as sentences.
    pub(crate) notes: Vec<String>,
}

/// Tries every kind of request on the tier that is requested for `class`, and examines its bucket.
///
/// The test object is named like that of a layout, so a sweep deletes it if this function cannot.
///
/// # Errors
///
/// `ClassRefused` if the request is invalid, if a request to the tier fails, if the tier is this store, or if the
/// lifecycle rules of a new tier endanger its data. `UpgradeUnfinished` for a new address below its feature level.
pub(crate) async fn prepare(store: &Store, class: StorageClass, request: &TierRequest) -> Result<Prepared> {
    let settings = request.seal(store.keys().tier_key()?)?;
    let connection = store.bodies().tiers.connect(request).await.map_err(refusal)?;
    let write = store.bodies().begin_write();
    let name = ObjectName { layout: write.write_id(), intent_epoch: write.intent_epoch(), number: 0 };
    connection.put(name, Bytes::from_static(BODY), Md5::digest(BODY).into()).await.map_err(refusal)?;
    let examined = examine(store, class, &connection, name).await;
    let deleted = connection.delete(&Gate::permit_for_uncommitted(), name).await;
    let (rules, KnownTiers { former: former_urls, others }) = examined.map_err(refusal)?;
    let deletion = deleted.map_err(refusal)?;
    if !former_urls.is_empty() {
        store.require_level(level::TIER_ADDRESSES)?;
    }
    let classes = store.metadata().query(|view| query::classes(view)).await?;
    let is_used = classes.pools.keys().any(|pool| classes.tier(*pool).is_some_and(|tier| tier.url == settings.url));
    let is_new = !is_used && former_urls.is_empty();
    let mut notes: Vec<String> =
        former_urls.keys().map(|url| format!("This is the new address of {url}, whose data is not copied.")).collect();
    for (url, failure) in &former_urls {
        let Some(failure) = failure else { continue };
        notes.push(format!(
            "Warning: the former address fails ({failure}). Objects that the new one lacks count as lost until you \
             copy them there. {}",
            copy_advice(url, &settings.url)
        ));
    }
    notes.extend(others.iter().map(|url| {
        format!(
            "This bucket already has objects of the tier {url}, but only that tier is read. If `stonecrop admin heal \
             lost` lists objects, copy them there. {}",
            copy_advice(&settings.url, url)
        )
    }));
    match (rules.danger(&settings.url), &rules) {
        (Some(reason), _) if is_new => return Err(Error::ClassRefused { reason }),
        // A tier in use is not refused, because its data may be unreadable without the new credentials or address.
        (Some(danger), _) => notes.push(format!("Warning: {danger}.")),
        (None, TierRules::Unknown { reason }) => notes.push(format!(
            "Warning: the bucket's lifecycle rules cannot be read: {reason}. No rule may expire or archive its objects."
        )),
        (None, _) => {}
    }
    if let TierDeletion::Retained { reason } = deletion {
        notes.push(format!(
            "Warning: the bucket is versioned, and deleted data keeps its space there: {reason}. If the bucket has a \
             default retention, remove it. Otherwise allow the key to list and delete versions. A rule that expires \
             noncurrent versions also frees the space, after any retention, but this warning remains."
        ));
    }
    if is_new {
        notes.push("The provider stores and bills the data in its default storage class.".to_owned());
    }
    Ok(Prepared { settings, former_urls, notes })
}

/// Names the commands that copy the objects of one tier URL to another, as sentences.
fn copy_advice(source: &str, target: &str) -> String {
    let ((source_endpoint, source_path), (target_endpoint, target_path)) = (split_url(source), split_url(target));
    format!(
        "Run `stonecrop alias create tier-source {source_endpoint}`, `stonecrop alias create tier-target \
         {target_endpoint}` and `stonecrop sync tier-source{source_path} tier-target{target_path}`."
    )
}

/// Splits a tier's URL into its endpoint and its path, which starts with a slash.
fn split_url(url: &str) -> (&str, &str) {
    url.split_at(url.match_indices('/').nth(2).map_or(url.len(), |(position, _)| position))
}

/// Returns the rules and the known tiers of a bucket that has just stored the object `name`, if it passes the test.
async fn examine(
    store: &Store,
    class: StorageClass,
    connection: &Connection,
    name: ObjectName,
) -> Result<(TierRules, KnownTiers)> {
    test(store, connection, name).await?;
    let rules = connection.rules(Some(name)).await;
    let rules = rules.unwrap_or_else(|error| TierRules::Unknown { reason: error.to_string() });
    Ok((rules, known_tiers(store.bodies(), class, connection, (name, BODY.len() as u64)).await?))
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
    if !connection.lists(name, BODY.len() as u64).await? {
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
