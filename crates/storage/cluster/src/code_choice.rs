//! [`CodeChoice`]: whether the erasure code of `STANDARD` follows the hardware (I35).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use env::Bug;
use meta::record::StorageClass;
use meta::{Consensus, View, query};
use placement::{DiskId, Profile};
use serde::{Deserialize, Serialize};

use crate::cluster::Cluster;
use crate::config::ClusterConfig;
use crate::documents::{self, Document};
use crate::error::Result;
use crate::membership::fleet::Fleet;
use crate::membership::nodes::{decode, encode};
use crate::pools::Pools;

/// Name of the document that holds the [`CodeChoice`].
const CODE_CHOICE: &str = "cluster/code-choice";

/// The origin of the erasure code.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Chooser {
    /// The operator has pinned the code.
    Operator,
    /// The store, until a server starts with a code.
    Default,
    /// The store, whatever code a server starts with.
    Requested,
}

/// The way in which the erasure code of `STANDARD` is chosen.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CodeChoice {
    /// `None` in a store from before release 0.9, which has not recorded who chose its code. The code is then pinned.
    chooser: Option<Chooser>,
    /// The codes that the store has left by itself, each with the last intent epoch in which it was about to.
    left: BTreeMap<Profile, u64>,
}

impl Document for CodeChoice {
    const WHAT: &'static str = "choice of the erasure code";

    fn encode(&self) -> Vec<u8> {
        encode(self)
    }

    fn decode(bytes: &[u8]) -> Result<Self> {
        decode(bytes, Self::WHAT)
    }
}

impl CodeChoice {
    /// Reads the choice in `view`. It counts as pinned if it cannot be read, as on a storage node.
    pub(crate) fn read(view: &dyn View) -> Self {
        documents::read(view, CODE_CHOICE).unwrap_or_default()
    }

    /// Returns whether the code follows the hardware.
    pub fn follows(&self) -> bool {
        matches!(self.chooser, Some(Chooser::Default | Chooser::Requested)) || Bug::PinnedCodeFollows.is_injected()
    }

    /// Returns the intent epoch in which the store has last left `profile` by itself.
    pub fn left_in(&self, profile: Profile) -> Option<u64> {
        self.left.get(&profile).copied()
    }

    /// Records what the settings of a starting node say about the choice. `pools` is `None` for a new store.
    ///
    /// # Errors
    ///
    /// [`Error::ProfileChanged`](crate::Error::ProfileChanged), and as [`documents::change`].
    pub(crate) async fn note_start(
        consensus: &Arc<dyn Consensus>,
        config: &ClusterConfig,
        pools: Option<&Pools>,
    ) -> Result<()> {
        pools.zip(config.profile).map_or(Ok(()), |(pools, wanted)| pools.check_profile(wanted))?;
        let view = consensus.newest().view;
        let has_one_disk = Fleet::read(view.as_ref())?.all_disks().filter(|it| !it.2.state.is_removed()).count() == 1;
        let is_chosen = config.profile.is_some() || config.parity.is_some();
        let chooser = |before: Option<Chooser>| match (before, pools) {
            (_, None) => Some(if is_chosen { Chooser::Operator } else { Chooser::Default }),
            // One disk allows no other code, so nobody need have chosen it.
            (None, Some(pools)) if has_one_disk => {
                let standard = pools.classes().classes.get(&StorageClass::Standard);
                let mut codes = standard.iter().flat_map(|class| &class.former_profiles);
                let is_wanted = is_chosen || codes.any(|code| 1 < code.shards());
                Some(if is_wanted { Chooser::Operator } else { Chooser::Default })
            }
            (Some(Chooser::Default), _) if config.profile.is_some() => Some(Chooser::Operator),
            (before, _) => before,
        };
        let before = Self::read(view.as_ref()).chooser;
        if chooser(before) == before {
            return Ok(());
        }
        documents::change(consensus, CODE_CHOICE, |choice: &mut Self| {
            choice.chooser = chooser(choice.chooser);
            Ok(())
        })
        .await
    }
}

impl Cluster {
    /// Returns the choice in this node's newest view.
    pub fn code_choice(&self) -> CodeChoice {
        let mut choice = CodeChoice::read(self.consensus.newest().view.as_ref());
        self.pin_given_code(&mut choice);
        choice
    }

