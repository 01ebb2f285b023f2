//! The ACLs of other accounts' objects in a pair (decision 0030).
//!
//! They are not merged. The ACL of a copy follows that of its original, so it needs no merge base.

use std::collections::BTreeMap;

use replication_wire::protocol::{FencingToken, SnapshotPin};
use replication_wire::{Record, SseC};

use super::buckets::Buckets;
use super::pass::swap;
use super::{BySide, Pair, Side, Undelivered};
use crate::error::Result;
use crate::owners::{Owners, owner_there};

/// Returns for each side whether it can have objects of other accounts, and their copies can follow their ACLs.
pub(super) async fn are_followed(buckets: &Buckets<'_>, sse_c: SseC) -> Result<BySide<bool>> {
    if sse_c == SseC::Omitted {
        return Ok(BySide::default());
    }
    let here = Owners::here(&buckets.sites.store, buckets.here).await?;
    Ok(BySide::new(here.has_others(), Owners::there(&buckets.there).await?.has_others()))
}

/// Returns whether the next pass would treat SSE-C versions and ACLs as the last one of `pair` has.
pub(super) async fn are_current(buckets: &Buckets<'_>, pair: &Pair) -> Result<bool> {
    match pair.sse_c {
        SseC::Omitted => Ok(buckets.sites.sse_c_with(&buckets.there).await? == SseC::Omitted),
        SseC::Copied => Ok(are_followed(buckets, SseC::Copied).await? == pair.follows_acls),
    }
}

/// Returns the rules for the copies of the objects of `source`.
pub(super) async fn owners(buckets: &Buckets<'_>, source: Side) -> Result<Owners> {
    let owners = match source {
        Side::Here => Owners::here(&buckets.sites.store, buckets.here).await?,
        Side::There => Owners::there(&buckets.there).await?,
    };
    match source {
        _ if buckets.sse_c == SseC::Omitted => Ok(owners),
        Side::Here => owners.sharing_with(owner_there(&buckets.there)).await,
        Side::There => owners.sharing_with(async { Ok(buckets.here.owner.clone()) }).await,
    }
}

/// Returns the new ACL for `had`, if that is an outdated copy of `source`.
pub(super) fn revised(owners: &Owners, source: &Record, had: &Record) -> Option<String> {
    let stored = source.local.acl.as_deref().filter(|_| had.has_same_body(source))?;
    owners.revised_acl(stored, had.local.acl.as_deref())
}

/// Updates the ACLs of the copies of `records`, which equal their merge bases and are in `snapshot` of `source`.
/// Returns the number of versions written, and those that have failed.
pub(super) async fn follow(
    buckets: &Buckets<'_>,
    (source, snapshot): (Side, SnapshotPin),
    binding: FencingToken,
    mut records: Vec<Record>,
) -> Result<(usize, Vec<Undelivered>)> {
    // Below level 9, a version in a pair keeps its ACL.
    if records.is_empty() || buckets.sse_c == SseC::Omitted {
        return Ok((0, Vec::new()));
    }
    let owners = owners(buckets, source).await?;
    records.retain(|record| record.local.acl.as_deref().is_some_and(|stored| owners.acl(stored).is_some()));
    let names = Vec::from_iter(records.iter().map(|record| record.name.clone()));
    let (mut writes, mut sent) = (Vec::new(), BTreeMap::new());
    for (record, found) in records.into_iter().zip(buckets.look_up(source.other(), None, &names).await?) {
        if let Some(had) = found.record
            && let Some(acl) = revised(&owners, &record, &had)
        {
            writes.push(swap(record.name.clone(), Some(&had), Some(had.clone()), Some(acl)));
            sent.insert(record.name.clone(), record);
        }
    }
    let failed = buckets.send(source, snapshot, binding, writes).await?.into_iter();
    let failed = Vec::from_iter(failed.map(|(name, reason)| Undelivered { base: sent.remove(&name), name, reason }));
    Ok((sent.len(), failed))
}
