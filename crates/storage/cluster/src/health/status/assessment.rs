//! Computes the fault tolerance from the evidence. [`Evidence::assess`] is the source of every figure that is shown or
//! checked.

use std::collections::BTreeMap;

use env::Bug;
use meta::record::{PoolState, StorageClass};
use placement::{DiskId, FaultTolerance, LiveDisk, Losses, Table};

use super::evidence::Evidence;
use super::tolerances::{PoolTolerance, Tolerances};

/// The fault tolerance of one placement table.
#[derive(Clone, Copy)]
pub(super) struct Assessment {
    /// The further failures that are known to be tolerated. Requests that are expected to succeed count as served.
    pub(super) tolerance: FaultTolerance,
    /// The tolerance if all nodes that have not responded yet are up, and no uncounted stripe is weaker.
    pub(super) expected: FaultTolerance,
    /// What `expected` would be if every shard were on the disk of its slot.
    pub(super) of_slots: FaultTolerance,
    /// The number of disks that accept new shards of the table's pool.
    pub(super) takers: usize,
}

impl Evidence {
    /// Computes how many further failures the pool with `table` tolerates, from the actual places of its shards and of
    /// the metadata.
    pub(super) fn assess(&self, table: &Table) -> Assessment {
        let (disks, summary) =
            (self.with_stand_ins(table, self.live_disks_of(table.pool())), &self.availability.stripes);
        let mut of_slots = FaultTolerance::of(table, &disks, &self.live_voters());
        if self.metadata.stops_writes || self.read_only().is_some() {
            of_slots.writes = None;
        }
        let expected = match self.assumptions.is_strict && !summary.is_complete {
            true => FaultTolerance { reads: None, ..of_slots },
            false => of_slots.with_stripes(table, &disks, &summary.stripes),
        };
        let mut tolerance = expected;
        if !self.assumptions.is_strict && (!summary.is_complete || self.silent_nodes().next().is_some()) {
            let known = self.clone().strict().assess(table).tolerance;
            let at_least =
                |expected: Option<Losses>, known: Option<Losses>| Some(expected?.and(known.unwrap_or_default()));
            tolerance.reads = at_least(expected.reads, known.reads);
            tolerance.writes = at_least(expected.writes, known.writes);
        }
        Assessment { tolerance, expected, of_slots, takers: disks.values().filter(|disk| disk.takes_shards).count() }
    }

    /// Computes how many further failures each pool tolerates.
    pub(super) fn tolerances(&self) -> Tolerances {
        let of_pool = |table: &Table, class, state| PoolTolerance {
            class,
            state,
            profile: table.profile(),
            assessment: self.assess(table),
        };
        let (standard, classes) = (self.topology.standard_table(), self.topology.classes());
        let others = classes.disk_pools().filter(|(pool, _, _)| *pool != standard.pool());
        let others = others
            .filter(|(_, record, _)| record.state == PoolState::Open || !Bug::HealthByNewProfile.is_injected())
            .filter_map(|(pool, record, _)| Some(of_pool(self.topology.table_of(pool)?, record.class, record.state)));
        Tolerances { standard: of_pool(standard, StorageClass::Standard, PoolState::Open), others: others.collect() }
    }

    /// Returns whether some objects may have too few shards on the available disks.
    pub(crate) fn lacks_shards(&self) -> bool {
        let is_readable = self.tolerances().weakest(|pool| pool.expected).reads.is_some();
        self.has_unreadable() || (!is_readable && self.has_majority() && !self.is_incomplete())
    }

    /// Returns whether the loss of a disk would be tolerated if no metadata mirror were missing.
    pub(super) fn tolerates_disk_with_all_mirrors(&self) -> bool {
        let tolerances = self.clone().with_mirror_count(self.mirror_count).tolerances();
        tolerances.weakest(|pool| pool.expected).reads.is_some_and(|losses| 0 < losses.disks)
    }

    /// Computes how many further failures a new pool would tolerate, given its `planned` first table.
    pub(crate) fn tolerance_of(&self, planned: &Table) -> FaultTolerance {
        let holders = planned.disks();
        let disks = self.live_disks_writing_to(|disk| holders.binary_search(&disk).is_ok());
        FaultTolerance::of(planned, &self.with_stand_ins(planned, disks), &self.live_voters())
    }

    /// Counts the stand-ins of `table` among the `disks` that accept shards.
    fn with_stand_ins(&self, table: &Table, mut disks: BTreeMap<DiskId, LiveDisk>) -> BTreeMap<DiskId, LiveDisk> {
        for id in self.topology.stand_ins(table) {
            disks.entry(id).and_modify(|disk| disk.takes_shards = true);
        }
        disks
    }
}
