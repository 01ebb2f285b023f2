//! [`Schedule`]: the order in which a disk's reads start, and how many run at once. It does no I/O.
//!
//! Most devices get their reads in the order of arrival, and many at once. A hard disk gets them in sweeps of ascending
//! position (C-SCAN), and a large read runs alone. See `docs/decisions/0003-disk-io.md`.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::config::{DiskConfig, Tuning};
use crate::extent::Access;
use crate::index::Position;

/// The mean duration from which reads wait for the device. Faster ones come from the page cache, and further threads
/// would only add context switches.
const WAITING_MIN: Duration = Duration::from_micros(80);
/// The bytes that a slow core copies and verifies per microsecond. That time does not count toward the mean duration.
const VERIFYING_RATE_MIN: u64 = 1000;
/// The most that one read adds to the mean duration, before weighting. A third of the reads must then be slow, so the
/// preempted threads of a busy machine do not cause more threads.
const SAMPLE_MAX: Duration = Duration::from_micros(240);
/// The inverse weight of a sample in the mean duration.
const SAMPLE_COUNT: u32 = 32;
/// The bytes in flight that saturate a device: 8 GB/s at a latency of 1 ms.
const RUNNING_BYTES_MAX: usize = 8 << 20;
/// The bytes of reads that may join a sweep after its start. This limit prevents starvation.
const JOINING_BYTES_MAX: usize = 16 << 20;
/// The least that a read counts toward `JOINING_BYTES_MAX`.
const JOINING_SIZE_MIN: usize = 256 << 10;
/// The largest gap after a read at which the next one continues it, in bytes.
const GAP_MAX: u64 = 256 << 10;
/// A hard disk rarely reaches another track in less time.
const SEEK_MIN: Duration = Duration::from_millis(2);
/// No hard disk transfers more bytes per microsecond.
const TRANSFER_RATE_MAX: u64 = 600;
/// The surplus of implausibly fast reads which shows that a device is no hard disk.
const FAST_READS_MIN: u32 = 8;
/// The number of large reads after which that finding is tested again. A drive's cache can have caused it.
const EXEMPT_READS: u32 = 4096;

/// The type of work for a reader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Request {
    /// A check of the file system, which precedes the queued requests.
    Probe,
    /// The search for the position of a read, which also precedes them. It starves no read, because it occupies the
    /// place of its read in the limited queue.
    Lookup,
    /// A query of the index. It can take long, so even a request that runs alone does not wait for it.
    Query,
    /// A read of `size` bytes of a shard. The position is unknown if the index entry is not in memory.
    Read { position: Option<Position>, size: usize },
    /// A sequential step of a scrub or a compaction.
    Step,
}

/// A request that has started.
pub(crate) struct Running {
    size: usize,
    is_alone: bool,
    is_adjacent: bool,
    is_query: bool,
}

/// The waiting and running requests of one disk.
pub(crate) struct Schedule<T> {
    /// The waiting requests by sweep, position and number of arrival. Sweep 0 has the probes and lookups.
    waiting: BTreeMap<(u64, Position, u64), (Request, T)>,
    arrivals: u64,
    sweep: u64,
    /// The position and size of the last request that the sweep has started.
    head: (Position, usize),
    joined_bytes: usize,
    running_count: usize,
    running_queries: usize,
    running_bytes: usize,
    /// Whether a request runs alone, so that no other may start.
    is_exclusive: bool,
    mean_duration: Duration,
    cached_count_max: usize,
    count_max: usize,
    tuning: Tuning,
    /// The surplus of reads that were too fast for a hard disk.
    fast_reads: u32,
    /// The number of large reads for which `Tuning::HardDisk` remains suspended.
    exempt_reads: u32,
}

impl<T> Schedule<T> {
    pub(crate) fn new(config: &DiskConfig) -> Self {
        let cached_count_max = config.reader_count.max(1) as usize;
        Self {
            waiting: BTreeMap::new(),
            arrivals: 0,
            sweep: 1,
            head: Default::default(),
            joined_bytes: 0,
            running_count: 0,
            running_queries: 0,
            running_bytes: 0,
            is_exclusive: false,
            mean_duration: Duration::ZERO,
            cached_count_max,
            count_max: cached_count_max.max(config.reader_count_max as usize),
            tuning: config.tuning,
            fast_reads: 0,
            exempt_reads: 0,
        }
    }

    pub(crate) fn tune(&mut self, tuning: Tuning) {
        self.tuning = tuning;
    }

    /// Returns the tuning in effect.
    pub(crate) fn tuning(&self) -> Tuning {
        if self.exempt_reads == 0 { self.tuning } else { Tuning::Concurrent }
    }

