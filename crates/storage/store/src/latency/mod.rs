//! The latency of each disk as this node measures it, including the network (decision 0045).
//!
//! [`stopwatch`] times a call, [`window`] keeps the last samples of a disk, and [`ranking`] compares the disks of a
//! stripe. Requests do not wait for a slow disk, so probes measure it. A probe is a call in a task of its own.

mod ranking;
mod stopwatch;
mod window;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use cluster::Topology;
use env::{Env, Task};
use parking_lot::{Mutex, RwLock};
use placement::DiskId;

pub(crate) use ranking::{Estimate, Ranking};
pub(crate) use window::Window;

/// Pause after a probe that found its disk still slow.
const PROBE_PAUSE: Duration = Duration::from_secs(1);

/// Timeout of a probe.
const PROBE_TIMEOUT: Duration = Duration::from_secs(30);

/// The latencies of one operation on all disks. Dropping the value aborts its probes.
pub(crate) struct Latencies {
    env: Env,
    /// A call that ends sooner is no evidence of a slow disk.
    slow_min: Duration,
    /// Requests take the write lock only for their first call to a disk.
    windows: RwLock<BTreeMap<DiskId, Arc<Window>>>,
    /// The last probe of each disk.
    probes: Mutex<BTreeMap<DiskId, Task>>,
}

impl Latencies {
    pub(crate) fn new(env: Env, slow_min: Duration) -> Self {
        Self { env, slow_min, windows: RwLock::default(), probes: Mutex::default() }
    }

    /// Returns the latency up to which no disk counts as slow.
    pub(crate) fn slow_min(&self) -> Duration {
        self.slow_min
    }

    /// Returns the samples of `disk`.
    pub(crate) fn window(&self, disk: DiskId) -> Arc<Window> {
        let known = self.windows.read().get(&disk).cloned();
        known.unwrap_or_else(|| self.windows.write().entry(disk).or_default().clone())
    }

    /// Returns the estimate that `estimate` derives from the samples of `disk`.
    pub(crate) fn estimate(&self, disk: DiskId, estimate: impl FnOnce(&Window) -> Estimate) -> Estimate {
        self.windows.read().get(&disk).map(|window| estimate(window)).unwrap_or_default()
    }

    /// Awaits `call` to `disk`, and records its latency.
    pub(crate) async fn measure<T, E>(&self, disk: DiskId, call: impl Future<Output = Result<T, E>>) -> Result<T, E> {
        self.window(disk).measure(&self.env.clock, self.slow_min, call).await
    }

    /// Returns whether the caller may start a probe of `disk`. If so, it must call [`Latencies::probe`].
    pub(crate) fn claim_probe(&self, disk: DiskId) -> bool {
        self.window(disk).claim_probe(self.env.clock.monotonic())
    }

    /// Measures `call` to `disk` in a task of its own. If it succeeds within `limit`, the next probe is due at once, so
    /// that a disk that has recovered is soon used again.
    pub(crate) fn probe<E: Send + 'static>(
        &self,
        disk: DiskId,
        limit: Duration,
        call: impl Future<Output = Result<(), E>> + Send + 'static,
    ) {
        let (window, clock, slow_min) = (self.window(disk), self.env.clock.clone(), self.slow_min);
        let probe = async move {
            let started = clock.monotonic();
            let call = async { env::timeout(clock.as_ref(), PROBE_TIMEOUT, call).await.and_then(Result::ok).ok_or(()) };
            let has_succeeded = window.measure(&clock, slow_min, call).await.is_ok();
            let now = clock.monotonic();
            let is_fast = has_succeeded && now <= started + limit;
            window.schedule_probe(if is_fast { now } else { now + PROBE_PAUSE });
        };
        metrics::counter!("stonecrop_latency_probes_total").increment(1);
        self.probes.lock().insert(disk, self.env.spawn.task("latency probe", Box::pin(probe)));
    }

    /// Forgets the disks that have left the cluster.
    pub(crate) fn retain(&self, topology: &Topology) {
        let is_member = |disk: &DiskId| topology.disks().contains_key(disk);
        if !self.windows.read().keys().all(is_member) {
            self.windows.write().retain(|disk, _| is_member(disk));
            self.probes.lock().retain(|disk, _| is_member(disk));
        }
    }
}

impl Drop for Latencies {
    fn drop(&mut self) {
        self.probes.get_mut().values().for_each(Task::abort);
    }
}
