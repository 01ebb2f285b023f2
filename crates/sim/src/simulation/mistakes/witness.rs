//! Two servers and a metadata node run at 1+1 while one server is down (I36).
//!
//! Writes must continue. With one disk per server, their handoff shards must not fill the metadata node. With two, the
//! remaining server lacks the space for a rebuild, which must therefore wait.

use std::sync::Arc;
use std::time::Duration;

use cluster::Role;
use placement::{NodeId, Profile};

use super::scene::{Scene, node_of, require};
use super::writer::{INLINE_SIZE, SHARDED_SIZE};
use crate::oracle::Violation;
use crate::simulation::machine::{ABSENCE_MAX, Machine, disk_path};

const MIB: u64 = 1 << 20;
/// The size of the objects that take up space.
const LARGE_SIZE: usize = 1 << 20;
/// The capacity of a small metadata node. A disk's own reserve on it is 8 MiB.
const WITNESS_SIZE: u64 = 40 * MIB;
/// The most that handoff shards may take of it: half, and the allocation that was granted before the last measurement.
const HANDOFF_SIZE_MAX: u64 = WITNESS_SIZE / 2 + 6 * MIB;
/// The least that they must be able to take.
const HANDOFF_SIZE_MIN: u64 = WITNESS_SIZE / 4;
/// The space for shards on each disk of a crowded server, beside its open extent. Its shards take several times this.
const ROOM: u64 = MIB / 4;
/// The free space of such a disk while its reserve is measured.
const FREE_AT_FIRST: u64 = 128 * MIB;

/// The shortage of space during the outage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Shortage {
    /// The remaining server has two disks, without room for a rebuild.
    Server,
    /// The uploads exceed the room on the metadata node.
    Witness,
    None,
}

pub(super) fn play(scene: &mut Scene<'_, '_>, variant: u64) -> Result<(), Violation> {
    let shortage = match variant % 4 {
        0 => Shortage::None,
        2 => Shortage::Witness,
        _ => Shortage::Server,
    };
    scene.note(&format!("two servers and a witness; shortage of space: {shortage:?}"));
    let (disk_count, profile) = (if shortage == Shortage::Server { 2 } else { 1 }, Profile::default_for(2, 2));
    let machines = [(1, disk_count), (2, disk_count), (3, 1)].map(|(it, disks)| scene.new_machine(it, disks, profile));
    let [down, up, witness] = scene.rng.pick(&[[0, 1, 2], [1, 0, 2]]).map(|position| &machines[position]);
    witness.node_role.get_or_init(|| Role::Metadata);
    if shortage == Shortage::Witness {
        witness.files().set_capacity(&disk_path(0), WITNESS_SIZE);
    }
    scene.found(&machines)?;
    scene.writer.direct(&machines, SHARDED_SIZE);
    scene.write(up, SHARDED_SIZE)?;
    scene.linger(0, 1000)?;
    if shortage == Shortage::Server {
        crowd(scene, up)?;
    }

    let id = node_of(down)?.cluster.node();
    let slot_count = slots_on(up, id)?;
    scene.take_down(down, up)?;
    scene.write(up, SHARDED_SIZE)?;
    match shortage {
        Shortage::Server => check_rebuild_waits(scene, up, id, slot_count)?,
        Shortage::Witness => fill_witness(scene, up, witness)?,
        Shortage::None => {
            require(0 < shard_space(scene, witness)?, "the metadata node has received no handoff shard")?;
        }
    }

    scene.writer.pause();
    scene.start(down)?;
    scene.world.wait_until_whole(&machines[..2])?;
    scene.await_answer(down, "the status tolerates the loss of a node", |node| async move {
        let reads = node.cluster.overview().await?.health_status.tolerance.reads;
        Ok::<_, cluster::Error>(reads.filter(|losses| 0 < losses.nodes).map(drop))
    })?;
    scene.stop(up)?;
    scene.check_objects(down, "without the server that took the writes")
}

/// Stores some megabytes, and leaves the disks of `server` too little space for a second copy of them.
fn crowd(scene: &mut Scene<'_, '_>, server: &Arc<Machine>) -> Result<(), Violation> {
    scene.write(server, 3 * LARGE_SIZE / 4)?;
    // The reserve for the log shrinks with the file system, until the disk's own reserve exceeds it.
    server.leave_free(FREE_AT_FIRST);
    let reserve = scene.await_answer(server, "the reserve has shrunk", |node| async move {
        let disk = node.cluster.topology().local_disks().next().cloned().ok_or("no disk is open".to_owned())?;
        let reserve = disk.usage().await.map_err(|error| error.to_string())?.reserve;
        Ok::<_, String>((reserve < FREE_AT_FIRST).then_some(reserve))
    })?;
    server.leave_free(reserve + ROOM);
    Ok(())
}

/// The node `down` must keep its `slot_count` slots until `server` has the space for their shards.
fn check_rebuild_waits(
    scene: &mut Scene<'_, '_>,
    server: &Arc<Machine>,
    down: NodeId,
    slot_count: usize,
) -> Result<(), Violation> {
    scene.world.pass(ABSENCE_MAX + Duration::from_secs(3))?;
    let left = slots_on(server, down)?;
    let moved = format!("a rebuild that does not fit has left {left} of {slot_count} slots on the stopped server");
    require(0 < left && left == slot_count, moved)?;
    scene.write(server, SHARDED_SIZE)?;
    // The rebuild begins with more space, which shows that only the shortage has held it back.
    scene.note(&format!("the disks of {} grow", server.name));
    server.free_disks();
    scene.world.wait_until("the rebuild begins", || slots_on(server, down).is_ok_and(|left| left < slot_count))
}

/// Uploads through `server` until it refuses. The `witness` must keep enough space, so that the metadata can change.
fn fill_witness(scene: &mut Scene<'_, '_>, server: &Arc<Machine>, witness: &Arc<Machine>) -> Result<(), Violation> {
    scene.writer.pause();
    for _ in 0..WITNESS_SIZE / MIB {
        let (writer, target) = (scene.writer.clone(), server.clone());
        let is_stored = scene.play(async move { writer.write(&target, LARGE_SIZE).await })?;
        let size = shard_space(scene, witness)?;
        require(size <= HANDOFF_SIZE_MAX, format!("handoff shards take {size} of {WITNESS_SIZE} bytes"))?;
        if !is_stored && HANDOFF_SIZE_MIN <= size {
            scene.note(&format!("an upload is refused at {size} bytes of handoff shards"));
            return scene.write(server, INLINE_SIZE);
        }
        // The node measures its disk periodically.
        scene.linger(400, 600)?;
    }
    Err(Violation(format!("the handoff shards stay at {} bytes, below their limit", shard_space(scene, witness)?)))
}

/// Returns the bytes of the live shards on `machine`.
fn shard_space(scene: &mut Scene<'_, '_>, machine: &Arc<Machine>) -> Result<u64, Violation> {
    scene.request(machine, "the shards are measured", |node| async move {
        let disk = node.cluster.topology().local_disks().next().cloned().ok_or("no disk is open".to_owned())?;
        disk.usage().await.map(|usage| usage.live).map_err(|error| error.to_string())
    })
}

/// Returns the number of slots that write to the disks of `node`, as `observer` knows them.
fn slots_on(observer: &Machine, node: NodeId) -> Result<usize, Violation> {
    let topology = node_of(observer)?.cluster.topology();
    let disks = topology.slots().filter_map(|slot| topology.disks().get(&slot.write_target()?));
    Ok(disks.filter(|disk| disk.node == node).count())
}
