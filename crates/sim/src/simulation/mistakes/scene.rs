//! [`Scene`]: the machines of a scenario, and the steps that all scenarios share.

use std::fmt::Debug;
use std::sync::Arc;

use futures_util::future::join_all;
use parking_lot::Mutex;
use placement::Profile;
use store::bucket::NewBucket;

use super::writer::Writer;
use crate::oracle::Violation;
use crate::rng::Rng;
use crate::simulation::client::{BUCKET, sleep};
use crate::simulation::door::Node;
use crate::simulation::history::History;
use crate::simulation::machine::Machine;
use crate::simulation::promise::faults::stop;
use crate::simulation::promise::runner::Runner;
use crate::simulation::promise::{DEADLINE, is_complete, serve_all};
use crate::simulation::release::Release;
use crate::simulation::storage_nodes::world::World;
use crate::simulation::{LOOK_PERIOD, operator};

/// The state of one simulation run.
pub(super) struct Scene<'a, 'b> {
    pub(super) world: World<'a, 'b>,
    pub(super) rng: Rng,
    pub(super) writer: Arc<Writer>,
    history: Arc<Mutex<History>>,
    runner: Runner,
}

impl<'a, 'b> Scene<'a, 'b> {
    /// Creates a scene without machines.
    pub(super) fn new(sim: &'a mut turmoil::Sim<'b>, history: Arc<Mutex<History>>, seed: u64) -> Self {
        let (runner, writer) = (Runner::start(sim), Arc::new(Writer::default()));
        let writing = writer.clone();
        sim.host("writer", move || writing.clone().work(!seed));
        Self { world: World::new(sim, history.clone(), &[]), rng: Rng::new(seed), writer, history, runner }
    }

    /// Creates machine `number`, which is not yet switched on.
    pub(super) fn new_machine(&self, number: usize, disk_count: usize, profile: Profile) -> Arc<Machine> {
        Arc::new(Machine::new(number, disk_count, profile, Release::NEWEST, self.rng.below(u64::MAX)))
    }

    /// Forms a store with one bucket from the new `machines`.
    pub(super) fn found(&mut self, machines: &[Arc<Machine>]) -> Result<(), Violation> {
        self.world.add(machines);
        self.operate(operator::found(Arc::new(machines.to_vec())))?;
        self.settle(machines)?;
        self.create_bucket(&machines[0], NewBucket::new(BUCKET, "root"))
    }

    /// Waits until all `machines` vote and have their mirrors, and no slot waits for shards.
    pub(super) fn settle(&mut self, machines: &[Arc<Machine>]) -> Result<(), Violation> {
        let is_settled = |it: &Arc<Machine>| it.status().is_some_and(|it| it.open_slots == 0) && is_complete(it);
        self.world.wait_until("the store has settled", || machines.iter().all(is_settled))?;
        let count = machines.len();
        self.await_answer(&machines[0], "all nodes vote", move |node| async move {
            let voter_count = node.cluster.overview().await?.nodes.iter().filter(|node| node.votes).count();
            Ok::<_, cluster::Error>((voter_count == count).then_some(()))
        })
    }

    pub(super) fn create_bucket(&mut self, machine: &Arc<Machine>, bucket: NewBucket) -> Result<(), Violation> {
        self.request(machine, "a bucket is created", move |node| {
            let bucket = bucket.clone();
            async move { node.store.buckets().create(bucket).await.map(drop) }
        })
    }

    pub(super) fn note(&self, what: &str) {
        self.history.lock().note(self.world.sim.elapsed(), what);
    }

