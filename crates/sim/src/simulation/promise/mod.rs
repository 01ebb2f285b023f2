//! Tests the health status and `safe-to-stop` as promises.
//!
//! Each round impairs the cluster, writes objects, and asks one node which further failures are tolerated. An oracle
//! that knows the true contents of all disks picks the worst of these failures. In the last round, or as soon as the
//! oracle expects a loss, the failure really happens. Every acknowledged object must then be readable.

pub(super) mod faults;
mod holdings;
pub(super) mod runner;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cluster::{Losses, Work};
use futures_util::future::join_all;
use meta::level::HANDOFF_INDEX;
use parking_lot::Mutex;
use placement::{NodeId, Profile};
use store::write::put::PutRequest;

use self::faults::{Failure, Impairment};
use self::holdings::Holdings;
use self::runner::Runner;
use super::client::{BUCKET, Client, read, sleep};
use super::door::Node;
use super::history::History;
use super::machine::Machine;
use super::release::Release;
use super::{LOOK_PERIOD, Simulation, TIMEOUT, operator, run_steps};
use crate::oracle::Violation;
use crate::rng::Rng;

/// The numbers of nodes and of disks per node, and the data and parity shards.
const SHAPES: [(usize, usize, (u8, u8)); 11] = [
    (1, 4, (2, 2)),
    (1, 6, (4, 2)),
    (1, 7, (3, 3)),
    (3, 1, (1, 2)),
    (3, 2, (3, 2)),
    (3, 2, (4, 2)),
    (3, 3, (4, 2)),
    (3, 3, (2, 1)),
    (3, 4, (6, 3)),
    (3, 4, (8, 4)),
    (4, 2, (4, 2)),
];
/// As [`SHAPES`], for clusters in which one of the nodes has the role `metadata`, and one or two disks.
const SHAPES_WITH_ROLES: [(usize, usize, (u8, u8)); 5] =
    [(3, 1, (1, 1)), (3, 2, (1, 2)), (3, 3, (2, 2)), (3, 4, (2, 2)), (4, 2, (3, 2))];
/// As [`SHAPES`], for the storage nodes of a cluster. Two, three or five metadata nodes precede them.
const SHAPES_OF_STORAGE: [(usize, usize, (u8, u8)); 5] =
    [(2, 2, (2, 2)), (3, 1, (2, 1)), (3, 2, (4, 2)), (4, 1, (2, 2)), (5, 1, (1, 2))];
/// The sizes of the objects of one round. The first is stored in the metadata.
const SIZES: [usize; 6] = [100, 17_000, 17_000, 17_000, 20_000, 70_000];
/// The time within which a promised request must succeed, and within which a new cluster must settle.
pub(super) const DEADLINE: Duration = Duration::from_secs(60);

type Machines = Arc<Vec<Arc<Machine>>>;

/// The state of one simulation run.
struct Trial<'a, 'b> {
    sim: &'a mut turmoil::Sim<'b>,
    machines: Machines,
    history: &'a Mutex<History>,
    rng: Rng,
    /// The bodies of the acknowledged objects, by key.
    objects: BTreeMap<String, Bytes>,
    runner: Runner,
    /// The number of requests so far, which makes the keys unique.
    request_count: usize,
}

/// The kind of promise that a round requests from a node.
#[derive(Clone, Copy, PartialEq)]
enum Question {
    /// The failures after which the health status promises reads.
    Reads,
    /// The failures after which it promises reads and writes.
    Writes,
    /// The nodes that can be stopped.
    Stops,
}

/// The failures that a node has declared harmless.
struct Promise {
    words: String,
    /// The alternatives, each a set of simultaneous failures.
    allowed: Vec<Vec<Failure>>,
    /// Whether writes must succeed too.
    covers_writes: bool,
}

/// The worst of the failures after which the health status promises reads.
#[derive(Debug)]
pub(super) struct ToleratedLoss {
    /// The health status.
    pub(super) words: String,
    /// The largest number of simultaneous failures that it allows.
    pub(super) count: usize,
    /// The fewest spare shards or voters that they leave. It is negative if the promise is broken.
    pub(super) margin: i64,
}

