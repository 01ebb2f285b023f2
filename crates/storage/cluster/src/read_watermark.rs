//! The read watermark: the oldest metadata state that a reader may still use. Retired shards are deleted only when the
//! watermarks of all nodes have passed the states that reference them.
//!
//! The deleting node queries all others. It stops waiting for a node that has not reported for [`SILENCE_MAX`]. If such
//! a node is partitioned and still serves a read, the read finds shards missing and aborts. It never returns wrong
//! bytes, because shards are verified against their write ID, which is never reused.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use env::Env;
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, join_all};
use parking_lot::{Mutex, RwLock};
use placement::NodeId;

use crate::cluster::Cluster;
use crate::rpc::{Call, Handler, HandlerFuture, Method, Peers, Response};

/// Timeout for a node to report its read watermark.
const DEADLINE: Duration = Duration::from_secs(5);

/// How long an unresponsive node blocks the deletion of retired shards.
const SILENCE_MAX: Duration = Duration::from_secs(60);

/// Returns the log index of the oldest state that a reader on this node may still use, or `None` if it is currently
/// unknown. Readers that start later use that state or a newer one.
pub type ReadWatermark = Arc<dyn Fn() -> BoxFuture<'static, Option<u64>> + Send + Sync>;

/// Queries the read watermarks of other nodes, and reports this node's.
pub(crate) struct ReadWatermarks {
    env: Env,
    node: NodeId,
    peers: Arc<Peers>,
    own: RwLock<Option<ReadWatermark>>,
    /// When each node last reported a watermark, or was first queried, on the monotonic clock.
    heard: Mutex<BTreeMap<NodeId, Duration>>,
}

impl ReadWatermarks {
    pub(crate) fn new(env: Env, node: NodeId, peers: Arc<Peers>) -> Self {
        Self { env, node, peers, own: RwLock::default(), heard: Mutex::default() }
    }

    /// See [`Cluster::read_watermark_elsewhere`].
    async fn oldest_elsewhere(&self) -> Option<u64> {
        let nodes: Vec<NodeId> = self.peers.metadata_nodes().into_iter().filter(|node| *node != self.node).collect();
        self.heard.lock().retain(|node, _| nodes.contains(node));
        let responses = join_all(nodes.into_iter().map(|node| self.query(node))).await;
        responses.into_iter().try_fold(u64::MAX, |oldest, response| Some(oldest.min(response?)))
    }

    /// Returns the read watermark of `node`. If the node does not report one, returns `None` at first, and `u64::MAX`
    /// once it has not reported for too long.
    async fn query(&self, node: NodeId) -> Option<u64> {
        let asked = self.env.clock.monotonic();
        let response = self.peers.call(node, Call::new(Method::OldestReader, &(), DEADLINE)).await;
        let oldest = response.and_then(|response| response.parse::<Option<u64>>(node));
        let mut heard = self.heard.lock();
        let last = heard.entry(node).or_insert(asked);
        match oldest {
            Ok(Some(oldest)) => {
                *last = asked;
                Some(oldest)
            }
            Ok(None) | Err(_) if SILENCE_MAX <= asked.saturating_sub(*last) => {
                tracing::debug!(node = node.0, "ignoring the read watermark of an unresponsive node");
                Some(u64::MAX)
            }
            Ok(None) | Err(_) => None,
        }
    }
}

impl Handler for ReadWatermarks {
    fn handle(&self, _: NodeId, _: Call) -> HandlerFuture<'_> {
        async {
            let own = self.own.read().clone();
            let oldest = match own {
                Some(own) => own().await,
                // No source of the read watermark is registered yet. The node probably has no readers, but that is not
                // guaranteed, so it reports no watermark.
                None => None,
            };
            Some(Response::new(&oldest))
        }
        .boxed()
    }
}

impl Cluster {
    /// Registers the function that reports this node's read watermark to other nodes.
    pub fn report_read_watermark(&self, oldest: ReadWatermark) {
        *self.read_watermarks.own.write() = Some(oldest);
    }

    /// Returns the log index of the oldest state that a reader on another node may still use, or `u64::MAX` if there
    /// are no other nodes. `None` means that a node has not reported, and no shard may be deleted now.
    pub async fn read_watermark_elsewhere(&self) -> Option<u64> {
        self.read_watermarks.oldest_elsewhere().await
    }

    /// Returns this node's ID.
    pub fn node(&self) -> NodeId {
        self.read_watermarks.node
    }

    /// Returns whether this node believes that it is the leader. The leader runs the tasks that only one node may run.
    pub fn is_leader(&self) -> bool {
        self.consensus.is_leader()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU64, Ordering};

    use env::{Clock, UnixMillis};

    use super::*;
    use crate::testing::{Door, Listening};

    const LEADER: NodeId = NodeId(1);
    const READER: NodeId = NodeId(2);

    /// The real clock, with an offset that the test controls.
    struct ShiftedClock {
        real: Arc<dyn Clock>,
        shift_seconds: AtomicU64,
    }

    impl Clock for ShiftedClock {
        fn now(&self) -> UnixMillis {
            self.real.now()
        }

        fn monotonic(&self) -> Duration {
            self.real.monotonic() + Duration::from_secs(self.shift_seconds.load(Ordering::SeqCst))
        }

        fn sleep(&self, span: Duration) -> std::pin::Pin<Box<dyn Future<Output = ()> + Send>> {
            self.real.sleep(span)
        }
    }

    #[tokio::test]
    async fn others_are_waited_for_until_they_have_been_silent_for_long() {
        let real = Env::real();
        let clock = Arc::new(ShiftedClock { real: real.clock.clone(), shift_seconds: AtomicU64::new(0) });
        let env = Env { clock: clock.clone(), ..real };
        let door = Door::open(env.clone());
        let listening = Listening::start(&door, READER).await;
        let other = Arc::new(ReadWatermarks::new(env.clone(), READER, door.peers(READER, &[])));
        listening.server.register(&[Method::OldestReader], other.clone());
        let peers = door.peers(LEADER, &[(LEADER, "127.0.0.1:1"), (READER, &listening.address)]);

        let watermarks = ReadWatermarks::new(env.clone(), LEADER, peers);
        assert_eq!(watermarks.oldest_elsewhere().await, None, "the other node cannot say yet");
        *other.own.write() = Some(Arc::new(|| async { Some(41) }.boxed()));
        assert_eq!(watermarks.oldest_elsewhere().await, Some(41));
        listening.stop().await;
        assert_eq!(watermarks.oldest_elsewhere().await, None, "it is gone, and may be back");
        clock.shift_seconds.store(61, Ordering::SeqCst);
        assert_eq!(watermarks.oldest_elsewhere().await, Some(u64::MAX), "it has been gone for long");
        let alone = door.peers(LEADER, &[]);
        assert_eq!(
            ReadWatermarks::new(env, LEADER, alone).oldest_elsewhere().await,
            Some(u64::MAX),
            "nobody else is there"
        );
    }
}
