//! Simulation of bundles: a workload of small objects, and the invariants I27 to I29.
//!
//! `workload` adds and drops references to members in every way. `watch` checks the metadata during the run. `ending`
//! checks the state after all faults have ended, and `scenarios` then plays rare histories.

mod ending;
mod scenarios;
mod watch;
mod workload;

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use self::watch::Watch;
pub(super) use self::watch::find_fault;
use super::history::History;
use super::machine::Machine;
use crate::oracle::Violation;
use crate::rng::Rng;

/// The workload and the checks of small objects in one cluster.
pub(super) struct SmallObjects {
    machines: Arc<Vec<Arc<Machine>>>,
    history: Arc<Mutex<History>>,
    rng: Rng,
    watch: Arc<Mutex<Watch>>,
}

impl SmallObjects {
    pub(super) fn new(machines: Arc<Vec<Arc<Machine>>>, history: Arc<Mutex<History>>, seed: u64) -> Self {
        Self { machines, history, rng: Rng::new(seed), watch: Arc::default() }
    }

    /// Stores, changes and reads small objects, and checks the invariants, until virtual time `until`.
    pub(super) async fn work(&self, until: Duration) -> Result<(), Violation> {
        self.watch_during(self.change_objects(until)).await
    }

    /// Runs `work`, and meanwhile checks the invariants.
    async fn watch_during(&self, work: impl Future<Output = Result<(), Violation>>) -> Result<(), Violation> {
        tokio::select! {
            biased;
            violation = self.keep_watch() => Err(violation),
            worked = work => worked,
        }
    }

    fn any_machine(&self) -> &Machine {
        self.rng.pick(&self.machines.iter().map(Arc::as_ref).collect::<Vec<_>>())
    }

    fn note(&self, what: &str) {
        self.history.lock().note(turmoil::sim_elapsed().unwrap_or_default(), what);
    }
}