pub(super) fn run(
    simulation: Simulation,
    sim: &mut turmoil::Sim<'_>,
    history: &Arc<Mutex<History>>,
) -> Result<(), Violation> {
    let rng = Rng::new(simulation.seed);
    let machines = new_machines(simulation, &rng);
    for machine in machines.iter() {
        let serving = machine.clone();
        sim.host(machine.name.as_str(), move || serving.clone().serve());
    }
    let (founding, first) =
        (machines.clone(), Client::new(0, serving(&machines), history.clone(), rng.below(u64::MAX)));
    sim.client("operator", async move {
        operator::found(founding.clone()).await?;
        first.prepare().await;
        let is_settled = |machine: &Arc<Machine>| machine.status().is_some_and(|status| status.open_slots == 0);
        wait_until(|| founding.iter().all(|machine| is_settled(machine) && is_complete(machine))).await;
        Ok(())
    });
    run_steps(sim, &machines, TIMEOUT, |_| ())?;
    let end = sim.elapsed() + simulation.span;
    let runner = Runner::start(sim);
    let mut trial = Trial { sim, machines, history, rng, objects: BTreeMap::new(), runner, request_count: 0 };
    while !trial.play_round(end)? {}
    Ok(())
}

fn new_machines(simulation: Simulation, rng: &Rng) -> Machines {
    if simulation.seed % 8 == 4 && simulation.nodes.is_none() {
        return new_machines_with_storage_nodes(rng);
    }
    let has_roles = simulation.seed % 4 == 2 && simulation.nodes.is_none_or(|nodes| 3 <= nodes);
    let shapes = if has_roles { &SHAPES_WITH_ROLES[..] } else { &SHAPES };
    let shapes = Vec::from_iter(shapes.iter().copied().filter(|shape| simulation.nodes.is_none_or(|it| it == shape.0)));
    let (nodes, disks, profile) = match (shapes.as_slice(), simulation.nodes) {
        ([], Some(nodes)) => (nodes, 2, Profile::default_for(2 * nodes, nodes)),
        _ => {
            let (nodes, disks, (data, parity)) = rng.pick(&shapes);
            (nodes, disks, Profile::new(data, parity).expect("the shapes are valid"))
        }
    };
    let mut release = Release::NEWEST;
    if rng.below(5) == 0 && !has_roles {
        release.highest = HANDOFF_INDEX - 1;
    }
    let without_shards = has_roles.then(|| rng.pick(&[1, nodes]));
    let machine = |number| {
        if Some(number) != without_shards {
            return Arc::new(Machine::new(number, disks, profile, release, rng.below(u64::MAX)));
        }
        let machine = Machine::new(number, rng.pick(&[1, 2]), profile, release, rng.below(u64::MAX));
        machine.node_role.get_or_init(|| cluster::Role::Metadata);
        Arc::new(machine)
    };
    Arc::new((1..=nodes).map(machine).collect())
}

fn new_machines_with_storage_nodes(rng: &Rng) -> Machines {
    let (metadata_count, (storage_count, disks, (data, parity))) =
        (rng.pick(&[2, 3, 3, 5]), rng.pick(&SHAPES_OF_STORAGE));
    let profile = Profile::new(data, parity).expect("the shapes are valid");
    let machine = |number| {
        let (role, disks) = match rng.below(4) {
            _ if metadata_count < number => (cluster::Role::Storage, disks),
            0 => (cluster::Role::All, disks),
            _ => (cluster::Role::Metadata, rng.pick(&[1, 2])),
        };
        let machine = Machine::new(number, disks, profile, Release::NEWEST, rng.below(u64::MAX));
        machine.node_role.get_or_init(|| role);
        Arc::new(machine)
    };
    Arc::new((1..=metadata_count + storage_count).map(machine).collect())
}

/// Returns those of `machines` that serve clients.
fn serving(machines: &[Arc<Machine>]) -> Machines {
    Arc::new(machines.iter().filter(|machine| machine.stores_metadata()).cloned().collect())
}

/// Returns whether the node on `machine` is running and misses nothing.
pub(super) fn is_complete(machine: &Machine) -> bool {
    let misses_nothing = |node: Node| !machine.stores_metadata() || node.cluster.health_status().missing.is_empty();
    machine.is_mirrored() && machine.node().is_some_and(misses_nothing)
}

/// Waits until `holds` returns true, but no longer than [`DEADLINE`].
async fn wait_until(holds: impl Fn() -> bool) {
    let deadline = turmoil::elapsed() + DEADLINE;
    while !holds() && turmoil::elapsed() < deadline {
        sleep(LOOK_PERIOD).await;
    }
}

