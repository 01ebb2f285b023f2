//! All clocks are far ahead for a while, within one boot or over several. No lock may end, and no object may expire
//! (I38, I39). Each step of the simulation also compares the confirmed time with the true one.

use std::sync::Arc;
use std::time::Duration;

use env::UnixMillis;
use meta::lifecycle::Expiration;
use placement::Profile;
use store::bucket::NewBucket;
use store::lifecycle::{Lifecycle, LifecycleRule, rules};
use store::object::{Retention, RetentionMode, VersionLock};
use store::{Deletion, Error, PutRequest, VersionName};

use super::scene::{Scene, require};
use super::writer::{INLINE_SIZE, SHARDED_SIZE, body_of};
use crate::oracle::Violation;
use crate::simulation::client::{BUCKET, read};
use crate::simulation::clock::EPOCH_MILLIS;
use crate::simulation::clocks::DAY_MILLIS;
use crate::simulation::machine::Machine;

/// The bucket whose object is locked.
const VAULT: &str = "vault";
/// The bucket whose object is really due. Its expiry shows that lifecycle rules run while the clock is wrong.
const DUE: &str = "due";
const KEY: &str = "object";

pub(super) fn play(scene: &mut Scene<'_, '_>, variant: u64) -> Result<(), Violation> {
    let (node_count, has_time_service, boot_count) = match variant % 4 {
        0 => (1, true, 0),
        1 => (1, false, 3),
        2 => (3, scene.rng.below(2) == 0, 0),
        _ => (1, true, scene.rng.pick(&[1, 2, 3])),
    };
    // The error is above a week, which a boot with a time service would take for downtime.
    let (days_ahead, days_kept) = (scene.rng.pick(&[40, 400, 4000]), scene.rng.pick(&[1, 7, 30]));
    scene.note(&format!(
        "{node_count} clocks are {days_ahead} days ahead over {boot_count} boots; time service: {has_time_service}"
    ));
    let profile = Profile::default_for(node_count, node_count);
    let machines = Vec::from_iter((1..=node_count).map(|number| scene.new_machine(number, 1, profile)));
    for machine in machines.iter().filter(|_| has_time_service) {
        machine.clock.start_time_service();
    }
    let set_clocks = |days: i64| machines.iter().for_each(|machine| machine.clock.set_skew(days * DAY_MILLIS));
    let first = &machines[0];
    scene.found(&machines)?;
    scene.create_bucket(first, NewBucket { has_lock: true, ..NewBucket::new(VAULT, "root") })?;
    scene.create_bucket(first, NewBucket::new(DUE, "root"))?;
    put(scene, first, DUE, None)?;
    let until = UnixMillis(EPOCH_MILLIS + u64::from(days_kept) * DAY_MILLIS.unsigned_abs());
    let version = put(scene, first, VAULT, Some(Retention { mode: RetentionMode::Compliance, until }))?;
    set_expiration(scene, first, BUCKET, Expiration::Days(days_kept))?;
    scene.writer.direct(&machines, SHARDED_SIZE);
    scene.write(first, SHARDED_SIZE)?;
    scene.linger(0, 2000)?;

    for _ in 0..boot_count {
        scene.cut_power(first);
        set_clocks(days_ahead);
        scene.start(first)?;
        scene.linger(300, 2000)?;
        check_lock(scene, first, version)?;
    }
    set_clocks(days_ahead);
    scene.linger(1000, 6000)?;
    set_expiration(scene, first, DUE, Expiration::Date(UnixMillis(EPOCH_MILLIS)))?;
    scene.await_answer(first, "the object that is due has expired", |node| async move {
        match read(&node.store, DUE, KEY).await {
            Err(Error::NoSuchKey) => Ok(Some(())),
            found => found.map(|_| None),
        }
    })?;
    check_lock(scene, first, version)?;

    scene.note("the clocks are corrected");
    set_clocks(0);
    scene.write(first, SHARDED_SIZE)?;
    check_lock(scene, first, version)?;
    scene.check_objects(first, "after the clocks were ahead")
}

/// Stores the object of `bucket`, and returns its version.
fn put(
    scene: &mut Scene<'_, '_>,
    machine: &Arc<Machine>,
    bucket: &'static str,
    retention: Option<Retention>,
) -> Result<Option<VersionName>, Violation> {
    scene.request(machine, &format!("{bucket} has its object"), move |node| async move {
        let request = PutRequest { lock: VersionLock { retention, hold: None }, ..PutRequest::default() };
        let (bucket, body) = (node.store.buckets().find(bucket).await?, Box::new(body_of(KEY, INLINE_SIZE)));
        node.store.put_object(&bucket, KEY, request, body).await.map(|stored| stored.version)
    })
}

fn set_expiration(
    scene: &mut Scene<'_, '_>,
    machine: &Arc<Machine>,
    bucket: &'static str,
    expiration: Expiration,
) -> Result<(), Violation> {
    scene.request(machine, &format!("{bucket} has the rule {expiration:?}"), move |node| async move {
        let rule = LifecycleRule { expiration: Some(expiration), ..LifecycleRule::default() };
        let lifecycle = Lifecycle { document: Vec::new(), rules: rules(Duration::from_hours(24), vec![rule]) };
        node.store.buckets().set_lifecycle(&node.store.buckets().find(bucket).await?, Some(lifecycle)).await
    })
}

/// The deletion of the locked `version` must be refused because of its lock.
fn check_lock(
    scene: &mut Scene<'_, '_>,
    machine: &Arc<Machine>,
    version: Option<VersionName>,
) -> Result<(), Violation> {
    let is_locked =
        scene.request(machine, "the deletion of the locked version is decided", move |node| async move {
            let bucket = node.store.buckets().find(VAULT).await?;
            match node.store.delete_object(&bucket, Deletion { version, ..Deletion::of(KEY) }).await {
                Err(Error::Locked) => Ok(true),
                deleted => deleted.map(|_| false),
            }
        })?;
    require(is_locked, "a version was deleted before the end of its retention")
}
