//! Multi-buffer MD5 for ETags, computed off the reactor in SIMD lanes.
//!
//! MD5 is sequential, so one message uses only one lane, however wide the registers are. Concurrent uploads therefore
//! pass their chunks to a few workers (`queue`), and each worker hashes up to 16 uploads in lockstep (`batch`). This
//! pays off only when the lanes are filled. A chunk therefore waits until enough other chunks are queued, or until its
//! upload is blocked on it. The wait costs nothing, because a stripe stays in memory until it is written anyway.
//!
//! This module does not bound the queued chunks: an upload keeps its memory reservation until they are hashed.

mod batch;
mod queue;

#[cfg(test)]
mod tests;

use std::sync::Arc;

use bytes::Bytes;
use env::{Spawn, Worker};
use md5_many::{Md5Many, Md5State};
use parking_lot::Mutex;
use tokio::sync::Notify;

use batch::Lane;
use queue::{Progress, Queue, StreamId};

/// Computes the MD5 ETags of concurrent uploads on dedicated workers.
pub struct EtagHasher {
    shared: Arc<Shared>,
    workers: Vec<Worker>,
}

/// The state that the MD5 streams of uploads share with the hash workers.
struct Shared {
    queue: Mutex<Queue>,
    /// Wakes the hash workers when there may be a batch to hash, or when they may exit.
    work: Notify,
}

impl EtagHasher {
    /// Starts `worker_count` workers. One worker hashes 7 GB/s with 16 uploads in lockstep, but 0.7 GB/s with a single
    /// one.
    ///
    /// # Panics
    ///
    /// Panics if `worker_count` is 0.
    pub fn new(spawn: &dyn Spawn, worker_count: usize) -> Self {
        assert!(0 < worker_count, "at least one hash worker is required");
        let shared = Arc::new(Shared { queue: Mutex::default(), work: Notify::new() });
        let start = |number| {
            let shared = Arc::clone(&shared);
            spawn.worker(format!("etag-{number}"), Box::pin(async move { shared.run_worker().await }))
        };
        let workers = (0..worker_count).map(start).collect();
        Self { shared, workers }
    }

    /// Starts the MD5 computation of one upload body.
    pub fn stream(&self) -> EtagStream {
        let changed = Arc::new(Notify::new());
        let id = self.shared.queue.lock().open(Arc::clone(&changed));
        EtagStream { open: Arc::new(OpenStream { shared: Arc::clone(&self.shared), id, changed }), size: 0 }
    }

    /// Waits until all MD5 streams have ended, then until the hash workers have exited.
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

impl Drop for EtagHasher {
    /// Lets the hash workers exit when the last MD5 stream ends.
    fn drop(&mut self) {
        self.shared.queue.lock().close();
        self.shared.work.notify_waiters();
    }
}

impl Shared {
    async fn run_worker(&self) {
        let engine = Md5Many::new();
        let _alarm = FailureAlarm { shared: self };
        while let Some(mut lanes) = self.next_batch().await {
            batch::hash(engine, &mut lanes);
            self.queue.lock().give_back(lanes);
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

/// The running MD5 of one body. Dropping it early releases all its chunks.
pub struct EtagStream {
    open: Arc<OpenStream>,
    size: u64,
}

/// An MD5 stream's registration in the queue of the hash workers.
struct OpenStream {
    shared: Arc<Shared>,
    id: StreamId,
    changed: Arc<Notify>,
}

impl EtagStream {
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

    /// Returns the MD5 of all bytes added.
    ///
    /// # Panics
    ///
    /// Panics if a worker panicked.
    pub async fn digest(&self) -> [u8; 16] {
        self.open.reach(self.size).await.finalize()
    }
}

impl OpenStream {
    /// Waits until at least `position` bytes of the body are hashed, and returns the MD5 state.
    async fn reach(&self, position: u64) -> Md5State {
        loop {
            // Create the notification future before checking the hash queue, to avoid a lost wakeup.
            let changed = self.changed.notified();
            let progress = self.shared.queue.lock().demand(self.id, position);
            match progress {
                Progress::Reached(state) => return state,
                Progress::Short(mut lane) => {
                    lane.hash_alone();
                    self.shared.queue.lock().give_back([lane]);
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
