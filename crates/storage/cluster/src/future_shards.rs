//! [`FutureShards`]: shards whose intent epoch the metadata has not reached (decision 0072).
//!
//! A write takes its intent epoch from committed metadata. A shard with a higher epoch than a later linearizable read
//! therefore proves that the metadata has lost changes. A document records the shards that have been reported, so that
//! they raise one doubt, and none after its confirmation.

use serde::{Deserialize, Serialize};

use crate::cluster::Cluster;
use crate::documents::{self, Document};
use crate::doubt::{Doubt, DoubtId, Doubts};
use crate::error::Result;
use crate::membership::nodes::{decode, encode};

/// Name of the document that holds [`Reported`].
pub(crate) const REPORTED: &str = "cluster/future-shards";

/// The doubts about future shards are numbered upwards from this ID. All other IDs are hashes.
const ID_BASE: u64 = 0xf000_0000_0000_0000;

/// The upper bounds of a set of shards from future intent epochs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FutureShards {
    /// The highest intent epoch.
    pub intent_epoch: u64,
    /// The highest write ID. It starts with a timestamp, so it distinguishes the shards of a later loss of metadata.
    pub write_id: u128,
}

/// The future shards that have raised doubts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Reported {
    shards: FutureShards,
    doubt_count: u64,
}

impl Document for Reported {
    const WHAT: &'static str = "record of shards from future intent epochs";

    fn encode(&self) -> Vec<u8> {
        encode(self)
    }

    fn decode(bytes: &[u8]) -> Result<Self> {
        decode(bytes, Self::WHAT)
    }
}

impl FutureShards {
    /// Returns the bounds of both sets.
    #[must_use]
    pub fn and(self, other: Self) -> Self {
        Self { intent_epoch: self.intent_epoch.max(other.intent_epoch), write_id: self.write_id.max(other.write_id) }
    }

    /// Raises a doubt with `reason`, unless these shards were reported before or such a doubt is still open. Durable on
    /// return.
    ///
    /// # Errors
    ///
    /// [`Error::Meta`](crate::Error::Meta).
    pub async fn report(self, cluster: &Cluster, reason: String) -> Result<()> {
        let view = cluster.consensus().read().await?.view;
        let reported: Reported = documents::read(view.as_ref(), REPORTED)?;
        if reported.shards.and(self) == reported.shards {
            return Ok(());
        }
        let id_of = |count: u64| DoubtId(ID_BASE.wrapping_add(count));
        let is_open = Doubts::read(view.as_ref())?.open.contains_key(&id_of(reported.doubt_count));
        let doubt_count = reported.doubt_count + u64::from(!is_open);
        // The doubt comes first. After a crash, the next report derives the same ID.
        Doubts::raise(cluster, id_of(doubt_count), Doubt { reason, holds_collection: true }).await?;
        documents::change(&cluster.consensus(), REPORTED, |reported: &mut Reported| {
            reported.shards = reported.shards.and(self);
            reported.doubt_count = reported.doubt_count.max(doubt_count);
            Ok(())
        })
        .await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn golden_future_shards() {
        let reported = Reported { shards: FutureShards { intent_epoch: 300, write_id: 1 << 100 }, doubt_count: 2 };
        assert_eq!(Reported::decode(&Document::encode(&reported)).unwrap(), reported);
        let mut samples = golden::Samples::new("document-future-shards");
        samples.add(8, REPORTED, Document::encode(&reported));
        samples.check();
    }
}
