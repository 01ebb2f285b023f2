//! [`Peers`]: the RPC client.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::time::Duration;

use env::Env;
use futures_util::future::join_all;
use futures_util::{Stream, StreamExt};
use http::StatusCode;
use hyper::client::conn::http1::{self, SendRequest};
use hyper_util::rt::TokioIo;
use meta::level::FeatureLevel;
use parking_lot::Mutex;
use placement::NodeId;
use tokio::sync::Semaphore;

use super::call::{Call, CallError, Class, Method, Response, Transfer};
use super::channel::{self, ChannelPool};
use super::dialer::{Addresses, CONNECT_DEADLINE, Dialer};
use super::levels::{self, FeatureLevels};
use super::recent_minimum::RecentMinimum;
use super::tls::{Protocol, Tls, connect_as_stranger, is_of_another_cluster};
use super::wire::{self, Pieces};

/// The number of peers up to which routine polls keep their intervals.
const POLLED_MAX: u32 = 5;

/// How long idle connections are kept. This is shorter than the server's idle timeout.
///
/// Only the limit on concurrent calls bounds their number. Closing some after each burst would force new TLS
/// handshakes, which cost more than most calls.
pub(super) const IDLE_TIME_MAX: Duration = Duration::from_secs(120);

/// Maximum number of quorum requests whose remaining calls to slow nodes are completed in the background.
const STRAGGLERS_MAX: usize = 8;

/// Connections to the other nodes, pooled by node and traffic class.
pub(crate) struct Peers {
    env: Env,
    levels: Arc<FeatureLevels>,
    dialer: Arc<Dialer>,
    channels: ChannelPool,
    pools: Mutex<BTreeMap<(NodeId, Class), Arc<Pool>>>,
    /// The pools that [`Peers::reconnect`] has replaced, and when. Their calls keep them alive.
    replaced: Mutex<Vec<(Weak<Pool>, Duration)>>,
    /// See [`Peers::see_out`].
    stragglers: Arc<Semaphore>,
    round_trips: Mutex<BTreeMap<NodeId, RecentMinimum>>,
    storage_nodes: Mutex<BTreeSet<NodeId>>,
}

/// The connections to one node for one class of calls.
struct Pool {
    /// One permit per call in flight. This bulkhead limits the calls that a hung node can block.
    permits: Semaphore,
    idle: Mutex<Vec<Connection>>,
    /// When the last successful call ended, on the monotonic clock.
    responded_at: Mutex<Option<Duration>>,
}

/// An open connection, and the address that it leads to.
struct Connection {
    address: String,
    sender: SendRequest<Pieces>,
    /// When the connection was last used, on the monotonic clock.
    used_at: Duration,
}

/// The progress of a call.
#[derive(Default)]
struct Progress {
    sent: bool,
    /// The highest feature level that the node supports, once any response has arrived.
    highest: Option<FeatureLevel>,
}

impl Class {
    /// Returns the maximum number of concurrent calls to one node.
    fn width(self) -> usize {
        match self {
            Self::Control => 16,
            Self::Metadata => 64,
            Self::Bulk => 128,
        }
    }
}

impl Peers {
    /// Creates a client that reaches no node until it has a certificate and addresses.
    pub(crate) fn new(env: Env, levels: Arc<FeatureLevels>) -> Self {
        let dialer = Arc::new(Dialer::new(env.clone()));
        Self {
            channels: ChannelPool::new(env.clone(), levels.clone(), dialer.clone()),
            env,
            levels,
            dialer,
            pools: Mutex::default(),
            replaced: Mutex::default(),
            round_trips: Mutex::default(),
            storage_nodes: Mutex::default(),
            stragglers: Arc::new(Semaphore::new(STRAGGLERS_MAX)),
        }
    }

    /// Returns the feature levels that are sent with every call.
    pub(crate) fn levels(&self) -> &FeatureLevels {
        &self.levels
    }

    /// Sets the TLS configuration once. Setting it again has no effect, because certificates are renewed within it.
    pub(crate) fn use_tls(&self, tls: Arc<Tls>) {
        self.dialer.tls.get_or_init(|| tls);
    }

    /// Returns whether this node accepts the CA with the certificate `authority`.
    pub(crate) fn trusts(&self, authority: &[u8]) -> bool {
        self.dialer.tls.get().is_some_and(|tls| tls.trusts(authority))
    }

    /// Makes later calls use new connections. The present ones close when their calls have ended.
    pub(crate) fn reconnect(&self) {
        self.channels.reconnect();
        let mut replaced = self.replaced.lock();
        replaced.retain(|(pool, _)| 0 < pool.strong_count());
        for ((_, class), pool) in self.pools.lock().iter_mut() {
            replaced.push((Arc::downgrade(pool), self.env.clock.monotonic()));
            let responded_at = *pool.responded_at.lock();
            *pool = Pool::new(*class, responded_at);
        }
    }

