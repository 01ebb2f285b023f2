//! Repairs the versions that one side of a pair cannot read from the other side (decision 0028).

use replication_client::{Failed, ReadabilityStatus, Remedy, Repair};
use replication_wire::protocol::{FencingToken, SnapshotPin, Swap, Write};
use replication_wire::readability::{Depth, Inspection, Position};
use replication_wire::{Name, Piece, Record};

use super::buckets::Buckets;
use super::{BySide, Pair, Side};
use crate::error::{Error, Result};
use crate::source;

/// A bucket in two-way replication that has unreadable versions.
pub(super) struct Damaged<'a> {
    pub(super) buckets: &'a Buckets<'a>,
    pub(super) side: Side,
    /// The fencing token of the bucket with the unreadable versions.
    pub(super) binding: FencingToken,
    /// The snapshot of the partner bucket that supplies the good copies.
    pub(super) good: SnapshotPin,
}

impl Damaged<'_> {
    /// Repairs the whole bucket from its partner, and returns whether its versions are readable afterwards.
    pub(super) async fn repair(self, remedy: Remedy) -> Result<ReadabilityStatus> {
        Ok(replication_client::repair(&self.buckets.sites.env, &self, Depth::Index, remedy).await?.readability)
    }
}

impl Repair for Damaged<'_> {
    type Error = Error;

    async fn inspect(&self, position: &Position, depth: Depth) -> Result<Option<Inspection>> {
        let Buckets { sites, here, there, .. } = self.buckets;
        Ok(match self.side {
            Side::Here => Some(sites.store.records().inspect(here, position, depth).await?),
            Side::There => there.inspect(position, depth).await?,
        })
    }

    async fn find_both(&self, names: &[Name]) -> Result<Vec<Option<(Record, Record)>>> {
        let had = self.buckets.look_up(self.side, None, names).await?;
        let good = self.buckets.look_up(self.side.other(), Some(self.good), names).await?;
        Ok(had.into_iter().zip(good).map(|(had, good)| had.record.zip(good.record)).collect())
    }

    async fn rewrite(&self, writes: Vec<Write>) -> Result<Failed> {
        let writes = writes.into_iter().map(conditional).collect();
        self.buckets.send(self.side.other(), self.good, self.binding, writes).await
    }
}

/// Returns, for each side, whether all its versions are readable.
pub(super) async fn readability_statuses(buckets: &Buckets<'_>) -> Result<BySide<ReadabilityStatus>> {
    let here = source::readability_status(&buckets.sites.store, buckets.here).await?;
    Ok(BySide::new(here, buckets.there.readability_status().await?))
}

/// Fails with the first unreadable version of either side.
pub(super) fn require_readable(pair: &Pair, readabilities: &BySide<ReadabilityStatus>) -> Result<()> {
    for (side, site) in [(Side::Here, "this site"), (Side::There, pair.site.as_str())] {
        if let Some((key, reason)) = readabilities[side].clone().into_failures().named.into_iter().next() {
            return Err(Error::Unreadable { site: site.to_owned(), key, reason });
        }
    }
    Ok(())
}

/// Turns the replacement of an unreadable version into a compare-and-swap, because clients may change the version
/// meanwhile.
fn conditional(write: Write) -> Write {
    let Write::Put(mut had, pieces) = write else { return write };
    // Stamps omit ACLs. A version that keeps its body also keeps its present ACL.
    had.local.acl.take_if(|_| pieces.iter().all(|(piece, _)| *piece != Piece::Body));
    let (name, expected) = (had.name.clone(), Some(had.stamp()));
    Write::Swap(Box::new(Swap { name, expected, record: Some(*had), pieces }))
}
