//! Log compaction: purges entries whose effects are durable in the trees.

use meta_engine::Durable;
use openraft::errors::Fatal;
use tokio::sync::watch;

use super::types::{Raft, Types};

/// Purges the log after each flush of the engine, until the engine closes or Raft stops.
pub(crate) async fn run(mut durable: watch::Receiver<Durable>, raft: Raft) {
    loop {
        let now = *durable.borrow_and_update();
        if let Err(error) = purge(now, &raft).await {
            tracing::debug!(%error, "log purging ended: Raft has stopped");
            return;
        }
        if durable.changed().await.is_err() {
            return;
        }
    }
}

async fn purge(durable: Durable, raft: &Raft) -> Result<(), Fatal<Types>> {
    let Some(purgeable) = durable.purgeable else { return Ok(()) };
    // openraft purges only entries that a snapshot covers. Our snapshot is just a reference to the latest durable root.
    raft.trigger().snapshot().await?;
    raft.trigger().purge_log(purgeable.index).await
}