    /// Applies the pin of this node's start, which metadata that was full or read-only has not recorded.
    fn pin_given_code(&self, choice: &mut CodeChoice) {
        if self.is_code_given && choice.chooser == Some(Chooser::Default) {
            choice.chooser = Some(Chooser::Operator);
        }
    }

    /// Returns whether the volumes of this node are declared redundant.
    pub fn has_redundant_volumes(&self) -> bool {
        self.has_redundant_volumes
    }

    /// Pins the code, or lets it follow the hardware. Durable on return. A change that was planned before a pin is
    /// refused after it.
    ///
    /// # Errors
    ///
    /// [`Error::Meta`](crate::Error::Meta).
    pub async fn set_code_follows(&self, follows: bool) -> Result<()> {
        documents::change(&self.consensus(), CODE_CHOICE, |choice: &mut CodeChoice| {
            choice.chooser = Some(if follows { Chooser::Requested } else { Chooser::Operator });
            Ok(())
        })
        .await?;
        if follows { Ok(()) } else { self.tables.fence_all().await }
    }

    /// Records that the store is about to leave `profile` by itself, and returns whether it may. Call it after the new
    /// pool is planned. Durable on return.
    ///
    /// # Errors
    ///
    /// [`Error::Meta`](crate::Error::Meta).
    pub async fn may_leave_code(&self, profile: Profile) -> Result<bool> {
        let (epoch, _) = query::intent_epochs(self.consensus.read().await?.view.as_ref())?;
        documents::change(&self.consensus(), CODE_CHOICE, |choice: &mut CodeChoice| {
            self.pin_given_code(choice);
            choice.left.extend(choice.follows().then_some((profile, epoch.0)));
            Ok(choice.follows())
        })
        .await
    }

    /// Returns whether all listed nodes have joined, and every disk responds unless it was deleted or is `leaving`.
    ///
    /// # Errors
    ///
    /// [`Error::Meta`](crate::Error::Meta).
    pub fn has_all_hardware(&self, leaving: &BTreeSet<DiskId>) -> Result<bool> {
        let (fleet, topology) = (Fleet::read(self.consensus.newest().view.as_ref())?, self.topology());
        let responds = |disk| topology.disks().get(&disk).is_some_and(|disk| disk.is_responsive());
        let has_nodes = self.listed_count <= fleet.rosters.len() + fleet.nodes.removed.len()
            && fleet.rosters.values().all(|roster| !roster.disks.is_empty());
        let mut disks = fleet.all_disks().filter(|(_, id, entry)| !entry.state.is_removed() && !leaving.contains(id));
        Ok(has_nodes && disks.all(|(_, id, _)| responds(id)))
    }
}

#[cfg(test)]
mod tests {
    use env::{Env, SimFiles};

    use super::*;

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn a_given_code_is_pinned_although_the_start_could_not_record_it() {
        let (files, profile) = (SimFiles::new(1), Profile::new(1, 0).unwrap());
        files.mount("/disk".as_ref());
        let mut config = ClusterConfig { profile: Some(profile), ..ClusterConfig::new(vec!["/disk".into()]) };
        config.meta.log_segment_bytes = 256 << 10;
        config.extent_size_max = 1 << 20;
        let cluster = Cluster::open(&Env { files: Arc::new(files), ..Env::real() }, config).await.unwrap();
        let forget = |choice: &mut CodeChoice| Ok(choice.chooser.replace(Chooser::Default));
        documents::change(&cluster.consensus(), CODE_CHOICE, forget).await.unwrap();
        assert!(!cluster.code_choice().follows() && !cluster.may_leave_code(profile).await.unwrap());
        cluster.close().await.unwrap();
    }

    #[test]
    fn golden_code_choice() {
        let mut samples = golden::Samples::new("document-code-choice");
        for chooser in [Chooser::Operator, Chooser::Default, Chooser::Requested] {
            let choice = CodeChoice { chooser: Some(chooser), left: [(Profile::new(4, 2).unwrap(), 300)].into() };
            assert_eq!(CodeChoice::decode(&Document::encode(&choice)).unwrap(), choice);
            samples.add(9, &format!("{chooser:?}"), Document::encode(&choice));
        }
        samples.check();
    }
}
