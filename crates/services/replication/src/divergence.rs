//! [`Divergence`]: the keys of which a target serves another current version than its source.
//!
//! A target may keep a version that the source has deleted. If that version is the newest of its key, it hides the
//! source's current object. Only a change of a key at the source can cause or end this, so a round compares the keys
//! that have changed and those that were listed before.

use futures_util::{FutureExt, StreamExt, TryStreamExt, stream};
use replication_client::Peer;
use replication_wire::protocol::{BATCH_COUNT_MAX, SnapshotPin};
use replication_wire::{Name, Page, Span};
use s3_client::ObjectName;
use serde::{Deserialize, Serialize};
use store::Store;

use crate::error::Result;
use crate::link::Link;
use crate::plain::BINDING_KEY;
use crate::source::Selection;
use crate::stored::Stored;

/// Maximum number of recorded keys whose current version differs between a replication source and its target.
const KEYS_MAX: usize = 100;
const HEADS_AT_ONCE: usize = 16;

/// The keys whose current version differs between source and target in a link's last verified state (its base). No
/// document is stored if the target has exactly the source's versions.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Divergence {
    /// The source's snapshot in the replication base at which the keys were compared. An older release moves the base
    /// without updating this record.
    pub(crate) base: SnapshotPin,
    pub(crate) keys: Vec<String>,
    /// Whether further diverging keys may have been left out of the list.
    pub(crate) has_more: bool,
}

impl Divergence {
    /// Returns the name of the divergence document for the link with this name.
    pub(crate) fn name(link: &str) -> String {
        link.replacen(Link::PREFIX, "sites/divergence/", 1)
    }

    pub(crate) async fn find(store: &Store, link: &str) -> Result<Option<Stored<Self>>> {
        Stored::find(store, &Self::name(link)).await
    }

    /// Returns whether the stored record `found` tells if any key diverges at the replication base `base`. If not, the
    /// next round does a full comparison.
    pub(crate) fn is_known(found: Option<&Self>, base: SnapshotPin, is_exact: bool) -> bool {
        found.map_or(is_exact, |found| found.base == base && !(found.keys.is_empty() && found.has_more))
    }

    /// Finds the diverging keys among those of `previous` and those that `source` has changed, in the snapshots of
    /// source and target. Returns `None` if the target cannot report its current versions.
    pub(crate) async fn compare(
        source: &Selection<'_>,
        target: &Peer,
        (here, there): (SnapshotPin, SnapshotPin),
        previous: Option<&Self>,
    ) -> Result<Option<Self>> {
        let records = source.store.records();
        let mut found = Self { base: here, keys: Vec::new(), has_more: previous.is_some_and(|it| it.has_more) };
        let mut keys = previous.map(|previous| previous.keys.clone()).unwrap_or_default();
        let mut span = Some(source.span.clone());
        loop {
            for batch in keys.chunks(BATCH_COUNT_MAX) {
                let Some(theirs) = current(target, there, batch).await? else { return Ok(None) };
                let ours = records.current(source.bucket, here, batch.to_vec()).await?;
                // A key that the source has deleted is not a divergence: the rules allow it to stay at the target.
                for (ours, theirs) in ours.into_iter().zip(theirs) {
                    let Some(ours) = ours.filter(|ours| theirs.as_ref() != Some(ours)) else { continue };
                    if found.keys.len() == KEYS_MAX {
                        return Ok(Some(Self { has_more: true, ..found }));
                    }
                    if !found.keys.contains(&ours.key) {
                        found.keys.push(ours.key);
                    }
                }
            }
            let Some(rest) = span else { return Ok(Some(found)) };
            let Page { changes, next } = records.changes(source.bucket, rest.clone()).await?;
            keys = changes.iter().filter_map(|change| Some(change.name()?.key.clone())).collect();
            keys.dedup();
            keys.retain(|key| source.rules.of_key(key).is_some());
            span = next.map(|next| Span { after: Some(next), ..rest });
        }
    }
}

/// Returns the name of each key's current object at a replica whose state equals `snapshot`. Falls back to HeadObject
/// for an older release. Returns `None` if the site's access key may not call HeadObject.
pub(crate) async fn current(
    target: &Peer,
    snapshot: SnapshotPin,
    keys: &[String],
) -> Result<Option<Vec<Option<Name>>>> {
    if let Some(names) = target.current(snapshot, keys).await? {
        return Ok(Some(names));
    }
    // Probe whether HeadObject is allowed. Any key shows that.
    match target.service.head(ObjectName { bucket: &target.bucket, key: BINDING_KEY, version: None }).await {
        Err(error) if is_refused(&error) && !error.is_not_found() => return Ok(None),
        Err(error) if !error.is_not_found() => return Err(error.into()),
        _ => {}
    }
    let heads: Vec<_> = keys.iter().map(|key| head(target, key).boxed()).collect();
    Ok(Some(stream::iter(heads).buffered(HEADS_AT_ONCE).try_collect().await?))
}

/// Returns the name of the version that the target serves under `key`, if any.
async fn head(target: &Peer, key: &str) -> Result<Option<Name>> {
    let found = match target.service.head(ObjectName { bucket: &target.bucket, key, version: None }).await {
        Err(error) if is_refused(&error) => return Ok(None),
        found => found?,
    };
    let id = found.headers.get("x-amz-version-id").and_then(|id| {
        let (time, site) = id.to_str().ok()?.split_at_checked(16)?;
        u64::from_str_radix(time, 16).ok().zip(u16::from_str_radix(site, 16).ok())
    });
    Ok(Some(Name { key: key.to_owned(), id }))
}

fn is_refused(error: &s3_client::Error) -> bool {
    matches!(error, s3_client::Error::Refused { status, .. } if status.is_client_error())
}
