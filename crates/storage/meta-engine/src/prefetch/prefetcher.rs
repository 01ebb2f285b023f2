//! [`Prefetcher`]: the threads that run prefetch jobs.

use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use env::{CoveragePoint, Spawn, Worker};
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::budget::{Budget, JOB_BYTES_MAX};
use crate::read_meter::ThreadReads;

/// The jobs that are ahead of one reader may fill the page cache divided by this number. The cache evicts a new page
/// only after about its whole size was inserted, so a prefetched page stays until it is used.
const CACHE_SHARE: u64 = 8;

/// Maximum number of jobs that are ahead of one reader, for each thread. More would not keep the threads busier.
const WINDOW_PER_THREAD: usize = 4;

/// The reads of a job. Its error is discarded: the reader meets the same error if it matters.
pub(crate) type Work = Box<dyn Fn(&Budget<'_>) -> meta::Result<()> + Send + Sync>;

/// The order in which waiting jobs start.
#[derive(Clone, Copy)]
pub(crate) enum Priority {
    /// Jobs for apply start first, because clients wait for it.
    Apply,
    Flush,
}

/// The reads for one step of a reader.
pub(super) struct Job {
    work: Work,
    is_cancelled: AtomicBool,
    /// The number of the job's reads that waited for a disk. It is set when the job ends.
    slow_count: AtomicU64,
}

/// The owner of a submitted job. Dropping it cancels the job.
pub(super) struct JobHandle(Arc<Job>);

impl JobHandle {
    pub(super) fn slow_count(&self) -> u64 {
        self.0.slow_count.load(Ordering::Relaxed)
    }
}

impl Drop for JobHandle {
    fn drop(&mut self) {
        self.0.is_cancelled.store(true, Ordering::Relaxed);
    }
}

/// A pool of threads that run prefetch jobs. The threads start with the first job.
pub(crate) struct Prefetcher {
    spawn: Arc<dyn Spawn>,
    thread_count: usize,
    window: usize,
    queue: Arc<Queue>,
    /// `None` until the first job.
    threads: Mutex<Option<Vec<Worker>>>,
}

/// The state that the threads share.
#[derive(Default)]
struct Queue {
    /// The waiting jobs of each priority. The references are weak, so that a cancelled job is freed at once.
    waiting: Mutex<[VecDeque<Weak<Job>>; 2]>,
    changed: Notify,
    is_closed: AtomicBool,
    run_count: AtomicU64,
}

impl Prefetcher {
    /// Creates a pool of `thread_count` threads for a page cache of `cache_bytes`.
    pub(crate) fn new(spawn: Arc<dyn Spawn>, thread_count: usize, cache_bytes: usize) -> Self {
        let fitting = usize::try_from(cache_bytes as u64 / CACHE_SHARE / JOB_BYTES_MAX).unwrap_or(usize::MAX);
        let window = fitting.min(thread_count * WINDOW_PER_THREAD);
        Self { spawn, thread_count, window, queue: Arc::default(), threads: Mutex::default() }
    }

    /// Returns the maximum number of jobs that may be ahead of one reader.
    pub(super) fn window(&self) -> usize {
        self.window
    }

    /// Returns the number of jobs that have started.
    pub(crate) fn run_count(&self) -> u64 {
        self.queue.run_count.load(Ordering::Relaxed)
    }

    /// Queues a job. After [`Prefetcher::close`], the job never runs.
    pub(super) fn submit(&self, priority: Priority, work: Work) -> JobHandle {
        let job = Arc::new(Job { work, is_cancelled: AtomicBool::new(false), slow_count: AtomicU64::new(0) });
        {
            let waiting = &mut self.queue.waiting.lock()[priority as usize];
            // Cancelled jobs accumulate while all threads wait for a hanging disk.
            if 4 * self.window <= waiting.len() {
                waiting.retain(|job| 0 < job.strong_count());
            }
            waiting.push_back(Arc::downgrade(&job));
        }
        self.start_threads();
        self.queue.changed.notify_one();
        JobHandle(job)
    }

    fn start_threads(&self) {
        let mut threads = self.threads.lock();
        if threads.is_some() || self.queue.is_closed.load(Ordering::Acquire) {
            return;
        }
        let start = |_| self.spawn.optional_worker("meta-prefetch".to_owned(), Box::pin(self.queue.clone().serve()));
        let started = threads.insert((0..self.thread_count).map_while(start).collect()).len();
        if started < self.thread_count {
            tracing::warn!(started, wanted = self.thread_count, "cannot start all threads that prefetch metadata");
        }
    }

    /// Stops the threads, and waits for the jobs that are running.
    pub(crate) async fn close(&self) {
        self.queue.close();
        let threads = self.threads.lock().take();
        for thread in threads.into_iter().flatten() {
            thread.join().await;
        }
    }
}

impl Drop for Prefetcher {
    fn drop(&mut self) {
        self.queue.close();
    }
}

impl Queue {
    fn close(&self) {
        self.is_closed.store(true, Ordering::Release);
        self.changed.notify_waiters();
    }

    /// Runs jobs until the queue is closed.
    async fn serve(self: Arc<Self>) {
        loop {
            while let Some(job) = self.next() {
                self.run(&job);
            }
            let mut changed = std::pin::pin!(self.changed.notified());
            // Register before checking, so that a job that arrives in between is not missed.
            changed.as_mut().enable();
            if self.is_closed.load(Ordering::Acquire) {
                return;
            }
            if self.waiting.lock().iter().all(VecDeque::is_empty) {
                changed.await;
            }
        }
    }

    fn next(&self) -> Option<Arc<Job>> {
        if self.is_closed.load(Ordering::Acquire) {
            return None;
        }
        let mut waiting = self.waiting.lock();
        waiting.iter_mut().find_map(|jobs| std::iter::from_fn(|| jobs.pop_front()).find_map(|job| job.upgrade()))
    }

    fn run(&self, job: &Job) {
        self.run_count.fetch_add(1, Ordering::Relaxed);
        let before = ThreadReads::current().slow_count;
        // A job runs a command against a state that it was not ordered after, so even a panic says nothing about the
        // real apply. Unwinding is safe, because a job changes only the caches.
        let work = AssertUnwindSafe(|| (job.work)(&Budget::new(&job.is_cancelled)));
        drop(CoveragePoint::ignoring(|| catch_unwind(work)));
        job.slow_count.store(ThreadReads::current().slow_count - before, Ordering::Relaxed);
    }
}
