//! [`TaskPool`]: a task pool with bounded concurrency.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use env::Env;
use tokio::sync::Semaphore;

/// The default number of concurrent tasks. Small files need many, because each request waits for disks and the network.
const SIZE: u32 = 64;

/// A task pool that runs a limited number of tasks at a time.
pub(crate) struct TaskPool {
    env: Env,
    size: u32,
    places: Arc<Semaphore>,
    begun: AtomicU64,
    ended: Arc<AtomicU64>,
}

impl TaskPool {
    pub(crate) fn new(env: &Env) -> Self {
        Self::with_size(env, SIZE)
    }

    pub(crate) fn with_size(env: &Env, size: u32) -> Self {
        let places = Arc::new(Semaphore::new(size as usize));
        Self { env: env.clone(), size, places, begun: AtomicU64::new(0), ended: Arc::default() }
    }

    /// Waits for a free slot, then spawns `work`.
    pub(crate) async fn begin(&self, work: impl Future<Output = ()> + Send + 'static) {
        let place = self.places.clone().acquire_owned().await.expect("the semaphore is never closed");
        self.begun.fetch_add(1, Ordering::Relaxed);
        let ended = self.ended.clone();
        let task = async move {
            let _place = place;
            work.await;
            ended.fetch_add(1, Ordering::Relaxed);
        };
        self.env.spawn.task("pool", Box::pin(task));
    }

    /// Waits until all tasks have finished.
    ///
    /// # Panics
    ///
    /// Panics if a task has panicked.
    pub(crate) async fn finish(&self) {
        let _all = self.places.acquire_many(self.size).await.expect("the semaphore is never closed");
        assert_eq!(self.ended.load(Ordering::Relaxed), self.begun.load(Ordering::Relaxed), "a task has panicked");
    }
}
