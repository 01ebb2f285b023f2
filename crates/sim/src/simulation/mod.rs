//! Deterministic simulation: machines, network, clients and time run on one thread and derive from one seed.
//!
//! ```text
//!   clients ──► door ──► Store ─► Cluster ─► disks (SimFiles)         nemesis: stops machines, harms disks
//!      │                 one runtime a machine, paused time           between any two steps
//!      ▼
//!   history ─► linearizability of every key, trace hash
//! ```
//!
//! [`Simulation::run`] runs the clients while the nemesis injects faults. It then ends all faults and requires that all
//! data is repaired and readable. The same seed produces the same trace, event by event. The machines run the
//! production code. Files ([`env::SimFiles`]), network and time (turmoil), threads ([`env::SimSpawn`]) and randomness
//! are simulated.
//!
//! Invariant: nothing here uses the clock, the randomness or the threads of the host.

mod bundles;
mod classes;
mod client;
mod clock;
mod clocks;
mod copyist;
mod crash;
mod door;
mod first_starts;
mod history;
mod ledger;
mod linear;
mod machine;
mod metadata_faults;
mod mistakes;
mod nemesis;
mod net;
mod network;
mod operator;
mod panics;
mod power;
mod promise;
mod references;
mod release;
mod risk_order;
mod shadow;
mod sick_disks;
mod sites;
mod snapshots;
mod storage_nodes;
mod unknown_outcomes;
mod usurper;
mod warehouse;

use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use futures_util::future::try_join_all;
use parking_lot::Mutex;
use placement::Profile;

use self::bundles::SmallObjects;
pub use self::classes::ClassChanges;
use self::classes::ClassWorkload;
use self::client::Client;
pub use self::first_starts::FirstStarts;
use self::history::History;
use self::ledger::{Ledger, Reported};
use self::machine::Machine;
use self::nemesis::Nemesis;
use self::operator::{Operator, Upgrader};
use self::release::{Release, Upgrading};
use self::shadow::MigrationSource;
use self::snapshots::Historian;
use crate::entropy;
use crate::oracle::Violation;
use crate::rng::Rng;

const CLIENTS: usize = 5;
/// The number of racks in the half of the runs that have racks.
const RACKS: usize = 3;
/// How far a node's confirmed time may be ahead of the true time before that counts as a violation.
const ERROR_MILLIS: u64 = 60_000;
/// Delay before a failed node is restarted.
const RESTART_DELAY: Duration = Duration::from_secs(1);
/// Timeout for the cluster bootstrap, and for clients to finish their work.
const TIMEOUT: Duration = Duration::from_secs(240);
/// Timeout for complete recovery after all faults have ended.
const CONVALESCENCE: Duration = Duration::from_secs(240);
/// The time after the last fault during which a circuit breaker can still refuse calls to a node that has returned.
const BREAKER_DELAY: Duration = Duration::from_secs(8);
/// Interval between checks of whether the cluster has recovered. One check costs as much as many simulation steps.
const LOOK_PERIOD: Duration = Duration::from_millis(100);

/// The parameters of a simulation run.
#[derive(Clone, Copy, Debug)]
pub struct Simulation {
    /// The seed, which determines all random choices.
    pub seed: u64,
    /// Number of machines. With `None`, the seed determines it.
    pub nodes: Option<usize>,
    /// Virtual time during which clients run and faults are injected.
    pub span: Duration,
    /// Whether the snapshot workload runs.
    pub has_snapshots: bool,
    /// Whether the bucket shadows a bucket of a migration source.
    pub has_shadow: bool,
    /// Whether to simulate two clusters that replicate a bucket. This overrides `nodes`, `has_snapshots` and
    /// `has_shadow`.
    pub has_sites: bool,
    /// Whether transactions over several tables replace the other workloads.
    pub has_tables: bool,
    /// Whether a test of the health status and of `safe-to-stop` replaces the other workloads.
    pub tests_promises: bool,
    /// Whether a test of repair beside a hung and a slow disk replaces the other workloads.
    pub has_sick_disks: bool,
    /// Whether a test of the order of repair replaces the other workloads.
    pub tests_risk_order: bool,
    /// Whether a cluster with storage nodes replaces the other workloads.
    pub has_storage_nodes: bool,
    /// Whether an operator's mistake replaces the other workloads.
    pub has_mistakes: bool,
    /// Whether to keep a line of text for each event.
    pub is_verbose: bool,
}

