//! Keeps a node from standing for election while its log lacks entries that it may have acknowledged.

use std::sync::Arc;
use std::time::Duration;

use env::Clock;
use meta_engine::{LogId, MetaLog};
use openraft::Raft;

use crate::raft::entry::Types;

/// The interval between two checks of the log.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// Enables elections once `log` has reached `floor`.
pub(super) async fn allow_from(floor: Option<LogId>, log: Arc<MetaLog>, raft: Raft<Types>, clock: Arc<dyn Clock>) {
    while log.state().last < floor {
        clock.sleep(CHECK_INTERVAL).await;
    }
    raft.runtime_config().elect(true);
}