    /// Runs `work` as a client, and returns its result.
    pub(super) fn play<T: 'static>(&mut self, work: impl Future<Output = T> + 'static) -> Result<T, Violation> {
        self.runner.run(self.world.sim, &self.world.all, work)
    }

    /// Runs a procedure of the operator.
    pub(super) fn operate(&mut self, work: impl Future<Output = turmoil::Result> + 'static) -> Result<(), Violation> {
        self.play(work)?.map_err(|error| Violation(format!("the operator has failed: {error}")))
    }

    /// Repeats `work` on `machine` until it succeeds. `what` states the success.
    pub(super) fn request<T: Send + 'static, E: Debug + Send + 'static, F>(
        &mut self,
        machine: &Arc<Machine>,
        what: &str,
        work: impl Fn(Node) -> F + Clone + Send + 'static,
    ) -> Result<T, Violation>
    where
        F: Future<Output = Result<T, E>> + Send + 'static,
    {
        let asked = machine.clone();
        let outcome = self.play(async move {
            let deadline = turmoil::elapsed() + DEADLINE;
            loop {
                let failure = match asked.door.visit(work.clone()).await {
                    Ok(Ok(value)) => return Ok(value),
                    Ok(Err(error)) => format!("{error:?}"),
                    Err(missed) => format!("{missed:?}, {:?}", asked.given_up()),
                };
                if deadline < turmoil::elapsed() {
                    return Err(failure);
                }
                sleep(LOOK_PERIOD).await;
            }
        })?;
        let name = &machine.name;
        let value =
            outcome.map_err(|failure| Violation(format!("waited in vain on {name} until {what}: {failure}")))?;
        self.note(&format!("{name}: {what}"));
        Ok(value)
    }

    /// Repeats `work` on `machine` until it returns a value.
    pub(super) fn await_answer<T: Send + 'static, E: Debug + Send + 'static, F>(
        &mut self,
        machine: &Arc<Machine>,
        what: &str,
        work: impl Fn(Node) -> F + Clone + Send + 'static,
    ) -> Result<T, Violation>
    where
        F: Future<Output = Result<Option<T>, E>> + Send + 'static,
    {
        self.request(machine, what, move |node| {
            let answer = work(node);
            async move { answer.await.map_err(|error| format!("{error:?}"))?.ok_or_else(|| "not yet".to_owned()) }
        })
    }

    /// Stores a few objects of `size` bytes through `machine`. Failed writes are repeated under new keys.
    pub(super) fn write(&mut self, machine: &Arc<Machine>, size: usize) -> Result<(), Violation> {
        let (writer, target, count) = (self.writer.clone(), machine.clone(), 3 + self.rng.below(4));
        let results = self.play(async move {
            let deadline = turmoil::elapsed() + DEADLINE;
            let write = async |_| {
                while !writer.write(&target, size).await {
                    if deadline < turmoil::elapsed() {
                        return false;
                    }
                    sleep(2 * LOOK_PERIOD).await;
                }
                true
            };
            join_all((0..count).map(write)).await
        })?;
        self.history.lock().others += results.len();
        if results.contains(&false) {
            let (name, status) = (&machine.name, machine.node().map(|node| node.cluster.health_status().sentence()));
            return Err(Violation(format!("{name} stores no object of {size} bytes: {status:?}")));
        }
        self.note(&format!("{} has stored {count} objects of {size} bytes", machine.name));
        Ok(())
    }

    /// Every acknowledged object must be readable through `machine`. `when` describes the situation.
    pub(super) fn check_objects(&mut self, machine: &Arc<Machine>, when: &str) -> Result<(), Violation> {
        let (objects, name) = (self.writer.objects.lock().clone(), &machine.name);
        let count = objects.len();
        assert!(0 < count, "every scenario writes before it reads");
        self.history.lock().others += count;
        let served = self.play(serve_all(Arc::new(vec![machine.clone()]), objects, false))?;
        served.map_err(|what| Violation(format!("{what} through {name} {when}")))?;
        self.note(&format!("{name} has all {count} objects {when}"));
        Ok(())
    }

    /// Ends the process of `machine`, and lets the writer receive the responses that are under way.
    pub(super) fn stop(&mut self, machine: &Arc<Machine>) -> Result<(), Violation> {
        self.note(&format!("{} stops", machine.name));
        self.world.stop(std::slice::from_ref(machine));
        self.world.pass(LOOK_PERIOD)
    }

    pub(super) fn cut_power(&mut self, machine: &Machine) {
        self.note(&format!("{} loses power", machine.name));
        stop(self.world.sim, machine);
    }

    /// Switches `machine` on, and does not wait for its node.
    pub(super) fn boot(&mut self, machine: &Arc<Machine>) {
        self.note(&format!("{} boots", machine.name));
        self.world.start(std::slice::from_ref(machine));
    }

    /// Switches `machine` on, and waits until its node serves.
    pub(super) fn start(&mut self, machine: &Arc<Machine>) -> Result<(), Violation> {
        self.boot(machine);
        self.world.wait_until(&format!("{} serves", machine.name), || machine.node().is_some())
    }

    /// Stops `machine`, and waits until `observer` counts its disks as unresponsive.
    pub(super) fn take_down(&mut self, machine: &Arc<Machine>, observer: &Machine) -> Result<(), Violation> {
        let id = node_of(machine)?.cluster.node();
        self.stop(machine)?;
        let has_noticed =
            |node: Node| node.cluster.topology().disks().values().all(|disk| disk.node != id || !disk.is_responsive());
        self.world.wait_until(&format!("{} counts as down", machine.name), || observer.node().is_some_and(has_noticed))
    }

    /// Lets between `from` and `to` milliseconds pass.
    pub(super) fn linger(&mut self, from: u64, to: u64) -> Result<(), Violation> {
        self.world.pass(self.rng.millis(from, to))
    }
}

/// Returns the node of a machine that must be running. Do not keep it across a stop.
pub(super) fn node_of(machine: &Machine) -> Result<Node, Violation> {
    machine.node().ok_or_else(|| Violation(format!("{} has stopped", machine.name)))
}

/// Returns a violation with the message `otherwise`, unless `holds` is true.
pub(super) fn require(holds: bool, otherwise: impl Into<String>) -> Result<(), Violation> {
    if holds { Ok(()) } else { Err(Violation(otherwise.into())) }
}