impl Trial<'_, '_> {
    /// Runs `work` as a client, and returns its result.
    fn play<T: 'static>(&mut self, work: impl Future<Output = T> + 'static) -> Result<T, Violation> {
        self.request_count += 1;
        self.runner.run(self.sim, &self.machines, work)
    }

    fn note(&self, what: &str) {
        self.history.lock().note(self.sim.elapsed(), what);
    }

    /// Plays one round. Returns whether it was the last, which it is at the time `end` or later.
    fn play_round(&mut self, end: Duration) -> Result<bool, Violation> {
        let impairment = Impairment::pick(&self.machines, &self.rng);
        let others = self.machines.iter().filter(|machine| machine.stores_metadata() && !impairment.cuts_off(machine));
        let machine = self.rng.pick(&Vec::from_iter(others)).clone();
        let is_paused = self.rng.below(3) != 0;
        self.note(&format!("{impairment} while {} is asked; repair is paused: {is_paused}", machine.name));
        self.play(set_paused(machine.clone(), is_paused))?;
        impairment.begin(self.sim, &self.machines);
        self.play(impairment.clone().await_effect(machine.clone()))?;
        if self.objects.is_empty() || self.rng.below(4) != 0 {
            self.write_objects(&machine)?;
        }
        let has_ended = self.rng.below(2) == 0;
        if has_ended {
            self.end_impairment(&impairment)?;
        }
        let reachable = self.machines.iter().filter(|machine| has_ended || !impairment.cuts_off(machine));
        let holdings = self.play(Holdings::read(machine.clone(), reachable.cloned().collect()))?;
        // Below the level of the handoff index, only `safe-to-stop` counts handoff shards.
        let question = match self.rng.below(if self.machines.len() == 1 { 2 } else { 3 }) {
            _ if machine.release().highest < HANDOFF_INDEX => Question::Stops,
            0 => Question::Reads,
            1 => Question::Writes,
            _ => Question::Stops,
        };
        if let Some(holdings) = holdings.map(Arc::new)
            && let Some(promise) = self.play(ask(machine, holdings.clone(), question))?
            && let Some((margin, worst)) =
                promise.allowed.iter().map(|it| (holdings.margin(it), it)).min_by_key(|it| it.0)
        {
            self.note(&format!("{}: the worst failure leaves a margin of {margin}", promise.words));
            if margin < 0 || end <= self.sim.elapsed() {
                return self.test(&promise, worst).map(|()| true);
            }
        }
        if !has_ended {
            self.end_impairment(&impairment)?;
        }
        if self.sim.elapsed() < end + DEADLINE {
            return Ok(false);
        }
        let promise = Promise { words: "no promise".to_owned(), allowed: Vec::new(), covers_writes: false };
        self.test(&promise, &[]).map(|()| true)
    }

    /// Ends an impairment, and waits until the affected machines run again.
    fn end_impairment(&mut self, impairment: &Impairment) -> Result<(), Violation> {
        self.note("the impairment ends");
        impairment.end(self.sim, &self.machines);
        let (machines, pause) = (self.machines.clone(), self.rng.millis(0, 4000));
        self.play(async move {
            wait_until(|| machines.iter().all(|machine| machine.node().is_some())).await;
            sleep(pause).await;
        })
    }

    /// Writes objects through `machine`. The writes may fail.
    fn write_objects(&mut self, machine: &Arc<Machine>) -> Result<(), Violation> {
        let object = |(number, size): (usize, usize)| {
            let key = format!("object-{}-{number}", self.request_count);
            let body = Bytes::from_iter(key.bytes().cycle().take(size));
            (key, body)
        };
        let (machine, objects) = (machine.clone(), Vec::from_iter(SIZES.into_iter().enumerate().map(object)));
        let written = self.play(async move {
            let writes =
                objects.into_iter().map(async |(key, body)| put(&machine, &key, &body).await.then_some((key, body)));
            join_all(writes).await
        })?;
        self.history.lock().others += written.len();
        self.objects.extend(written.into_iter().flatten());
        Ok(())
    }

    /// Causes `failures`, and checks that the requests of `promise` succeed nevertheless.
    fn test(&mut self, promise: &Promise, failures: &[Failure]) -> Result<(), Violation> {
        let names = Vec::from_iter(failures.iter().map(Failure::to_string)).join(" and ");
        self.note(&format!("lost for ever: {names}"));
        // A single node goes on serving from memory after the loss of all mirrors, so it must also survive a restart.
        let restarted = self.machines.first().filter(|_| self.machines.len() == 1);
        if let Some(machine) = restarted {
            faults::stop(self.sim, machine);
        }
        for failure in failures {
            failure.cause(self.sim);
        }
        if let Some(machine) = restarted {
            self.sim.bounce(machine.name.as_str());
        }
        let (machines, objects, covers_writes) = (serving(&self.machines), self.objects.clone(), promise.covers_writes);
        self.history.lock().others += objects.len();
        let served = self.play(serve_all(machines, objects, covers_writes))?;
        served.map_err(|what| Violation(format!("broken promise: {what} without [{names}], after {}", promise.words)))
    }
}

