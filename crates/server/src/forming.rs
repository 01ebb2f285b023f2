//! The wait of a new node for the rest of its cluster.

use std::time::Duration;

use cluster::{Cluster, HealthState};
use env::Clock;

use crate::config::Config;

/// How long startup waits for the disks of other machines to join the cluster.
const FORMING_MAX: Duration = Duration::from_secs(15);
const FORMING_INTERVAL: Duration = Duration::from_millis(100);

/// Waits until new disks are in the placement table and, if all machines start together, until the others have joined.
/// A cluster takes a short time to form, and should not be reported as unhealthy during it.
pub(crate) async fn wait_for_disks(clock: &dyn Clock, config: &Config, cluster: &Cluster) {
    let Some(node) = config.cluster.node.as_ref().filter(|_| cluster.has_new_disks()) else { return };
    let started = clock.monotonic();
    loop {
        let health_status = cluster.health_status();
        let is_wanting = HealthState::AtRisk <= health_status.state && !health_status.missing.is_empty();
        let is_forming = is_wanting && (node.discovery.is_some() || !health_status.is_incomplete);
        if (!is_forming && health_status.is_tolerance_known) || started + FORMING_MAX <= clock.monotonic() {
            return;
        }
        clock.sleep(FORMING_INTERVAL).await;
    }
}
