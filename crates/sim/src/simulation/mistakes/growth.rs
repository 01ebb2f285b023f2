//! One disk grows to three nodes, one of which is down for a while, and shrinks again (I35).
//!
//! The code must reach the default of the hardware, and lose parity only by a drain. A pinned code must not change.
//! After each stage, the objects must survive every loss that the health status tolerates.

use std::cell::Cell;
use std::slice;
use std::sync::Arc;
use std::time::Duration;

use cluster::{Drain, Entry};
use placement::Profile;
use store::bucket::NewBucket;
use store::class::Consent;

use super::scene::{Scene, node_of, require};
use super::writer::SHARDED_SIZE;
use crate::oracle::Violation;
use crate::simulation::classes::is_finished;
use crate::simulation::client::{BUCKET, sleep};
use crate::simulation::machine::{Machine, Role, disk_path};
use crate::simulation::promise::worst_tolerated_loss;
use crate::simulation::{LOOK_PERIOD, operator};

/// The disks of the first node, and of each node that joins. With the last shape, the default can differ from the
/// previous code only in space, so that the store waits for 144 intent epochs.
const SHAPES: [(usize, usize); 5] = [(1, 1), (1, 1), (3, 1), (3, 1), (2, 2)];
/// The time in which the leader would have changed the code. It checks the hardware once per second.
const REACTION_TIME: Duration = Duration::from_secs(3);
/// The number of comparisons of the status with the disks. One of them can overlap a write or a move.
const LOOKS_MAX: usize = 100;

/// A store whose hardware changes.
struct Growth<'s, 'a, 'b> {
    scene: &'s mut Scene<'a, 'b>,
    /// The members. The first one stays, and receives all commands.
    machines: Vec<Arc<Machine>>,
    /// The number of disks in service on each member.
    disk_counts: Vec<usize>,
    is_pinned: bool,
    /// The code that was last seen.
    code: Profile,
}

pub(super) fn play(scene: &mut Scene<'_, '_>, variant: u64) -> Result<(), Violation> {
    let (is_pinned, (first_disk_count, disk_count)) = (variant % 4 == 1, scene.rng.pick(&SHAPES));
    scene.note(&format!("growth to {first_disk_count}, {disk_count} and {disk_count} disks; pinned: {is_pinned}"));
    let code = Profile::default_for(1, 1);
    let machines = [(1, 1), (2, disk_count), (3, disk_count)].map(|(number, disk_count)| {
        let machine = scene.new_machine(number, disk_count, code);
        if !is_pinned {
            machine.omit_code();
        }
        machine
    });
    let (first, new) = machines.split_at(1);
    first[0].take_role(Role::Member(Entry::Init));
    scene.world.add(first);
    scene.create_bucket(&first[0], NewBucket::new(BUCKET, "root"))?;
    first[0].take_role(Role::Member(Entry::Member { seeds: Vec::new() }));
    scene.writer.direct(first, SHARDED_SIZE);
    scene.write(&first[0], SHARDED_SIZE)?;

    let mut growth = Growth { scene, machines: first.to_vec(), disk_counts: vec![1], is_pinned, code };
    let added = growth.add_disks(first_disk_count)?;
    growth.add_nodes(new)?;
    if !is_pinned {
        growth.bear_outage()?;
    }
    growth.remove_node()?;
    // Each stage takes some seconds, so only some runs return to one disk.
    if growth.scene.rng.below(2) == 0 {
        growth.remove_node()?;
        added.into_iter().try_for_each(|disk| growth.drain_disk(disk))?;
    }
    growth.scene.check_objects(&first[0], "after the store has grown and shrunk")
}

