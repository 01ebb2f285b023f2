//! Checks that repair proceeds in the order of risk.
//!
//! One node has a rate limit that makes its work last many seconds. With an odd seed it drains a disk. It then loses as
//! many disks as its code has parity shards, each while the earlier work is in progress. An oracle lists the shards on
//! the disks. It uses neither the repair index nor the state of the scheduler.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cluster::DiskCommand;
use env::Failure;
use futures_util::future::try_join_all;
use parking_lot::Mutex;
use placement::{DiskId, Profile};
use store::write::put::PutRequest;

use super::client::{BUCKET, Client, read, sleep};
use super::door::Node;
use super::history::History;
use super::machine::Machine;
use super::references::ALL;
use super::release::Release;
use super::{LOOK_PERIOD, Simulation, TIMEOUT, operator, run_steps};
use crate::oracle::Violation;
use crate::rng::Rng;

/// The data and parity shards. The machine has a disk for each shard, and one for each disk that it loses or drains.
const PROFILES: [(u8, u8); 3] = [(2, 2), (4, 2), (2, 3)];

/// The number of objects, each of which has one stripe, and their size.
const OBJECT_COUNT: usize = 60;
const OBJECT_SIZE: usize = 18_000;

/// The rate limit admits about this many reconstructions per second.
const STRIPES_PER_SECOND: usize = 6;

/// The shards that may overtake more urgent work after each failure: those in progress, and those of one burst.
const OVERTAKERS_MAX: usize = 12;

/// The time within which a stripe without a spare shard must get one, once that is possible.
const URGENT_DELAY_MAX: Duration = Duration::from_secs(3);

/// A stripe, by its layout and its number.
type StripeName = (u128, u32);

type Outcome<T = ()> = Result<T, Box<dyn std::error::Error>>;

/// The state of the disks at one moment.
#[derive(Default)]
struct Sample {
    /// The shards of each stripe, each with a disk that holds it.
    shards: BTreeMap<StripeName, BTreeSet<(u8, DiskId)>>,
    /// The disks on which the placement table wants shards.
    targets: BTreeSet<DiskId>,
}

impl Sample {
    async fn take(node: Node) -> Self {
        let (topology, mut sample) = (node.cluster.topology(), Self::default());
        for disk in topology.local_disks() {
            for shard in disk.inventory(None, ALL).await.unwrap_or_default() {
                let holders = sample.shards.entry((shard.identity.write_id, shard.identity.stripe)).or_default();
                holders.insert((shard.identity.index, DiskId(disk.identity().disk_id)));
            }
        }
        sample.targets = topology.slots().filter_map(|slot| slot.write_target()).collect();
        sample
    }
}

/// Follows the shards, and judges the order in which they appear.
struct Oracle {
    machine: Arc<Machine>,
    /// Every shard that was ever seen, with its disk.
    seen: BTreeMap<StripeName, BTreeSet<(u8, DiskId)>>,
    failed: BTreeSet<DiskId>,
    targets: BTreeSet<DiskId>,
    placed_count: usize,
    overtaker_count: usize,
    /// The time since which each stripe without a spare shard can be repaired.
    urgent_since: BTreeMap<StripeName, Duration>,
}

impl Oracle {
    fn present(&self, stripe: &StripeName) -> BTreeSet<u8> {
        let holders = self.seen.get(stripe).into_iter().flatten();
        holders.filter(|(_, disk)| !self.failed.contains(disk)).map(|(index, _)| *index).collect()
    }

    fn spare(&self, stripe: &StripeName) -> usize {
        self.present(stripe).len().saturating_sub(usize::from(self.machine.profile.data()))
    }

    /// Returns the spare shards of each stripe that lacks a shard. Returns none while a failed disk has slots, because
    /// the missing shards may belong in those.
    fn repairable(&self) -> BTreeMap<StripeName, usize> {
        let (has_disks, parity) = (self.failed.is_disjoint(&self.targets), usize::from(self.machine.profile.parity()));
        let stripes = self.seen.keys().map(|stripe| (*stripe, self.spare(stripe)));
        stripes.filter(|(_, spare)| has_disks && *spare < parity).collect()
    }

    /// Waits for the next sample, and judges the shards that have appeared.
    async fn look(&mut self) -> Outcome {
        sleep(LOOK_PERIOD).await;
        let sample = self.machine.door.visit(Sample::take).await.map_err(|_| "the node has stopped")?;
        let (before, mut placed) = (self.repairable(), Vec::new());
        for (stripe, holders) in sample.shards {
            let (present, spare) = (self.present(&stripe), self.spare(&stripe));
            let known = self.seen.entry(stripe).or_default();
            // A copy is the least urgent work, unless the same step has restored another shard.
            let is_repair = holders.difference(known).any(|(index, _)| !present.contains(index));
            placed.extend(holders.difference(known).next().map(|_| if is_repair { spare } else { usize::MAX }));
            known.extend(holders);
        }
        self.targets = sample.targets;
        let after = self.repairable();
        let waiting = after.iter().filter(|(stripe, spare)| before.get(*stripe) == Some(*spare));
        if let Some(worst) = waiting.map(|(_, spare)| *spare).min() {
            self.overtaker_count += placed.iter().filter(|spare| worst < **spare).count();
        }
        self.placed_count += placed.len();
        if OVERTAKERS_MAX < self.overtaker_count {
            return Err(format!("{} stripes have overtaken more urgent ones", self.overtaker_count).into());
        }
        let now = turmoil::elapsed();
        let urgent = after.into_iter().filter(|(_, spare)| *spare == 0);
        self.urgent_since = urgent.map(|(it, _)| (it, self.urgent_since.get(&it).copied().unwrap_or(now))).collect();
        if self.urgent_since.values().any(|since| *since + URGENT_DELAY_MAX < now) {
            return Err(format!("{} stripes without a spare shard are left waiting", self.urgent_since.len()).into());
        }
        Ok(())
    }

