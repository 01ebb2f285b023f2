//! [`HashPool`]: computes the MD5 or the SHA-256 of concurrent uploads off the reactor, in SIMD lanes.
//!
//! Both functions are sequential, so one message uses only one lane, however wide the registers are. Concurrent uploads
//! therefore pass their chunks to a few workers (`queue`), and each worker hashes up to 16 uploads in lockstep
//! (`batch`). The queue's [`Policy`] decides whether a chunk waits for other chunks to fill the lanes.
//!
//! This module does not bound the queued chunks: an upload keeps its memory reservation until they are hashed.

mod batch;
mod queue;

#[cfg(test)]
mod tests;

use std::sync::Arc;

use bytes::Bytes;
use env::{Spawn, Worker};
use multibuffer::{Algorithm, Hasher};
use parking_lot::Mutex;
use tokio::sync::Notify;

use batch::Lane;
use queue::{Policy, Progress, Queue, StreamId};

/// Computes one hash function of concurrent uploads on dedicated workers.
pub struct HashPool {
    algorithm: Algorithm,
    shared: Arc<Shared>,
    workers: Vec<Worker>,
}

/// The state that the hash streams of uploads share with the hash workers.
struct Shared {
    queue: Mutex<Queue>,
    /// Wakes the hash workers when there may be a batch to hash, or when they may exit.
    work: Notify,
}

impl HashPool {
    /// Starts `worker_count` workers for MD5.
    ///
    /// # Panics
    ///
    /// Panics if `worker_count` is 0.
    pub fn md5(spawn: &dyn Spawn, worker_count: usize) -> Self {
        Self::start(spawn, "etag", Algorithm::Md5, Queue::new(Policy::Gather, worker_count))
    }

    /// Starts `worker_count` workers for SHA-256.
    ///
    /// # Panics
    ///
    /// Panics if `worker_count` is 0.
    pub fn sha256(spawn: &dyn Spawn, worker_count: usize) -> Self {
        Self::start(spawn, "sha256", Algorithm::Sha256, Queue::new(Policy::Spread, worker_count))
    }

    fn start(spawn: &dyn Spawn, name: &str, algorithm: Algorithm, queue: Queue) -> Self {
        let worker_count = queue.idle_count();
        assert!(0 < worker_count, "at least one hash worker is required");
        let shared = Arc::new(Shared { queue: Mutex::new(queue), work: Notify::new() });
        let start = |number| {
            let shared = Arc::clone(&shared);
            spawn.worker(format!("{name}-{number}"), Box::pin(async move { shared.run_worker().await }))
        };
        let workers = (0..worker_count).map(start).collect();
        Self { algorithm, shared, workers }
    }

    /// Starts to hash one upload body.
    pub fn stream(&self) -> HashStream {
        let changed = Arc::new(Notify::new());
        let id = self.shared.queue.lock().open(Hasher::new(self.algorithm), Arc::clone(&changed));
        HashStream { open: Arc::new(OpenStream { shared: Arc::clone(&self.shared), id, changed }), size: 0 }
    }

    /// Waits until all streams have ended, then until the hash workers have exited.
    ///
    /// # Panics
    ///
    /// Panics if a worker panicked, so that its panic surfaces.
    pub async fn close(mut self) {
        let workers = std::mem::take(&mut self.workers);
        drop(self);
        for worker in workers {
            worker.join().await;
        }
    }
}

impl Drop for HashPool {
    /// Lets the hash workers exit when the last stream ends.
    fn drop(&mut self) {
        self.shared.queue.lock().close();
        self.shared.work.notify_waiters();
    }
}

impl Shared {
    async fn run_worker(&self) {
        let _alarm = FailureAlarm { shared: self };
        while let Some(mut lanes) = self.next_batch().await {
            batch::hash(&mut lanes);
            self.queue.lock().end_batch(lanes);
        }
    }

    /// Waits for streams to hash. Returns `None` when the worker should exit.
    async fn next_batch(&self) -> Option<Vec<Lane>> {
        loop {
            let mut work = std::pin::pin!(self.work.notified());
            // Register for notifications before checking the hash queue, to avoid a lost wakeup.
            work.as_mut().enable();
            {
                let mut queue = self.queue.lock();
                let lanes = queue.take_batch();
                if !lanes.is_empty() {
                    if queue.needs_worker() {
                        self.work.notify_one();
                    }
                    return Some(lanes);
                }
                if queue.is_done() {
                    return None;
                }
            }
            work.await;
        }
    }
}

/// A guard that propagates a worker's panic to the streams, which would otherwise wait forever.
struct FailureAlarm<'a> {
    shared: &'a Shared,
}

impl Drop for FailureAlarm<'_> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.shared.queue.lock().fail();
        }
    }
}

/// The running hash of one body. Dropping it early releases all its chunks.
pub struct HashStream {
    open: Arc<OpenStream>,
    size: u64,
}

/// A stream's registration in the queue of the hash workers.
struct OpenStream {
    shared: Arc<Shared>,
    id: StreamId,
    changed: Arc<Notify>,
}

impl HashStream {
    /// Queues the next bytes of the body, of any length. They are hashed when that is cheapest.
    ///
    /// Awaiting the returned future forces them to be hashed now. It resolves when the hasher has released them.
    ///
    /// # Panics
    ///
    /// Panics if a worker panicked.
    pub fn push(&mut self, chunk: Bytes) -> impl Future<Output = ()> + Send + use<> {
        self.size += chunk.len() as u64;
        let (open, position) = (self.open.clone(), self.size);
        if !chunk.is_empty() && open.shared.queue.lock().push(open.id, chunk) {
            open.shared.work.notify_one();
        }
        async move {
            open.reach(position).await;
        }
    }

    /// Returns whether other uploads have queued bytes, with which those of this stream could share a batch.
    pub(crate) fn has_others(&self) -> bool {
        self.open.shared.queue.lock().has_others(self.open.id)
    }

    /// Returns the digest of all bytes added.
    ///
    /// # Panics
    ///
    /// Panics if a worker panicked, or if the digest does not have `SIZE` bytes.
    pub async fn digest<const SIZE: usize>(&self) -> [u8; SIZE] {
        self.open.reach(self.size).await.digest().try_into().expect("the caller knows the pool's algorithm")
    }
}

impl OpenStream {
    /// Waits until at least `position` bytes of the body are hashed, and returns the hash state.
    async fn reach(&self, position: u64) -> Hasher {
        loop {
            // Create the notification future before checking the hash queue, to avoid a lost wakeup.
            let changed = self.changed.notified();
            let progress = self.shared.queue.lock().demand(self.id, position);
            match progress {
                Progress::Reached(state) => return state,
                Progress::Short(mut lane) => {
                    lane.hash_alone();
                    self.shared.queue.lock().give_back(lane);
                }
                Progress::Pending => {
                    self.shared.work.notify_one();
                    changed.await;
                }
            }
        }
    }
}

impl Drop for OpenStream {
    fn drop(&mut self) {
        let mut queue = self.shared.queue.lock();
        let removed = queue.remove(self.id);
        let is_done = queue.is_done();
        drop(queue);
        // Free the stream's unhashed chunks outside the queue's lock.
        drop(removed);
        if is_done {
            self.shared.work.notify_waiters();
        }
    }
}
