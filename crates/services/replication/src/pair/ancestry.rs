//! Recognizes buckets that are copies of each other, before they become a pair without a merge base.
//!
//! The first passes of a pair compute a union, which would bring back what only one copy has deleted.

use replication_wire::{Record, Span};

use super::Side;
use super::buckets::Buckets;
use crate::error::Result;

/// Returns whether both buckets have belonged to the same pair, or have a version in common.
pub(super) async fn are_copies(buckets: &Buckets<'_>) -> Result<bool> {
    let here = buckets.sites.store.records().former_pairs(buckets.here).await?;
    if !here.is_empty() && buckets.there.former_pairs().await?.iter().any(|source| here.contains(source)) {
        return Ok(true);
    }
    // A promoted replica, a restored backup and a pair that release 0.8 has ended leave no such record. The first page
    // of each side is a sample whose cost does not grow with the bucket.
    for side in Side::BOTH {
        let page = buckets.changes(side, Span::default()).await?;
        let records = Vec::from_iter(page.changes.into_iter().filter_map(|change| change.after));
        let names = Vec::from_iter(records.iter().map(|record| record.name.clone()));
        let found = buckets.look_up(side.other(), None, &names).await?;
        if records.iter().zip(found).any(|(one, other)| other.record.is_some_and(|other| is_same_write(one, &other))) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Returns whether both buckets have the same versions, so that their union revives none.
pub(super) async fn are_equal(buckets: &Buckets<'_>) -> Result<bool> {
    let sse_c = buckets.sites.sse_c_with(&buckets.there).await?;
    let here = buckets.compute_digest_as(Side::Here, Span::default(), sse_c).await?;
    Ok(here.readable() == buckets.compute_digest_as(Side::There, Span::default(), sse_c).await?.readable())
}

fn is_same_write(one: &Record, other: &Record) -> bool {
    one.modified == other.modified
        && one.object.as_ref().map(|it| &it.content) == other.object.as_ref().map(|it| &it.content)
}
