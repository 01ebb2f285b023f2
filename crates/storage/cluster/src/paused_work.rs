//! Background work that operators have paused on all nodes. It is stored in a document that every node watches.

use std::sync::Arc;

use meta::Consensus;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use crate::cluster::Cluster;
use crate::documents::{self, Document};
use crate::error::Result;
use crate::membership::nodes::{decode, encode};

/// Name of the document that holds the [`PausedWork`].
pub(crate) const PAUSED_WORK: &str = "cluster/halts";

/// The kinds of background work that operators have paused.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PausedWork {
    /// Whether repair is paused, so that missing shards are not repaired or rebuilt.
    pub repair: bool,
    /// Whether rebalancing is paused, so that shards are not moved to their assigned disks.
    pub rebalance: bool,
}

/// A kind of background work that can be paused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Work {
    /// Repairing and rebuilding missing shards.
    Repair,
    /// Moving shards to their assigned disks.
    Rebalance,
}

impl Document for PausedWork {
    const WHAT: &'static str = "list of paused work";

    fn encode(&self) -> Vec<u8> {
        encode(self)
    }

    fn decode(bytes: &[u8]) -> Result<Self> {
        decode(bytes, Self::WHAT)
    }
}

impl PausedWork {
    fn of(&mut self, work: Work) -> &mut bool {
        match work {
            Work::Repair => &mut self.repair,
            Work::Rebalance => &mut self.rebalance,
        }
    }
}

impl Cluster {
    /// Returns the paused work as this node knows it. The call is cheap.
    pub fn paused_work(&self) -> PausedWork {
        *self.paused.borrow()
    }

    /// Subscribes to changes of the paused work.
    pub fn subscribe_paused_work(&self) -> watch::Receiver<PausedWork> {
        self.paused.subscribe()
    }

    /// Pauses `work` on all nodes, also across restarts. Durable on return. Each node first finishes its current step.
    ///
    /// # Errors
    ///
    /// [`Error::Meta`](crate::Error::Meta).
    pub async fn pause(&self, work: Work) -> Result<()> {
        self.change_paused_work(|paused| *paused.of(work) = true).await
    }

    /// Resumes `work` on all nodes. Durable on return.
    ///
    /// # Errors
    ///
    /// [`Error::Meta`](crate::Error::Meta).
    pub async fn resume(&self, work: Work) -> Result<()> {
        self.change_paused_work(|paused| *paused.of(work) = false).await
    }

    async fn change_paused_work(&self, change: impl Fn(&mut PausedWork) + Send + Sync) -> Result<()> {
        let consensus: Arc<dyn Consensus> = self.consensus.clone();
        documents::change(&consensus, PAUSED_WORK, |paused: &mut PausedWork| {
            change(paused);
            Ok(())
        })
        .await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paused_work_round_trips_and_nothing_is_paused_at_first() {
        let mut paused = PausedWork::default();
        assert_eq!(paused, PausedWork { repair: false, rebalance: false });
        *paused.of(Work::Rebalance) = true;
        assert_eq!(PausedWork::decode(&Document::encode(&paused)).unwrap(), paused);
        assert_eq!(Document::encode(&paused), [1, 0, 1]);
        assert!(PausedWork::decode(&[2, 0, 0]).is_err());
    }
}
