//! Finds the first merge base of a pair, by comparing one snapshot of each bucket (decision 0033).
//!
//! An empty base computes a union, which would bring back what only one of two copies has deleted. The pairing command
//! takes the snapshots, so that later changes do not count as differences. The first round decides, without a timeout.

use std::collections::BTreeSet;

use bucket_config::{Abac, Document};
use replication_wire::protocol::{Receive, SnapshotPin, Versioning};
use replication_wire::settings::{ORIGINS, Offer, POLICY};
use replication_wire::{Change, Page, Record, SetDigest, Span};
use store::bucket::Bucket;
use store::snapshot::{Origins, denials};

use super::buckets::Buckets;
use super::{BySide, Side, holder};
use crate::error::{Error, Result};
use crate::link::check_target_name;
use crate::site::Sites;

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
    let are_copies = has_received[Side::Here] || has_received[Side::There] || have_likeness(buckets, all).await?;
    Ok(if are_copies { Relation::Diverged } else { Relation::Unrelated })
}

/// Offers the local Deny statements, origins and ABAC tags to a partner whose snapshot `pin` is empty. Release 0.8
/// cannot take them, so its bucket needs a policy of its own.
pub(super) async fn restrict(buckets: &Buckets<'_>, pin: SnapshotPin) -> Result<()> {
    let offer = buckets.sites.store.records().offer(buckets.here).await?;
    let all = Span { to: Some(pin.name()), ..Span::default() };
    let restricts = [POLICY, ORIGINS, Abac::KIND].iter().any(|kind| offer.settings.configurations.contains_key(kind));
    if !restricts || !buckets.changes(Side::There, all).await?.is_empty() {
        return Ok(());
    }
    buckets.sites.require_tags_at(&buckets.there, buckets.here).await?;
    let documents = &offer.settings.configurations;
    let origins = documents.get(&ORIGINS).and_then(|text| Origins::parse(text.as_bytes())).unwrap_or_default();
    let denies = documents.get(&POLICY).is_some_and(|text| denials(text.as_bytes()).is_some())
        || origins.all().iter().any(|origin| origin.denials.is_some());
    match buckets.there.order(&Receive::Restrict(offer)).await {
        Err(error) if error.is_unknown_request() => {}
        ordered => return Ok(ordered?),
    }
    if denies && !buckets.there.settings().await?.configurations.contains_key(&POLICY) {
        return Err(Error::Invalid(
            "release 0.8 does not take the bucket's Deny statements: upgrade the site, or give its bucket a policy",
        ));
    }
    Ok(())
}

/// Returns whether the snapshots of `span` have a [`Likeness`] in common. This reveals imports, forks, the copies that
/// a client has made, and those of release 0.8.
async fn have_likeness(buckets: &Buckets<'_>, mut span: Span) -> Result<bool> {
    loop {
        let Page { changes, next } = buckets.changes(Side::There, span.clone()).await?;
        let theirs = BTreeSet::from_iter(changes.into_iter().filter_map(Likeness::of));
        let mut range = Span { until: next.clone(), ..span.clone() };
        loop {
            let ours = buckets.changes(Side::Here, range.clone()).await?;
            if ours.changes.into_iter().filter_map(Likeness::of).any(|it| theirs.contains(&it)) {
                return Ok(true);
            }
            range.after = ours.next;
            if range.after.is_none() {
                break;
            }
        }
        span.after = next;
        if span.after.is_none() {
            return Ok(false);
        }
    }
}

/// An attribute that a version shares with its copies.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Likeness {
    /// The key and the ETag, which an upload of the same data has too.
    Data(String, String),
    /// The key and the date of a version without data. Unrelated buckets often have the same empty objects.
    Date(String, u64),
}

impl Likeness {
    fn of(change: Change) -> Option<Self> {
        let Record { name, modified, object, .. } = change.after?;
        Some(match object.filter(|object| 0 < object.content.size) {
            Some(object) => Self::Data(name.key, object.content.etag),
            None => Self::Date(name.key, modified),
        })
    }
}

impl Sites {
    /// Returns the settings of `target` at `site`, if it exists and would fill the empty `bucket` in a new pair.
    ///
    /// # Errors
    ///
    /// [`Error::Invalid`](crate::Error::Invalid), [`Error::NoSite`](crate::Error::NoSite),
    /// [`Error::Peer`](crate::Error::Peer), [`Error::Store`](crate::Error::Store).
    pub async fn offer_of_partner(&self, bucket: &Bucket, (site, target): (&str, &str)) -> Result<Option<Offer>> {
        check_target_name(target)?;
        let is_empty = self.store.records().changes(bucket, Span::default()).await?.is_empty();
        if !is_empty || self.pair_of(bucket).await?.is_some() {
            return Ok(None);
        }
        let connection = self.connect(site).await?;
        if connection.site.options.plain {
            return Ok(None);
        }
        let offer = async {
            let settings = match connection.peer(target).settings().await {
                Err(error) if error.has_code("NoSuchBucket") => return Ok(None),
                settings => settings?,
            };
            Ok(Some(Offer { bucket: target.to_owned(), versioning: Versioning::Never, settings, omitted: Vec::new() }))
        };
        self.in_time(offer).await
    }
}
