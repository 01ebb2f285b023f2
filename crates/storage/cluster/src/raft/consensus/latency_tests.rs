//! Tests three voters with slow links and slow disks, on simulated time.

use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use env::{Clock, Listener, Net, NetFuture, RealClock, SimFiles, SimSpawn, Stream, UnixMillis};
use futures_util::future::{BoxFuture, join_all};
use meta::command::{DocumentState, SetDocument};
use meta_engine::MetaConfig;

use super::*;
use crate::raft::types::Vote;
use crate::rpc::{Call, Handler, HandlerFuture, Method};
use crate::testing::{CLUSTER, Door, Listening};

const IDS: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];
const SECOND: Duration = Duration::from_secs(1);

/// The paused clock of the test's runtime.
struct PausedClock {
    start: tokio::time::Instant,
    /// Timers of at least this duration never fire.
    timer_limit: Duration,
}

impl PausedClock {
    #[expect(clippy::disallowed_methods, reason = "this type implements a clock")]
    fn new(timer_limit: Duration) -> Arc<Self> {
        Arc::new(Self { start: tokio::time::Instant::now(), timer_limit })
    }
}

impl Clock for PausedClock {
    fn now(&self) -> UnixMillis {
        RealClock::new().now()
    }

    fn monotonic(&self) -> Duration {
        self.start.elapsed()
    }

    fn sleep(&self, span: Duration) -> BoxFuture<'static, ()> {
        if span < self.timer_limit { RealClock::new().sleep(span) } else { Box::pin(std::future::pending::<()>()) }
    }
}

/// Connections in memory, because a paused clock advances while a task waits for a socket.
#[derive(Default)]
struct Pipes(Mutex<BTreeMap<String, mpsc::Sender<Box<dyn Stream>>>>);

struct Port {
    address: SocketAddr,
    incoming: mpsc::Receiver<Box<dyn Stream>>,
}

impl Net for Pipes {
    fn resolve(&self, _: String, _: u16) -> NetFuture<'static, Vec<SocketAddr>> {
        unreachable!("all addresses are numeric")
    }

    fn connect(&self, address: String) -> NetFuture<'static, Box<dyn Stream>> {
        let (near, far) = tokio::io::duplex(1 << 16);
        let is_accepted = self.0.lock()[&address].try_send(Box::new(far)).is_ok();
        let stream: io::Result<Box<dyn Stream>> =
            if is_accepted { Ok(Box::new(near)) } else { Err(io::ErrorKind::ConnectionRefused.into()) };
        Box::pin(std::future::ready(stream))
    }

    fn listen(&self, _: String) -> NetFuture<'static, Box<dyn Listener>> {
        let mut ports = self.0.lock();
        let address: SocketAddr = format!("127.0.0.1:{}", ports.len() + 1).parse().unwrap();
        let (sender, incoming) = mpsc::channel(64);
        ports.insert(address.to_string(), sender);
        let port: io::Result<Box<dyn Listener>> = Ok(Box::new(Port { address, incoming }));
        Box::pin(std::future::ready(port))
    }
}

impl Listener for Port {
    fn accept(&mut self) -> NetFuture<'_, (Box<dyn Stream>, SocketAddr)> {
        Box::pin(async move { Ok((self.incoming.recv().await.unwrap(), self.address)) })
    }

    fn local_address(&self) -> io::Result<SocketAddr> {
        Ok(self.address)
    }
}

/// The duration of each write of a log.
#[derive(Default)]
struct SyncTime(Mutex<Duration>);

impl env::Pace for SyncTime {
    fn delay(&self, name: &str) -> Option<Duration> {
        let time = *self.0.lock();
        (name.starts_with("meta-log") && !time.is_zero()).then_some(time)
    }
}

/// Delays calls and responses. The round trip between two nodes is the larger of their `distances`.
struct Distant {
    consensus: ConsensusHandler,
    clock: Arc<dyn Clock>,
    distances: BTreeMap<NodeId, Duration>,
}

impl Handler for Distant {
    fn handle(&self, from: NodeId, call: Call) -> HandlerFuture<'_> {
        let one_way = self.distances[&from].max(self.distances[&self.consensus.node]) / 2;
        Box::pin(async move {
            self.clock.sleep(one_way).await;
            let response = self.consensus.handle(from, call).await;
            self.clock.sleep(one_way).await;
            response
        })
    }
}

struct Voter {
    consensus: Arc<RaftConsensus>,
    listening: Listening,
    sync_time: Arc<SyncTime>,
}

impl Voter {
    async fn start(door: &Door, node: NodeId, peers: Arc<Peers>, listening: Listening) -> Self {
        let files = SimFiles::new(node.0);
        files.mount(Path::new("/disk"));
        let sync_time = Arc::new(SyncTime::default());
        let spawn = Arc::new(SimSpawn::new(door.env.clock.clone(), sync_time.clone()));
        let env = Env { files: Arc::new(files), spawn, ..door.env.clone() };
        // A periodic wakeup of the log's writer would start its delay early, and so shorten the next write.
        let engine_env = Env { clock: PausedClock::new(SECOND), ..env.clone() };
        let config = MetaConfig { lineage_id: Some(CLUSTER), ..MetaConfig::default() };
        let opened = MetaEngine::open(&engine_env, &[PathBuf::from("/disk/meta")], config).await.unwrap();
        peers.levels().follow(opened.engine.clone());
        let jobs = Jobs::new(&env);
        let consensus = RaftConsensus::start((&env, &jobs), opened, node, peers, 30 * SECOND, None).await.unwrap();
        consensus.serve(&listening.server);
        Self { consensus, listening, sync_time }
    }

