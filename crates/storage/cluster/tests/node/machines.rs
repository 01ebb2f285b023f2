//! Test machines with files and clocks of their own, which call each other over loopback.

use std::future::Future;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use cluster::{Cluster, ClusterConfig, Entry, NodeConfig, Role};
use env::{Clock, Env, RealClock, UnixMillis};
use meta::level::FeatureLevel;
use parking_lot::Mutex;
use placement::Profile;
use tempfile::TempDir;
use tokio::net::TcpSocket;

/// The setting for entering a cluster as an existing member, which needs no seed addresses.
pub(crate) const MEMBER: Entry = Entry::Member { seeds: Vec::new() };

/// Timeout after which a test is considered stuck.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Returns a loopback address for a node. A socket that does not listen holds it until the process ends, so that no
/// other test gets the port while the node is down.
pub(crate) fn reserve_address() -> String {
    static HELD: Mutex<Vec<TcpSocket>> = Mutex::new(Vec::new());
    let socket = TcpSocket::new_v4().unwrap();
    socket.set_reuseaddr(true).unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let address = socket.local_addr().unwrap().to_string();
    // Only Linux lets a listener share the address.
    HELD.lock().extend(cfg!(target_os = "linux").then_some(socket));
    address
}

/// The clock of one machine, which a test sets ahead.
pub(crate) struct SetClock {
    real: RealClock,
    machine: u128,
    ahead_millis: AtomicU64,
}

impl SetClock {
    pub(crate) fn set_ahead(&self, span: Duration) {
        self.ahead_millis.store(u64::try_from(span.as_millis()).unwrap(), Ordering::SeqCst);
    }
}

impl Clock for SetClock {
    fn now(&self) -> UnixMillis {
        UnixMillis(self.real.now().0 + self.ahead_millis.load(Ordering::SeqCst))
    }

    fn monotonic(&self) -> Duration {
        self.real.monotonic()
    }

    fn sleep(&self, span: Duration) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        self.real.sleep(span)
    }

    fn boot_id(&self) -> Option<u128> {
        Some(self.machine)
    }
}

pub(crate) struct Machines {
    root: TempDir,
    pub(crate) addresses: Vec<String>,
    pub(crate) clocks: Vec<Arc<SetClock>>,
    pub(crate) roles: Vec<Role>,
}

impl Machines {
    pub(crate) fn new(count: usize) -> Self {
        let clock = |machine| SetClock { real: RealClock::new(), machine, ahead_millis: AtomicU64::new(0) };
        Self {
            root: TempDir::new().unwrap(),
            addresses: (0..count).map(|_| reserve_address()).collect(),
            clocks: (1..).take(count).map(|machine| Arc::new(clock(machine))).collect(),
            roles: vec![Role::All; count],
        }
    }

    pub(crate) fn disk(&self, number: usize) -> PathBuf {
        self.root.path().join(format!("disk{number}"))
    }

    /// Starts a machine on its own disk, as a release that supports feature level `highest`.
    pub(crate) async fn start(&self, machine: usize, highest: FeatureLevel, entry: Entry) -> cluster::Result<Cluster> {
        self.start_on(self.disk(machine), machine, highest, entry).await
    }

    pub(crate) async fn start_on(
        &self,
        disk: PathBuf,
        machine: usize,
        highest: FeatureLevel,
        entry: Entry,
    ) -> cluster::Result<Cluster> {
        self.start_on_all(vec![disk], machine, highest, entry).await
    }

    pub(crate) async fn start_on_all(
        &self,
        disks: Vec<PathBuf>,
        machine: usize,
        highest: FeatureLevel,
        entry: Entry,
    ) -> cluster::Result<Cluster> {
        let mut config = ClusterConfig::new(disks);
        config.node = Some(NodeConfig {
            address: self.addresses[machine].clone(),
            rack: String::new(),
            role: self.roles[machine],
            entry,
            discovery: None,
        });
        config.profile = Some(Profile::new(1, 1).unwrap());
        config.meta.highest_level = highest;
        config.meta.log_segment_bytes = 1 << 20;
        config.extent_size_max = 1 << 20;
        config.probe_interval = Duration::from_millis(100);
        let env = Env { clock: self.clocks[machine].clone(), ..Env::real() };
        Cluster::open(&env, config).await
    }

    pub(crate) async fn found(&self, highest: FeatureLevel) -> Cluster {
        self.start(0, highest, Entry::Init).await.unwrap()
    }

    pub(crate) async fn join(&self, door: &Cluster, machine: usize, highest: FeatureLevel) -> cluster::Result<Cluster> {
        let token = door.create_join_token(TIMEOUT).await.unwrap();
        self.start(machine, highest, Entry::Join { seeds: vec![self.addresses[0].clone()], token }).await
    }

    pub(crate) async fn restart(&self, node: Cluster, machine: usize, highest: FeatureLevel) -> Cluster {
        node.close().await.unwrap();
        self.start(machine, highest, MEMBER).await.unwrap()
    }
}

pub(crate) async fn wait_until(what: &str, mut holds: impl AsyncFnMut() -> bool) {
    let waited = async {
        while !holds().await {
            Env::real().clock.sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(TIMEOUT, waited).await.unwrap_or_else(|_| panic!("waited in vain for {what}"));
}

/// Waits until all nodes of the cluster are voters.
pub(crate) async fn wait_for_voters(node: &Cluster) {
    let all_vote = async || node.overview().await.is_ok_and(|it| it.nodes.iter().all(|node| node.votes));
    wait_until("all nodes to vote", all_vote).await;
}