    /// Looks until work on the last change has begun, and the metadata survives the loss of another disk.
    async fn look_until_busy(&mut self) -> Outcome {
        while !self.failed.is_disjoint(&self.targets) {
            self.look().await?;
        }
        let placed_count = self.placed_count;
        while (self.placed_count == placed_count && !self.is_whole()) || !self.machine.is_mirrored() {
            self.look().await?;
        }
        Ok(())
    }

    fn is_whole(&self) -> bool {
        let is_settled = self.machine.status().is_some_and(|status| status.open_slots == 0);
        is_settled && self.seen.keys().all(|stripe| self.spare(stripe) == usize::from(self.machine.profile.parity()))
    }

    /// Returns a random working disk that has slots.
    fn pick_disk(&self, rng: &Rng) -> DiskId {
        rng.pick(&Vec::from_iter(self.targets.difference(&self.failed).copied()))
    }
}

pub(super) fn run(
    simulation: Simulation,
    sim: &mut turmoil::Sim<'_>,
    history: &Arc<Mutex<History>>,
) -> Result<(), Violation> {
    let rng = Rng::new(simulation.seed);
    let ((data, parity), drains) = (rng.pick(&PROFILES), simulation.seed % 2 == 1);
    let disk_count = usize::from(data + 2 * parity) + usize::from(drains);
    let profile = Profile::new(data, parity).expect("the profiles are valid");
    let machine = Arc::new(Machine::new(1, disk_count, profile, Release::NEWEST, rng.below(u64::MAX)));
    let rate = STRIPES_PER_SECOND * (OBJECT_SIZE + OBJECT_SIZE / usize::from(data));
    machine.repair_rate.get_or_init(|| rate as u64);
    let (machines, serving) = (Arc::new(vec![machine.clone()]), machine.clone());
    sim.host(machine.name.as_str(), move || serving.clone().serve());
    let client = Client::new(0, machines.clone(), history.clone(), rng.below(u64::MAX));
    let (founding, history) = (operator::found(machines.clone()), history.clone());
    sim.client("operator", async move {
        founding.await?;
        client.prepare().await;
        let mut oracle = fill(machine.clone()).await?;
        if drains {
            let disk = oracle.pick_disk(&rng).to_string();
            history.lock().note(turmoil::elapsed(), &format!("disk {disk} is drained"));
            let drain = async move |node: Node| node.cluster.command_disk(&disk, DiskCommand::Drain).await;
            machine.door.visit(drain).await.map_err(|_| "the node has stopped")??;
            while machine.status().is_some_and(|status| status.open_slots == 0) {
                sleep(LOOK_PERIOD).await;
            }
            oracle.look_until_busy().await?;
        }
        for _ in 0..parity {
            let (disk, node) = (oracle.pick_disk(&rng), machine.node().ok_or("the node has stopped")?);
            let note = format!("disk {disk} fails, after {} overtakers", oracle.overtaker_count);
            history.lock().note(turmoil::elapsed(), &note);
            machine.files().fail_path(&node.cluster.topology().disks()[&disk].path, Failure::Io);
            oracle.failed.insert(disk);
            oracle.overtaker_count = 0;
            oracle.look_until_busy().await?;
        }
        while !oracle.is_whole() {
            oracle.look().await?;
        }
        history.lock().others += 2 * OBJECT_COUNT;
        machine.door.visit(read_objects).await.map_err(|_| "the node has stopped")?.map_err(Into::into)
    });
    run_steps(sim, &machines, TIMEOUT, |_| ())
}

fn body(number: usize) -> Bytes {
    Bytes::from_iter(format!("object {number}").bytes().cycle().take(OBJECT_SIZE))
}

/// Writes the objects, and returns an oracle that knows their shards.
async fn fill(machine: Arc<Machine>) -> Outcome<Oracle> {
    while !machine.is_mirrored() {
        sleep(LOOK_PERIOD).await;
    }
    let put = |number: usize| {
        machine.door.visit(async move |node| {
            let (bucket, key) = (node.store.buckets().find(BUCKET).await?, number.to_string());
            node.store.put_object(&bucket, &key, PutRequest::default(), Box::new(body(number))).await.map(drop)
        })
    };
    for written in try_join_all((0..OBJECT_COUNT).map(put)).await.map_err(|_| "the node has stopped")? {
        written?;
    }
    let mut oracle = Oracle {
        machine,
        seen: BTreeMap::new(),
        failed: BTreeSet::new(),
        targets: BTreeSet::new(),
        placed_count: 0,
        overtaker_count: 0,
        urgent_since: BTreeMap::new(),
    };
    while oracle.seen.len() < OBJECT_COUNT || !oracle.is_whole() {
        oracle.look().await?;
    }
    Ok(oracle)
}

async fn read_objects(node: Node) -> Result<(), String> {
    for number in 0..OBJECT_COUNT {
        if !read(&node.store, BUCKET, &number.to_string()).await.is_ok_and(|(_, found)| found == body(number)) {
            return Err(format!("object {number} cannot be read"));
        }
    }
    Ok(())
}
