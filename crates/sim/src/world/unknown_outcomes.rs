//! Commands that take effect while their proposer hears otherwise: it must not tell its client that they failed.
//!
//! Each takes several faults in one order and none between them, which chance hardly ever brings about. So they are
//! played in the end, when the cluster is healthy again.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use store::put::PutRequest;

use super::client::{BUCKET, read};
use super::ledger::Ledger;
use super::machine::Machine;
use super::usurper::{self, Usurpation};
use super::{PATIENCE, run_steps};
use crate::dice::Dice;
use crate::oracle::Violation;

/// One world of so many ends with them: they take virtual seconds.
const WORLDS: u64 = 4;
const KEY: &str = "proposed-twice";
/// Long enough for a command to be decided, and too short for an election.
const MUTE_SPAN: Duration = Duration::from_millis(100);

/// Plays what the world has machines for, if the dice say so.
///
/// # Errors
///
/// Somebody was told that what took effect had failed.
pub(super) fn play(sim: &mut turmoil::Sim<'_>, ledger: &Arc<Ledger>, dice: &Dice) -> Result<(), Violation> {
    let machines = &ledger.machines;
    if machines.len() == 1 || dice.below(WORLDS) != 0 {
        return Ok(());
    }
    if machines.len() == usurper::MACHINES {
        return lose_entry(sim, ledger, dice);
    }
    sim.client("refused-repetition", refuse_repetition(machines.clone()));
    run_steps(sim, machines, PATIENCE, |_| ())
}

/// A change of the ledger is the entry that its leader loses, and that comes back. The usurper has no space: it would
/// refuse the change if it were asked for it.
fn lose_entry(sim: &mut turmoil::Sim<'_>, ledger: &Arc<Ledger>, dice: &Dice) -> Result<(), Violation> {
    let machines = &ledger.machines;
    let mut usurpation = Usurpation::begin(sim, machines, dice);
    machines.iter().filter(|machine| !machine.is_leader()).for_each(|machine| machine.fill_disk());
    let keeper = ledger.clone();
    sim.client("lost-entry", async move {
        keeper.change_at_leader().await;
        keeper.machines.iter().for_each(|machine| machine.free_disks());
        Ok(keeper.look(PATIENCE).await?)
    });
    run_steps(sim, machines, PATIENCE, |sim| {
        usurpation.take_if(|usurpation| !usurpation.act(sim, machines));
    })
}

/// The leader stores an object, its answer is lost, and it has no space when it is asked again.
#[expect(clippy::disallowed_methods, reason = "tokio's time is the simulation's")]
async fn refuse_repetition(machines: Arc<Vec<Arc<Machine>>>) -> turmoil::Result {
    let Some(number) = machines.iter().position(|machine| machine.is_leader()) else { return Ok(()) };
    let (leader, follower) = (&machines[number], &machines[(number + 1) % machines.len()]);
    let found = follower.door.visit(|node| async move { node.store.buckets().find(BUCKET).await });
    let Ok(Ok(bucket)) = found.await else { return Ok(()) };
    let put = |key: &'static str| {
        let (bucket, body) = (bucket.clone(), Box::new(Bytes::from_static(b"stored")));
        follower
            .door
            .visit(move |node| async move { node.store.put_object(&bucket, key, PutRequest::default(), body).await })
    };
    // It leaves a connection open: none can be made while the leader is mute.
    let _ = put("proposed-once").await;
    turmoil::partition_oneway(leader.name.as_str(), follower.name.as_str());
    let fill = async {
        tokio::time::sleep(MUTE_SPAN).await;
        turmoil::repair_oneway(leader.name.as_str(), follower.name.as_str());
        machines.iter().for_each(|machine| machine.fill_disk());
    };
    let (answer, ()) = tokio::join!(put(KEY), fill);
    machines.iter().for_each(|machine| machine.free_disks());
    let stored = leader.door.visit(|node| async move { read(&node.store, BUCKET, KEY).await }).await;
    if let (Ok(Err(store::Error::DiskFull)), Ok(Ok(_))) = (answer, stored) {
        return Err(Violation("an object is stored that was refused for want of space".to_owned()).into());
    }
    Ok(())
}
