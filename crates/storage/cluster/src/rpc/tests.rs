//! Tests RPC between two nodes over loopback.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use env::{Env, Listener, Net, NetFuture, SimFiles, Stream, UnixMillis};
use meta::Command;
use meta::command::RaiseLevel;
use meta::level::FeatureLevel;
use meta_engine::{LogId, MetaConfig, MetaEngine};
use placement::NodeId;

use super::*;
use crate::security::fingerprint;
use crate::testing::{CLUSTER, Door, Listening};

const DEADLINE: Duration = Duration::from_secs(10);

/// A test handler that responds with the request and the caller's node ID.
struct Echo;

impl Handler for Echo {
    fn handle(&self, from: NodeId, call: Call) -> HandlerFuture<'_> {
        Box::pin(async move { Some(Response { body: call.body, ..Response::new(&(from, call.head.to_vec())) }) })
    }
}

/// Never responds.
struct Silent;

impl Handler for Silent {
    fn handle(&self, _: NodeId, _: Call) -> HandlerFuture<'_> {
        Box::pin(std::future::pending())
    }
}

/// A network wrapper that counts the connections made.
struct Counted {
    net: Arc<dyn Net>,
    made: AtomicUsize,
    /// Further connections are refused.
    made_max: usize,
}

impl Counted {
    fn new(env: &Env) -> Self {
        Self { net: env.net.clone(), made: AtomicUsize::new(0), made_max: usize::MAX }
    }
}

impl Net for Counted {
    fn resolve(&self, host: String, port: u16) -> NetFuture<'static, Vec<SocketAddr>> {
        self.net.resolve(host, port)
    }

    fn connect(&self, address: String) -> NetFuture<'static, Box<dyn Stream>> {
        if self.made_max <= self.made.fetch_add(1, Ordering::Relaxed) {
            return Box::pin(async { Err(std::io::ErrorKind::ConnectionRefused.into()) });
        }
        self.net.connect(address)
    }

    fn listen(&self, address: String) -> NetFuture<'static, Box<dyn Listener>> {
        self.net.listen(address)
    }
}

/// Starts node 2, which echoes shard reads and never responds to page requests.
async fn start(door: &Door) -> Listening {
    let listening = Listening::start(door, NodeId(2)).await;
    listening.server.register(&[Method::ShardRead, Method::ShardReadXxh3], Arc::new(Echo));
    listening.server.register(&[Method::Pages], Arc::new(Silent));
    listening.server.register(&[Method::Join], Arc::new(Echo));
    listening
}

/// Returns the client of node 1, which has the address of node 2 for both node 2 and node 3.
fn caller(door: &Door, running: &Listening) -> Arc<Peers> {
    door.peers(NodeId(1), &[(NodeId(2), &running.address), (NodeId(3), &running.address)])
}

fn call(method: Method) -> Call {
    let body = vec![Bytes::from_static(b"first "), Bytes::from(vec![7; 1 << 20])];
    Call { body, ..Call::new(method, &"question", DEADLINE) }
}

