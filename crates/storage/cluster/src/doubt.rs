//! Doubts: signs that the metadata may lack acknowledged changes (decision 0072).
//!
//! Garbage collection deletes what the metadata does not reference, so outdated metadata would make it delete live
//! data. A doubt stays in a document until an operator confirms the metadata.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use meta::{Consensus, View};
use serde::{Deserialize, Serialize};

use crate::cluster::Cluster;
use crate::documents::{self, Document};
use crate::error::Result;
use crate::membership::nodes::{decode, encode};

/// Name of the document that holds the [`Doubts`].
const DOUBTS: &str = "cluster/doubts";

/// Identifies the event behind a [`Doubt`], so that a confirmed event raises no doubt again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct DoubtId(pub u64);

/// One sign that the metadata may be outdated.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Doubt {
    /// What was observed, as a phrase for the operator.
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

impl Cluster {
    /// Records `doubt`, unless `id` is already open or confirmed. Durable on return.
    ///
    /// # Errors
    ///
    /// [`Error::Meta`](crate::Error::Meta).
    pub async fn raise_doubt(&self, id: DoubtId, doubt: Doubt) -> Result<()> {
        raise(&self.consensus(), id, doubt).await
    }

    /// Confirms the open doubts among `ids`. Each node then deletes the mirrors that it has set aside under these IDs.
    /// Durable on return.
    ///
    /// # Errors
    ///
    /// [`Error::Meta`](crate::Error::Meta).
    pub async fn confirm_doubts(&self, ids: &BTreeSet<DoubtId>) -> Result<()> {
        documents::change(&self.consensus(), DOUBTS, |doubts: &mut Doubts| {
            doubts.confirmed.extend(ids.iter().filter(|id| doubts.open.remove(id).is_some()));
            Ok(())
        })
        .await
    }
}
