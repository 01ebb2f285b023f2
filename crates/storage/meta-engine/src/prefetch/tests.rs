//! Tests the limits of prefetching. The threads are tasks of one runtime, so jobs run only when the test yields.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use bytes::Bytes;
use env::{ManualClock, Pace, SimSpawn, Spawn, Task, UnixMillis, Worker};
use meta::testing::MemoryView;
use meta::{Edit, TreeId, View};
use parking_lot::Mutex;

use super::budget::{Budget, JOB_BYTES_MAX, JOB_LOOKUPS_MAX};
use super::lookahead::STEPS_PER_SLOW_READ;
use super::*;
use crate::read_meter::ReadMeter;
use crate::sim::block_on;

/// The size of a page cache that allows a window of four jobs.
const CACHE_BYTES: usize = 2 << 20;

struct Unpaced;

impl Pace for Unpaced {
    fn delay(&self, _: &str) -> Option<Duration> {
        None
    }
}

fn new_prefetcher() -> Arc<Prefetcher> {
    let spawn = SimSpawn::new(Arc::new(ManualClock::new(UnixMillis(0))), Arc::new(Unpaced));
    Arc::new(Prefetcher::new(Arc::new(spawn), 16, CACHE_BYTES))
}

fn read_slowly(size: usize) {
    ReadMeter::new(Arc::new(ManualClock::new(UnixMillis(0))), Duration::ZERO).measure(size, || ());
}

/// A reader whose jobs record their position and then call `job`.
struct Reader {
    lookahead: Lookahead<u64>,
    ran: Arc<Mutex<Vec<u64>>>,
    job: fn(),
}

impl Reader {
    fn new(prefetcher: &Arc<Prefetcher>, job: fn()) -> Self {
        Self { lookahead: Lookahead::new(prefetcher.clone(), Priority::Apply), ran: Arc::default(), job }
    }

    fn reach(&mut self, position: u64) {
        self.lookahead.reach(position, |last| {
            let (ran, job) = (self.ran.clone(), self.job);
            let work: Work = Box::new(move |_| {
                ran.lock().push(last + 1);
                job();
                Ok(())
            });
            Some((last + 1, work))
        });
    }

    /// Takes the steps at `positions`, and returns the jobs that ran meanwhile.
    async fn walk(&mut self, positions: std::ops::Range<u64>) -> Vec<u64> {
        for position in positions {
            self.reach(position);
            tokio::task::yield_now().await;
        }
        std::mem::take(&mut self.ran.lock())
    }
}

/// A machine at its limit of threads.
struct WithoutThreads;

impl Spawn for WithoutThreads {
    fn task(&self, _: &'static str, _: env::Work) -> Task {
        unreachable!("prefetching starts no task")
    }

    fn worker(&self, _: String, _: env::Work) -> Worker {
        panic!("the machine cannot start a thread")
    }

    fn optional_worker(&self, _: String, _: env::Work) -> Option<Worker> {
        None
    }

    fn blocking(&self, _: Box<dyn FnOnce() + Send>) {
        unreachable!("prefetching does not use the shared pool")
    }
}

#[test]
fn a_reader_continues_if_no_thread_can_start() {
    block_on(async {
        let prefetcher = Arc::new(Prefetcher::new(Arc::new(WithoutThreads), 16, CACHE_BYTES));
        let mut reader = Reader::new(&prefetcher, || ());
        for position in 0..100 {
            read_slowly(1);
            assert!(reader.walk(position..position + 1).await.is_empty());
        }
        prefetcher.close().await;
    });
}

#[test]
fn isolated_slow_reads_start_no_job() {
    block_on(async {
        let mut reader = Reader::new(&new_prefetcher(), || ());
        for round in 0..5 {
            read_slowly(1);
            assert_eq!(reader.walk(round * STEPS_PER_SLOW_READ..(round + 1) * STEPS_PER_SLOW_READ).await, []);
        }
    });
}

#[test]
fn each_job_runs_once_and_within_the_window_while_jobs_read_slowly() {
    block_on(async {
        let mut reader = Reader::new(&new_prefetcher(), || read_slowly(1));
        (0..2).for_each(|_| read_slowly(1));
        assert_eq!(reader.walk(0..1).await, [1, 2, 3, 4]);
        assert_eq!(reader.walk(1..1000).await, Vec::from_iter(5..1004));
    });
}

#[test]
fn prefetching_ends_when_reads_are_fast_again() {
    block_on(async {
        let mut reader = Reader::new(&new_prefetcher(), || ());
        (0..1000).for_each(|_| read_slowly(1));
        assert!(!reader.walk(0..2 * STEPS_PER_SLOW_READ).await.is_empty());
        assert_eq!(reader.walk(2 * STEPS_PER_SLOW_READ..1000).await, []);
    });
}

#[test]
fn jobs_that_the_reader_has_reached_are_freed_and_never_run() {
    block_on(async {
        let mut reader = Reader::new(&new_prefetcher(), || ());
        (0..3).for_each(|_| read_slowly(1));
        (0..50).for_each(|position| reader.reach(position));
        assert_eq!(Arc::strong_count(&reader.ran), 1 + 4);
        assert_eq!(reader.walk(50..51).await, [51, 52, 53, 54]);
    });
}

#[test]
fn threads_survive_panics_and_run_nothing_after_closing() {
    block_on(async {
        let prefetcher = new_prefetcher();
        let mut reader = Reader::new(&prefetcher, || std::panic::resume_unwind(Box::new(())));
        (0..3).for_each(|_| read_slowly(1));
        assert_eq!(reader.walk(0..40).await, Vec::from_iter(1..44));
        reader.reach(40);
        prefetcher.close().await;
        assert_eq!(reader.walk(41..50).await, []);
    });
}

#[test]
fn a_job_ends_at_its_limit_of_lookups_or_bytes_and_when_it_is_cancelled() {
    let mut view = MemoryView::new();
    for number in 0..1000_u32 {
        view.edit(Edit::Put { tree: TreeId::Catalog, key: number.to_be_bytes().to_vec().into(), value: Bytes::new() });
    }
    let scanned = |is_cancelled: bool, record_size: u64| {
        let is_cancelled = AtomicBool::new(is_cancelled);
        let budget = Budget::new(&is_cancelled);
        let view = BudgetedView { view: &view, budget: &budget };
        let Ok(mut cursor) = view.cursor(TreeId::Catalog) else { return 0 };
        let records = std::iter::from_fn(|| cursor.next().ok().flatten());
        records.inspect(|_| read_slowly(usize::try_from(record_size).unwrap())).count()
    };
    assert_eq!(scanned(false, 0), JOB_LOOKUPS_MAX as usize - 1);
    assert_eq!(scanned(false, JOB_BYTES_MAX / 4), 4);
    assert_eq!(scanned(true, 0), 0);
}
