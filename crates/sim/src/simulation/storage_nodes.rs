//! Runs clients and faults on a cluster with storage nodes, and then one ordeal for the rules of decision 0123.
//!
//! Clients and the operator use only the metadata nodes. The nemesis harms all machines.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cluster::Role;
use env::DeletedWrites;
use futures_util::future::try_join_all;
use meta::query;
use parking_lot::Mutex;
use placement::Profile;
use store::class::{ClassRequest, Consent, DiskRequest, StorageClass};
use store::write::put::PutRequest;
use store::{Deletion, Store};

use super::classes::is_finished as is_rewritten;
use super::client::{BUCKET, Client, read, sleep};
use super::door::Node;
use super::history::History;
use super::machine::Machine;
use super::nemesis::Nemesis;
use super::operator::{self, Operator};
use super::references::ALL;
use super::release::{Release, Upgrading};
use super::settling::Settling;
use super::{CLIENTS, CONVALESCENCE, LOOK_PERIOD, RACKS, Simulation, TIMEOUT, run_steps, step, wait_for_recovery};
use crate::oracle::Violation;
use crate::rng::Rng;

/// A cluster with more nodes than this has five metadata nodes, and loses a rack.
const SMALL_MAX: usize = 14;
const DISKS_PER_STORAGE_NODE: usize = 2;
/// The objects that an ordeal writes at a time, and their size.
const OBJECT_COUNT: usize = 40;
const OBJECT_SIZE: usize = 20_000;
/// The time in which the intent epoch advances, and in which several full orphan passes run.
const SETTLING: Duration = Duration::from_secs(12);

/// The event that follows the random faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Ordeal {
    /// A storage node reaches the other storage nodes, and no metadata node.
    CutOff,
    /// All metadata nodes start from images, without a take-over.
    RestoredImages,
    /// One metadata node takes over. The others then return as a quorum of their own, and delete every object.
    TakeOver,
    /// All machines of a rack stop for good.
    LostRack,
}

struct World<'a, 'b> {
    sim: &'a mut turmoil::Sim<'b>,
    history: Arc<Mutex<History>>,
    /// The metadata nodes, followed by the storage nodes.
    all: Arc<Vec<Arc<Machine>>>,
    metadata: Arc<Vec<Arc<Machine>>>,
    client_count: usize,
}

pub(super) fn run(
    simulation: Simulation,
    sim: &mut turmoil::Sim<'_>,
    history: &Arc<Mutex<History>>,
) -> Result<(), Violation> {
    let rng = Rng::new(simulation.seed);
    let ordeal = match simulation.seed % 4 {
        _ if simulation.nodes.is_some_and(|nodes| SMALL_MAX < nodes) => Ordeal::LostRack,
        0 => Ordeal::CutOff,
        1 => Ordeal::RestoredImages,
        2 => Ordeal::TakeOver,
        _ => Ordeal::LostRack,
    };
    let all = Arc::new(new_machines(simulation.nodes, ordeal, &rng));
    let metadata = Arc::new(Vec::from_iter(all.iter().filter(|machine| machine.stores_metadata()).cloned()));
    for machine in all.iter() {
        let serving = machine.clone();
        sim.host(machine.name.as_str(), move || serving.clone().serve());
    }
    let mut world = World { sim, history: history.clone(), all, metadata, client_count: 0 };
    let (founding, first) = (operator::found(world.all.clone()), world.client(0, &rng));
    world.act(async move {
        founding.await?;
        first.prepare().await;
        Ok(())
    })?;
    if world.all.len() <= SMALL_MAX {
        world.bear_faults(simulation.span, &rng)?;
    }
    world.wait_until_whole(&world.all.clone())?;
    world.write(0, "old")?;
    history.lock().note(world.sim.elapsed(), &format!("the ordeal {ordeal:?} begins"));
    match ordeal {
        Ordeal::CutOff => world.cut_off()?,
        Ordeal::RestoredImages => world.restore_images(&rng)?,
        Ordeal::TakeOver => world.take_over()?,
        Ordeal::LostRack => world.lose_rack()?,
    }
    world.check(0, "old")?;
    world.check_deletions()?;
    history.lock().check()
}

