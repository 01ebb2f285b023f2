//! [`RepairReads`]: keeps the reads of repair out of the disk queues, where clients would wait behind them.
//!
//! Each source disk admits these reads in the order of their arrival. Their number in flight follows the latency, as in
//! TCP Vegas: it grows while more reads only fill a long link, and shrinks when they queue at the disk.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use cluster::ShardError;
use env::Clock;
use parking_lot::Mutex;
use placement::DiskId;
use tokio::sync::Semaphore;

/// Maximum bytes in flight from one disk. A hard disk transfers them in 40 ms.
const SIZE_MAX: u32 = 8 << 20;

/// The bounds of the number of reads in flight from one disk, and its change after each read.
const DEPTH_MIN: u32 = 8;
const DEPTH_MAX: u32 = 128;
const DEPTH_CHANGE: u32 = 2;

/// The queues of repair reads, by source disk.
pub(super) struct RepairReads {
    clock: Arc<dyn Clock>,
    /// The time after which a waiting read fails, so that its stripe tries other disks.
    timeout: Duration,
    queues: Mutex<BTreeMap<DiskId, Arc<Queue>>>,
}

struct Queue {
    /// Held by the first waiting read, so that each read is admitted by the newest depth.
    head: tokio::sync::Mutex<()>,
    bytes: Semaphore,
    depth: Mutex<Depth>,
}

/// The number of reads that may be in flight.
struct Depth {
    count: u32,
    /// The lowest latency since the count was at its minimum.
    base: Duration,
}

impl Depth {
    const INITIAL: Self = Self { count: DEPTH_MIN, base: Duration::ZERO };

    fn record(&mut self, latency: Duration) {
        self.base = if self.count == DEPTH_MIN { latency } else { self.base.min(latency) };
        let count = if latency <= 2 * self.base { self.count + DEPTH_CHANGE } else { self.count - DEPTH_CHANGE };
        self.count = count.clamp(DEPTH_MIN, DEPTH_MAX);
    }
}

impl RepairReads {
    pub(super) fn new(clock: Arc<dyn Clock>, timeout: Duration) -> Self {
        Self { clock, timeout, queues: Mutex::default() }
    }

    /// Runs `read`, which fetches `size` bytes from `disk`, when it is its turn.
    pub(super) async fn in_turn<T>(
        &self,
        disk: DiskId,
        size: usize,
        read: impl Future<Output = Result<T, ShardError>>,
    ) -> Result<T, ShardError> {
        let new_queue = || {
            let bytes = Semaphore::new(SIZE_MAX as usize);
            Arc::new(Queue { head: tokio::sync::Mutex::default(), bytes, depth: Mutex::new(Depth::INITIAL) })
        };
        let queue = self.queues.lock().entry(disk).or_insert_with(new_queue).clone();
        let admission = async {
            let _head = queue.head.lock().await;
            let share = SIZE_MAX / queue.depth.lock().count;
            queue.bytes.acquire_many(u32::try_from(size).unwrap_or(SIZE_MAX).clamp(share, SIZE_MAX)).await
        };
        let Some(_turn) = env::timeout(self.clock.as_ref(), self.timeout, admission).await else {
            return Err(ShardError::Unavailable { reason: "earlier repair reads have not finished".to_owned() });
        };
        let begun = self.clock.monotonic();
        let value = read.await?;
        queue.depth.lock().record(self.clock.monotonic().saturating_sub(begun));
        Ok(value)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the depth after many reads, whose latency in milliseconds depends on the depth.
    fn settle(depth: &mut Depth, millis: impl Fn(u32) -> u32) -> u32 {
        for _ in 0..1000 {
            depth.record(Duration::from_millis(millis(depth.count).into()));
        }
        depth.count
    }

    #[test]
    fn the_depth_fills_a_long_link_but_not_the_queue_of_a_disk() {
        let mut depth = Depth::INITIAL;
        assert!(settle(&mut depth, |count| 8 * count) <= 18, "one seek for each read");
        assert_eq!(settle(&mut depth, |_| 300), DEPTH_MAX, "the link has become long");
        assert!(settle(&mut depth, |count| 500 * count) <= 18, "the disk has become sick");
    }
}
