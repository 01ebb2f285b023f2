//! A voter restarts on disks that lack its newest log entries, while the only other voter with them boots slowly (I34).
//!
//! In the first history, the voter continues on one disk, and returns on the others. In the second, it continues on one
//! disk and then on the others, and returns on the first, whose witness epoch is complete.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use placement::Profile;

use super::scene::{Scene, node_of, require};
use super::writer::INLINE_SIZE;
use crate::oracle::Violation;
use crate::simulation::machine::{Machine, disk_path};

pub(super) fn play(scene: &mut Scene<'_, '_>, variant: u64) -> Result<(), Violation> {
    // A start on one of three disks waits 30 seconds for the others, so few runs have three.
    let (returns_to_first, disk_count) = (!variant.is_multiple_of(2), if variant % 16 < 14 { 2 } else { 3 });
    scene.note(&format!("missing mounts among {disk_count} disks; the first disk returns: {returns_to_first}"));
    let mut order = [0, 1, 2];
    order.rotate_left(scene.rng.pick(&[0, 1, 2]));
    order.swap(1, scene.rng.pick(&[1, 2]));
    let machines = [0, 1, 2].map(|position| {
        scene.new_machine(position + 1, if position == order[0] { disk_count } else { 1 }, Profile::default_for(2, 2))
    });
    let [victim, slow, behind] = order.map(|position| &machines[position]);
    scene.found(&machines)?;
    scene.writer.direct(&machines, INLINE_SIZE);
    scene.write(slow, INLINE_SIZE)?;
    scene.linger(0, 1000)?;

    let mirrors = node_of(victim)?.cluster.health().mirrors;
    let chosen = &scene.rng.pick(&Vec::from_iter(mirrors.iter().filter(|it| it.in_service && it.complete))).directory;
    let (first, others): (Vec<_>, Vec<_>) = (0..disk_count).map(disk_path).partition(|it| chosen.starts_with(it));
    continue_on(scene, victim, &first)?;
    if returns_to_first {
        continue_on(scene, victim, &others)?;
    }
    scene.stop(behind)?;
    scene.write(slow, INLINE_SIZE)?;
    scene.cut_power(victim);
    scene.cut_power(slow);

    mount_only(scene, victim, if returns_to_first { &first } else { &others });
    scene.boot(victim);
    scene.boot(behind);
    // A few boots outlast every timer of a start.
    let delay_millis = if scene.rng.below(16) == 0 { 35_000 } else { 6000 };
    scene.linger(delay_millis, delay_millis + 3000)?;
    require(victim.node().is_none(), format!("{} serves without writes that only {} has", victim.name, slow.name))?;
    scene.start(slow)?;
    scene.write(victim, INLINE_SIZE)?;
    scene.writer.pause();
    machines.iter().try_for_each(|machine| scene.check_objects(machine, "after the slow voter has returned"))
}

/// Restarts `machine` on `disks`, and waits until it has caught up.
fn continue_on(scene: &mut Scene<'_, '_>, machine: &Arc<Machine>, disks: &[PathBuf]) -> Result<(), Violation> {
    scene.stop(machine)?;
    mount_only(scene, machine, disks);
    scene.start(machine)?;
    scene.write(machine, INLINE_SIZE)?;
    let topology = node_of(machine)?.cluster.topology();
    let is_mounted = |path: &Path| disks.iter().any(|disk| disk == path);
    require(topology.local_disks().all(|disk| is_mounted(disk.path())), "a disk that is not mounted is in use")
}

/// Makes `disks` the only storage directories of a stopped machine.
fn mount_only(scene: &Scene<'_, '_>, machine: &Machine, disks: &[PathBuf]) {
    scene.note(&format!("{} has only {disks:?}", machine.name));
    for path in (0..machine.disk_count).map(disk_path) {
        machine.files().reattach(&path);
        if !disks.contains(&path) {
            machine.files().vanish(&path);
        }
    }
}