fn new_machines(nodes: Option<usize>, ordeal: Ordeal, rng: &Rng) -> Vec<Arc<Machine>> {
    let metadata_count = match nodes {
        Some(nodes) if SMALL_MAX < nodes => 5,
        None if ordeal != Ordeal::TakeOver => rng.pick(&[3, 3, 4, 5]),
        _ => 3,
    };
    let storage_count = nodes.map_or(rng.pick(&[3, 4, 6, 9]), |nodes| nodes.saturating_sub(metadata_count).max(3));
    let (data, parity) = if storage_count < 6 { (2, 1) } else { (4, 2) };
    let profile = Profile::new(data, parity).expect("the profiles are valid");
    // The shards of a metadata node would return to the past with its image.
    let is_mixed = matches!(ordeal, Ordeal::CutOff | Ordeal::LostRack) && rng.below(2) == 0;
    let machine = |number| {
        let (role, disks) = match number {
            1 if is_mixed => (Role::All, DISKS_PER_STORAGE_NODE),
            _ if number <= metadata_count => (Role::Metadata, rng.pick(&[1, 2])),
            _ => (Role::Storage, DISKS_PER_STORAGE_NODE),
        };
        let machine = Machine::new(number, disks, profile, Release::NEWEST, rng.below(u64::MAX));
        machine.node_role.get_or_init(|| role);
        machine.rack.get_or_init(|| format!("rack-{}", number % RACKS));
        machine.scan_entries_max.get_or_init(|| if storage_count <= SMALL_MAX { 3 } else { OBJECT_COUNT });
        Arc::new(machine)
    };
    (1..=metadata_count + storage_count).map(machine).collect()
}

impl World<'_, '_> {
    fn client(&self, number: usize, rng: &Rng) -> Client {
        Client::new(number, self.metadata.clone(), self.history.clone(), rng.below(u64::MAX))
    }

    fn storage(&self) -> Vec<Arc<Machine>> {
        self.all[self.metadata.len()..].to_vec()
    }

    fn begin(&mut self, work: impl Future<Output = turmoil::Result> + 'static) {
        self.client_count += 1;
        self.sim.client(format!("client-{}", self.client_count), work);
    }

    fn act(&mut self, work: impl Future<Output = turmoil::Result> + 'static) -> Result<(), Violation> {
        self.begin(work);
        run_steps(self.sim, &self.all, 2 * CONVALESCENCE, |_| ())
    }

    fn pass(&mut self, span: Duration) -> Result<(), Violation> {
        let until = self.sim.elapsed() + span;
        while self.sim.elapsed() < until {
            step(self.sim, &self.all)?;
        }
        Ok(())
    }

    fn wait_until(&mut self, what: &str, holds: impl Fn() -> bool) -> Result<(), Violation> {
        let until = self.sim.elapsed() + TIMEOUT;
        while !holds() {
            if until < self.sim.elapsed() {
                let state = |it: &Arc<Machine>| format!("\n  {}: {:?} {:?}", it.name, it.status(), it.given_up());
                return Err(Violation(format!(
                    "waited in vain until {what}: {}",
                    String::from_iter(self.all.iter().map(state))
                )));
            }
            self.pass(LOOK_PERIOD)?;
        }
        Ok(())
    }

    /// Waits until all slots are on `machines`, and each has found all its shards.
    fn wait_until_whole(&mut self, machines: &[Arc<Machine>]) -> Result<(), Violation> {
        let since = self.sim.elapsed();
        let is_placed = |machine: &Machine| {
            let Some(topology) = machine.node().map(|node| node.cluster.topology()) else { return false };
            // A node that has just stopped still counts as responsive.
            let nodes = Vec::from_iter(machines.iter().filter_map(|it| Some(it.node()?.cluster.node())));
            let mut targets = topology.slots().map(|slot| topology.disks().get(&slot.write_target()?));
            targets.all(|disk| disk.is_some_and(|it| it.is_responsive() && nodes.contains(&it.node)))
        };
        self.wait_until("no shard is missing", || machines.iter().all(|it| it.has_shards_since(since) && is_placed(it)))
    }

    fn stop(&mut self, machines: &[Arc<Machine>]) {
        for machine in machines {
            self.sim.crash(machine.name.as_str());
            machine.lose_process(true);
        }
    }

    fn start(&mut self, machines: &[Arc<Machine>]) {
        machines.iter().for_each(|machine| self.sim.bounce(machine.name.as_str()));
    }

