//! Finds the first merge base of a pair, by comparing one snapshot of each bucket (decision 0033).
//!
//! An empty base computes a union, which would bring back what only one of two copies has deleted. The pairing command
//! takes the snapshots, so that later changes do not count as differences. The first round decides, without a timeout.

use replication_wire::protocol::{Receive, SnapshotPin};
use replication_wire::settings::POLICY;
use replication_wire::{Record, SetDigest, Span};

use super::buckets::Buckets;
use super::{BySide, Side, holder};
use crate::error::Result;

/// The tag of both compared snapshots. It is fixed, so that a round finds those of the command.
pub(super) const TAG: u64 = 1;

/// The relation of two buckets that have no merge base.
pub(super) enum Relation {
    /// Neither bucket has had a version of the other, so their union revives nothing.
    Unrelated,
    /// The snapshots have the same versions, and these digests.
    Equal(BySide<SetDigest>),
    /// A version that only one bucket has may have been deleted in the other.
    Diverged,
}

/// Takes the snapshots of the pair with the id `source`, unless they exist. Returns their name.
pub(super) async fn pin(buckets: &Buckets<'_>, source: u128) -> Result<SnapshotPin> {
    let pin = SnapshotPin { holder: holder(source), tag: TAG };
    for side in Side::BOTH {
        buckets.pin(side, pin, buckets.connection.site.options.hold_seconds).await?;
    }
    Ok(pin)
}

/// Compares the snapshots `pin` of both buckets.
pub(super) async fn compare(buckets: &Buckets<'_>, pin: SnapshotPin) -> Result<Relation> {
    let all = Span { to: Some(pin.name()), ..Span::default() };
    let here = buckets.sites.store.records().has_received(buckets.here).await?;
    let has_received = BySide::new(here, buckets.there.has_received().await?);
    for side in Side::BOTH {
        if !has_received[side] && buckets.changes(side, all.clone()).await?.is_empty() {
            return Ok(Relation::Unrelated);
        }
    }
    let sse_c = buckets.sites.sse_c_with(&buckets.there).await?;
    let here = buckets.compute_digest_as(Side::Here, all.clone(), sse_c).await?;
    let there = buckets.compute_digest_as(Side::There, all.clone(), sse_c).await?;
    if here.readable() == there.readable() {
        return Ok(Relation::Equal(BySide::new(here, there)));
    }
    let are_copies = has_received[Side::Here] || has_received[Side::There] || share_version(buckets, pin, all).await?;
    Ok(if are_copies { Relation::Diverged } else { Relation::Unrelated })
}

/// Offers the local Deny statements to a partner whose snapshot `pin` is empty. Release 0.8 ignores them.
pub(super) async fn restrict(buckets: &Buckets<'_>, pin: SnapshotPin) -> Result<()> {
    let offer = buckets.sites.store.records().offer(buckets.here).await?;
    let all = Span { to: Some(pin.name()), ..Span::default() };
    if !offer.settings.configurations.contains_key(&POLICY) || !buckets.changes(Side::There, all).await?.is_empty() {
        return Ok(());
    }
    match buckets.there.order(&Receive::Restrict(offer)).await {
        Err(error) if !error.is_unknown_request() => Err(error.into()),
        _ => Ok(()),
    }
}

/// Returns whether the snapshots have a version in common. This reveals imports, forks and copies of release 0.8.
async fn share_version(buckets: &Buckets<'_>, pin: SnapshotPin, mut span: Span) -> Result<bool> {
    loop {
        let page = buckets.changes(Side::There, span.clone()).await?;
        let records = Vec::from_iter(page.changes.into_iter().filter_map(|change| change.after));
        let names = Vec::from_iter(records.iter().map(|record| record.name.clone()));
        let found = buckets.look_up(Side::Here, Some(pin), &names).await?;
        if records.iter().zip(found).any(|(one, other)| other.record.is_some_and(|other| is_same_write(one, &other))) {
            return Ok(true);
        }
        span.after = page.next;
        if span.after.is_none() {
            return Ok(false);
        }
    }
}

fn is_same_write(one: &Record, other: &Record) -> bool {
    one.modified == other.modified
        && one.object.as_ref().map(|it| &it.content) == other.object.as_ref().map(|it| &it.content)
}