/// The result of a simulation run.
#[derive(Clone, Debug)]
pub struct Report {
    /// Hash of all events of the run. Equal seeds give equal hashes.
    pub trace_hash: String,
    /// The event trace, one line per event, if it was requested.
    pub trace: Vec<String>,
    /// Number of client operations.
    pub operations: usize,
    /// Number of operations that had no response or certainly had no effect.
    pub unanswered: usize,
    /// The effects of storage classes.
    pub class_changes: ClassChanges,
    /// Virtual time from the first event to the last.
    pub elapsed: Duration,
    /// The first invariant violation that the run found, if any.
    pub result: Result<(), Violation>,
}

impl Simulation {
    /// Runs the simulation to its end, or to the first violation.
    pub fn run(self) -> Report {
        entropy::with_seed(self.seed, || self.run_here())
    }

    fn run_here(self) -> Report {
        let history = Arc::new(Mutex::new(History::new(self.is_verbose)));
        let mut sim = self.new_sim();
        let result = panics::catch(|| {
            if self.has_sites {
                sites::run(self, &mut sim, &history)
            } else if self.has_tables {
                warehouse::run(self, &mut sim, &history)
            } else if self.has_sick_disks {
                sick_disks::run(self, &mut sim, &history)
            } else if self.tests_promises {
                promise::run(self, &mut sim, &history)
            } else if self.has_storage_nodes {
                storage_nodes::run(self, &mut sim, &history)
            } else if self.has_mistakes {
                mistakes::run(self, &mut sim, &history)
            } else if self.tests_risk_order {
                risk_order::run(self, &mut sim, &history)
            } else {
                self.run_in(&mut sim, &history)
            }
        });
        let mut history = history.lock();
        let (operations, unanswered) = history.counts();
        Report {
            trace_hash: history.trace_hash(),
            trace: history.take_lines(),
            operations,
            unanswered,
            class_changes: history.class_changes,
            elapsed: sim.elapsed(),
            result,
        }
    }

