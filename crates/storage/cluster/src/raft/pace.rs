//! Decides from measured latencies how many operations may be in flight (decision 0093).
//!
//! Concurrent operations hide the latency of links and disks, but make batches smaller. The latencies are minima, so a
//! node that is slow for lack of CPU time keeps one operation in flight, and its batches grow.

use std::time::Duration;

use placement::NodeId;

use super::types::RaftMetrics;
use crate::rpc::Peers;

/// The latency that justifies one more operation in flight.
const LATENCY_PER_SLOT: Duration = Duration::from_millis(4);

/// Maximum number of batches, or of read rounds, that a node has in flight.
const SLOTS_MAX: u8 = 12;

/// Returns how many operations may be in flight if each waits at least for `latency`.
pub(super) fn slot_count(latency: Duration) -> u8 {
    u8::try_from(1 + latency.as_micros() / LATENCY_PER_SLOT.as_micros()).unwrap_or(u8::MAX).min(SLOTS_MAX)
}

/// Returns the time in which a majority of the voters responds to this node, if a majority responds.
pub(super) fn quorum_round_trip(peers: &Peers, metrics: &RaftMetrics) -> Option<Duration> {
    let voters = metrics.membership_config.get_joint_config().last()?;
    let to = |voter: &u64| if *voter == metrics.id { Some(Duration::ZERO) } else { peers.round_trip(NodeId(*voter)) };
    let mut round_trips: Vec<Duration> = voters.iter().filter_map(to).collect();
    round_trips.sort_unstable();
    round_trips.get(voters.len() / 2).copied()
}
