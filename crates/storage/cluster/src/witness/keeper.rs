//! [`Keeper`]: the task that makes an epoch whenever the working disks or the current mirrors of a node change.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use env::Env;
use meta_engine::{LogCopy, Opened};
use placement::{DiskId, NodeId};
use tokio::sync::watch;

use super::count::margin;
use super::epoch::{Change, Epoch, Place};
use super::pace::Pace;
use super::passes::{Failures, Pass, Passes};
use crate::disks::meta_directory;
use crate::raft::offline::effective_membership;

/// The interval between checks for slow mirrors.
const PACE_INTERVAL: Duration = Duration::from_millis(100);
/// The time after which a pass stops waiting for a disk, if the node would survive another loss without it.
const DISPENSABLE_TIMEOUT: Duration = Duration::from_secs(1);
/// The same time for a disk without which the node could only just continue.
const VALUABLE_TIMEOUT: Duration = Duration::from_secs(3);
/// The time after which a disk that has failed a pass may become a witness again.
const FAILURE_BACKOFF: Duration = Duration::from_secs(4);

/// The disks that the node wants to use.
#[derive(Clone, Debug, Default)]
pub(super) struct Wish {
    /// The number of this wish.
    pub(super) version: u64,
    /// The open disks.
    pub(super) disks: BTreeMap<DiskId, Place>,
    /// The disks that are witnesses before the roster lists them. They are part of `disks`.
    pub(super) enlisted: BTreeMap<DiskId, Place>,
    /// The open disks that an operator has removed or taken offline.
    pub(super) leaving: BTreeSet<DiskId>,
    /// The highest epoch number that a returning disk has brought along.
    pub(super) number_seen: u64,
    /// The number of epochs that were requested without a change.
    pub(super) renewals: u64,
    /// Whether slow mirrors are listed too, because the node is about to stop.
    pub(super) is_stopping: bool,
}

/// The progress of the keeper.
#[derive(Clone, Debug, Default)]
pub(super) struct Standing {
    /// The version of the last wish that the keeper has acted on.
    pub(super) version: u64,
    /// The last epoch whose first pass is complete.
    pub(super) proposed: Arc<Epoch>,
    /// The last epoch whose second pass is complete.
    pub(super) committed: Arc<Epoch>,
    /// The working witnesses, if the node has stopped writing because they are no majority.
    pub(super) remaining: Option<BTreeSet<DiskId>>,
}

/// The owner of the epochs of a running node.
pub(super) struct Keeper {
    pub(super) env: Env,
    pub(super) node: NodeId,
    pub(super) opened: Opened,
    pub(super) passes: Passes,
    pub(super) pace: Pace,
    pub(super) wishes: watch::Receiver<Wish>,
    pub(super) standing: watch::Sender<Standing>,
    /// The highest number that was proposed.
    pub(super) number: u64,
    /// The number of renewals that were begun.
    pub(super) renewals: u64,
    /// The epochs after the committed one that a disk may hold.
    pub(super) uncommitted: Vec<Epoch>,
    /// The time until which each disk that has failed a pass is left out.
    pub(super) backoffs: BTreeMap<DiskId, Duration>,
}

impl Drop for Keeper {
    fn drop(&mut self) {
        // Without a keeper, the failure of a listed mirror would block every writer. This also covers a panic.
        if self.opened.log.copies().is_some() {
            self.opened.log.stop_writes();
        }
    }
}

impl Keeper {
    /// Runs until the log is closed or stopped.
    pub(super) async fn run(mut self) {
        loop {
            let wish = self.wishes.borrow_and_update().clone();
            let Some(copy_count) = self.settle(&wish).await else { return };
            self.standing
                .send_if_modified(|standing| std::mem::replace(&mut standing.version, wish.version) != wish.version);
            let has_choice = 2 < copy_count || !self.backoffs.is_empty();
            tokio::select! {
                biased;
                changed = self.wishes.changed() => if changed.is_err() { return },
                () = self.opened.log.copies_changed() => {}
                () = self.env.clock.sleep(PACE_INTERVAL), if has_choice => {}
            }
        }
    }

