//! Runs clients and faults on a cluster with storage nodes, and then one ordeal for the rules of decision 0121.
//!
//! Clients and the operator use only the metadata nodes. The nemesis harms all machines.

pub(super) mod lost_metadata;
mod ordeals;
mod settling;
pub(super) mod world;

use std::sync::Arc;

use cluster::Role;
use parking_lot::Mutex;
use placement::Profile;

use self::world::{OBJECT_COUNT, World};
use super::history::History;
use super::machine::Machine;
use super::release::Release;
use super::{RACKS, Simulation, operator};
use crate::oracle::Violation;
use crate::rng::Rng;

/// A cluster with more nodes than this has five metadata nodes, and loses a rack.
const SMALL_MAX: usize = 14;
const DISKS_PER_STORAGE_NODE: usize = 2;
/// The disks of each machine that joins in [`Ordeal::Growth`]. With 1+1, the groups split above 32 disks.
const DISKS_PER_NEW_NODE: usize = 10;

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
    /// A metadata node takes over that has missed the drain of a disk.
    OlderTables,
    /// A storage node with many disks joins in each rack.
    Growth,
    /// All metadata nodes are lost during a rewrite, a drain and overwrites. One is recovered from a copy.
    LostMetadata,
}

/// Returns whether the cluster of `simulation` is too large for random faults.
pub(super) fn is_large(simulation: Simulation) -> bool {
    simulation.has_storage_nodes && simulation.nodes.is_some_and(|nodes| SMALL_MAX < nodes)
}

pub(super) fn run(
    simulation: Simulation,
    sim: &mut turmoil::Sim<'_>,
    history: &Arc<Mutex<History>>,
) -> Result<(), Violation> {
    let rng = Rng::new(simulation.seed);
    let ordeal = match simulation.seed % 7 {
        _ if is_large(simulation) => Ordeal::LostRack,
        0 => Ordeal::CutOff,
        1 => Ordeal::RestoredImages,
        2 => Ordeal::TakeOver,
        3 => Ordeal::LostRack,
        4 => Ordeal::OlderTables,
        5 => Ordeal::Growth,
        _ => Ordeal::LostMetadata,
    };
    let (founders, new) = new_machines(simulation, ordeal, &rng);
    let mut world = World::new(sim, history.clone(), &founders);
    let (founding, first) = (operator::found(world.all.clone()), world.client(0, &rng));
    world.act(async move {
        founding.await?;
        first.prepare().await;
        Ok(())
    })?;
    if !is_large(simulation) {
        world.bear_faults(simulation.span, &rng)?;
    }
    world.wait_until_whole(&founders)?;
    world.write(0, "old")?;
    history.lock().note(world.sim.elapsed(), &format!("the ordeal {ordeal:?} begins"));
    match ordeal {
        Ordeal::CutOff => world.cut_off()?,
        Ordeal::RestoredImages => world.restore_images(&rng)?,
        Ordeal::TakeOver => world.take_over()?,
        Ordeal::LostRack => world.lose_rack()?,
        Ordeal::OlderTables => world.take_over_with_older_tables()?,
        Ordeal::Growth => world.grow(&new)?,
        Ordeal::LostMetadata => world.lose_metadata(&rng)?,
    }
    world.check(0, "old")?;
    world.check_deletions()?;
    history.lock().check()
}

/// Returns the machines that form the cluster, the metadata nodes first, and those that join in the ordeal.
fn new_machines(simulation: Simulation, ordeal: Ordeal, rng: &Rng) -> (Vec<Arc<Machine>>, Vec<Arc<Machine>>) {
    let metadata_count = match simulation.nodes {
        _ if is_large(simulation) => 5,
        None if ordeal != Ordeal::TakeOver => rng.pick(&[3, 3, 4, 5]),
        _ => 3,
    };
    let drawn = rng.pick(if ordeal == Ordeal::Growth { &[3, 4, 6] } else { &[3, 4, 6, 9] });
    let storage_count = simulation.nodes.map_or(drawn, |nodes| nodes.saturating_sub(metadata_count).max(3));
    let (data, parity) = match ordeal {
        Ordeal::Growth => (1, 1),
        _ if storage_count < 6 => (2, 1),
        _ => (4, 2),
    };
    let profile = Profile::new(data, parity).expect("the profiles are valid");
    // The shards of a metadata node would return to the past with its image.
    let is_mixed = matches!(ordeal, Ordeal::CutOff | Ordeal::LostRack | Ordeal::Growth) && rng.below(2) == 0;
    let count = metadata_count + storage_count;
    let machine = |number| {
        let (role, disks) = match number {
            1 if is_mixed => (Role::All, DISKS_PER_STORAGE_NODE),
            _ if number <= metadata_count => (Role::Metadata, rng.pick(&[1, 2])),
            _ if number <= count => (Role::Storage, DISKS_PER_STORAGE_NODE),
            _ => (Role::Storage, DISKS_PER_NEW_NODE),
        };
        let machine = Machine::new(number, disks, profile, Release::NEWEST, rng.below(u64::MAX));
        machine.node_role.get_or_init(|| role);
        machine.rack.get_or_init(|| format!("rack-{}", number % RACKS));
        machine.scan_entries_max.get_or_init(|| if is_large(simulation) { OBJECT_COUNT } else { 3 });
        Arc::new(machine)
    };
    ((1..=count).map(machine).collect(), (count + 1..=count + RACKS).map(machine).collect())
}
