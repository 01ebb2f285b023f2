//! Doubts: signs that the metadata may lack acknowledged changes (decision 0072).
//!
//! Garbage collection deletes what the metadata does not reference, so outdated metadata would make it delete live
//! data. A doubt stays in a document until an operator confirms the metadata.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use meta::{Consensus, View};
use serde::{Deserialize, Serialize};

use crate::cluster::Cluster;
use crate::documents::{self, Document};
use crate::error::Result;
use crate::membership::nodes::{decode, encode};

/// Name of the document that holds the [`Doubts`].
pub(crate) const DOUBTS: &str = "cluster/doubts";

/// Identifies the event behind a [`Doubt`], so that a confirmed event raises no doubt again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct DoubtId(pub u64);

impl DoubtId {
    /// Parses the text that an ID is displayed as.
    pub fn parse(text: &str) -> Option<Self> {
        u64::from_str_radix(text, 16).ok().map(Self).filter(|id| id.to_string() == text)
    }
}

impl fmt::Display for DoubtId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{:016x}", self.0)
    }
}

/// One sign that the metadata may be outdated.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Doubt {
    /// The observation, as a phrase for the operator.
    pub reason: String,
    /// Whether work that deletes unreferenced data must wait for the confirmation.
    pub holds_collection: bool,
}

/// The doubts of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Doubts {
    /// The doubts that no operator has confirmed.
    pub open: BTreeMap<DoubtId, Doubt>,
    /// The doubts that an operator has confirmed.
    pub confirmed: BTreeSet<DoubtId>,
}

impl Document for Doubts {
    const WHAT: &'static str = "list of doubts about the metadata";

    fn encode(&self) -> Vec<u8> {
        encode(self)
    }

    fn decode(bytes: &[u8]) -> Result<Self> {
        decode(bytes, Self::WHAT)
    }
}

impl Doubts {
    /// Reads the doubts in `view`.
    ///
    /// # Errors
    ///
    /// [`Error::Meta`](crate::Error::Meta), or the document cannot be decoded.
    pub fn read(view: &dyn View) -> Result<Self> {
        documents::read(view, DOUBTS)
    }

    /// Returns whether work that deletes unreferenced data must wait.
    pub fn holds_collection(&self) -> bool {
        self.open.values().any(|doubt| doubt.holds_collection)
    }

    /// Reads the doubts of `cluster`, with every change that was acknowledged before the call.
    ///
    /// # Errors
    ///
    /// As [`Doubts::read`].
    pub async fn current(cluster: &Cluster) -> Result<Self> {
        Self::read(cluster.consensus().read().await?.view.as_ref())
    }

    /// Records `doubt`, unless `id` is already open or confirmed. Durable on return.
    ///
    /// # Errors
    ///
    /// [`Error::Meta`](crate::Error::Meta).
    pub async fn raise(cluster: &Cluster, id: DoubtId, doubt: Doubt) -> Result<()> {
        raise(&cluster.consensus(), id, doubt).await
    }

    /// Confirms the open doubts among `ids`, and returns them. Each node then deletes the mirrors that it has set aside
    /// under these IDs. Durable on return.
    ///
    /// # Errors
    ///
    /// [`Error::Meta`](crate::Error::Meta).
    pub async fn confirm(cluster: &Cluster, ids: &BTreeSet<DoubtId>) -> Result<BTreeMap<DoubtId, Doubt>> {
        documents::change(&cluster.consensus(), DOUBTS, |doubts: &mut Self| {
            let confirmed: BTreeMap<_, _> = ids.iter().filter_map(|id| doubts.open.remove_entry(id)).collect();
            doubts.confirmed.extend(confirmed.keys());
            Ok(confirmed)
        })
        .await
    }
}

/// Records `doubt`, unless `id` is already open or confirmed. Durable on return.
///
/// # Errors
///
/// As [`documents::change`].
pub(crate) async fn raise(consensus: &Arc<dyn Consensus>, id: DoubtId, doubt: Doubt) -> Result<()> {
    documents::change(consensus, DOUBTS, |doubts: &mut Doubts| {
        if !doubts.confirmed.contains(&id) {
            doubts.open.entry(id).or_insert_with(|| doubt.clone());
        }
        Ok(())
    })
    .await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_is_parsed_only_in_the_form_in_which_it_is_shown() {
        assert_eq!(DoubtId(0xab).to_string(), "00000000000000ab");
        assert_eq!(DoubtId::parse("00000000000000ab"), Some(DoubtId(0xab)));
        assert_eq!(["ab", "+0000000000000ab", ""].map(DoubtId::parse), [None; 3]);
    }

    #[test]
    fn golden_doubts() {
        let doubt = Doubt { reason: "reason".to_owned(), holds_collection: true };
        let doubts = Doubts { open: [(DoubtId(300), doubt)].into(), confirmed: [DoubtId(301)].into() };
        assert_eq!(Doubts::decode(&Document::encode(&doubts)).unwrap(), doubts);
        let mut samples = golden::Samples::new("document-doubts");
        samples.add(8, DOUBTS, Document::encode(&doubts));
        samples.check();
    }
}
