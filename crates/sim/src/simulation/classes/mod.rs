//! Simulation of storage classes: changes of pools, the rewriter, transitions and a tier.
//!
//! The `operator` changes classes and makes the tier fail, while the `archivist` stores objects in all classes. `watch`
//! checks the invariants of the metadata during the run. `ending` and `shards` check the state after all faults have
//! ended, and `scenarios` then plays rare histories. `changes` counts the effects.

mod archivist;
mod changes;
mod ending;
pub(super) mod operator;
mod scenarios;
pub(super) mod shards;
pub(super) mod watch;

pub(super) use ending::is_finished;

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use store::Error;
use store::tier::MemoryTier;

pub use self::changes::ClassChanges;
use self::changes::Counted;
pub(super) use self::operator::any_class;
use self::watch::Watch;
use super::door::Node;
use super::history::History;
use super::machine::Machine;
use crate::oracle::Violation;
use crate::rng::Rng;

/// Timeout for one request. The request may continue after the timeout.
const TIMEOUT: Duration = Duration::from_secs(2);

/// The workloads and checks of storage classes in one cluster.
pub(super) struct ClassWorkload {
    machines: Arc<Vec<Arc<Machine>>>,
    history: Arc<Mutex<History>>,
    rng: Rng,
    tier: MemoryTier,
    watch: Arc<Mutex<Watch>>,
    counted: Mutex<Counted>,
}

impl ClassWorkload {
    /// Creates the workloads, and connects `machines` to a new tier. Call it before the machines start.
    pub(super) fn new(machines: Arc<Vec<Arc<Machine>>>, history: Arc<Mutex<History>>, seed: u64) -> Self {
        let tier = MemoryTier::default();
        for machine in machines.iter() {
            machine.tier.get_or_init(|| tier.clone());
        }
        Self { machines, history, rng: Rng::new(seed), tier, watch: Arc::default(), counted: Mutex::default() }
    }

    /// Changes classes, stores objects and checks the invariants until virtual time `until`.
    pub(super) async fn work(&self, until: Duration) -> Result<(), Violation> {
        let end = super::client::sleep(until.saturating_sub(turmoil::elapsed()));
        self.watch_during(async {
            tokio::select! {
                biased;
                () = end => Ok(()),
                violation = self.archive() => Err(violation),
                never = self.change_classes() => match never {},
                never = self.disturb_tier() => match never {},
            }
        })
        .await
    }

    /// Changes classes without any check. The checks assume that no disk returns to an earlier state.
    pub(super) async fn change_unchecked(&self) -> Infallible {
        tokio::select! {
            biased;
            never = self.change_classes() => never,
            never = self.count_changes() => never,
        }
    }

    /// Runs `work`, and meanwhile checks the invariants and counts the changes.
    async fn watch_during(&self, work: impl Future<Output = Result<(), Violation>>) -> Result<(), Violation> {
        tokio::select! {
            biased;
            violation = self.keep_watch() => Err(violation),
            never = self.count_changes() => match never {},
            worked = work => worked,
        }
    }

    /// Runs `work` on a random machine. Returns `None` if there is no response in time.
    async fn visit<T, F>(&self, work: impl FnOnce(Node) -> F + Send + 'static) -> Option<Result<T, Error>>
    where
        T: Send + 'static,
        F: Future<Output = Result<T, Error>> + Send + 'static,
    {
        tokio::time::timeout(TIMEOUT, self.any_machine().door.visit(work)).await.ok()?.ok()
    }

    fn any_machine(&self) -> &Machine {
        self.rng.pick(&self.machines.iter().map(Arc::as_ref).collect::<Vec<_>>())
    }

    fn disk_count(&self) -> usize {
        let stores_shards = |machine: &&Arc<Machine>| machine.node_role.get().is_none_or(|role| role.stores_shards());
        self.machines.iter().filter(stores_shards).map(|machine| machine.disk_count).sum()
    }

    fn note(&self, what: &str) {
        self.history.lock().note(turmoil::sim_elapsed().unwrap_or_default(), what);
    }
}