    /// Makes epochs until one matches `wish` and the working mirrors. Returns the number of these mirrors, or `None` if
    /// the node can write no more.
    async fn settle(&mut self, wish: &Wish) -> Option<usize> {
        let (log, now) = (self.opened.log.clone(), self.env.clock.monotonic());
        self.backoffs.retain(|_, until| now < *until);
        let mut is_due = std::mem::replace(&mut self.renewals, wish.renewals) != wish.renewals;
        loop {
            let committed = self.standing.borrow().committed.clone();
            let (mut change, copies) = self.plan(wish, &committed, log.copies()?);
            let chosen = match wish.is_stopping {
                true => copies.iter().map(|copy| copy.directory.clone()).collect(),
                false => self.pace.choose(&copies, now),
            };
            let listed = log.list(&chosen);
            if listed.is_empty() {
                // An unlisted mirror that is catching up notifies the keeper.
                return (!chosen.is_empty()).then_some(copies.len());
            }
            change.mirrors = disks_of(&change.places, &listed);
            let is_unchanged = (&change.witnesses, &change.mirrors) == (&committed.witnesses, &committed.mirrors)
                && change.witnesses.iter().all(|disk| change.places.get(disk) == committed.places.get(disk));
            if is_unchanged && !is_due && self.uncommitted.is_empty() {
                log.unlist_others(&listed);
                return Some(copies.len());
            }
            let working: BTreeSet<DiskId> = change.places.keys().copied().collect();
            if !self.is_quorum(&committed, &working) && !self.has_other_voters().await {
                self.standing.send_modify(|standing| standing.remaining = Some(&working & &committed.witnesses));
                return None;
            }
            self.number = self.number.max(wish.number_seen) + 1;
            (change.number, change.id) = (self.number, super::assessment::random_id(&self.env));
            let made = self.make(&committed, change).await;
            // The proposals of a failed pass would count at the next start, so another epoch must clear them.
            is_due = made.is_err();
            for (disk, reason) in made.err().unwrap_or_default() {
                tracing::warn!(%disk, reason, "cannot record an epoch on the disk");
                self.backoffs.insert(disk, self.env.clock.monotonic() + FAILURE_BACKOFF);
            }
            if !is_due {
                log.unlist_others(&listed);
            }
        }
    }

    /// Returns the disks of the next epoch, and those of `copies` that it may list.
    fn plan(&self, wish: &Wish, committed: &Epoch, mut copies: Vec<LogCopy>) -> (Change, Vec<LogCopy>) {
        let mut places = wish.disks.clone();
        let has_left = |disk: &DiskId| wish.leaving.contains(disk) && !committed.witnesses.contains(disk);
        places.retain(|disk, _| !self.backoffs.contains_key(disk) && !has_left(disk));
        let disk_of = |copy: &LogCopy| disks_of(&places, std::slice::from_ref(&copy.directory)).pop_first();
        copies.retain(|copy| (copy.is_listed || copy.is_complete) && disk_of(copy).is_some());
        let mut witnesses: BTreeSet<DiskId> = places.keys().copied().collect();
        // A disk cannot leave with the last mirror.
        let stays = |copy: &LogCopy| disk_of(copy).is_some_and(|disk| !wish.leaving.contains(&disk));
        if copies.iter().any(stays) {
            copies.retain(stays);
            witnesses.retain(|disk| !wish.leaving.contains(disk));
        }
        (Change { places, witnesses, ..Change::default() }, copies)
    }

    /// Runs both passes for `change`.
    async fn make(&mut self, committed: &Epoch, change: Change) -> Result<(), Failures> {
        let epoch = Arc::new(self.standing.borrow().proposed.successor(&[], change));
        assert!(committed.number < epoch.number, "the number of the committed epoch only rises");
        for pass in [Pass::Propose, Pass::Commit] {
            let timeout = |disks: &BTreeSet<DiskId>| {
                let mirror_count = disks.intersection(&epoch.mirrors).count();
                match self.is_quorum(committed, disks) && 0 < mirror_count {
                    true if 2 < disks.len() && epoch.mirrors.len().min(2) <= mirror_count => Some(DISPENSABLE_TIMEOUT),
                    true => Some(VALUABLE_TIMEOUT),
                    false => None,
                }
            };
            self.passes.run(pass, &epoch, &timeout).await?;
            if pass == Pass::Propose {
                self.uncommitted.push(Epoch::clone(&epoch));
                self.standing.send_modify(|standing| standing.proposed = epoch.clone());
            }
        }
        tracing::debug!(witnesses = epoch.witnesses.len(), mirrors = epoch.mirrors.len(), "recorded an epoch");
        self.uncommitted.clear();
        self.standing.send_modify(|standing| standing.committed = epoch);
        Ok(())
    }

    fn is_quorum(&self, committed: &Epoch, disks: &BTreeSet<DiskId>) -> bool {
        margin(disks, self.uncommitted.iter().chain([committed])).is_gt()
    }

    /// Returns whether other voters exist. A start on the missing disks asks them what it has missed.
    async fn has_other_voters(&self) -> bool {
        let (opened, node) = (self.opened.clone(), self.node.0);
        let membership = self.env.blocking(move || effective_membership(&opened)).await;
        membership.is_ok_and(|membership| membership.voter_ids().any(|voter| voter != node))
    }
}

/// Returns the disks among `places` whose mirrors are in `directories`.
pub(super) fn disks_of(places: &BTreeMap<DiskId, Place>, directories: &[PathBuf]) -> BTreeSet<DiskId> {
    let holders = places.iter().filter(|(_, place)| directories.contains(&meta_directory(place.path())));
    holders.map(|(disk, _)| *disk).collect()
}
