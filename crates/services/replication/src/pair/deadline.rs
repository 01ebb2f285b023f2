//! [`Deadline`]: the time at which a paused pair loses its merge base, and with it the record of deletions.

use env::UnixMillis;
use s3_wire::timestamp::iso_8601_seconds;

use super::{Pair, Side};
use crate::error::Result;
use crate::site::Sites;

/// The expiry of the first pinned snapshot of a pair that runs no rounds.
pub(crate) struct Deadline {
    /// Whether less than a quarter of the snapshots' lifetime is left. A running pair renews them at half.
    pub(crate) is_near: bool,
    /// The time and its consequence, for the operator.
    pub(crate) advice: String,
}

impl Deadline {
    /// Returns `None` if the pair has no merge base yet, or its bucket was deleted. The site is not contacted.
    pub(crate) async fn of(sites: &Sites, pair: &Pair) -> Result<Option<Self>> {
        let last = &pair.progress.last;
        let Some(taken) = Side::BOTH.into_iter().flat_map(|side| &last[side]).map(|last| last.taken).min() else {
            return Ok(None);
        };
        let bucket = match sites.store.buckets().find(&pair.bucket).await {
            Err(store::Error::NoSuchBucket) => return Ok(None),
            found => found?,
        };
        let mut end = taken + sites.site(&pair.site).await?.value.options.hold_seconds * 1000;
        // The snapshots may be older than the site's current options.
        if let Some(here) = &last[Side::Here] {
            end = match sites.store.snapshots().find(&bucket, &here.snapshot.name()).await {
                Err(store::Error::NoSuchSnapshot) => 0,
                found => found?.expires.map_or(end, |expires| end.min(expires.0)),
            };
        }
        let left = end.saturating_sub(sites.env.clock.now().0);
        let advice = if left == 0 {
            "the pinned snapshots have expired, so resuming can bring back objects that only one site has deleted"
                .to_owned()
        } else {
            let end = iso_8601_seconds(UnixMillis(end)).replace('T', " ");
            format!("resume before {end:.16} UTC, or objects that only one site has deleted come back")
        };
        Ok(Some(Self { is_near: left <= end.saturating_sub(taken) / 4, advice }))
    }
}