    fn bear_faults(&mut self, span: Duration, rng: &Rng) -> Result<(), Violation> {
        let (upgrading, history) = (Arc::new(Upgrading::finished()), self.history.clone());
        let mut nemesis = Nemesis::new(self.all.clone(), history.clone(), upgrading, rng.below(u64::MAX));
        let clients = Vec::from_iter((0..CLIENTS).map(|number| self.client(number, rng)));
        let operator = Operator { machines: self.metadata.clone(), history, rng: Rng::new(rng.below(u64::MAX)) };
        self.begin(async move {
            tokio::try_join!(try_join_all(clients.into_iter().map(|it| it.work(span))), operator.work(span))?;
            Ok(())
        });
        run_steps(self.sim, &self.all, span + TIMEOUT, |sim| nemesis.act(sim))?;
        nemesis.relent(self.sim);
        let (relented, last) = (self.sim.elapsed(), self.client(CLIENTS, rng));
        self.act(async move { Ok(last.look(CONVALESCENCE).await?) })?;
        wait_for_recovery(self.sim, &self.all, &nemesis, relented)
    }

    /// Runs `work` through the metadata node `number` for each object of `set`, and repeats it until it succeeds.
    fn for_objects<F>(
        &mut self,
        (number, set): (usize, &'static str),
        what: &'static str,
        work: fn(Store, String) -> F,
    ) -> Result<(), Violation>
    where
        F: Future<Output = Result<(), String>> + Send + 'static,
    {
        let machine = self.metadata[number].clone();
        self.history.lock().others += OBJECT_COUNT;
        self.act(async move {
            for key in (0..OBJECT_COUNT).map(|number| format!("{set}-{number}")) {
                loop {
                    let named = key.clone();
                    match machine.door.visit(move |node| work(node.store, named)).await {
                        Ok(Ok(())) => break,
                        failed if TIMEOUT / 2 < turmoil::elapsed() => {
                            return Err(format!("{key} cannot be {what}: {failed:?}").into());
                        }
                        _ => sleep(LOOK_PERIOD).await,
                    }
                }
            }
            Ok(())
        })
    }

    fn write(&mut self, number: usize, set: &'static str) -> Result<(), Violation> {
        self.for_objects((number, set), "written", |store, key| async move {
            let bucket = store.buckets().find(BUCKET).await.map_err(|error| error.to_string())?;
            let put = store.put_object(&bucket, &key, PutRequest::default(), Box::new(body(&key))).await;
            put.map(drop).map_err(|error| error.to_string())
        })
    }

    fn delete(&mut self, number: usize, set: &'static str) -> Result<(), Violation> {
        self.for_objects((number, set), "deleted", |store, key| async move {
            let bucket = store.buckets().find(BUCKET).await.map_err(|error| error.to_string())?;
            store.delete_object(&bucket, Deletion::of(&key)).await.map(drop).map_err(|error| error.to_string())
        })
    }

    fn check(&mut self, number: usize, set: &'static str) -> Result<(), Violation> {
        self.for_objects((number, set), "read", |store, key| async move {
            match read(&store, BUCKET, &key).await {
                Ok((_, found)) if found == body(&key) => Ok(()),
                Ok(_) => Err("its bytes differ".to_owned()),
                Err(error) => Err(format!("{error:?}")),
            }
        })
    }

    /// The node must count as down, so that its slots go to other disks (I30). It must keep its shards meanwhile.
    fn cut_off(&mut self) -> Result<(), Violation> {
        let all = self.all.clone();
        let (cut, others) = all.split_last().expect("there are storage nodes");
        self.metadata.iter().for_each(|other| self.sim.partition(cut.name.as_str(), other.name.as_str()));
        let (observer, id) = (others[0].clone(), cut.node().map(|node| node.cluster.node()));
        self.wait_until("the node is down", || {
            observer.node().is_some_and(|node| {
                node.cluster.topology().disks().values().all(|disk| Some(disk.node) != id || !disk.is_responsive())
            })
        })?;
        self.wait_until_whole(others)?;
        self.write(0, "new")?;
        self.metadata.iter().for_each(|other| self.sim.repair(cut.name.as_str(), other.name.as_str()));
        self.wait_until_whole(&all)?;
        self.check_deletions()?;
        self.rewrite()?;
        self.check(0, "new")
    }

    /// The metadata nodes must move all objects to another erasure code, and delete the old layouts (I26).
    fn rewrite(&mut self) -> Result<(), Violation> {
        let machine = self.metadata[0].clone();
        let profile = Profile::new(machine.profile.data() - 1, machine.profile.parity());
        self.act(async move {
            let deadline = turmoil::elapsed() + TIMEOUT;
            loop {
                let step = async move |node: Node| {
                    if node.cluster.topology().tables().all(|table| Some(table.profile()) != profile) {
                        let request = ClassRequest::Disks(DiskRequest { profile, ..DiskRequest::default() });
                        node.store.classes().set(StorageClass::Standard, &request, Consent::LowerTolerance).await?;
                    }
                    is_rewritten(node).await
                };
                match machine.door.visit(step).await {
                    Ok(Ok(Some(()))) => return Ok(()),
                    last if deadline < turmoil::elapsed() => {
                        return Err(format!("the rewriter does not finish: {last:?}").into());
                    }
                    _ => sleep(LOOK_PERIOD).await,
                }
            }
        })
    }

    /// No shard of a live layout may have been deleted as garbage (I8), even if repair has replaced it since.
    fn check_deletions(&mut self) -> Result<(), Violation> {
        let machine = self.metadata[0].clone();
        self.act(async move {
            let read =
                async |node: Node| query::live_writes(node.cluster.consensus().newest().view.as_ref(), None, ALL);
            let (writes, _) = machine.door.visit(read).await.map_err(|error| format!("{error:?}"))??;
            match writes.iter().find(|write| DeletedWrites::contains(write.layout.write_id.0)) {
                Some(write) => Err(format!("a shard of {:?} was deleted as garbage", write.layout.write_id).into()),
                None => Ok(()),
            }
        })
    }

    /// The storage nodes must keep the shards that the images lack, so that the current disks can be put back.
    fn restore_images(&mut self, rng: &Rng) -> Result<(), Violation> {
        let (metadata, storage) = (self.metadata.clone(), self.storage());
        let take_images = || Vec::from_iter(metadata.iter().map(|it| it.files().image(rng.below(u64::MAX))));
        self.stop(&metadata);
        let images = take_images();
        self.start(&metadata);
        self.write(0, "new")?;
        self.pass(SETTLING)?;
        self.stop(&metadata);
        let current = take_images();
        metadata.iter().zip(images).for_each(|(machine, image)| machine.replace_disks(image));
        // Storage nodes that start late find an intent epoch that has passed that of their shards.
        let are_late = rng.below(2) == 0;
        if are_late {
            self.stop(&storage);
        }
        self.start(&metadata);
        self.pass(4 * SETTLING)?;
        if are_late {
            self.start(&storage);
        }
        self.pass(SETTLING)?;
        self.stop(&metadata);
        metadata.iter().zip(current).for_each(|(machine, image)| machine.replace_disks(image));
        self.start(&metadata);
        self.check(0, "new")
    }

    /// The storage nodes must follow the new generation, also after a power cut, and refuse the former voters.
    fn take_over(&mut self) -> Result<(), Violation> {
        let (metadata, storage) = (self.metadata.clone(), self.storage());
        let (heir, former) = metadata.split_at(1);
        self.write(0, "other")?;
        self.pass(SETTLING / 4)?;
        self.stop(&metadata);
        former.iter().for_each(|other| self.sim.partition(heir[0].name.as_str(), other.name.as_str()));
        heir[0].take_over_at_start();
        self.start(heir);
        self.write(0, "new")?;
        self.pass(SETTLING)?;
        self.stop(heir);
        for machine in &storage {
            self.sim.crash(machine.name.as_str());
            machine.lose_process(false);
        }
        self.start(&storage);
        self.start(former);
        // The first deletions find the storage nodes still starting, once the heir's read watermark has timed out.
        self.delete(1, "other")?;
        self.pass(6 * SETTLING)?;
        self.start(heir);
        self.pass(SETTLING)?;
        self.delete(1, "old")?;
        self.pass(SETTLING)?;
        self.stop(former);
        self.check(0, "new")
    }

    fn lose_rack(&mut self) -> Result<(), Violation> {
        let (lost, left): (Vec<_>, Vec<_>) =
            self.all.iter().cloned().partition(|it| it.rack.get() == self.all[1].rack.get());
        let settling = Settling::begin(&self.metadata[0], OBJECT_SIZE as u64)?;
        self.stop(&lost);
        self.begin(settling.watch(left.clone()));
        self.check(0, "old")?;
        self.wait_until_whole(&left)?;
        let observer = left[0].clone();
        self.act(async move {
            match observer.door.visit(async |node| node.maintenance.fsck().await).await {
                Ok(Ok(report)) if report.degraded_stripes == 0 => Ok(()),
                found => Err(format!("slots were settled without their shards: {found:?}").into()),
            }
        })?;
        self.write(0, "new")?;
        self.check(0, "new")
    }
}

fn body(key: &str) -> Bytes {
    Bytes::from_iter(key.bytes().cycle().take(OBJECT_SIZE))
}
