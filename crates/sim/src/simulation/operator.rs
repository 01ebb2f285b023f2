//! The simulated operator. It bootstraps the cluster, then drains disks and finishes the upgrade while clients run.

use std::sync::Arc;
use std::time::Duration;

use cluster::{DiskCommand, Entry};
use parking_lot::Mutex;

use super::client::sleep;
use super::history::History;
use super::machine::{Machine, Role};
use super::release::Upgrading;
use crate::oracle::Violation;
use crate::rng::Rng;

/// Lifetime of a join token.
const TOKEN_SPAN: Duration = Duration::from_secs(3600);
/// Interval at which the operator polls a machine.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Bootstraps the cluster on the first machine, and joins the others to it.
pub(super) async fn found(machines: Arc<Vec<Arc<Machine>>>) -> turmoil::Result {
    let (first, others) = machines.split_first().expect("a simulation run has at least one machine");
    if others.is_empty() {
        first.take_role(Role::Alone);
        return Ok(());
    }
    first.take_role(Role::Member(Entry::Init));
    wait_for(first).await;
    first.take_role(Role::Member(Entry::Member { seeds: Vec::new() }));
    admit(first.clone(), others.to_vec()).await
}

/// Joins the `new` machines to the cluster of `member`, one after another.
pub(super) async fn admit(member: Arc<Machine>, new: Vec<Arc<Machine>>) -> turmoil::Result {
    let token = member.door.visit(async |node| node.cluster.create_join_token(TOKEN_SPAN).await);
    let token = token.await.map_err(|missed| format!("cannot create a join token: {missed:?}"))??;
    for machine in &new {
        machine.take_role(Role::Member(Entry::Join { seeds: vec![member.address()], token: token.clone() }));
        wait_for(machine).await;
    }
    // Later starts neither create nor join a cluster: the disks of each machine identify its cluster.
    new.iter().for_each(|machine| machine.take_role(Role::Member(Entry::Member { seeds: Vec::new() })));
    Ok(())
}

#[expect(clippy::disallowed_methods, reason = "tokio's time is simulated here")]
async fn wait_for(machine: &Machine) {
    while machine.node().is_none() {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Drains and undrains disks, one at a time, until virtual time `until`.
pub(super) struct Operator {
    pub(super) machines: Arc<Vec<Arc<Machine>>>,
    pub(super) history: Arc<Mutex<History>>,
    pub(super) rng: Rng,
}

impl Operator {
    #[expect(clippy::disallowed_methods, reason = "tokio's time is simulated here")]
    pub(super) async fn work(self, until: Duration) -> Result<(), Violation> {
        while turmoil::elapsed() < until {
            tokio::time::sleep(self.rng.millis(1000, 6000)).await;
            let Some(disk) = self.drain().await else { continue };
            tokio::time::sleep(self.rng.millis(500, 8000)).await;
            self.undrain(disk).await;
        }
        Ok(())
    }

    /// Drains a random disk. Returns its id, or `None` if the command has failed.
    pub(super) async fn drain(&self) -> Option<String> {
        self.order(None, DiskCommand::Drain).await.ok()
    }

    /// Cancels the drain of `disk`. Retries unless the disk no longer exists: it may have been replaced meanwhile.
    pub(super) async fn undrain(&self, disk: String) {
        while let Err(refused) = self.order(Some(disk.clone()), DiskCommand::Undrain).await
            && !matches!(refused, Some(cluster::Error::NoSuchDisk { .. }))
        {
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Runs `command` on a random machine, for `disk` or a random disk. Returns the disk's id, or the error.
    async fn order(&self, disk: Option<String>, command: DiskCommand) -> Result<String, Option<cluster::Error>> {
        let machine = self.rng.below(self.machines.len() as u64);
        let machine = &self.machines[usize::try_from(machine).expect("an index fits")];
        let drawn = self.rng.below(u64::MAX);
        let ordered = machine.door.visit(move |node| async move {
            let disk = match disk {
                Some(disk) => disk,
                None => {
                    let mut disks = node.cluster.overview().await?.disks;
                    let position = usize::try_from(drawn % disks.len().max(1) as u64).unwrap_or(0);
                    if disks.is_empty() { String::new() } else { disks.swap_remove(position).id }
                }
            };
            node.cluster.command_disk(&disk, command).await
        });
        let disk = ordered.await.map_err(|_| None)??;
        self.history.lock().note(turmoil::elapsed(), &format!("{command:?} {disk:.8}"));
        Ok(disk)
    }
}

/// The simulated operator that repeatedly tries to finish the rolling upgrade, until it succeeds or virtual time
/// `until` is reached.
pub(super) struct Upgrader {
    pub(super) machines: Arc<Vec<Arc<Machine>>>,
    pub(super) history: Arc<Mutex<History>>,
    pub(super) upgrading: Arc<Upgrading>,
}

impl Upgrader {
    #[expect(clippy::disallowed_methods, reason = "tokio's time is simulated here")]
    pub(super) async fn work(self, until: Duration, seed: u64) -> Result<(), Violation> {
        let rng = Rng::new(seed);
        // Some runs never finish the rolling upgrade, so that the cluster keeps running mixed releases.
        if !self.upgrading.is_under_way() || rng.below(3) == 0 {
            return Ok(());
        }
        tokio::time::sleep(rng.millis(500, 3000)).await;
        while turmoil::elapsed() < until {
            self.upgrading.begin_to_finish();
            let machine = usize::try_from(rng.below(self.machines.len() as u64)).expect("an index fits");
            let ordered = self.machines[machine].door.visit(|node| async move { node.cluster.finish_upgrade().await });
            if let Ok(Ok(upgrade)) = ordered.await {
                self.history
                    .lock()
                    .note(turmoil::elapsed(), &format!("the cluster is at feature level {}", upgrade.level));
                return Ok(());
            }
            tokio::time::sleep(rng.millis(200, 2000)).await;
        }
        Ok(())
    }
}
