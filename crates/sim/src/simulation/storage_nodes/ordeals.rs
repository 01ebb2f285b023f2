//! The events that follow the random faults. Each tests some rules of decision 0121.

use std::sync::Arc;
use std::time::Duration;

use cluster::DiskCommand;
use placement::Profile;
use store::class::{ClassRequest, Consent, DiskRequest, StorageClass};

use super::settling::Settling;
use super::world::{OBJECT_SIZE, World};
use crate::oracle::Violation;
use crate::rng::Rng;
use crate::simulation::classes::is_finished as is_rewritten;
use crate::simulation::door::Node;
use crate::simulation::machine::Machine;
use crate::simulation::operator;

/// The time in which the intent epoch advances, and in which several full orphan passes run.
const SETTLING: Duration = Duration::from_secs(12);

impl World<'_, '_> {
    /// The node must count as down, so that its slots go to other disks (I30). It must keep its shards meanwhile.
    pub(super) fn cut_off(&mut self) -> Result<(), Violation> {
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
        let before = self.metadata[0].profile;
        let profile = Profile::new(before.data() - 1, before.parity());
        self.repeat(0, "the rewriter does not finish", move |node| async move {
            if node.cluster.topology().tables().all(|table| Some(table.profile()) != profile) {
                let request = ClassRequest::Disks(DiskRequest { profile, ..DiskRequest::default() });
                node.store.classes().set(StorageClass::Standard, &request, Consent::LowerTolerance).await?;
            }
            is_rewritten(node).await.map(|finished| finished.map(Ok))
        })
    }

    /// The storage nodes must keep the shards that the images lack, so that the current disks can be put back.
    pub(super) fn restore_images(&mut self, rng: &Rng) -> Result<(), Violation> {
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
    pub(super) fn take_over(&mut self) -> Result<(), Violation> {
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

    /// The storage nodes must forget a drain that the heir has missed, and move the shards back to its slots.
    pub(super) fn take_over_with_older_tables(&mut self) -> Result<(), Violation> {
        let (metadata, storage) = (self.metadata.clone(), self.storage());
        let (heir, former) = metadata.split_at(1);
        let topology = storage[0].node().ok_or(Violation("a storage node has stopped".to_owned()))?.cluster.topology();
        let disk = topology.slots().filter_map(|slot| slot.write_target()).next().expect("the slots are stable");
        // A take-over loses the writes that the heir has not yet received.
        self.pass(SETTLING / 4)?;
        self.stop(heir);
        self.repeat(1, "the drain is refused", move |node| async move {
            node.cluster.command_disk(&disk.to_string(), DiskCommand::Drain).await.map(|_| Some(Ok(())))
        })?;
        let has_left = |node: Node| node.cluster.topology().slots().all(|slot| slot.write_target() != Some(disk));
        self.wait_until("the disk has no slots", || storage.iter().all(|it| it.node().is_some_and(has_left)))?;
        self.wait_until_whole(&storage)?;
        self.pass(SETTLING / 4)?;
        self.stop(former);
        heir[0].take_over_at_start();
        self.start(heir);
        self.write(0, "new")?;
        self.pass(SETTLING)?;
        self.wait_until_whole(&storage)?;
        self.check_stripes()?;
        self.check(0, "new")
    }

    pub(super) fn lose_rack(&mut self) -> Result<(), Violation> {
        let (lost, left): (Vec<_>, Vec<_>) =
            self.all.iter().cloned().partition(|it| it.rack.get() == self.all[1].rack.get());
        let settling = Settling::begin(&self.metadata[0], OBJECT_SIZE as u64)?;
        self.stop(&lost);
        self.settle(settling, &left)
    }

    /// The disks of the `new` machines must split the placement groups, and receive the shards of both halves.
    pub(super) fn grow(&mut self, new: &[Arc<Machine>]) -> Result<(), Violation> {
        let first = self.metadata[0].clone();
        let slot_count = || first.node().map_or(0, |node| node.cluster.topology().slots().count());
        let (before, settling) = (slot_count(), Settling::begin(&first, OBJECT_SIZE as u64)?);
        self.add(new);
        self.begin(operator::admit(first.clone(), new.to_vec()));
        self.settle(settling, &self.all.clone())?;
        self.wait_until("the groups have split", || before < slot_count())
    }

    /// Reads the objects while the slots move to `machines`, and checks the result.
    fn settle(&mut self, settling: Settling, machines: &[Arc<Machine>]) -> Result<(), Violation> {
        self.begin(settling.watch(machines.to_vec()));
        self.check(0, "old")?;
        self.wait_until_whole(machines)?;
        self.check_stripes()?;
        self.write(0, "new")?;
        self.check(0, "new")
    }
}
