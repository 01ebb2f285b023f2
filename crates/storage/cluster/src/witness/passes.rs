//! [`Passes`]: writes an epoch to its disks, first as a proposal and then as their epoch.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use disk::DiskIdentity;
use env::Env;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use placement::DiskId;

use super::epoch::{Epoch, start_of};
use super::file;
use crate::disks::marker;
use crate::disks::probes::DiskProbes;
use crate::error::Result;

/// The minimum time that a pass waits for the next disk.
const GRACE: Duration = Duration::from_millis(500);

/// One of the two steps that make an epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Pass {
    Propose,
    Commit,
}

/// The reason for which each disk has failed a pass.
pub(super) type Failures = BTreeMap<DiskId, String>;

/// The writer of a node's epochs. It has at most one write in progress on each disk.
pub(super) struct Passes {
    env: Env,
    cluster_id: u128,
    probes: DiskProbes,
}

impl Passes {
    pub(super) fn new(env: &Env, cluster_id: u128) -> Self {
        Self { env: env.clone(), cluster_id, probes: DiskProbes::new(env.clone()) }
    }

    /// Runs both passes on all disks of `epoch`.
    ///
    /// # Errors
    ///
    /// The disks that have failed. The others have the epoch or its proposal.
    pub(super) async fn run_both(&self, epoch: &Epoch) -> std::result::Result<(), Failures> {
        self.run(Pass::Propose, epoch, &|_| None).await?;
        self.run(Pass::Commit, epoch, &|_| None).await
    }

    /// Runs `pass` on all disks of `epoch` concurrently. `timeout` tells from the finished disks when the others
    /// fail early.
    ///
    /// # Errors
    ///
    /// The disks that have failed. Their writes may still complete.
    pub(super) async fn run(
        &self,
        pass: Pass,
        epoch: &Epoch,
        timeout: &(dyn Fn(&BTreeSet<DiskId>) -> Option<Duration> + Sync),
    ) -> std::result::Result<(), Failures> {
        let shared = Arc::new(epoch.clone());
        let mut writes = FuturesUnordered::new();
        for (&disk, place) in &epoch.places {
            let (env, epoch, path) = (self.env.clone(), shared.clone(), place.path().to_path_buf());
            let identity = DiskIdentity { cluster_id: self.cluster_id, disk_id: disk.0 };
            let written = self.probes.run(place.path(), move || write(&env, &path, identity, pass, &epoch));
            writes.push(async move { (disk, written.await) });
        }
        let silent = |disk: &DiskId| (*disk, "the disk is not responding".to_owned());
        let mut failures: Failures = epoch.places.keys().map(silent).collect();
        let (mut finished, began) = (BTreeSet::new(), self.env.clock.monotonic());
        loop {
            let waited = self.env.clock.monotonic().saturating_sub(began);
            let left = timeout(&finished).map(|timeout| timeout.saturating_sub(waited));
            tokio::select! {
                biased;
                next = writes.next() => match next {
                    Some((disk, Some(Ok(())))) => {
                        failures.remove(&disk);
                        finished.insert(disk);
                    }
                    Some((disk, Some(Err(error)))) => drop(failures.insert(disk, error.with_causes())),
                    Some((_, None)) => {}
                    None => break,
                },
                // Disks that were slow together get a moment to finish together.
                () = self.env.clock.sleep(left.unwrap_or_default().max(GRACE)), if left.is_some() => break,
            }
        }
        assert_eq!(
            finished.len() + failures.len(),
            epoch.places.len(),
            "every disk either finishes a pass or fails it"
        );
        if failures.is_empty() { Ok(()) } else { Err(failures) }
    }
}

/// Performs `pass` on one disk. Blocks.
fn write(env: &Env, path: &Path, identity: DiskIdentity, pass: Pass, epoch: &Epoch) -> Result<()> {
    file::change(env, path, identity, |ledger| match pass {
        Pass::Propose => ledger.propose(epoch),
        Pass::Commit => ledger.commit(epoch),
    })?;
    // The marker follows the ledger. A marker that is ahead of all ledgers therefore reveals an earlier release.
    let start = start_of(epoch.number);
    match marker::last_start(env, path) {
        Some(last) if last == start => Ok(()),
        _ => marker::mark(env, path, if pass == Pass::Commit { start } else { start.saturating_sub(1) }),
    }
}