    fn new_sim(self) -> turmoil::Sim<'static> {
        // In each step, turmoil visits every link for every host, so a step costs the cube of their number.
        let tick = Duration::from_millis(if storage_nodes::is_large(self) { 10 } else { 1 });
        let mut builder = turmoil::Builder::new();
        builder
            .rng_seed(self.seed)
            .epoch(UNIX_EPOCH + Duration::from_millis(clock::EPOCH_MILLIS))
            .simulation_duration(Duration::from_secs(24 * 3600))
            .tick_duration(tick)
            .min_message_latency(Duration::from_millis(1))
            .max_message_latency(Duration::from_millis(10))
            .tcp_capacity(1 << 16);
        builder.build()
    }

    fn new_machines(self, rng: &Rng, upgrading: &Upgrading) -> Arc<Vec<Arc<Machine>>> {
        let (drawn, some) = (rng.pick(&[1, 3, 3, 4, 5]), rng.pick(&[1, 2, 2, 3]));
        let nodes = self.nodes.unwrap_or(drawn);
        let disks = if nodes == 1 { rng.pick(&[1, 3, 4, 6]) } else { some };
        // In some runs of the newest release, the last machine stores no shards.
        let has_roles = self.seed % 5 == 2 && 3 <= nodes && !upgrading.is_under_way();
        let data_nodes = nodes - usize::from(has_roles);
        let profile = Profile::default_for(data_nodes * disks, data_nodes);
        let has_racks = rng.below(2) == 0;
        let machine = |number| {
            let release = upgrading.first_of(number);
            let machine = Machine::new(number, disks, profile, release, rng.below(u64::MAX));
            if data_nodes < number {
                machine.node_role.get_or_init(|| cluster::Role::Metadata);
            }
            if has_racks {
                machine.rack.get_or_init(|| format!("rack-{}", number % RACKS));
            }
            Arc::new(machine)
        };
        Arc::new((1..=nodes).map(machine).collect())
    }

    fn run_in(self, sim: &mut turmoil::Sim<'_>, history: &Arc<Mutex<History>>) -> Result<(), Violation> {
        let rng = Rng::new(self.seed);
        // The upgrade has its own RNG, so that it does not affect the other random choices.
        let upgrading = Arc::new(if self.has_shadow { Upgrading::finished() } else { Upgrading::new(!self.seed) });
        let machines = self.new_machines(&rng, &upgrading);
        // A quarter of the runs keep their first pool, as most stores do.
        let classes = (self.seed % 4 != 3)
            .then(|| Arc::new(ClassWorkload::new(machines.clone(), history.clone(), self.seed.rotate_left(48))));
        let old = self.has_shadow.then(|| MigrationSource::new(&mut history.lock(), self.seed.rotate_left(16)));
        for machine in machines.iter() {
            if let Some(old) = &old {
                machine.migration_source.get_or_init(|| old.clone());
            }
            let serving = machine.clone();
            sim.host(machine.name.as_str(), move || serving.clone().serve());
        }
        let seeds: Vec<u64> = (0..=CLIENTS).map(|_| rng.below(u64::MAX)).collect();
        let client = |number: usize| Client::new(number, machines.clone(), history.clone(), seeds[number]);
        let mut nemesis = Nemesis::new(machines.clone(), history.clone(), upgrading.clone(), rng.below(u64::MAX));

        let (founding, first) = (operator::found(machines.clone()), client(0));
        let shadowing = shadow::begin(machines.clone());
        sim.client("operator", async move {
            founding.await?;
            // Create the bucket before the first fault, or clients might spend the whole run waiting for it.
            first.prepare().await;
            shadowing.await;
            Ok(())
        });
        run_steps(sim, &machines, TIMEOUT, |_| ())?;
        let clients: Vec<Client> = (0..CLIENTS).map(client).collect();
        let ledger = Arc::new(Ledger {
            machines: machines.clone(),
            history: history.clone(),
            rng: Rng::new(rng.below(u64::MAX)),
            reported: Mutex::new(Reported::default()),
        });
        let keeper = ledger.clone();
        let operator =
            Operator { machines: machines.clone(), history: history.clone(), rng: Rng::new(rng.below(u64::MAX)) };
        let upgrader = Upgrader { machines: machines.clone(), history: history.clone(), upgrading };
        let historian = Arc::new(Historian::new(machines.clone(), history.clone(), self.seed.rotate_left(32)));
        let small = Arc::new(SmallObjects::new(machines.clone(), history.clone(), self.seed.rotate_left(24)));
        let (storing, reading, playing) = (small.clone(), small.clone(), small);
        let (taking, changing, checking) = (historian.clone(), classes.clone(), classes.clone());
        sim.client("clients", async move {
            let clients = try_join_all(clients.into_iter().map(|client| client.work(self.span)));
            let snapshots = async { if self.has_snapshots { taking.work(self.span).await } else { Ok(()) } };
            let classes = async { if let Some(classes) = changing { classes.work(self.span).await } else { Ok(()) } };
            tokio::try_join!(
                clients,
                classes,
                snapshots,
                storing.work(self.span),
                operator.work(self.span),
                upgrader.work(self.span, !self.seed),
                keeper.work(self.span)
            )?;
            Ok(())
        });
        run_steps(sim, &machines, self.span + TIMEOUT, |sim| nemesis.act(sim))?;

        nemesis.relent(sim);
        let (relented, last) = (sim.elapsed(), client(CLIENTS));
        let shadow_ends = shadow::end(machines.clone(), CONVALESCENCE);
        sim.client("last-look", async move {
            shadow_ends.await?;
            ledger.look(CONVALESCENCE).await?;
            last.look(CONVALESCENCE).await?;
            reading.look(CONVALESCENCE).await?;
            if self.has_snapshots {
                historian.look(CONVALESCENCE).await?;
            }
            if let Some(classes) = checking {
                classes.look(CONVALESCENCE).await?;
            }
            Ok(())
        });
        run_steps(sim, &machines, 2 * CONVALESCENCE, |_| ())?;
        wait_for_recovery(sim, &machines, &nemesis, relented)?;
        if let Some(classes) = classes {
            let pause = (relented + BREAKER_DELAY).saturating_sub(sim.elapsed());
            sim.client("class-scenario", async move {
                client::sleep(pause).await;
                Ok(classes.play_scenario().await?)
            });
            run_steps(sim, &machines, 2 * TIMEOUT, |_| ())?;
        }
        let pause = (relented + BREAKER_DELAY).saturating_sub(sim.elapsed());
        sim.client("bundle-scenario", async move { Ok(playing.play_scenario(pause).await?) });
        run_steps(sim, &machines, 2 * TIMEOUT, |_| ())?;
        metadata_faults::play(sim, &machines, self.seed)?;
        unknown_outcomes::play(sim, &machines, &rng)?;
        history.lock().check()
    }
}

