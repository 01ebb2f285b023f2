//! [`Checkpointer`]: decides when the index is persisted, which bounds the tail that a crash recovery reads.

use std::sync::Arc;
use std::time::Duration;

use env::Clock;

use crate::config::{DiskConfig, Maintenance, Tuning};
use crate::device::Device;
use crate::index::Position;
use crate::{Result, checkpoint};

/// The number of replayed records from which a recovery is followed by a checkpoint.
const REPLAYED_RECORDS_MIN: u64 = 64;
/// A tail must be this many times larger than its checkpoint, which limits the write amplification to 1.6 %.
const TAIL_FACTOR: u64 = 64;
/// The tail of a hard disk that is checkpointed at once, in extents. Reading 1 GiB takes about five seconds.
const TAIL_EXTENTS_MAX: u64 = 4;
/// The time between the checkpoints of shorter tails, unless the disk becomes idle.
const INTERVAL: Duration = Duration::from_secs(60);

/// The writer of a disk's checkpoints. An index with sorted runs gets a further run instead.
pub(crate) struct Checkpointer {
    clock: Arc<dyn Clock>,
    device: Arc<Device>,
    maintenance: Maintenance,
    records_min: u64,
    /// The number of records that recovery has replayed, until a checkpoint covers them.
    replayed: u64,
    last: Mark,
}

/// The state of the disk at a checkpoint.
struct Mark {
    place: Position,
    records: u64,
    time: Duration,
}

impl Checkpointer {
    /// Creates the checkpointer of a disk whose recovery has replayed `replayed` records.
    pub(crate) fn new(clock: Arc<dyn Clock>, device: Arc<Device>, config: &DiskConfig, replayed: u64) -> Self {
        let last = Mark::now(&*clock, &device);
        let records_min = config.checkpoint_records_min;
        Self { clock, device, maintenance: config.maintenance, records_min, replayed, last }
    }

    pub(crate) fn write_if_due(&mut self) -> Result<()> {
        if self.is_due() { self.write() } else { Ok(()) }
    }

    /// Works like [`Checkpointer::write_if_due`], but never uses the reserve.
    pub(crate) fn write_if_affordable(&mut self) -> Result<()> {
        if self.is_due() && self.device.has_spare(self.device.index.persisting_cost()) { self.write() } else { Ok(()) }
    }

    /// Persists the index, so that the next open need not replay the existing records.
    pub(crate) fn write(&mut self) -> Result<()> {
        let mark = Mark::now(&*self.clock, &self.device);
        let index = &self.device.index;
        match index.unless_spilled(|| checkpoint::write(&self.device)) {
            Some(written) => written.and_then(|()| index.clean_gathered())?,
            None => index.spill(&self.device.extents)?,
        }
        self.last = mark;
        self.replayed = 0;
        Ok(())
    }

    fn is_due(&self) -> bool {
        if self.maintenance == Maintenance::OnDemand {
            return false;
        }
        let device = &self.device;
        let records = device.counters.records.value() - self.last.records;
        // An index with runs limits the number of records by its own spills.
        if !device.index.has_runs() && self.records_min.max(device.index.total().records / 4) <= records {
            return true;
        }
        let cost = device.index.persisting_cost();
        let tail = device.extents.bytes_after(self.last.place);
        let is_worthwhile = device.sizes.step.max(TAIL_FACTOR * cost) <= tail;
        let is_long = TAIL_EXTENTS_MAX * device.sizes.extent <= tail && device.readers.tuning() == Tuning::HardDisk;
        let is_old = self.last.time + INTERVAL <= self.clock.monotonic() || device.is_idle();
        let is_wanted = REPLAYED_RECORDS_MIN <= self.replayed || (is_worthwhile && (is_long || is_old));
        is_wanted && device.has_spare(cost)
    }
}

impl Mark {
    fn now(clock: &dyn Clock, device: &Device) -> Self {
        Self { place: device.index.applied(), records: device.counters.records.value(), time: clock.monotonic() }
    }
}