    fn term(&self) -> u64 {
        self.consensus.metrics().borrow().current_term
    }

    async fn write(&self) {
        let set = SetDocument { name: "document".to_owned(), expected: DocumentState::Absent, value: Some(vec![1]) };
        let outcome = self.consensus.propose(Command::SetDocument(set)).await;
        assert!(matches!(outcome, Ok(Ok(_))), "{outcome:?}");
    }

    /// Measures the round trips to the other voters, as the periodic calls of a complete node do.
    async fn probe(&self) {
        for node in IDS.into_iter().filter(|node| *node != self.consensus.node) {
            let call = Call::new(Method::RaftConfirm, &Vote::new(0, 0), SECOND);
            assert!(self.consensus.peers.call(node, call).await.is_ok());
        }
    }

    async fn kill(self) {
        self.consensus.queue_jobs.abort();
        self.consensus.raft_jobs.abort();
        self.consensus.raft.shutdown().await.unwrap();
        self.listening.stop().await;
    }
}

/// Starts three voters without delays. The first is the leader.
async fn start() -> (Arc<dyn Clock>, Vec<Voter>) {
    let clock: Arc<dyn Clock> = PausedClock::new(Duration::MAX);
    let door = Door::open(Env { clock: clock.clone(), net: Arc::new(Pipes::default()), ..Env::real() });
    let servers = join_all(IDS.map(|node| Listening::start(&door, node))).await;
    let addresses: Vec<String> = servers.iter().map(|server| server.address.clone()).collect();
    let known: Vec<(NodeId, &str)> = IDS.into_iter().zip(addresses.iter().map(String::as_str)).collect();
    let mut voters = Vec::new();
    for (node, listening) in IDS.into_iter().zip(servers) {
        voters.push(Voter::start(&door, node, door.peers(node, &known), listening).await);
    }
    voters[0].consensus.begin(&addresses[0]).await.unwrap();
    for &(node, address) in &known[1..] {
        voters[0].consensus.add_learner(node, address).await.unwrap();
    }
    clock.sleep(SECOND).await;
    voters[0].consensus.set_voters(IDS.into()).await.unwrap();
    clock.sleep(SECOND).await;
    (clock, voters)
}

#[tokio::test(start_paused = true)]
async fn a_distant_leader_hands_over_or_else_reports_its_distance() {
    for (millis, stays) in [([300, 2, 2], false), ([300, 300, 300], true)] {
        let (clock, voters) = start().await;
        let term = voters[0].term();
        for voter in &voters {
            let distances = IDS.into_iter().zip(millis.map(Duration::from_millis)).collect();
            let distant = Distant { consensus: voter.consensus.handler(), clock: clock.clone(), distances };
            voter.listening.server.register(&ConsensusHandler::METHODS, Arc::new(distant));
        }
        while clock.monotonic() < 35 * SECOND {
            join_all(voters.iter().map(Voter::probe)).await;
            clock.sleep(3 * SECOND).await;
        }
        assert_eq!(voters[0].consensus.is_leader(), stays);
        assert_eq!(voters[0].term(), term + u64::from(!stays));
        assert_eq!(voters.iter().any(|voter| voter.consensus.succession.excessive_distance().is_some()), stays);
        voters[0].write().await;
        join_all(voters.into_iter().map(Voter::kill)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn one_election_replaces_the_leader_on_slow_and_on_unequal_disks() {
    for seconds in [[1, 1], [0, 1], [0, 3], [3, 0]] {
        let (clock, mut voters) = start().await;
        let term = voters[0].term();
        voters.remove(0).kill().await;
        for (voter, time) in voters.iter().zip(seconds.map(Duration::from_secs)) {
            *voter.sync_time.0.lock() = time;
        }
        clock.sleep(6 * SECOND).await;
        let leader = voters.iter().find(|voter| voter.consensus.is_leader());
        let leader = leader.unwrap_or_else(|| panic!("no leader with syncs of {seconds:?} seconds"));
        leader.write().await;
        assert_eq!(leader.term(), term + 1, "{seconds:?}");
        join_all(voters.into_iter().map(Voter::kill)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_leader_accepts_proposals_while_its_followers_sync_for_longer_than_an_election_timeout() {
    let (clock, voters) = start().await;
    for voter in &voters[1..] {
        *voter.sync_time.0.lock() = 3 * SECOND;
    }
    let second_write = async {
        clock.sleep(2 * SECOND).await;
        // The batcher would hide a refusal by its retries.
        let written = voters[0].consensus.raft.client_write(entry::Batch::new(UnixMillis(0), Vec::new())).await;
        assert_eq!(written.err().map(|error| error.to_string()), None);
    };
    tokio::join!(voters[0].write(), second_write);
    join_all(voters.into_iter().map(Voter::kill)).await;
}
