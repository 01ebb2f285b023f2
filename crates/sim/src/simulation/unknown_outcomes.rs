//! Scenarios in which a command commits while its proposer receives an error. The proposer must not report a definite
//! failure to its client.
//!
//! Each scenario needs an exact sequence of faults, which random injection rarely produces. They are therefore scripted
//! at the end of a run, when the cluster is healthy again.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use store::Error;
use store::bucket::Bucket;
use store::write::put::PutRequest;
use tokio::sync::oneshot;

use super::client::{BUCKET, read, sleep};
use super::door::Missed;
use super::machine::Machine;
use super::usurper::{self, Usurpation};
use super::{LOOK_PERIOD, TIMEOUT, run_steps};
use crate::oracle::Violation;
use crate::rng::Rng;

/// One in this many simulation runs ends with a scripted fault scenario, because the scenarios take seconds of virtual
/// time.
const RUNS: u64 = 4;
const KEY: &str = "proposed-twice";
/// How long messages are lost in a scripted scenario: long enough for a command to commit, and too short for an
/// election.
const MUTE_SPAN: Duration = Duration::from_millis(100);
/// A delay that is long enough for the simulation to finish its current step.
const STEP: Duration = Duration::from_millis(2);

pub(super) type PutResult = Result<Result<(), Error>, Missed>;

/// In a random share of simulation runs, plays the scripted fault scenario that fits the number of machines.
///
/// # Errors
///
/// Fails if a command that took effect was reported as failed.
pub(super) fn play(sim: &mut turmoil::Sim<'_>, machines: &Arc<Vec<Arc<Machine>>>, rng: &Rng) -> Result<(), Violation> {
    let Some(leader) = machines.iter().position(|machine| machine.is_leader()) else { return Ok(()) };
    if machines.len() == 1 || rng.below(RUNS) != 0 {
        return Ok(());
    }
    if machines.len() != usurper::MACHINES {
        sim.client("lost-answer", lose_response(machines.clone(), leader));
        return run_steps(sim, machines, TIMEOUT, |_| ());
    }
    let (ready, mut is_ready) = oneshot::channel();
    let mut usurpation = None;
    sim.client("lost-entry", lose_entry(machines.clone(), leader, ready));
    run_steps(sim, machines, TIMEOUT, |sim| {
        if is_ready.try_recv().is_ok() {
            usurpation = Usurpation::begin(sim, machines, rng);
        }
        usurpation.take_if(|usurpation| !usurpation.act(sim, machines));
    })
}

/// Plays the lost entry scenario. A new leader overwrites the log entry of an object, and is out of space when the
/// command is retried. The original entry then commits after all. `ready` signals that the partition should start.
async fn lose_entry(machines: Arc<Vec<Arc<Machine>>>, leader: usize, ready: oneshot::Sender<()>) -> turmoil::Result {
    let leader = &machines[leader];
    let Some(bucket) = prepare(leader).await else { return Ok(()) };
    machines.iter().filter(|machine| machine.name != leader.name).for_each(|machine| machine.fill_disk());
    let _ = ready.send(());
    sleep(STEP).await;
    let response = put(leader, bucket, KEY).await;
    Ok(check(&machines, response).await?)
}

/// Plays the lost response scenario. The leader stores an object, its response is lost, and it is out of space when the
/// command is retried.
async fn lose_response(machines: Arc<Vec<Arc<Machine>>>, leader: usize) -> turmoil::Result {
    let (leader, follower) = (&machines[leader], &machines[(leader + 1) % machines.len()]);
    let Some(bucket) = prepare(follower).await else { return Ok(()) };
    turmoil::partition_oneway(leader.name.as_str(), follower.name.as_str());
    let fill = async {
        sleep(MUTE_SPAN).await;
        turmoil::repair_oneway(leader.name.as_str(), follower.name.as_str());
        machines.iter().for_each(|machine| machine.fill_disk());
    };
    let (response, ()) = tokio::join!(put(follower, bucket, KEY), fill);
    Ok(check(&machines, response).await?)
}

/// Looks up the bucket and opens connections in advance, because a PUT could not do so during the fault.
pub(super) async fn prepare(machine: &Machine) -> Option<Bucket> {
    let bucket = machine.door.visit(|node| async move { node.store.buckets().find(BUCKET).await }).await.ok()?.ok()?;
    put(machine, bucket.clone(), "proposed-once").await.ok()?.ok()?;
    Some(bucket)
}

pub(super) async fn put(machine: &Machine, bucket: Bucket, key: &'static str) -> PutResult {
    let (request, body) = (PutRequest::default(), Box::new(Bytes::from_static(b"stored")));
    machine
        .door
        .visit(move |node| async move { node.store.put_object(&bucket, key, request, body).await.map(drop) })
        .await
}

/// Restores all disk space, and checks that an object rejected with "disk full" does not exist.
async fn check(machines: &[Arc<Machine>], response: PutResult) -> Result<(), Violation> {
    machines.iter().for_each(|machine| machine.free_disks());
    if !matches!(response, Ok(Err(Error::DiskFull))) {
        return Ok(());
    }
    loop {
        match machines[0].door.visit(|node| async move { read(&node.store, BUCKET, KEY).await }).await {
            Ok(Ok(_)) => {
                return Err(Violation(
                    "an object is stored although its write was rejected for lack of space".to_owned(),
                ));
            }
            Ok(Err(Error::NoSuchKey)) => return Ok(()),
            _ => sleep(LOOK_PERIOD).await,
        }
    }
}
