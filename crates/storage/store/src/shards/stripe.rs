//! [`Stripe`]: one stripe of a layout, and the disks that hold its shards.

use cluster::Topology;
use erasure::{Geometry, ShardIdentity};
use meta::record::{Hlc, Segment, StripeException, WriteId};
use placement::{DiskId, Epoch, GroupId, PoolId, Slot, StripeId};

use super::WriteTicket;
use crate::write::stripe_writer::WrittenStripe;

/// One stripe as its manifest describes it.
#[derive(Clone, Debug)]
pub(crate) struct Stripe {
    /// The id of the stripe's layout, which its shards carry.
    pub(crate) write_id: WriteId,
    pub(crate) number: u32,
    pub(crate) geometry: Geometry,
    group: GroupId,
    pub(super) epoch: Epoch,
    exception: StripeException,
}

impl Stripe {
    /// Returns stripe `number` of `segment`.
    pub(crate) fn of(segment: &Segment, number: u32) -> Self {
        let slot = segment.slots[number as usize];
        Self {
            write_id: segment.write_id,
            number,
            geometry: Geometry::new(segment.data, segment.parity).expect("the metadata checked the manifest"),
            group: slot.group,
            epoch: slot.epoch,
            exception: segment.exceptions.get(&number).cloned().unwrap_or_default(),
        }
    }

    /// Returns stripe `number` of an uncommitted write, with the locations where its shards were stored.
    pub(crate) fn written(ticket: &WriteTicket, number: u32, written: WrittenStripe) -> Self {
        let WrittenStripe { group, epoch, missing, overrides, .. } = written;
        let exception = StripeException { missing, since: Hlc::ZERO, overrides };
        Self { write_id: ticket.write_id, number, geometry: ticket.geometry, group, epoch, exception }
    }

    /// Returns the indices of the stripe's shards.
    pub(crate) fn indices(&self) -> impl Iterator<Item = u8> + use<> {
        indices(self.geometry.shard_count())
    }

    /// Returns whether the manifest marks the shard as missing.
    pub(crate) fn is_missing(&self, index: u8) -> bool {
        self.exception.missing.contains(&index)
    }

    /// Returns the identity of a shard.
    pub(crate) fn identity(&self, index: u8) -> ShardIdentity {
        ShardIdentity { write_id: self.write_id.0, stripe: self.number, index }
    }

    /// Returns the stripe's pool.
    pub(crate) fn pool(&self) -> PoolId {
        self.group.pool()
    }

    /// Returns whether `topology` has the table of the stripe's pool. Otherwise the table has not arrived or the pool
    /// was dropped, and the locations of the shards are unknown.
    pub(crate) fn is_placed(&self, topology: &Topology) -> bool {
        topology.table_of(self.pool()).is_some()
    }

    /// Returns the placement group that currently holds the stripe.
    pub(crate) fn group(&self, topology: &Topology) -> GroupId {
        let stripe = StripeId { write_id: self.write_id.0, number: self.number };
        topology.table_of(self.pool()).map_or(self.group, |table| table.resolve(stripe, self.group, self.epoch))
    }

    /// Returns whether the manifest places the shard on a disk other than its slot's (a handoff disk).
    pub(crate) fn is_elsewhere(&self, index: u8) -> bool {
        self.exception.overrides.contains_key(&index)
    }

    /// Returns whether both descriptions of a stripe give the same shard locations.
    pub(crate) fn is_where(&self, other: &Self) -> bool {
        (&self.exception, self.group, self.epoch) == (&other.exception, other.group, other.epoch)
    }

    /// Returns whether the manifest records `disk` as the shard's handoff disk.
    pub(crate) fn is_at(&self, index: u8, disk: DiskId) -> bool {
        self.exception.overrides.get(&index) == Some(&disk)
    }

    /// Returns the slot of a shard.
    pub(crate) fn slot(&self, topology: &Topology, index: u8) -> Option<Slot> {
        topology.group(self.group(topology))?.slots.get(usize::from(index)).copied()
    }

    /// Returns whether the shard's slot is being rebuilt. The rebuild finds missing shards itself, so they need not be
    /// reported.
    pub(crate) fn is_being_rebuilt(&self, topology: &Topology, index: u8) -> bool {
        matches!(self.slot(topology, index), Some(Slot::Rebuilding(_)))
    }

    /// Returns the disk of a shard's slot.
    pub(crate) fn target(&self, topology: &Topology, index: u8) -> Option<DiskId> {
        self.slot(topology, index)?.write_target()
    }

    /// Returns, for each shard, the disks that are expected to serve it: none if the manifest marks it as missing.
    pub(crate) fn holders(&self, topology: &Topology) -> impl Iterator<Item = impl Iterator<Item = DiskId>> {
        let slots = topology.group(self.group(topology)).map_or(&[][..], |row| &row.slots[..]);
        self.indices().map(move |index| {
            let elsewhere = self.exception.overrides.get(&index).copied();
            let slot =
                slots.get(usize::from(index)).copied().filter(|_| elsewhere.is_none() && !self.is_missing(index));
            elsewhere.into_iter().chain(slot.into_iter().flat_map(Slot::read_sources))
        })
    }

    /// Returns the disks that may hold a shard, in the order in which to try them.
    pub(crate) fn locations(&self, topology: &Topology, index: u8) -> Vec<DiskId> {
        let elsewhere = self.exception.overrides.get(&index).copied();
        let at_slot = self.slot(topology, index).into_iter().flat_map(Slot::read_sources);
        elsewhere.into_iter().chain(at_slot).collect()
    }
}

fn indices(count: usize) -> impl Iterator<Item = u8> {
    (0..count).map(|index| u8::try_from(index).expect("a stripe has at most 256 shards"))
}
