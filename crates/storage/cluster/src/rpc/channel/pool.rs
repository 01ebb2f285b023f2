//! [`ChannelPool`]: decides whether a call uses a channel, and which one.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use env::Env;
use parking_lot::Mutex;
use placement::NodeId;

use super::client::{Channel, Pending};
use super::frame::MESSAGE_SIZE_MAX;
use super::server::CALLS_MAX;
use crate::rpc::call::Call;
use crate::rpc::dialer::Dialer;
use crate::rpc::levels::FeatureLevels;
use crate::rpc::peers::IDLE_TIME_MAX;
use crate::rpc::tls::Protocol;

/// Transfers up to this size, in bytes, have their own channels, so that they never queue behind large ones.
const SMALL_SIZE_MAX: usize = 64 << 10;

/// Larger transfers use HTTP. The margin covers the head and the checksums.
const TRANSFER_SIZE_MAX: usize = MESSAGE_SIZE_MAX / 2;

/// A channel with this many bytes in flight is busy. Further calls use another one, because one connection is limited
/// to one core and one network path.
const BUSY_LOAD: usize = 4 << 20;

/// The least load of a call. A node closes a channel with too many calls, so a channel must be busy before that.
const CALL_LOAD_MIN: usize = BUSY_LOAD / (CALLS_MAX / 4 * 3);

/// Maximum number of channels to one node for each of the two sizes.
const CHANNELS_MAX: usize = 8;

/// The channels to the other nodes.
pub(in crate::rpc) struct ChannelPool {
    env: Env,
    levels: Arc<FeatureLevels>,
    dialer: Arc<Dialer>,
    /// The nodes that have offered channels since their last failure.
    nodes: Mutex<BTreeMap<NodeId, Offer>>,
}

/// The address at which a node has offered channels, and the open ones for small and for large transfers.
struct Offer {
    address: String,
    channels: [Vec<Pooled>; 2],
}

struct Pooled {
    channel: Arc<Channel>,
    /// When the last call started, on the monotonic clock.
    used_at: Duration,
}

impl ChannelPool {
    pub(in crate::rpc) fn new(env: Env, levels: Arc<FeatureLevels>, dialer: Arc<Dialer>) -> Self {
        Self { env, levels, dialer, nodes: Mutex::default() }
    }

    /// Records that `node` has offered channels in an HTTP response from `address`.
    pub(in crate::rpc) fn note_offer(&self, node: NodeId, address: &str) {
        let mut nodes = self.nodes.lock();
        if nodes.get(&node).is_none_or(|offer| offer.address != address) {
            nodes.insert(node, Offer { address: address.to_owned(), channels: Default::default() });
        }
    }

    /// Stops using channels to `node` until its next offer. Calls in flight continue.
    pub(in crate::rpc) fn forget(&self, node: NodeId) {
        self.nodes.lock().remove(&node);
    }

    /// Makes later calls open new channels. Calls in flight continue.
    pub(in crate::rpc) fn reconnect(&self) {
        self.nodes.lock().values_mut().for_each(|offer| offer.channels = Default::default());
    }

    /// Queues `call`, which transfers about `size` bytes. Returns `None` if the call must use HTTP instead.
    pub(in crate::rpc) fn start(&self, node: NodeId, call: Call, size: usize) -> Option<Pending> {
        let (now, mut nodes) = (self.env.clock.monotonic(), self.nodes.lock());
        let Offer { address, channels } = nodes.get_mut(&node).filter(|_| size <= TRANSFER_SIZE_MAX)?;
        channels.iter_mut().for_each(|list| list.retain(|pooled| now < pooled.used_at + IDLE_TIME_MAX));
        if !channels.iter().flatten().all(|pooled| pooled.channel.is_responsive(now)) {
            nodes.remove(&node);
            return None;
        }
        let list = &mut channels[usize::from(SMALL_SIZE_MAX < size)];
        if list.len() < CHANNELS_MAX && list.iter().all(|pooled| BUSY_LOAD <= pooled.channel.load()) {
            let (dialer, address) = (self.dialer.clone(), address.clone());
            let connecting = async move { dialer.connect(node, &address, Protocol::Channel).await };
            let channel = Arc::new(Channel::open(&self.env, self.levels.clone(), node, connecting));
            list.push(Pooled { channel, used_at: now });
        }
        // The first channel that is not busy wins, because calls share system calls only on the same channel.
        let pooled = list.iter_mut().min_by_key(|pooled| pooled.channel.load() / BUSY_LOAD)?;
        pooled.used_at = now;
        Some(pooled.channel.start(call, size.max(CALL_LOAD_MIN), now))
    }
}

#[cfg(test)]
mod tests {
    use env::{ManualClock, UnixMillis};

    use super::*;
    use crate::rpc::Method;

    const NODE: NodeId = NodeId(2);

    /// Returns a pool with an offer. Its channels never connect, because the tests do not yield.
    fn pool() -> ChannelPool {
        let env = Env { clock: Arc::new(ManualClock::new(UnixMillis(0))), ..Env::real() };
        let pool = ChannelPool::new(env.clone(), Arc::new(FeatureLevels::new(7)), Arc::new(Dialer::new(env)));
        pool.note_offer(NODE, "127.0.0.1:1");
        pool
    }

    fn start(pool: &ChannelPool, size: usize) -> Option<Pending> {
        pool.start(NODE, Call::new(Method::ShardReadXxh3, &(), Duration::MAX), size)
    }

    #[tokio::test]
    async fn calls_fill_one_channel_after_the_other_and_small_ones_have_their_own() {
        let (pool, mut calls) = (pool(), Vec::new());
        let mut loads_after = |count, size| {
            calls.extend((0..count).map(|_| start(&pool, size).unwrap()));
            Vec::from_iter(pool.nodes.lock()[&NODE].channels.iter().flatten().map(|pooled| pooled.channel.load() >> 10))
        };
        assert_eq!(loads_after(5, 1 << 20), [4096, 1024]);
        assert_eq!(loads_after(59, 1 << 20), [8192; CHANNELS_MAX]);
        assert_eq!(loads_after(2, SMALL_SIZE_MAX)[..2], [128, 8192]);
    }

    #[tokio::test]
    async fn small_calls_move_to_another_channel_before_the_node_would_close_the_first() {
        let pool = pool();
        let _calls = Vec::from_iter((0..CALLS_MAX).map(|_| start(&pool, 1).unwrap()));
        assert_eq!(pool.nodes.lock()[&NODE].channels[0].len(), 2);
    }

    #[tokio::test]
    async fn after_a_silence_calls_use_http_until_the_next_offer() {
        let pool = pool();
        let _silent = start(&pool, 1).unwrap();
        pool.env.clock.sleep(Duration::from_secs(1)).await;
        assert!(start(&pool, 1).is_none() && start(&pool, 1 << 20).is_none());
        pool.note_offer(NODE, "127.0.0.1:1");
        assert!(start(&pool, 1).is_some());
    }
}
