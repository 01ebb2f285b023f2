//! Looks up shards in the disk indexes, and determines which node is responsible for each shard.
//!
//! Each node audits, rebuilds and repairs the shards that belong on its own disks. The leader audits the shards that
//! belong on no reachable disk, so that every shard has a responsible node.

use std::collections::BTreeMap;

use cluster::{DiskHandle, Topology};
use disk::Disk;
use erasure::ShardIdentity;
use futures_util::future::join_all;
use placement::{DiskId, Slot};

use crate::shards::{Shards, Stripe};

/// What the disks' indexes say of one shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Presence {
    /// Some disk holds it, undamaged as far as anyone knows.
    Present,
    /// Every disk that may hold it answers, and none has it undamaged.
    Lost,
    /// A disk that may hold it does not answer.
    Unknown,
}

/// Questions to disks: where the answers belong, and what is asked.
type Open = BTreeMap<DiskId, Vec<(usize, ShardIdentity)>>;

impl Shards {
    /// What the disks' indexes say of each of `shards`. Those of this node are asked first, others about the shards
    /// that were not found here; each once.
    pub(crate) async fn presences(&self, topology: &Topology, shards: &[(&Stripe, u8)]) -> Vec<Presence> {
        let mut presences = vec![Presence::Lost; shards.len()];
        for is_near in [true, false] {
            let mut open = Open::new();
            for (position, (stripe, index)) in shards.iter().enumerate() {
                if presences[position] != Presence::Present
                    && !ask_disks(topology, stripe, *index, |disk, handle| {
                        if handle.local().is_some() == is_near {
                            open.entry(disk).or_default().push((position, stripe.identity(*index)));
                        }
                    })
                {
                    presences[position] = Presence::Unknown;
                }
            }
            for (questions, found) in ask_all(topology, open).await {
                for (position, presence) in questions.into_iter().zip(found) {
                    match (presences[position], presence) {
                        (Presence::Present, _) | (_, Presence::Lost) => {}
                        (_, presence) => presences[position] = presence,
                    }
                }
            }
        }
        presences
    }

    /// Whether a shard is there, as far as can be told without asking another node.
    pub(crate) async fn seems_present(&self, topology: &Topology, stripe: &Stripe, index: u8) -> bool {
        let slot = stripe.slot(topology.table(), index);
        for disk in stripe.locations(topology.table(), index) {
            let is_there = match topology.disk(disk) {
                None => false,
                Some(DiskHandle::Local(local)) => has_whole(local, stripe, index).await,
                Some(DiskHandle::Remote(_)) => !stripe.is_missing(index) && slot != Some(Slot::Rebuilding(disk)),
            };
            if is_there {
                return true;
            }
        }
        false
    }

    /// Whether the disk that a shard's slot names is one of this node's.
    pub(crate) fn is_near(&self, topology: &Topology, stripe: &Stripe, index: u8) -> bool {
        let target = stripe.target(topology.table(), index).and_then(|disk| topology.disk(disk));
        target.is_some_and(|disk| disk.local().is_some())
    }

    /// Whether the index of a disk of this node, which the shard's slot names, has it.
    pub(crate) async fn is_at_own_slot(&self, topology: &Topology, stripe: &Stripe, index: u8) -> bool {
        match stripe.target(topology.table(), index).and_then(|disk| topology.disk(disk)?.local()) {
            Some(disk) => has_whole(disk, stripe, index).await,
            None => false,
        }
    }

    /// Which of `shards` the disks that their slots name have, as far as those answer.
    pub(crate) async fn are_at_slots(&self, topology: &Topology, shards: &[(Stripe, u8)]) -> Vec<bool> {
        let mut open = Open::new();
        for (position, (stripe, index)) in shards.iter().enumerate() {
            if let Some(target) = stripe.target(topology.table(), *index) {
                open.entry(target).or_default().push((position, stripe.identity(*index)));
            }
        }
        let mut there = vec![false; shards.len()];
        for (questions, found) in ask_all(topology, open).await {
            for (position, presence) in questions.into_iter().zip(found) {
                there[position] = presence == Presence::Present;
            }
        }
        there
    }

    /// Whether this node takes care of the shards that belong on `target`.
    pub(crate) fn cares_for(&self, topology: &Topology, target: Option<DiskId>) -> bool {
        match target.and_then(|disk| topology.members().get(&disk)) {
            Some(member) if member.node == self.cluster().node() => true,
            Some(member) if member.answers() => false,
            Some(_) | None => self.cluster().is_leader(),
        }
    }
}

/// Names the disks that may hold a shard; `false` if one of them does not answer.
fn ask_disks(topology: &Topology, stripe: &Stripe, index: u8, mut ask: impl FnMut(DiskId, &DiskHandle)) -> bool {
    let mut all_answer = true;
    for disk in stripe.locations(topology.table(), index) {
        match topology.disk(disk) {
            Some(handle) => ask(disk, handle),
            // It left the cluster, or was declared lost, after a shard was put there in place of another disk.
            None if !topology.members().contains_key(&disk) && stripe.is_at(index, disk) => {}
            None => all_answer = false,
        }
    }
    all_answer
}

/// Whether the index of a disk has a shard, undamaged as far as anyone knows. One that cannot say has not.
async fn has_whole(disk: &Disk, stripe: &Stripe, index: u8) -> bool {
    let entry = disk.lookup(&stripe.identity(index)).await.ok().flatten();
    entry.is_some_and(|entry| !entry.damaged)
}

/// Asks all disks side by side.
async fn ask_all(topology: &Topology, open: Open) -> Vec<(Vec<usize>, Vec<Presence>)> {
    let asked = open.into_iter().filter_map(|(disk, questions)| Some((topology.disk(disk)?.clone(), questions)));
    join_all(asked.map(|(disk, questions)| ask(disk, questions))).await
}

/// Asks one disk; returns where the answers belong, and the answers.
async fn ask(disk: DiskHandle, questions: Vec<(usize, ShardIdentity)>) -> (Vec<usize>, Vec<Presence>) {
    let (positions, shards): (Vec<usize>, Vec<ShardIdentity>) = questions.into_iter().unzip();
    let found = match disk.lookup(&shards).await {
        Ok(entries) => {
            let presence = |entry: Option<disk::ShardEntry>| match entry {
                Some(entry) if !entry.damaged => Presence::Present,
                _ => Presence::Lost,
            };
            entries.into_iter().map(presence).collect()
        }
        Err(error) => {
            tracing::debug!(%error, "a disk does not say what it holds");
            vec![Presence::Unknown; shards.len()]
        }
    };
    (positions, found)
}