    pub(crate) fn push(&mut self, request: Request, work: T) {
        let (sweep, position) = match request {
            Request::Probe | Request::Lookup => (0, Position::default()),
            Request::Read { position: Some(position), size } if self.tuning() == Tuning::HardDisk => {
                let joins = self.head.0 <= position && self.joined_bytes < JOINING_BYTES_MAX;
                if joins {
                    self.joined_bytes += size.max(JOINING_SIZE_MIN);
                }
                (self.sweep + u64::from(!joins), position)
            }
            Request::Read { .. } | Request::Query | Request::Step => (self.sweep + 1, Position::default()),
        };
        self.arrivals += 1;
        self.waiting.insert((sweep, position, self.arrivals), (request, work));
    }

    /// Returns an upper bound of the number of requests that may start now. It is zero only if none may.
    pub(crate) fn startable_count(&self) -> usize {
        let Some((request, _)) = self.waiting.values().next() else { return 0 };
        if self.is_exclusive || self.plan(*request).is_alone {
            return usize::from(self.running_count == self.running_queries);
        }
        let gains_from_depth = WAITING_MIN <= self.mean_duration && self.running_bytes < RUNNING_BYTES_MAX;
        let limit = if gains_from_depth { self.count_max } else { self.cached_count_max };
        limit.saturating_sub(self.running_count).min(self.waiting.len())
    }

    /// Starts the next request, if it may start now.
    pub(crate) fn start(&mut self) -> Option<(Running, T)> {
        if self.startable_count() == 0 {
            return None;
        }
        let ((sweep, position, _), (request, work)) = self.waiting.pop_first()?;
        let running = self.plan(request);
        if self.sweep < sweep {
            self.sweep = sweep;
            self.joined_bytes = 0;
        }
        if sweep == self.sweep {
            self.head = (position, running.size);
        }
        self.running_count += 1;
        self.running_queries += usize::from(running.is_query);
        self.running_bytes += running.size;
        self.is_exclusive = running.is_alone;
        Some((running, work))
    }

    /// Ends a request. `duration` is `None` if the request has failed or was cancelled.
    pub(crate) fn finish(&mut self, running: Running, duration: Option<Duration>) {
        self.running_count -= 1;
        self.running_queries -= usize::from(running.is_query);
        self.running_bytes -= running.size;
        self.is_exclusive &= !running.is_alone;
        let Some(duration) = duration else { return };
        let waited = duration.saturating_sub(Duration::from_micros(running.size as u64 / VERIFYING_RATE_MIN));
        self.mean_duration = (self.mean_duration * (SAMPLE_COUNT - 1) + waited.min(SAMPLE_MAX)) / SAMPLE_COUNT;
        if is_large(running.size) {
            self.exempt_reads = self.exempt_reads.saturating_sub(1);
            if running.is_alone {
                self.test_tuning(&running, duration);
            }
        }
    }

    /// Removes and returns all waiting work.
    pub(crate) fn clear(&mut self) -> Vec<T> {
        std::mem::take(&mut self.waiting).into_values().map(|(_, work)| work).collect()
    }

    /// Returns how `request` would run if it started now.
    fn plan(&self, request: Request) -> Running {
        let (position, size) = match request {
            Request::Read { position, size } => (position, size),
            Request::Probe | Request::Lookup | Request::Query | Request::Step => (None, 0),
        };
        let (head, head_size) = self.head;
        let reach = Position { offset: head.offset + head_size as u64 + GAP_MAX, ..head };
        let is_adjacent = position.is_some_and(|position| head < position && position <= reach);
        // Scattered small reads run together, because the drive orders them better: it knows the platter's angle.
        let is_sequential = is_adjacent || is_large(size) || request == Request::Step;
        Running {
            size,
            is_alone: is_sequential && self.tuning() == Tuning::HardDisk,
            is_adjacent,
            is_query: request == Request::Query,
        }
    }

    /// Suspends the tuning for hard disks if the device is too fast to be one. Many virtual disks claim to rotate.
    fn test_tuning(&mut self, read: &Running, duration: Duration) {
        let seek = if read.is_adjacent { Duration::ZERO } else { SEEK_MIN };
        if duration < seek + Duration::from_micros(read.size as u64 / TRANSFER_RATE_MAX) {
            self.fast_reads += 1;
        } else if !read.is_adjacent {
            self.fast_reads = self.fast_reads.saturating_sub(1);
        }
        if self.fast_reads == FAST_READS_MIN {
            self.fast_reads = 0;
            self.exempt_reads = EXEMPT_READS;
        }
    }
}

/// Returns whether a read of `size` bytes bypasses the page cache.
fn is_large(size: usize) -> bool {
    Access::for_size(size) == Access::Direct
}

