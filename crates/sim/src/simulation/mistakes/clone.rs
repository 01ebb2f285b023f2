//! A clone of a single node's block devices shares its tier, and deletes the objects there (I33).

use std::slice;
use std::sync::Arc;
use std::time::Duration;

use placement::Profile;
use store::class::{ClassRequest, Consent};
use store::tier::MemoryTier;
use store::{Deletion, PutRequest};

use super::scene::{Scene, require};
use super::writer::{SHARDED_SIZE, body_of};
use crate::oracle::Violation;
use crate::simulation::classes::is_finished;
use crate::simulation::classes::operator::{COLD, tier_request};
use crate::simulation::classes::watch::layouts_at;
use crate::simulation::client::BUCKET;
use crate::simulation::machine::{Machine, Role};

/// The quarantine. It is several times the interval between markers, and longer than any stop of the original.
const QUARANTINE: Duration = Duration::from_secs(8);

pub(super) fn play(scene: &mut Scene<'_, '_>, variant: u64) -> Result<(), Violation> {
    let (is_original_stopped, disk_count) = (!variant.is_multiple_of(2), scene.rng.pick(&[1, 1, 2]));
    scene.note(&format!("a clone of {disk_count} disks; the original is stopped at first: {is_original_stopped}"));
    let tier = MemoryTier::default();
    let [original, clone] = [1, 2].map(|number| {
        let machine = scene.new_machine(number, disk_count, Profile::default_for(disk_count, 1));
        machine.tier.get_or_init(|| tier.clone());
        machine.quarantine.get_or_init(|| QUARANTINE);
        machine
    });
    scene.found(slice::from_ref(&original))?;
    scene.writer.direct(slice::from_ref(&original), SHARDED_SIZE);
    let keys = Vec::from_iter((0..2 + scene.rng.below(4)).map(|number| format!("cold-{number}")));
    store_at_tier(scene, &original, &keys)?;
    let layouts = layouts_at(&tier);
    require(keys.len() <= layouts.len(), format!("the tier has {} of {} objects", layouts.len(), keys.len()))?;

    scene.linger(0, 2000)?;
    if is_original_stopped {
        scene.cut_power(&original);
    }
    clone.replace_disks(original.files().image(scene.rng.below(u64::MAX)));
    clone.take_role(Role::Alone);
    scene.world.add(slice::from_ref(&clone));
    for key in keys {
        scene.request(&clone, &format!("{key} is deleted"), move |node| {
            let deletion = Deletion::of(&key);
            async move { node.store.delete_object(&node.store.buckets().find(BUCKET).await?, deletion).await.map(drop) }
        })?;
    }
    if is_original_stopped {
        scene.linger(0, 3000)?;
        scene.start(&original)?;
    }
    scene.world.pass(2 * QUARANTINE)?;
    require(layouts.is_subset(&layouts_at(&tier)), "the clone has deleted objects of the original at the tier")?;
    scene.check_objects(&original, "beside its clone")?;

    // The deletions proceed without the original, which shows that only its markers have held them back.
    scene.stop(&original)?;
    scene.world.wait_until("the clone deletes at the tier by itself", || !layouts.is_subset(&layouts_at(&tier)))
}

/// Defines the tier, and waits until it holds new objects with these `keys`.
fn store_at_tier(scene: &mut Scene<'_, '_>, machine: &Arc<Machine>, keys: &[String]) -> Result<(), Violation> {
    scene.request(machine, "the tier is defined", |node| async move {
        node.store.classes().set(COLD, &ClassRequest::Tier(tier_request()), Consent::LowerTolerance).await.map(drop)
    })?;
    for key in keys {
        let (named, body) = (key.clone(), body_of(key, SHARDED_SIZE));
        scene.request(machine, &format!("{key} is stored"), move |node| {
            let (key, body) = (named.clone(), Box::new(body_of(&named, SHARDED_SIZE)));
            let request = PutRequest { storage_class: Some(COLD.name().to_owned()), ..PutRequest::default() };
            async move {
                let bucket = node.store.buckets().find(BUCKET).await?;
                node.store.put_object(&bucket, &key, request, body).await.map(drop)
            }
        })?;
        scene.writer.objects.lock().insert(key.clone(), body);
    }
    scene.await_answer(machine, "the objects are at the tier", is_finished)
}