#[tokio::test]
async fn a_call_reaches_its_handler_with_the_caller_s_identity_and_comes_back() {
    let door = Door::open(Env::real());
    let running = start(&door).await;
    let peers = caller(&door, &running);
    for _ in 0..3 {
        let response = peers.call(NodeId(2), call(Method::ShardRead)).await.unwrap();
        let (from, head): (NodeId, Vec<u8>) = response.parse(NodeId(2)).unwrap();
        assert_eq!((from, head), (NodeId(1), postcard::to_vec(&"question").unwrap()));
        assert_eq!(response.body.concat().len(), 6 + (1 << 20));
    }
    running.stop().await;
    let gone = peers.call(NodeId(2), call(Method::ShardRead)).await;
    assert!(matches!(gone, Err(CallError::Unreachable { .. } | CallError::Broken { .. })), "{gone:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn calls_that_follow_each_other_share_a_connection() {
    let env = Env::real();
    let counted = Arc::new(Counted::new(&env));
    let door = Door::open(Env { net: counted.clone(), ..env });
    let running = start(&door).await;
    let peers = caller(&door, &running);
    for _ in 0..200 {
        peers.call(NodeId(2), call(Method::ShardRead)).await.unwrap();
    }
    assert_eq!(counted.made.load(Ordering::Relaxed), 1);
    running.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn calls_that_nobody_waits_for_keep_their_connection() {
    let env = Env::real();
    let counted = Arc::new(Counted::new(&env));
    let door = Door::open(Env { net: counted.clone(), ..env });
    let running = start(&door).await;
    let peers = caller(&door, &running);
    for _ in 0..50 {
        let (sender, ended) = tokio::sync::oneshot::channel();
        let caller = peers.clone();
        let calling = async move { sender.send(caller.call(NodeId(2), call(Method::ShardRead)).await.is_ok()) };
        peers.see_out(futures_util::stream::once(calling));
        assert_eq!(ended.await, Ok(true));
    }
    assert_eq!(counted.made.load(Ordering::Relaxed), 1);
    running.stop().await;
}

/// Sends a call that may use a channel, and returns whether it did.
async fn uses_channel(peers: &Peers, size: usize) -> Result<bool, CallError> {
    let transfer = Some(Transfer { method: Method::ShardReadXxh3, size });
    let call = Call { transfer, ..Call::new(Method::ShardRead, &"question", DEADLINE) };
    peers.call(NodeId(2), call).await.map(|response| response.is_from_channel)
}

#[tokio::test]
async fn transfers_share_a_channel_once_the_node_has_offered_one() {
    let env = Env::real();
    let counted = Arc::new(Counted::new(&env));
    let door = Door::open(Env { net: counted.clone(), ..env });
    let running = start(&door).await;
    let peers = caller(&door, &running);
    assert!(!uses_channel(&peers, 100).await.unwrap());
    let used = futures_util::future::try_join_all((0..20).map(|_| uses_channel(&peers, 100))).await.unwrap();
    assert_eq!((used, counted.made.load(Ordering::Relaxed)), (vec![true; 20], 2));
    assert!(!uses_channel(&peers, 5 << 20).await.unwrap(), "too large for a frame");
    running.stop().await;
}

#[tokio::test]
async fn a_transfer_uses_http_if_its_channel_cannot_be_opened() {
    let door = Door::open(Env::real());
    let running = start(&door).await;
    let tls = door.tls(NodeId(1));
    let refusing = Arc::new(Counted { made_max: 1, ..Counted::new(&door.env) });
    let peers = Peers::new(Env { net: refusing.clone(), ..door.env.clone() }, Arc::new(FeatureLevels::new(1)));
    peers.use_tls(tls);
    peers.set_addresses([(NodeId(2), running.address.clone())].into());
    for _ in 0..3 {
        assert!(!uses_channel(&peers, 100).await.unwrap());
    }
    assert!(1 < refusing.made.load(Ordering::Relaxed), "a channel was attempted");
    running.stop().await;
}

#[tokio::test]
async fn a_node_that_is_not_the_one_expected_is_not_told_anything() {
    let door = Door::open(Env::real());
    let running = start(&door).await;
    let peers = caller(&door, &running);
    let refused = peers.call(NodeId(3), call(Method::ShardRead)).await;
    assert!(matches!(refused, Err(CallError::Unreachable { .. })), "{refused:?}");
    let unknown = peers.call(NodeId(9), call(Method::ShardRead)).await;
    assert!(matches!(unknown, Err(CallError::Unreachable { .. })), "{unknown:?}");
    let other = Door::open(Env::real());
    let foreign = caller(&other, &running).call(NodeId(2), call(Method::ShardRead)).await;
    assert!(foreign.is_err(), "a certificate of another cluster with the same id");
    running.stop().await;
}

#[tokio::test]
async fn a_caller_without_a_certificate_can_only_request_to_join() {
    let door = Door::open(Env::real());
    let running = start(&door).await;
    let right = fingerprint(door.authority.certificate());
    let query = |fingerprint, method| {
        let (env, address) = (door.env.clone(), running.address.clone());
        let call = Call::new(method, &"question", DEADLINE);
        async move { call_stranger(&env, &FeatureLevels::new(1), &address, fingerprint, call).await }
    };
    assert_eq!(query(Some(right), Method::Join).await.unwrap().1, right);
    assert_eq!(query(None, Method::Join).await.unwrap().1, right);
    assert!(matches!(query(Some([0; 32]), Method::Join).await, Err(DoorFault::AnotherCluster)));
    let refused = query(Some(right), Method::ShardRead).await;
    assert!(matches!(&refused, Err(DoorFault::Failed(reason)) if reason.contains("403")), "{refused:?}");
    running.server.ban(vec![NodeId(1)]);
    let banned = caller(&door, &running);
    let refused = banned.call(NodeId(2), call(Method::ShardRead)).await;
    assert!(matches!(refused, Err(CallError::Forbidden { .. })), "{refused:?}");
    assert!(banned.report_removal().await);
    assert!(!door.peers(NodeId(3), &[(NodeId(2), &running.address)]).report_removal().await);
    running.stop().await;
}

#[tokio::test]
async fn a_silent_node_costs_no_more_than_the_deadline_and_an_unknown_method_nothing() {
    let door = Door::open(Env::real());
    let running = start(&door).await;
    let peers = caller(&door, &running);
    let late = Call { deadline: Duration::from_millis(300), ..call(Method::Pages) };
    assert!(matches!(peers.call(NodeId(2), late).await, Err(CallError::Expired { .. } | CallError::Broken { .. })));
    let unanswered = peers.call(NodeId(2), call(Method::Propose)).await;
    assert!(matches!(unanswered, Err(CallError::Overloaded { .. })), "{unanswered:?}");
    assert!(peers.call(NodeId(2), call(Method::ShardRead)).await.is_ok());
    running.stop().await;
}

#[tokio::test]
async fn a_renewed_certificate_is_used_without_a_restart() {
    let door = Door::open(Env::real());
    let running = start(&door).await;
    let tls = door.tls(NodeId(1));
    let peers = Peers::new(door.env.clone(), Arc::new(FeatureLevels::new(1)));
    peers.use_tls(tls.clone());
    peers.set_addresses([(NodeId(2), running.address.clone())].into());
    tls.renew(&door.credentials(NodeId(5))).unwrap();
    let response = peers.call(NodeId(2), call(Method::ShardRead)).await.unwrap();
    let (from, _): (NodeId, Vec<u8>) = response.parse(NodeId(2)).unwrap();
    assert_eq!(from, NodeId(5));
    running.stop().await;
}

#[tokio::test]
async fn a_rotation_ends_the_connections_and_sessions_of_the_old_authority_only() {
    let (old, new) = (Door::open(Env::real()), Door::open(Env::real()));
    let both = |signer: &Door, other: &Door, node| {
        let mut credentials = signer.credentials(NodeId(node));
        credentials.trust.others.insert(other.authority.certificate().to_vec());
        credentials
    };
    let running = start(&old).await;
    let [outdated, current] = [both(&old, &new, 1), both(&new, &old, 1)].map(|credentials| {
        let peers = Peers::new(old.env.clone(), Arc::new(FeatureLevels::new(1)));
        peers.use_tls(Arc::new(Tls::new(&old.env, &credentials).unwrap()));
        peers.set_addresses([(NodeId(2), running.address.clone())].into());
        peers
    });
    let works = async |peers: &Peers| peers.call(NodeId(2), Call::new(Method::ShardRead, &(), DEADLINE)).await.is_ok();
    assert!(works(&outdated).await && !works(&current).await);
    for credentials in [both(&old, &new, 2), both(&new, &old, 2)] {
        running.tls.renew(&credentials).unwrap();
        for peers in [&outdated, &current] {
            peers.reconnect();
            assert!(works(peers).await && !peers.has_earlier_calls());
        }
    }
    running.tls.renew(&new.credentials(NodeId(2))).unwrap();
    assert!(!works(&outdated).await, "the open connection");
    assert!(!works(&outdated).await, "a resumed session");
    assert!(works(&current).await);

    let mut pending = Box::pin(current.call(NodeId(2), call(Method::Pages)));
    assert!(futures_util::FutureExt::now_or_never(&mut pending).is_none());
    current.reconnect();
    assert!(current.has_earlier_calls());
    drop(pending);
    assert!(!current.has_earlier_calls());
    running.stop().await;
}

/// Returns the feature levels of a node whose data is at level `own`.
async fn levels(env: &Env, own: FeatureLevel, highest: FeatureLevel) -> Arc<FeatureLevels> {
    let files = SimFiles::new(1);
    files.mount(Path::new("/disk"));
    let env = Env { files: Arc::new(files), ..env.clone() };
    let config = MetaConfig { lineage_id: Some(CLUSTER), ..MetaConfig::default() };
    let opened = MetaEngine::open(&env, &[PathBuf::from("/disk/meta")], config).await.unwrap();
    let raise = Command::RaiseLevel(RaiseLevel { to: own });
    opened.engine.apply(LogId { term: 1, node: 1, index: 1 }, UnixMillis(1), &[raise]).unwrap();
    let levels = Arc::new(FeatureLevels::new(highest));
    assert_eq!(levels.own(), 1, "before there is a state");
    levels.follow(opened.engine);
    levels
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_answer_each_other_as_far_as_their_programs_reach() {
    let door = Door::open(Env::real());
    type Expected = fn(&Result<Response, CallError>) -> bool;
    type Case = (&'static str, (FeatureLevel, FeatureLevel), (FeatureLevel, FeatureLevel), Expected);
    let responded: Expected = |response| response.is_ok();
    let cases: [Case; 6] = [
        ("of one release", (1, 1), (1, 1), responded),
        ("the caller can do more", (1, 2), (1, 1), responded),
        ("the caller lags behind", (1, 2), (2, 2), responded),
        ("the callee lags behind", (2, 3), (1, 2), responded),
        ("the callee is too old", (2, 2), (1, 1), |response| {
            matches!(response, Err(CallError::Behind { highest: 1, .. }))
        }),
        ("the caller is too old", (1, 1), (2, 2), |response| matches!(response, Err(CallError::Overloaded { .. }))),
    ];
    for (name, caller, callee, expected) in cases {
        let listening = Listening::start_with(&door, NodeId(2), levels(&door.env, callee.0, callee.1).await).await;
        listening.server.register(&[Method::ShardRead], Arc::new(Echo));
        let levels = levels(&door.env, caller.0, caller.1).await;
        let peers = door.peers_with(NodeId(1), &[(NodeId(2), &listening.address)], levels);
        // Keep the call small: a refusal can arrive before a large call is fully sent, and is then lost with the
        // connection.
        let response = peers.call(NodeId(2), Call::new(Method::ShardRead, &"question", DEADLINE)).await;
        assert!(expected(&response), "{name}: {response:?}");
        // A refused call also reports the node's highest feature level.
        assert_eq!(peers.highest_level_of(NodeId(2), DEADLINE).await, Some(callee.1), "{name}");
        listening.stop().await;
        assert_eq!(peers.highest_level_of(NodeId(2), DEADLINE).await, None, "{name}");
    }
}