    /// Returns whether a call from before [`Peers::reconnect`] is in flight, and has not expired.
    pub(crate) fn has_earlier_calls(&self) -> bool {
        let now = self.env.clock.monotonic();
        self.replaced.lock().iter().any(|(pool, since)| 0 < pool.strong_count() && now < *since + wire::DEADLINE_MAX)
    }

    /// Replaces the peer addresses that come from the list of nodes in the metadata.
    pub(crate) fn set_addresses(&self, addresses: Addresses) {
        self.pools.lock().retain(|(node, _), _| addresses.contains_key(node));
        self.round_trips.lock().retain(|node, _| addresses.contains_key(node));
        for (node, address) in self.dialer.addresses.load().iter() {
            if addresses.get(node) != Some(address) {
                self.channels.forget(*node);
            }
        }
        self.dialer.addresses.store(Arc::new(addresses));
    }

    /// Replaces the addresses that peers have announced, which are tried first.
    pub(crate) fn set_announced(&self, addresses: Addresses) {
        self.dialer.announced.store(Arc::new(addresses));
    }

    /// Returns all peer addresses, both those in the list of nodes and the announced ones.
    pub(crate) fn all_addresses(&self) -> Vec<String> {
        let (listed, announced) = (self.dialer.addresses.load(), self.dialer.announced.load());
        listed.values().chain(announced.values()).filter(|address| !address.is_empty()).cloned().collect()
    }

    /// Returns the known peers.
    pub(crate) fn nodes(&self) -> Vec<NodeId> {
        self.dialer.addresses.load().keys().copied().collect()
    }

    /// Returns the known peers, and the nodes that have announced an address.
    pub(crate) fn listed_and_announced(&self) -> BTreeSet<NodeId> {
        self.nodes().into_iter().chain(self.dialer.announced.load().keys().copied()).collect()
    }

    /// Records which nodes have no metadata. Call it before their addresses are set.
    pub(crate) fn set_storage_nodes(&self, nodes: BTreeSet<NodeId>) {
        *self.storage_nodes.lock() = nodes;
    }

    /// Returns the known peers that store the metadata.
    pub(crate) fn metadata_nodes(&self) -> Vec<NodeId> {
        let (nodes, storage_nodes) = (self.nodes(), self.storage_nodes.lock());
        nodes.into_iter().filter(|node| !storage_nodes.contains(node)).collect()
    }

    /// Stretches the `interval` at which every peer is polled, so that a large cluster causes no more polls on this
    /// node than one with [`POLLED_MAX`] peers.
    pub(crate) fn spread(&self, interval: Duration) -> Duration {
        Self::spread_over(self.dialer.addresses.load().len(), interval)
    }

    /// As [`Peers::spread`], for polls of `count` peers.
    pub(crate) fn spread_over(count: usize, interval: Duration) -> Duration {
        interval * u32::try_from(count).unwrap_or(u32::MAX).max(POLLED_MAX) / POLLED_MAX
    }

    /// Returns whether a call of any class to `node` has succeeded after the monotonic `time`.
    pub(crate) fn has_responded_since(&self, node: NodeId, time: Duration) -> bool {
        self.pools.lock().iter().any(|((peer, _), pool)| *peer == node && Some(time) < *pool.responded_at.lock())
    }

    /// Returns the round trip to `node`, unless the node has not responded recently.
    pub(crate) fn round_trip(&self, node: NodeId) -> Option<Duration> {
        self.round_trips.lock().get(&node)?.get(self.env.clock.monotonic())
    }

    /// Returns the timeout of a call for which `node` may take `work`. It adds the round trips of a new connection.
    pub(crate) fn timeout(&self, node: NodeId, work: Duration) -> Duration {
        work + 4 * self.round_trip(node).unwrap_or_default()
    }

    /// Returns whether any peer reports that this node was removed from the cluster. Removal is permanent.
    pub(crate) async fn report_removal(&self) -> bool {
        let query = |node| self.call(node, Call::new(Method::OldestReader, &(), CONNECT_DEADLINE));
        let responses = join_all(self.nodes().into_iter().map(query)).await;
        responses.iter().any(|response| matches!(response, Err(CallError::Forbidden { .. })))
    }

    /// Calls `node`. If the future is dropped, the call may still take effect.
    ///
    /// # Errors
    ///
    /// A [`CallError`], which shows whether the call may have taken effect.
    pub(crate) async fn call(&self, node: NodeId, call: Call) -> Result<Response, CallError> {
        self.follow(node, call, &mut Progress::default()).await
    }

