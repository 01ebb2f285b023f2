//! A run in which one disk hangs, one is slow, and a third is replaced. The sick disks must affect only themselves.
//!
//! Six disks store 4+2, so every disk has one shard of each object, and the rebuild needs the slow disk. The hung disk
//! stays hung until the rebuild, a deletion and a restart of its machine have finished.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cluster::ClusterDisk;
use parking_lot::Mutex;
use placement::Profile;
use store::bucket::NewBucket;
use store::{Deletion, Error, PutRequest};

use super::client::{BUCKET, read, sleep};
use super::door::Node;
use super::history::History;
use super::machine::{DISK_DEADLINE, Machine, disk_path};
use super::release::Release;
use super::{LOOK_PERIOD, Simulation, TIMEOUT, operator, run_steps};
use crate::oracle::Violation;
use crate::rng::Rng;

const DISKS: usize = 6;
/// The number of objects. The second half is deleted.
const OBJECTS: u8 = 8;
const KEPT: u8 = OBJECTS / 2;
/// The size of an object: one stripe.
const SIZE: usize = 250_000;
/// The time within which a hung disk must leave service, and return after it has responded.
const DETECTION: Duration = Duration::from_secs(DISK_DEADLINE.as_secs() + 10);
/// The time for any other step.
const STEP_TIMEOUT: Duration = Duration::from_secs(60);

/// One disk of one machine.
#[derive(Clone)]
struct Drive {
    machine: Arc<Machine>,
    path: PathBuf,
}

#[derive(Clone)]
struct Scenario {
    machines: Arc<Vec<Arc<Machine>>>,
    history: Arc<Mutex<History>>,
    /// All disks: the hung one, the replaced one, the slow one, and the others.
    drives: Vec<Drive>,
    slow_delay: Duration,
}

/// Plays the run of `simulation`.
///
/// # Errors
///
/// Fails if a step does not finish, or an object is unreadable.
pub(super) fn run(
    simulation: Simulation,
    sim: &mut turmoil::Sim<'_>,
    history: &Arc<Mutex<History>>,
) -> Result<(), Violation> {
    let scenario = Scenario::new(simulation.seed, history);
    let (machines, hung) = (scenario.machines.clone(), scenario.drives[0].machine.clone());
    for machine in machines.iter() {
        let serving = machine.clone();
        sim.host(machine.name.as_str(), move || serving.clone().serve());
    }
    let first = scenario.clone();
    sim.client("repair", async move {
        operator::found(first.machines.clone()).await?;
        Ok(first.repair().await?)
    });
    run_steps(sim, &machines, TIMEOUT, |_| ())?;
    sim.crash(hung.name.as_str());
    hung.lose_process(true);
    sim.bounce(hung.name.as_str());
    sim.client("restart", async move { Ok(scenario.resume().await?) });
    run_steps(sim, &machines, TIMEOUT, |_| ())
}

impl Drive {
    fn state(&self) -> Option<ClusterDisk> {
        let cluster = self.machine.node()?.cluster;
        cluster.topology().disks().values().find(|disk| disk.node == cluster.node() && disk.path == self.path).cloned()
    }

    fn is_open(&self) -> bool {
        self.state().is_some_and(|disk| disk.local().is_some())
    }

    fn is_named_as_hung(&self) -> bool {
        self.state().is_some_and(|disk| disk.local().is_none() && disk.reason().contains("has not responded"))
    }

    async fn has_shards(&self, count: u8) -> bool {
        let Some(disk) = self.state().and_then(|disk| disk.local().cloned()) else { return false };
        let listed = self.machine.door.visit(move |_| async move { disk.inventory(None, OBJECTS.into()).await });
        matches!(listed.await, Ok(Ok(shards)) if shards.len() == usize::from(count))
    }
}

impl Scenario {
    fn new(seed: u64, history: &Arc<Mutex<History>>) -> Self {
        let (rng, nodes) = (Rng::new(seed), if seed.is_multiple_of(2) { 3 } else { 1 });
        let profile = Profile::new(4, 2).expect("4+2 is a valid profile");
        let machine = |number| Machine::new(number, DISKS / nodes, profile, Release::NEWEST, rng.below(u64::MAX));
        let machines: Vec<_> = (1..=nodes).map(machine).map(Arc::new).collect();
        // Neighbours in this order are on different machines, if there are several.
        let drive =
            |number: usize| Drive { machine: machines[number % nodes].clone(), path: disk_path(number / nodes) };
        let mut drives: Vec<Drive> = (0..DISKS).map(drive).collect();
        drives.rotate_left(usize::try_from(rng.below(DISKS as u64)).expect("an index fits"));
        Self { machines: Arc::new(machines), history: history.clone(), drives, slow_delay: rng.millis(100, 500) }
    }