impl Growth<'_, '_, '_> {
    /// Adds disks to the first node until it has `count`, and returns their IDs.
    fn add_disks(&mut self, count: usize) -> Result<Vec<String>, Violation> {
        let (first, mut added) = (self.machines[0].clone(), Vec::new());
        for number in 1..count {
            first.files().mount(&disk_path(number));
            added.push(self.scene.request(&first, "a disk is added", move |node| async move {
                node.cluster.add_disk(node.cluster.node().0, &disk_path(number), None).await
            })?);
            self.scene.linger(0, 1500)?;
        }
        self.disk_counts[0] = count;
        if !added.is_empty() {
            self.await_default()?;
        }
        Ok(added)
    }

    fn add_nodes(&mut self, new: &[Arc<Machine>]) -> Result<(), Violation> {
        self.scene.world.add(new);
        self.scene.operate(operator::admit(self.machines[0].clone(), new.to_vec()))?;
        self.machines.extend_from_slice(new);
        self.disk_counts.extend(new.iter().map(|machine| machine.disk_count));
        self.scene.settle(&self.machines)?;
        self.await_default()
    }

    /// The code must become the default of a new store on this hardware, unless it is pinned.
    fn await_default(&mut self) -> Result<(), Violation> {
        let (first, default) = (self.machines[0].clone(), Profile::default_for_nodes(&self.disk_counts));
        if self.is_pinned {
            self.scene.world.pass(REACTION_TIME)?;
            self.observe()?;
            self.scene.await_answer(&first, "the store knows of a better code", |node| async move {
                Ok::<_, store::Error>(node.store.classes().suggestion())
            })?;
        } else {
            let seen = Cell::new(self.code);
            let is_decided =
                || code_of(&first).is_ok_and(|code| code == default || code.parity() < seen.replace(code).parity());
            self.scene.world.wait_until(&format!("the code is {default}"), is_decided)?;
            self.observe()?;
            require(self.code == default, format!("the code has lost parity, and is {}", self.code))?;
        }
        self.finish_stage()
    }

    /// The objects must be readable without a node, and its absence must not change the code.
    fn bear_outage(&mut self) -> Result<(), Violation> {
        let (first, before) = (self.machines[0].clone(), self.code);
        let victim = self.machines[self.scene.rng.pick(&[1, 2])].clone();
        self.scene.take_down(&victim, &first)?;
        self.scene.check_objects(&first, "while a node is down")?;
        self.scene.world.pass(REACTION_TIME)?;
        self.observe()?;
        require(self.code == before, format!("an outage has changed the code from {before} to {}", self.code))?;
        self.scene.start(&victim)?;
        self.scene.settle(&self.machines)
    }

    fn remove_node(&mut self) -> Result<(), Violation> {
        let leaving = self.machines.pop().expect("three nodes have joined");
        let (first, id) = (self.machines[0].clone(), node_of(&leaving)?.cluster.node().0);
        self.observe()?;
        self.scene.request(&first, &format!("the removal of {} begins", leaving.name), move |node| async move {
            let drained = node.store.classes().drain(Drain::Removal(id), Some(Consent::LowerTolerance)).await;
            drained.map_err(|error| error.to_string())?.map_err(|error| error.to_string())
        })?;
        self.disk_counts.pop();
        self.check_narrowing()?;
        self.scene.await_answer(&first, &format!("{} has left", leaving.name), move |node| async move {
            let overview = node.cluster.overview().await?;
            Ok::<_, cluster::Error>(overview.nodes.iter().all(|member| member.id != id).then_some(()))
        })?;
        self.scene.stop(&leaving)?;
        self.finish_stage()
    }

    fn drain_disk(&mut self, disk: String) -> Result<(), Violation> {
        let (first, named) = (self.machines[0].clone(), disk.clone());
        self.observe()?;
        self.scene.request(&first, "the drain of a disk begins", move |node| {
            let disk = named.clone();
            async move {
                let drained = node.store.classes().drain(Drain::Disk(&disk), Some(Consent::LowerTolerance)).await;
                drained.map_err(|error| error.to_string())?.map_err(|error| error.to_string())
            }
        })?;
        self.disk_counts[0] -= 1;
        self.check_narrowing()?;
        self.scene.await_answer(&first, "the disk has no slots", move |node| {
            let topology = node.cluster.topology();
            let is_used = topology.slots().filter_map(|slot| slot.write_target()).any(|it| it.to_string() == disk);
            std::future::ready(Ok::<_, cluster::Error>((!is_used).then_some(())))
        })?;
        self.scene.world.wait_until_whole(slice::from_ref(&first))?;
        self.finish_stage()
    }

    /// A drain must set the default code if too few disks remain for the present one, and must keep it otherwise.
    fn check_narrowing(&mut self) -> Result<(), Violation> {
        let (before, counts) = (self.code, &self.disk_counts);
        let fits = before.shards() <= counts.iter().sum();
        let expected = if fits { before } else { Profile::default_for_nodes(counts) };
        let code = code_of(&self.machines[0])?;
        require(code == expected, format!("a drain to {counts:?} disks changes {before} to {code}, not {expected}"))?;
        self.code = code;
        Ok(())
    }

    /// Since the last look, a pinned code must not have changed, and any other must not have lost parity.
    fn observe(&mut self) -> Result<(), Violation> {
        let before = std::mem::replace(&mut self.code, code_of(&self.machines[0])?);
        let (code, kind) = (self.code, if self.is_pinned { "pinned" } else { "unpinned" });
        let is_allowed = if self.is_pinned { code == before } else { before.parity() <= code.parity() };
        require(is_allowed, format!("the {kind} code has changed from {before} to {code} without a command"))
    }

    /// Waits for the rewrite. The status must then tolerate a loss if the code has parity, and the disks must agree.
    fn finish_stage(&mut self) -> Result<(), Violation> {
        self.scene.await_answer(&self.machines[0], "the rewrite has finished", is_finished)?;
        self.observe()?;
        // Two nodes have only one voter.
        let loss_count_min = usize::from(0 < self.code.parity() && self.machines.len() != 2);
        let machines = self.machines.clone();
        let outcome = self.scene.play(async move {
            let mut worst = None;
            for _ in 0..LOOKS_MAX {
                worst = worst_tolerated_loss(machines.clone()).await;
                if worst.as_ref().is_some_and(|it| 0 <= it.margin && loss_count_min <= it.count) {
                    return Ok(worst);
                }
                sleep(3 * LOOK_PERIOD).await;
            }
            Err(worst)
        })?;
        let stage = format!("the code {} on {:?} disks", self.code, self.disk_counts);
        let worst = outcome.map_err(|worst| Violation(format!("{stage} does not protect the objects: {worst:?}")))?;
        self.scene.note(&format!("{stage}: {}", worst.map(|it| it.words).unwrap_or_default()));
        Ok(())
    }
}

fn code_of(machine: &Machine) -> Result<Profile, Violation> {
    Ok(node_of(machine)?.cluster.topology().standard_table().profile())
}