    /// Completes `calls` in the background, after their caller has stopped waiting.
    ///
    /// A caller that needs a quorum calls all voters and does not wait for the slowest. Cancelling those calls would
    /// close their connections and force new TLS handshakes. The number of such tasks is limited, in case nodes hang.
    pub(crate) fn see_out(&self, calls: impl Stream<Item: Send> + Send + 'static) {
        if let Ok(permit) = self.stragglers.clone().try_acquire_owned() {
            let ending = async move {
                calls.for_each(|_| std::future::ready(())).await;
                drop(permit);
            };
            // The task needs no cancellation: it ends with the remaining calls, which have timeouts.
            self.env.spawn.task("stragglers", Box::pin(ending));
        }
    }

    /// Queries the highest feature level that `node` supports. Returns `None` if it does not respond within `deadline`.
    pub(crate) async fn highest_level_of(&self, node: NodeId, deadline: Duration) -> Option<FeatureLevel> {
        let mut progress = Progress::default();
        // Ask for the read watermark, because every release supports that call. Any response reveals the feature level,
        // even a refusal.
        let _ = self.follow(node, Call::new(Method::OldestReader, &(), deadline), &mut progress).await;
        progress.highest
    }

    async fn follow(&self, node: NodeId, call: Call, progress: &mut Progress) -> Result<Response, CallError> {
        let mut expired = self.env.clock.sleep(call.deadline);
        tokio::select! {
            biased;
            response = self.attempt(node, call, progress) => response,
            () = &mut expired => match progress.sent {
                true => Err(CallError::Expired { node }),
                false => Err(CallError::Unreachable { node, reason: "connection timed out".to_owned() }),
            },
        }
    }

    async fn attempt(&self, node: NodeId, call: Call, progress: &mut Progress) -> Result<Response, CallError> {
        let pool = self.pool(node, call.method.class());
        let _permit = pool.permits.acquire().await.map_err(|_| CallError::Overloaded { node })?;
        let start = |Transfer { method, size }| self.channels.start(node, Call { method, ..call.clone() }, size);
        if let Some(pending) = call.transfer.and_then(start) {
            progress.sent = true;
            match pending.response().await {
                // The call was not sent. HTTP may still work, for example after the node was downgraded.
                Err(CallError::Unreachable { .. }) => progress.sent = false,
                outcome => return outcome.inspect(|_| *pool.responded_at.lock() = Some(self.env.clock.monotonic())),
            }
        }
        // Boxing keeps the future of a call on a channel small.
        Box::pin(self.call_by_http(&pool, node, call, progress)).await
    }

    async fn call_by_http(
        &self,
        pool: &Pool,
        node: NodeId,
        call: Call,
        progress: &mut Progress,
    ) -> Result<Response, CallError> {
        let unreachable = |reason: String| CallError::Unreachable { node, reason };
        let address =
            self.dialer.address(node).ok_or_else(|| unreachable("the node is not a cluster member".to_owned()))?;
        let mut connection = match pool.take_idle(&address, self.env.clock.monotonic()).await {
            Some(connection) => connection,
            None => {
                self.connect(node, address).await.inspect_err(|_| self.channels.forget(node)).map_err(unreachable)?
            }
        };
        let sent_at = call.method.measures_round_trip().then(|| self.env.clock.monotonic());
        let (request, sending) = wire::request(&connection.address, &self.levels, call);
        progress.sent = true;
        let broken = |reason: String| CallError::Broken { node, reason };
        let response = tokio::select! {
            biased;
            response = connection.sender.send_request(request) => response.map_err(|error| broken(error.to_string()))?,
            () = sending.stalled(self.env.clock.as_ref()) => return Err(broken("sending stalled".to_owned())),
        };
        let highest = levels::highest_of(response.headers());
        progress.highest = Some(highest);
        if response.headers().get(wire::CHANNEL).is_some_and(|offered| offered == channel::PROTOCOL) {
            self.channels.note_offer(node, &connection.address);
        } else {
            self.channels.forget(node);
        }
        wire::check_status(&self.levels, node, response.status(), highest)?;
        let reply = wire::read_response(&self.env, response).await.map_err(broken)?;
        connection.used_at = self.env.clock.monotonic();
        if let Some(sent_at) = sent_at {
            self.round_trips.lock().entry(node).or_default().note(sent_at, connection.used_at);
        }
        pool.keep(connection);
        Ok(reply)
    }

    fn pool(&self, node: NodeId, class: Class) -> Arc<Pool> {
        self.pools.lock().entry((node, class)).or_insert_with(|| Pool::new(class, None)).clone()
    }

    async fn connect(&self, node: NodeId, address: String) -> Result<Connection, String> {
        let stream = self.dialer.connect(node, &address, Protocol::Http).await.map_err(|error| error.to_string())?;
        let (sender, connection) = http1::handshake(TokioIo::new(stream)).await.map_err(|error| error.to_string())?;
        let serve = async {
            if let Err(error) = connection.await {
                tracing::debug!(%error, "connection to a node failed");
            }
        };
        // The task that drives the connection ends when the connection is dropped or breaks.
        self.env.spawn.task("peer-connection", Box::pin(serve));
        Ok(Connection { address, sender, used_at: self.env.clock.monotonic() })
    }
}