    /// Stores the objects, makes the disks sick, and waits for the rebuild and the deletion.
    async fn repair(&self) -> Result<(), Violation> {
        let [hung, replaced, slow, ..] = &self.drives[..] else { unreachable!("there are six disks") };
        let is_ready = |machine: &Arc<Machine>| machine.is_whole_since(Duration::ZERO) && machine.is_mirrored();
        self.wait("the cluster is formed", STEP_TIMEOUT, async || self.machines.iter().all(is_ready)).await?;
        let store = async || matches!(slow.machine.door.visit(store_objects).await, Ok(Ok(())));
        self.wait("the objects are stored", STEP_TIMEOUT, store).await?;
        self.wait("all shards are written", STEP_TIMEOUT, async || have_shards(&self.drives, OBJECTS).await).await?;

        hung.machine.hang(&hung.path);
        slow.machine.slow_down(&slow.path, self.slow_delay);
        self.wait("the hung disk leaves service", DETECTION, async || hung.is_named_as_hung()).await?;
        replaced.machine.files().vanish(&replaced.path);
        self.wait("the removed disk leaves service", STEP_TIMEOUT, async || !replaced.is_open()).await?;
        replaced.machine.files().mount(&replaced.path);
        self.wait("the rebuild finishes", STEP_TIMEOUT, async || replaced.has_shards(OBJECTS).await).await?;
        let delete = async || matches!(slow.machine.door.visit(delete_objects).await, Ok(Ok(())));
        self.wait("objects are deleted", STEP_TIMEOUT, delete).await?;
        self.wait("their shards are deleted", STEP_TIMEOUT, async || have_shards(&self.drives[1..], KEPT).await)
            .await?;
        match slow.is_open() {
            true => Ok(()),
            false => Err(Violation("a slow disk that makes progress has left service".to_owned())),
        }
    }

    /// Checks the restarted machine of the hung disk, and then the return of that disk.
    async fn resume(&self) -> Result<(), Violation> {
        let hung = &self.drives[0];
        let serves = async || hung.is_named_as_hung() && hung.machine.door.visit(has_objects).await == Ok(true);
        self.wait("the restarted node serves without the hung disk", STEP_TIMEOUT, serves).await?;
        self.machines.iter().for_each(|machine| machine.speed_up());
        hung.machine.end_hang();
        self.wait("the disk returns", DETECTION, async || hung.is_open()).await?;
        self.wait("its garbage is deleted", STEP_TIMEOUT, async || have_shards(&self.drives, KEPT).await).await
    }

    async fn wait(&self, event: &str, span: Duration, holds: impl AsyncFn() -> bool) -> Result<(), Violation> {
        let until = turmoil::elapsed() + span;
        while !holds().await {
            if until < turmoil::elapsed() {
                return Err(Violation(format!("beside sick disks, this did not happen within {span:?}: {event}")));
            }
            sleep(LOOK_PERIOD).await;
        }
        self.history.lock().note(turmoil::sim_elapsed().unwrap_or_default(), event);
        Ok(())
    }
}

async fn have_shards(drives: &[Drive], count: u8) -> bool {
    for drive in drives {
        if !drive.has_shards(count).await {
            return false;
        }
    }
    true
}

fn body(number: u8) -> Bytes {
    vec![number; SIZE].into()
}

async fn store_objects(node: Node) -> Result<(), Error> {
    if matches!(node.store.buckets().find(BUCKET).await, Err(Error::NoSuchBucket)) {
        node.store.buckets().create(NewBucket::new(BUCKET, "owner")).await?;
    }
    let bucket = node.store.buckets().find(BUCKET).await?;
    for number in 0..OBJECTS {
        node.store.put_object(&bucket, &number.to_string(), PutRequest::default(), Box::new(body(number))).await?;
    }
    Ok(())
}

async fn delete_objects(node: Node) -> Result<(), Error> {
    let bucket = node.store.buckets().find(BUCKET).await?;
    for number in KEPT..OBJECTS {
        node.store.delete_object(&bucket, Deletion::of(&number.to_string())).await?;
    }
    Ok(())
}

async fn has_objects(node: Node) -> bool {
    for number in 0..KEPT {
        if !read(&node.store, BUCKET, &number.to_string()).await.is_ok_and(|(_, found)| found == body(number)) {
            return false;
        }
    }
    true
}
