//! [`TierMarkers`]: the record from which a store knows when it may delete objects at its tiers (I33).
//!
//! Each running store writes a marker with a new name to its tiers, at each start of a leader and seven times per
//! quarantine. A copy of the store does not know the later names. An object is deleted only if a whole quarantine has
//! passed since it became unused, and since its tier last listed a new foreign marker.

use std::collections::{BTreeMap, BTreeSet};

use env::Bug;
use meta::View;
use serde::{Deserialize, Serialize};

use crate::cluster::Cluster;
use crate::documents::{self, Document};
use crate::error::Result;
use crate::membership::nodes::{decode, encode};

/// Name of the document that holds the [`TierMarkers`].
pub(crate) const TIER_MARKERS: &str = "tiers/markers";

/// The number of own names that are remembered although no tier lists them. A copy of a bucket can bring them back.
const OWN_COUNT_MIN: usize = 512;

/// The markers that a store has written and seen. All times and spans are in intent epochs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TierMarkers {
    /// For some epochs, a log index that was reached by the end of the epoch.
    indexes: BTreeMap<u64, u64>,
    /// The names of this store, oldest first. They are not kept per URL, because several can lead to one bucket.
    own: Vec<u128>,
    /// The other names that tiers list, each with the epoch in which it was first seen.
    foreign: BTreeMap<u128, u64>,
    /// The state of each URL that has ever been a tier.
    tiers: BTreeMap<String, Tier>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Tier {
    /// The names in the last listing.
    listed: BTreeSet<u128>,
    /// The last epoch in which a foreign name of this tier was first seen.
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

    /// Records `name` as the store's own, and that the log had reached `index` in `epoch`. Call it before the marker is
    /// written.
    pub fn renew(&mut self, name: u128, (epoch, index): (u64, u64), quarantine: u64) {
        self.indexes.insert(epoch, index);
        if let Some((&oldest, _)) = self.indexes.range(..epoch.saturating_sub(quarantine)).next_back() {
            self.indexes = self.indexes.split_off(&oldest);
        }
        let old = ..self.own.len().saturating_sub(OWN_COUNT_MIN);
        self.own.extract_if(old, |name| self.tiers.values().all(|tier| !tier.listed.contains(name))).for_each(drop);
        self.own.push(name);
    }

    /// Records that `url` has `listed` these names by `epoch`, and returns the store's own among them, oldest first.
    pub fn note_listing(&mut self, url: &str, listed: &BTreeSet<u128>, epoch: u64) -> Vec<u128> {
        let foreign = listed.iter().filter(|name| !self.own.contains(name));
        let newest = foreign.map(|name| *self.foreign.entry(*name).or_insert(epoch)).max();
        let tier = self.tiers.entry(url.to_owned()).or_default();
        *tier = Tier { listed: listed.clone(), shared_in: tier.shared_in.max(newest) };
        self.foreign.retain(|name, _| self.tiers.values().any(|tier| tier.listed.contains(name)));
        self.own.iter().copied().filter(|name| listed.contains(name)).collect()
    }

    /// Returns for how many more epochs another store prevents deletions at `url`, if one does.
    pub fn shared_for(&self, url: &str, epoch: u64, quarantine: u64) -> Option<u64> {
        let shared_in =
            self.tiers.get(url)?.shared_in.filter(|_| 0 < quarantine && !Bug::TierMarkersIgnored.is_injected())?;
        Some(shared_in.saturating_add(quarantine).checked_sub(epoch)? + 1)
    }

    /// Returns the log index up to which the entries of deletion lists have waited for their quarantine in `epoch`.
    pub fn aged_index(&self, epoch: u64, quarantine: u64) -> Option<u64> {
        if quarantine == 0 {
            return Some(u64::MAX);
        }
        self.indexes.range(..epoch.saturating_sub(quarantine)).next_back().map(|(_, index)| *index)
    }
}

#[cfg(test)]
mod tests;
