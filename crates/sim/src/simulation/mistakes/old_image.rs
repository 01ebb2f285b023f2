//! A single node runs on an old image of its metadata directories, and then gets the current ones back (I31, I32).
//!
//! An image from an earlier intent epoch raises a doubt, which alone protects the shards: the quarantine is short, and
//! objects are deleted. An image from the same epoch raises none, so only the quarantine protects them.

use std::slice;
use std::sync::Arc;
use std::time::Duration;

use cluster::Doubts;
use env::{Files, SimFiles};
use meta::query;
use placement::Profile;
use store::Deletion;

use super::scene::{Scene, node_of, require};
use super::writer::SHARDED_SIZE;
use crate::oracle::Violation;
use crate::simulation::client::BUCKET;
use crate::simulation::machine::{Machine, disk_path};
use crate::simulation::storage_nodes::lost_metadata::copy_tree;

/// A quarantine that outlasts the run on the image.
const LONG_QUARANTINE: Duration = Duration::from_secs(30);
/// The number of intent epochs after which the usual quarantine of a simulated machine has ended.
const QUARANTINE_EPOCHS: u64 = 3;
/// The number of attempts to take an image and to write within one intent epoch.
const ATTEMPTS_MAX: usize = 10;

pub(super) fn play(scene: &mut Scene<'_, '_>, variant: u64) -> Result<(), Violation> {
    let (raises_doubt, disk_count) = (variant.is_multiple_of(2), scene.rng.pick(&[1, 2, 3]));
    scene.note(&format!("an old image on {disk_count} disks; it raises a doubt: {raises_doubt}"));
    let machine = scene.new_machine(1, disk_count, Profile::default_for(disk_count, 1));
    if !raises_doubt {
        machine.quarantine.get_or_init(|| LONG_QUARANTINE);
    }
    scene.found(slice::from_ref(&machine))?;
    scene.writer.direct(slice::from_ref(&machine), SHARDED_SIZE);
    scene.write(&machine, SHARDED_SIZE)?;
    let old_keys = Vec::from_iter(scene.writer.objects.lock().keys().cloned());
    scene.linger(0, 1500)?;
    let image = if raises_doubt { outdate_by_epochs(scene, &machine)? } else { outdate_within_epoch(scene, &machine)? };
    let (last_epoch, _) = epochs(&machine)?;
    scene.stop(&machine)?;

    let acknowledged = scene.writer.objects.lock().clone();
    let mut mirrors = Vec::from_iter((0..disk_count).map(|number| disk_path(number).join("meta")));
    mirrors.retain(|mirror| machine.files().exists(mirror).unwrap_or(false));
    for mirror in &mirrors {
        machine.files().vanish(mirror);
        let copied = copy_tree((&image, mirror), (&machine.files(), mirror));
        copied.map_err(|error| Violation(format!("cannot restore {}: {error}", mirror.display())))?;
    }
    scene.note(&format!("{mirrors:?} are restored from the image"));
    scene.start(&machine)?;
    if raises_doubt {
        scene.await_answer(&machine, "the image raises a doubt", |node| async move {
            Doubts::current(&node.cluster).await.map(|doubts| doubts.holds_collection().then_some(()))
        })?;
        delete(scene, &machine, old_keys)?;
    }
    let due = last_epoch + QUARANTINE_EPOCHS + scene.rng.below(4);
    let is_due = || epochs(&machine).is_ok_and(|(_, epoch_min)| due < epoch_min);
    scene.world.wait_until("the intent epoch of the forgotten writes is over", is_due)?;
    let (has_doubt, has_spared) = scene.request(&machine, "a full orphan pass has run", |node| async move {
        node.maintenance.garbage_collector().run().await.map_err(|error| error.to_string())?;
        let doubts = Doubts::current(&node.cluster).await.map_err(|error| error.to_string())?;
        let has_spared = node.cluster.topology().local_disks().any(|disk| disk.spared().is_some());
        Ok::<_, String>((doubts.holds_collection(), has_spared))
    })?;
    scene.stop(&machine)?;

    // The writes that only the image has acknowledged go with it.
    *scene.writer.objects.lock() = acknowledged;
    for mirror in &mirrors {
        machine.files().reattach(mirror);
    }
    scene.start(&machine)?;
    scene.check_objects(&machine, "after the current metadata was put back")?;
    require(has_doubt == raises_doubt, format!("the image had a doubt: {has_doubt}, but expected: {raises_doubt}"))?;
    require(has_doubt || has_spared, "the orphan pass on the image has spared no shard")
}

/// Takes an image, and stores objects several intent epochs later.
fn outdate_by_epochs(scene: &mut Scene<'_, '_>, machine: &Arc<Machine>) -> Result<SimFiles, Violation> {
    let image = machine.files().image(scene.rng.below(u64::MAX));
    scene.linger(2000, 4000)?;
    scene.write(machine, SHARDED_SIZE)?;
    Ok(image)
}

/// Takes an image, and stores objects before the intent epoch advances.
fn outdate_within_epoch(scene: &mut Scene<'_, '_>, machine: &Arc<Machine>) -> Result<SimFiles, Violation> {
    for _ in 0..ATTEMPTS_MAX {
        let (before, _) = epochs(machine)?;
        scene.world.wait_until("an intent epoch begins", || epochs(machine).is_ok_and(|(now, _)| before < now))?;
        let (epoch, _) = epochs(machine)?;
        let image = machine.files().image(scene.rng.below(u64::MAX));
        scene.write(machine, SHARDED_SIZE)?;
        if epochs(machine)?.0 == epoch {
            return Ok(image);
        }
    }
    Err(Violation("no batch of writes has finished within one intent epoch".to_owned()))
}

fn delete(scene: &mut Scene<'_, '_>, machine: &Arc<Machine>, keys: Vec<String>) -> Result<(), Violation> {
    scene.request(machine, "the first objects are deleted", move |node| {
        let keys = keys.clone();
        async move {
            let bucket = node.store.buckets().find(BUCKET).await?;
            for key in keys {
                node.store.delete_object(&bucket, Deletion::of(&key)).await?;
            }
            Ok::<_, store::Error>(())
        }
    })
}

/// Returns the current intent epoch, and the lowest one that can still commit.
fn epochs(machine: &Machine) -> Result<(u64, u64), Violation> {
    let read = query::intent_epochs(node_of(machine)?.cluster.consensus().newest().view.as_ref());
    read.map(|(epoch, epoch_min)| (epoch.0, epoch_min.0)).map_err(|error| Violation(error.to_string()))
}
