//! [`Queues`]: the only channel from client requests to background maintenance.

use tokio::sync::mpsc;

use crate::body_store::Discarded;
use crate::error::Result;
use crate::maintenance::Maintenance;
use crate::shards::FaultyStripe;

/// The work that client requests have queued for maintenance.
pub struct Queues {
    /// Stripes that reads found damaged.
    pub(crate) faults: mpsc::Receiver<FaultyStripe>,
    /// Writes that ended without a commit.
    pub(crate) discarded: mpsc::Receiver<Discarded>,
}

impl Queues {
    /// Processes all queued work, for callers that do not run the tasks of [`crate::Background`].
    ///
    /// # Errors
    ///
    /// `Unavailable` when the metadata cannot be read or changed.
    pub async fn drain(&mut self, maintenance: &Maintenance) -> Result<()> {
        while let Ok(write) = self.discarded.try_recv() {
            maintenance.garbage_collector().delete_discarded(write).await?;
        }
        while let Ok(faulty) = self.faults.try_recv() {
            maintenance.repairer().repair_faulty(&faulty).await?;
        }
        Ok(())
    }
}