/// The failure of a call to an address rather than to a known node.
#[derive(Debug)]
pub(crate) enum DoorFault {
    /// The node at the address belongs to another cluster, and will never admit this one.
    AnotherCluster,
    /// The node rejected the call as unknown or malformed, as an older release does.
    NotUnderstood,
    /// The call failed for any other reason, which may be temporary.
    Failed(String),
}

/// Calls the node at `address` without a client certificate. If `expected` is set, the node's certificate authority
/// must have that fingerprint. Returns the response and the authority's fingerprint.
///
/// # Errors
///
/// [`DoorFault`].
pub(crate) async fn call_stranger(
    env: &Env,
    levels: &FeatureLevels,
    address: &str,
    expected: Option<[u8; 32]>,
    call: Call,
) -> Result<(Response, [u8; 32]), DoorFault> {
    let mut expired = env.clock.sleep(call.deadline);
    let pending = async {
        let failed = |error: &dyn std::error::Error| DoorFault::Failed(error.to_string());
        let stream = env.net.connect(address.to_owned()).await.map_err(|error| failed(&error))?;
        let (stream, fingerprint) = connect_as_stranger(env, expected, stream)
            .await
            .map_err(|error| if is_of_another_cluster(&error) { DoorFault::AnotherCluster } else { failed(&error) })?;
        Ok((exchange(env, stream, address, levels, call).await?, fingerprint))
    };
    tokio::select! {
        biased;
        response = pending => response,
        () = &mut expired => Err(DoorFault::Failed("the request timed out".to_owned())),
    }
}

impl Tls {
    /// Calls the member at `address`, whichever node it is.
    ///
    /// # Errors
    ///
    /// [`DoorFault`].
    pub(crate) async fn call_member(
        &self,
        env: &Env,
        levels: &FeatureLevels,
        address: &str,
        call: Call,
    ) -> Result<Response, DoorFault> {
        let mut expired = env.clock.sleep(call.deadline);
        let pending = async {
            let failed = |error: std::io::Error| match is_of_another_cluster(&error) {
                true => DoorFault::AnotherCluster,
                false => DoorFault::Failed(error.to_string()),
            };
            let stream = env.net.connect(address.to_owned()).await.map_err(failed)?;
            let stream = self.introduce(stream).await.map_err(failed)?;
            exchange(env, stream, address, levels, call).await
        };
        tokio::select! {
            biased;
            response = pending => response,
            () = &mut expired => Err(DoorFault::Failed("the request timed out".to_owned())),
        }
    }
}

/// Makes one call over a dedicated connection.
async fn exchange<S: env::Stream>(
    env: &Env,
    stream: S,
    address: &str,
    levels: &FeatureLevels,
    call: Call,
) -> Result<Response, DoorFault> {
    let failed = |error: hyper::Error| DoorFault::Failed(error.to_string());
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await.map_err(failed)?;
    let pending = async {
        let (request, _) = wire::request(address, levels, call);
        let response = sender.send_request(request).await.map_err(failed)?;
        match response.status() {
            StatusCode::OK => wire::read_response(env, response).await.map_err(DoorFault::Failed),
            StatusCode::BAD_REQUEST => Err(DoorFault::NotUnderstood),
            status => Err(DoorFault::Failed(format!("the node responded with {status}"))),
        }
    };
    tokio::select! {
        biased;
        reply = pending => reply,
        ended = connection => Err(DoorFault::Failed(format!("the connection was closed: {ended:?}"))),
    }
}

impl Pool {
    fn new(class: Class, responded_at: Option<Duration>) -> Arc<Self> {
        let permits = Semaphore::new(class.width());
        Arc::new(Self { permits, idle: Mutex::default(), responded_at: Mutex::new(responded_at) })
    }

    async fn take_idle(&self, address: &str, now: Duration) -> Option<Connection> {
        loop {
            let mut connection = {
                let mut idle = self.idle.lock();
                // Drop connections that lead to an old address, are closed, or are about to time out.
                let is_fresh = |connection: &Connection| now < connection.used_at + IDLE_TIME_MAX;
                idle.retain(|it| it.address == address && !it.sender.is_closed() && is_fresh(it));
                idle.pop()?
            };
            // Wait until the connection is ready: its task may not have noticed yet that the previous response was
            // fully read.
            if connection.sender.ready().await.is_ok() {
                return Some(connection);
            }
        }
    }

    fn keep(&self, connection: Connection) {
        *self.responded_at.lock() = Some(connection.used_at);
        self.idle.lock().push(connection);
    }
}
