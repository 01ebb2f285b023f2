//! [`Writer`]: the client that stores new objects during a scenario, and remembers the acknowledged ones.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use parking_lot::Mutex;

use crate::rng::Rng;
use crate::simulation::client::sleep;
use crate::simulation::machine::Machine;
use crate::simulation::promise::put;

/// The size of an object that is stored in the metadata.
pub(super) const INLINE_SIZE: usize = 100;
/// The size of a small object that has shards.
pub(super) const SHARDED_SIZE: usize = 17_000;

/// The state that the writing host shares with the scenario.
#[derive(Default)]
pub(super) struct Writer {
    /// The bodies of the acknowledged objects, by key.
    pub(super) objects: Mutex<BTreeMap<String, Bytes>>,
    /// The machines that receive the background writes, each with the size of its objects.
    targets: Mutex<Vec<(Arc<Machine>, usize)>>,
    key_count: AtomicUsize,
}

impl Writer {
    /// Sends the following background writes to `machines`, with objects of `size` bytes.
    pub(super) fn direct(&self, machines: &[Arc<Machine>], size: usize) {
        *self.targets.lock() = machines.iter().map(|machine| (machine.clone(), size)).collect();
    }

    /// Begins no further background write.
    pub(super) fn pause(&self) {
        self.targets.lock().clear();
    }

    /// Writes in the background until the simulation ends.
    pub(super) async fn work(self: Arc<Self>, seed: u64) -> turmoil::Result {
        let rng = Rng::new(seed);
        loop {
            sleep(rng.millis(100, 900)).await;
            let targets = self.targets.lock().clone();
            if !targets.is_empty() {
                let (machine, size) = rng.pick(&Vec::from_iter(&targets));
                self.write(machine, *size).await;
            }
        }
    }

    /// Stores an object under a new key, and returns whether `machine` has acknowledged it.
    pub(super) async fn write(&self, machine: &Machine, size: usize) -> bool {
        let key = format!("object-{}", self.key_count.fetch_add(1, Ordering::Relaxed));
        let body = body_of(&key, size);
        let is_acknowledged = put(machine, &key, &body).await;
        if is_acknowledged {
            self.objects.lock().insert(key, body);
        }
        is_acknowledged
    }
}

/// Returns the content of the object `key`.
pub(super) fn body_of(key: &str, size: usize) -> Bytes {
    Bytes::from(key.repeat(size.div_ceil(key.len()))).slice(..size)
}
