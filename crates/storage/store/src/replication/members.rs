//! Inspects and repairs the bodies that are members of bundles.
//!
//! One member is too little to compute the lost shards of its bundle. A repair therefore makes the member wait in the
//! metadata again, under the same number, which also repairs its snapshots and copies.

use bytes::Bytes;
use futures_util::{FutureExt, StreamExt, TryStreamExt, stream};
use meta::Command;
use meta::command::RestoreMember;
use meta::query::PackedPlace;
use meta::record::MemberId;
use replication_wire::readability::{Cause, Depth};

use super::Records;
use crate::error::{Error, Result};
use crate::layout::Layout;
use crate::shards::Stripe;

/// Members that are read concurrently.
const READS_AT_ONCE: usize = 8;

impl Records<'_> {
    /// Returns for each member why it cannot be read, or `None` if it can.
    pub(super) async fn inspect_members(
        self,
        members: &[(MemberId, &PackedPlace)],
        depth: Depth,
    ) -> Result<Vec<Option<Cause>>> {
        let places: Vec<&PackedPlace> = members.iter().map(|(_, place)| *place).collect();
        // A member is far smaller than its stripe, so reading it is cheaper than reading the shards. It is also exact:
        // the remaining data shards of an unreadable stripe still serve their members.
        let suspects = match depth {
            Depth::Index => self.stripe_causes(&places, depth).await?.iter().map(Option::is_some).collect(),
            Depth::Bytes => vec![true; members.len()],
        };
        let inspect = |(&(member, place), is_suspect)| {
            async move { if is_suspect { self.read_cause(member, place, depth).await } else { Ok(None) } }.boxed()
        };
        let inspections: Vec<_> = members.iter().zip(suspects).map(inspect).collect();
        stream::iter(inspections).buffered(READS_AT_ONCE).try_collect().await
    }

    /// Reads a member, and returns the cause of a failure.
    async fn read_cause(self, member: MemberId, place: &PackedPlace, depth: Depth) -> Result<Option<Cause>> {
        match self.store.bodies().read_packed(member, place.clone()).await {
            Ok(_) => Ok(None),
            Err(Error::Undecodable { .. }) => Ok(Some(Cause::ShardsLost)),
            Err(Error::Unavailable { .. }) => {
                Ok(self.stripe_causes(&[place], depth).await?.pop().flatten().or(Some(Cause::Unavailable)))
            }
            Err(error) => Err(error),
        }
    }

    /// Returns for each place why one of its stripes cannot be read, or `None` if all can.
    async fn stripe_causes(self, places: &[&PackedPlace], depth: Depth) -> Result<Vec<Option<Cause>>> {
        let mut stripes = Vec::new();
        for (position, place) in places.iter().enumerate() {
            let ranges = Layout::of(&place.layout).stripes(place.range.clone());
            stripes.extend(ranges.map(|range| (position, Stripe::of(&place.layout, range.number), range.shard_size)));
        }
        let sized: Vec<(&Stripe, usize)> = stripes.iter().map(|(_, stripe, size)| (stripe, *size)).collect();
        let mut causes = vec![None; places.len()];
        for ((position, ..), cause) in stripes.iter().zip(self.inspect_stripes(&sized, depth).await?) {
            causes[*position] = causes[*position].or(cause);
        }
        Ok(causes)
    }

    /// Restores a member from its `stored` bytes, if its shards are lost. The packed bytes are given up, so a member
    /// that is only unavailable is not restored.
    pub(super) async fn repair_member(self, member: MemberId, place: &PackedPlace, stored: Bytes) -> Result<()> {
        match self.read_cause(member, place, Depth::Bytes).await? {
            None => Ok(()),
            Some(Cause::ShardsLost) => {
                let restore = RestoreMember { member, body: stored.into() };
                Ok(self.store.metadata().propose(Command::RestoreMember(restore)).await.map(drop)?)
            }
            Some(Cause::Unavailable | Cause::KeyMissing) => {
                Err(Error::Unavailable { reason: "the disks of a bundle do not respond".to_owned() })
            }
        }
    }
}