/// Advances the simulation until all machines agree and have no damage. The faults ended at the time `relented`.
fn wait_for_recovery(
    sim: &mut turmoil::Sim<'_>,
    machines: &[Arc<Machine>],
    nemesis: &Nemesis,
    relented: Duration,
) -> Result<(), Violation> {
    while !agree(machines)? || !nemesis.is_whole_since(relented) {
        let next_look = sim.elapsed() + LOOK_PERIOD;
        if relented + CONVALESCENCE < next_look {
            let state =
                |machine: &Machine| format!("\n  {}: {:?} {:?}", machine.name, machine.status(), machine.given_up());
            let states = machines.iter().map(|machine| state(machine)).collect::<String>();
            return Err(Violation(format!("the cluster has not recovered after all faults have ended: {states}")));
        }
        while sim.elapsed() < next_look {
            step(sim, machines)?;
        }
    }
    Ok(())
}

/// Returns whether all machines have applied the same log entries.
///
/// # Errors
///
/// Fails if they have applied the same entries with different effects.
fn agree(machines: &[Arc<Machine>]) -> Result<bool, Violation> {
    let states: Option<Vec<_>> = machines
        .iter()
        .filter(|machine| machine.stores_metadata())
        .map(|machine| Some(machine.node()?.cluster.engine().effects_hash()))
        .collect();
    let Some(states) = states else { return Ok(false) };
    let (newest, hash) = states[0];
    let is_level = states.iter().all(|(applied, _)| *applied == newest);
    if is_level && states.iter().any(|(_, other)| *other != hash) {
        return Err(Violation(format!("the nodes' states diverge after applying the entries up to {newest:?}")));
    }
    Ok(is_level)
}

/// Advances the simulation until all clients have finished.
///
/// # Errors
///
/// Fails on a violation, or if the clients do not finish within `span`.
fn run_steps<'a>(
    sim: &mut turmoil::Sim<'a>,
    machines: &[Arc<Machine>],
    span: Duration,
    mut between: impl FnMut(&mut turmoil::Sim<'a>),
) -> Result<(), Violation> {
    let until = sim.elapsed() + span;
    while !step(sim, machines)? {
        if until < sim.elapsed() {
            return Err(Violation(format!("the clients did not finish within {span:?}")));
        }
        between(sim);
    }
    Ok(())
}

/// Advances the simulation by one step. Restarts failed nodes after a delay, as a process supervisor would.
fn step(sim: &mut turmoil::Sim<'_>, machines: &[Arc<Machine>]) -> Result<bool, Violation> {
    let is_finished = sim.step().map_err(|error| Violation(format!("{error}")))?;
    panics::check()?;
    // Confirmed time must never be in the future.
    let latest =
        clock::EPOCH_MILLIS + u64::try_from(sim.elapsed().as_millis()).expect("simulations are short") + ERROR_MILLIS;
    for machine in machines {
        machine.applied_max();
        if machine.node().is_some_and(|node| latest < node.cluster.confirmed_time().0) {
            return Err(Violation(format!("the confirmed time of {} is in the future", machine.name)));
        }
        if machine.given_up().is_some_and(|(at, _)| at + RESTART_DELAY < sim.elapsed()) {
            sim.crash(machine.name.as_str());
            machine.lose_process(true);
            if machine.release().is_late() {
                machine.install(Release::NEWEST);
            }
            sim.bounce(machine.name.as_str());
        }
    }
    Ok(is_finished)
}
