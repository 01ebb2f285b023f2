//! [`TierMarkers`]: the record from which a store knows when it may delete objects at its tiers (I33).
//!
//! Each running store writes a marker with a new name to its tiers, at each start of a leader and seven times per
//! quarantine. A copy of the store does not know the later names. An object is deleted only if a whole quarantine has
//! passed since it became unused, and since the foreign markers at its tier last changed.

use std::collections::{BTreeMap, BTreeSet};

use meta::View;
use serde::{Deserialize, Serialize};

use crate::cluster::Cluster;
use crate::documents::{self, Document};
use crate::error::Result;
use crate::membership::nodes::{decode, encode};

/// Name of the document that holds the [`TierMarkers`].
pub(crate) const TIER_MARKERS: &str = "tiers/markers";

/// The markers that a store has written and seen. All times and spans are in intent epochs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TierMarkers {
    /// For some epochs, a log index that was reached by the end of the epoch.
    indexes: BTreeMap<u64, u64>,
    /// The state of each URL that has ever been a tier.
    tiers: BTreeMap<String, Tier>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Tier {
    /// The names of this store that the tier may list.
    own: BTreeSet<u128>,
    /// The other names in the last listing.
    foreign: BTreeSet<u128>,
    /// The epoch in which a listing last showed a new foreign name.
    shared_in: Option<u64>,
}

impl Document for TierMarkers {
    const WHAT: &'static str = "record of the markers at tiers";

    fn encode(&self) -> Vec<u8> {
        encode(self)
    }

    fn decode(bytes: &[u8]) -> Result<Self> {
        decode(bytes, Self::WHAT)
    }
}

impl TierMarkers {
    /// Reads the record in `view`.
    ///
    /// # Errors
    ///
    /// [`Error::Meta`](crate::Error::Meta), or the document cannot be decoded.
    pub fn read(view: &dyn View) -> Result<Self> {
        documents::read(view, TIER_MARKERS)
    }

    /// Applies `change` to the record of `cluster`. It is called again after a concurrent change. Durable on return.
    ///
    /// # Errors
    ///
    /// As [`TierMarkers::read`].
    pub async fn change<R: Send>(cluster: &Cluster, change: impl Fn(&mut Self) -> R + Send + Sync) -> Result<R> {
        documents::change(&cluster.consensus(), TIER_MARKERS, |markers| Ok(change(markers))).await
    }

    /// Records that the log had reached `index` in `epoch`, and forgets the indexes that `quarantine` no longer needs.
    pub fn note_index(&mut self, epoch: u64, index: u64, quarantine: u64) {
        self.indexes.insert(epoch, index);
        if let Some((&oldest, _)) = self.indexes.range(..epoch.saturating_sub(quarantine)).next_back() {
            self.indexes = self.indexes.split_off(&oldest);
        }
    }

    /// Records `name` as the store's own. Call it before the marker is written to `url`.
    pub fn add_own(&mut self, url: &str, name: u128) {
        self.tiers.entry(url.to_owned()).or_default().own.insert(name);
    }

    /// Records that `url` has `listed` these names by `epoch`, and returns the store's own among them. Several URLs can
    /// lead to one bucket.
    pub fn note_listing(&mut self, url: &str, listed: &BTreeSet<u128>, epoch: u64) -> BTreeSet<u128> {
        let (own, foreign) = listed.iter().partition(|name| self.tiers.values().any(|tier| tier.own.contains(name)));
        let tier = self.tiers.entry(url.to_owned()).or_default();
        let before = std::mem::replace(&mut tier.foreign, foreign);
        if !tier.foreign.is_subset(&before) {
            tier.shared_in = Some(epoch);
        }
        own
    }

    /// Replaces the own names at `url` with those of a listing that followed the newest marker.
    pub fn set_own(&mut self, url: &str, listed: BTreeSet<u128>) {
        self.tiers.entry(url.to_owned()).or_default().own = listed;
    }

    /// Returns for how many more epochs another store prevents deletions at `url`, if one does.
    pub fn shared_for(&self, url: &str, epoch: u64, quarantine: u64) -> Option<u64> {
        let shared_in = self.tiers.get(url)?.shared_in.filter(|_| 0 < quarantine)?;
        Some(shared_in.saturating_add(quarantine).checked_sub(epoch)? + 1)
    }

    /// Returns the log index up to which the entries in the deletion lists of `url` are due in `epoch`.
    pub fn due_index(&self, url: &str, epoch: u64, quarantine: u64) -> Option<u64> {
        if quarantine == 0 {
            return Some(u64::MAX);
        }
        let (_, index) = self.indexes.range(..epoch.saturating_sub(quarantine)).next_back()?;
        self.shared_for(url, epoch, quarantine).is_none().then_some(*index)
    }
}

#[cfg(test)]
mod tests;