#[cfg(test)]
mod tests {
    use super::*;

    const LARGE: usize = 1 << 20;
    const SEEK: Option<Duration> = Some(Duration::from_millis(10));

    fn new(tuning: Tuning) -> Schedule<u64> {
        Schedule::new(&DiskConfig { tuning, ..DiskConfig::new(1) })
    }

    /// Queues reads of `size` bytes at `places`, which are in MiB.
    fn push(schedule: &mut Schedule<u64>, places: impl IntoIterator<Item = u64>, size: usize) {
        for place in places {
            schedule.push(Request::Read { position: Some(Position { extent: 1, offset: place << 20 }), size }, place);
        }
    }

    /// Runs all requests that may start together, and returns their places.
    fn round(schedule: &mut Schedule<u64>, duration: Option<Duration>) -> Vec<u64> {
        let (running, places): (Vec<_>, _) = std::iter::from_fn(|| schedule.start()).unzip();
        running.into_iter().for_each(|running| schedule.finish(running, duration));
        places
    }

    #[test]
    fn only_reads_that_wait_for_the_device_get_a_deep_queue() {
        for (micros, size, depth) in [(20, 4096, 4), (500, 4096, 64), (500, LARGE, 4), (2000, LARGE, 8)] {
            let mut schedule = new(Tuning::Concurrent);
            push(&mut schedule, (0..1000).rev(), size);
            let rounds = [(); 10].map(|()| round(&mut schedule, Some(Duration::from_micros(micros))));
            assert_eq!(rounds[9].len(), depth, "{micros} µs, {size} bytes");
            assert!(rounds.concat().iter().rev().is_sorted(), "the order is that of arrival");
        }
    }

    #[test]
    fn preempted_readers_cause_no_deep_queue() {
        let mut schedule = new(Tuning::Concurrent);
        push(&mut schedule, 0..1000, 4096);
        for micros in [5000, 20, 20, 20, 20, 20, 20, 20].repeat(10) {
            assert_eq!(round(&mut schedule, Some(Duration::from_micros(micros))).len(), 4);
        }
    }

    #[test]
    fn a_hard_disk_serves_large_reads_and_steps_alone_and_in_sweeps() {
        let mut schedule = new(Tuning::HardDisk);
        push(&mut schedule, [50, 20, 51, 21], LARGE);
        assert_eq!(round(&mut schedule, SEEK), [20]);
        schedule.push(Request::Step, 1000);
        push(&mut schedule, [10, 22], LARGE);
        push(&mut schedule, [40, 30], 4096);
        schedule.push(Request::Probe, 2000);
        let expected: [&[u64]; 8] = [&[2000], &[21], &[22], &[30, 40], &[50], &[51], &[1000], &[10]];
        assert_eq!(expected.map(|_| round(&mut schedule, SEEK)), expected);
    }

    #[test]
    fn a_long_query_blocks_no_read_of_a_hard_disk() {
        let mut schedule = new(Tuning::HardDisk);
        schedule.push(Request::Query, 0);
        let (query, _) = schedule.start().unwrap();
        push(&mut schedule, [10], LARGE);
        push(&mut schedule, [20], 4096);
        assert!(schedule.start().is_some());
        schedule.finish(query, SEEK);
        assert!(schedule.start().is_none(), "the large read still runs");
    }

    #[test]
    fn a_stream_of_reads_starves_no_other_read() {
        for (other, stride) in [(0, 0), (0, 1), (5000, 0), (5000, 1)] {
            let mut schedule = new(Tuning::HardDisk);
            push(&mut schedule, [10], LARGE);
            round(&mut schedule, SEEK);
            push(&mut schedule, [other], LARGE);
            let is_served = (1..=17).any(|number| {
                push(&mut schedule, [10 + number * stride], LARGE);
                round(&mut schedule, SEEK) == [other]
            });
            assert!(is_served, "read at {other}, stride {stride}");
        }
    }

    #[test]
    fn a_device_that_is_too_fast_for_a_hard_disk_is_not_treated_as_one() {
        let mut schedule = new(Tuning::HardDisk);
        let mut tuning_after = |count: u32, duration| {
            for number in 0..count {
                push(&mut schedule, [10 + u64::from(number) * 10], LARGE);
                round(&mut schedule, duration);
            }
            schedule.tuning()
        };
        assert_eq!(tuning_after(100, SEEK), Tuning::HardDisk);
        assert_eq!(tuning_after(100, None), Tuning::HardDisk, "cancelled reads prove nothing");
        assert_eq!(tuning_after(FAST_READS_MIN, Some(SEEK_MIN)), Tuning::Concurrent);
        assert_eq!(tuning_after(EXEMPT_READS, SEEK), Tuning::HardDisk);
    }
}