/// Pauses or resumes repair and rebalancing, if the cluster accepts the command.
async fn set_paused(machine: Arc<Machine>, is_paused: bool) {
    let set = async move |node: Node| {
        for work in [Work::Repair, Work::Rebalance] {
            drop(if is_paused { node.cluster.pause(work).await } else { node.cluster.resume(work).await });
        }
    };
    // A node that is restarting misses the command, which only makes the round milder or harsher.
    let _ = machine.door.visit(set).await;
}

/// Asks the node on `machine` for a promise.
async fn ask(machine: Arc<Machine>, holdings: Arc<Holdings>, question: Question) -> Option<Promise> {
    if question != Question::Stops {
        let status = machine.door.visit(async |node| node.cluster.overview().await).await.ok()?.ok()?.health_status;
        let (reads, covers_writes) = (status.tolerance.reads?, question == Question::Writes);
        let Losses { disks, nodes, .. } = if covers_writes { reads.and(status.tolerance.writes?) } else { reads };
        let mut allowed = [choices(&holdings.disks(), disks), choices(&holdings.nodes(), nodes)].concat();
        // An unknown tolerance is a lower bound. A bound of zero promises nothing, because a silent node may be down.
        allowed.retain(|failures| status.is_tolerance_known || !failures.is_empty());
        return Some(Promise { words: status.sentence(), allowed, covers_writes });
    }
    let judge = async |(node, failure): (NodeId, Failure)| {
        let safety = machine.door.visit(async move |asked| asked.maintenance.judge_stop(node.0).await).await;
        safety.ok()?.ok()?.safe.then(|| vec![failure])
    };
    let allowed = join_all(holdings.node_ids().zip(holdings.nodes()).map(judge)).await.into_iter().flatten().collect();
    Some(Promise { words: "an approval of safe-to-stop".to_owned(), allowed, covers_writes: true })
}

/// Compares the health status of the first of `machines` with the disks of all, and destroys nothing. Returns `None` if
/// a machine does not respond or nothing is promised.
pub(super) async fn worst_tolerated_loss(machines: Vec<Arc<Machine>>) -> Option<ToleratedLoss> {
    let asked = machines.first()?.clone();
    let holdings = Arc::new(Holdings::read(asked.clone(), machines).await?);
    let Promise { words, allowed, .. } = ask(asked, holdings.clone(), Question::Reads).await?;
    let margin = allowed.iter().map(|failures| holdings.margin(failures)).min()?;
    Some(ToleratedLoss { words, count: allowed.iter().map(Vec::len).max()?, margin })
}

/// Returns all ways to choose `count` of `failures`, or all of them if there are fewer.
fn choices(failures: &[Failure], count: usize) -> Vec<Vec<Failure>> {
    match failures {
        _ if count == 0 => vec![Vec::new()],
        [first, rest @ ..] if count <= rest.len() => {
            let with_first = choices(rest, count - 1).into_iter().map(|chosen| [vec![first.clone()], chosen].concat());
            with_first.chain(choices(rest, count)).collect()
        }
        _ => vec![failures.to_vec()],
    }
}

/// Stores an object, and returns whether `machine` has acknowledged it.
pub(super) async fn put(machine: &Machine, key: &str, body: &Bytes) -> bool {
    let (key, body) = (key.to_owned(), Box::new(body.clone()));
    let put = async move |node: Node| {
        let bucket = node.store.buckets().find(BUCKET).await?;
        node.store.put_object(&bucket, &key, PutRequest::default(), body).await.map(drop)
    };
    matches!(machine.door.visit(put).await, Ok(Ok(())))
}

async fn has_object(machine: &Machine, key: &str, body: &Bytes) -> bool {
    let key = key.to_owned();
    let found = machine.door.visit(async move |node| read(&node.store, BUCKET, &key).await).await;
    matches!(found, Ok(Ok((_, found))) if found == body)
}

/// Reads each of `objects` through some machine, and writes a new one if `covers_writes` is set. Returns the request
/// that has not succeeded in time.
pub(super) async fn serve_all(
    machines: Machines,
    objects: BTreeMap<String, Bytes>,
    covers_writes: bool,
) -> Result<(), String> {
    let new = ("last".to_owned(), Bytes::from(vec![1; 20_000]));
    let reads = objects.into_iter().map(|object| (object, false));
    let mut position = 0;
    for ((key, body), is_write) in reads.chain(covers_writes.then_some((new, true))) {
        let deadline = turmoil::elapsed() + DEADLINE;
        loop {
            let machine = &machines[position % machines.len()];
            let is_served =
                if is_write { put(machine, &key, &body).await } else { has_object(machine, &key, &body).await };
            if is_served {
                break;
            }
            if deadline < turmoil::elapsed() {
                return Err(format!("{key} cannot be {}", if is_write { "written" } else { "read" }));
            }
            position += 1;
            sleep(5 * LOOK_PERIOD).await;
        }
    }
    Ok(())
}
