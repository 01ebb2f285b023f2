//! Scenarios in which the metadata of one machine stalls or runs out of space (invariant I30).
//!
//! The faults must last longer than most runs, so they are scripted at the end, when the cluster is healthy again.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use store::Error;

use super::client::sleep;
use super::machine::Machine;
use super::unknown_outcomes::{prepare, put};
use super::{LOOK_PERIOD, TIMEOUT, run_steps};
use crate::oracle::Violation;

/// One in this many runs of a cluster has each scenario. The number is coprime to the other divisors of the seed.
const RUNS: u64 = 7;
/// The time within which the health status must name a stalled or full node.
const DETECTION: Duration = Duration::from_secs(15);
/// The time within which a node must recover, or its mirror or vote must move.
const RECOVERY: Duration = Duration::from_secs(60);
/// The number of mirrors that a machine with enough disks has at least.
const MIRRORS_MIN: usize = 3;
const KEY: &str = "metadata-fault";

/// Plays the scenario that `seed` selects, if any.
///
/// # Errors
///
/// Fails if the health status is wrong, a mirror is missing, or writes do not resume.
pub(super) fn play(sim: &mut turmoil::Sim<'_>, machines: &Arc<Vec<Arc<Machine>>>, seed: u64) -> Result<(), Violation> {
    let Some(leader) = machines.iter().position(|machine| machine.is_leader()) else { return Ok(()) };
    let (leader, follower) = (machines[leader].clone(), machines[(leader + 1) % machines.len()].clone());
    match (machines.len(), seed % RUNS) {
        (1, _) => sim.client("mirror-move", async move { Ok(move_mirror(&leader).await?) }),
        (_, 1) => sim.client("stall", async move { Ok(stall(&leader, &follower).await?) }),
        (4, 2..=4) | (_, 2) => sim.client("full-leader", async move { Ok(fill(&leader, &follower).await?) }),
        _ => return Ok(()),
    }
    run_steps(sim, machines, TIMEOUT, |_| ())
}

/// Stops the log of `follower`. The node must stop being ready, and the status on `leader` must name it.
async fn stall(leader: &Machine, follower: &Machine) -> Result<(), Violation> {
    let Some(id) = follower.node().map(|node| node.cluster.node().0) else { return Ok(()) };
    let Some(bucket) = prepare(leader).await else { return Ok(()) };
    follower.slow_down_log(DETECTION);
    // The result is irrelevant. The entry only has to reach the follower's log.
    drop(put(leader, bucket, KEY).await);
    let is_known = || !is_ready(follower) && reports(leader, &format!("node {id} "));
    wait_for("a stalled node is ready, or the health status omits it", DETECTION, is_known).await?;
    follower.speed_up();
    wait_for("a stalled node does not recover", RECOVERY, || is_ready(follower)).await
}

/// Takes the space of `leader`. Either its vote moves and `follower` can write, or the status says that writes fail.
async fn fill(leader: &Machine, follower: &Machine) -> Result<(), Violation> {
    let Some(node) = leader.node() else { return Ok(()) };
    let Some(bucket) = prepare(follower).await else { return Ok(()) };
    let id = node.cluster.node();
    let is_full = || node.cluster.mirrors().reports().get(&id).is_some_and(|report| report.is_full());
    // Garbage collection frees space at times, so the disks are filled until the node has been full for long enough.
    let mut since = turmoil::elapsed();
    while turmoil::elapsed() < since + DETECTION {
        mirrored_disks(leader).iter().for_each(|disk| leader.crowd_disk(disk));
        sleep(LOOK_PERIOD).await;
        if !is_full() {
            since = turmoil::elapsed();
        }
    }
    let response = put(follower, bucket, KEY).await;
    let says_writes_fail = reports(follower, "no objects can be written");
    let is_truthful = match response {
        Ok(Ok(())) => !says_writes_fail,
        Ok(Err(Error::DiskFull)) => says_writes_fail,
        _ => false,
    };
    if is_full() && !(is_truthful && reports(follower, &format!("node {} ", id.0))) {
        let status = follower.node().map(|node| node.cluster.health_status().sentence());
        return Err(Violation(format!("{id:?} is full, a PUT gives {response:?}, and the status is {status:?}")));
    }
    leader.free_disks();
    wait_for_writes(follower).await
}

/// Takes the space of one mirror. The mirror must move, and the number of mirrors must not fall meanwhile.
async fn move_mirror(machine: &Machine) -> Result<(), Violation> {
    let disks = mirrored_disks(machine);
    let wanted = machine.node().map_or(0, |node| node.cluster.health().mirrors_wanted);
    if wanted != MIRRORS_MIN || disks.len() != MIRRORS_MIN || machine.disk_count <= MIRRORS_MIN {
        return Ok(());
    }
    let until = turmoil::elapsed() + RECOVERY;
    loop {
        let now = mirrored_disks(machine);
        if now.len() < MIRRORS_MIN {
            return Err(Violation("a metadata mirror was released before its replacement existed".to_owned()));
        }
        if !now.contains(&disks[0]) && machine.is_mirrored() {
            break;
        }
        machine.crowd_disk(&disks[0]);
        if until < turmoil::elapsed() {
            return Err(Violation("a metadata mirror without space does not move".to_owned()));
        }
        sleep(Duration::from_millis(1)).await;
    }
    machine.free_disks();
    wait_for_writes(machine).await
}

/// Returns the disks that hold a mirror, whether or not it is complete and in service.
fn mirrored_disks(machine: &Machine) -> Vec<PathBuf> {
    let mirrors = machine.node().into_iter().flat_map(|node| node.cluster.engine().mirrors());
    mirrors.filter_map(|mirror| Some(mirror.directory.parent()?.to_path_buf())).collect()
}

fn is_ready(machine: &Machine) -> bool {
    machine.node().is_some_and(|node| node.cluster.health_status().is_ready())
}

/// Returns whether the health status on `machine` contains `words`.
fn reports(machine: &Machine, words: &str) -> bool {
    machine.node().is_some_and(|node| node.cluster.health_status().sentence().contains(words))
}

async fn wait_for(violation: &str, span: Duration, holds: impl Fn() -> bool) -> Result<(), Violation> {
    let until = turmoil::elapsed() + span;
    while !holds() {
        if until < turmoil::elapsed() {
            return Err(Violation(violation.to_owned()));
        }
        sleep(LOOK_PERIOD).await;
    }
    Ok(())
}

async fn wait_for_writes(machine: &Machine) -> Result<(), Violation> {
    let until = turmoil::elapsed() + RECOVERY;
    while prepare(machine).await.is_none() {
        if until < turmoil::elapsed() {
            return Err(Violation("writes do not resume although the disks have space again".to_owned()));
        }
        sleep(LOOK_PERIOD).await;
    }
    Ok(())
}
