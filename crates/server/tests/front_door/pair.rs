//! A fixture of two nodes over loopback: the only voter, and a follower whose replication a test can suspend.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use cluster::{ClusterConfig, Entry, NodeConfig};
use env::{Env, Listener, Net, NetFuture, Stream};
use meta::level::FeatureLevel;
use tokio::sync::watch;

use crate::door::Door;

/// Two frontends of one cluster, with the bucket `bucket`.
pub struct Pair {
    pub leader: Door,
    pub follower: Door,
    is_lagging: watch::Sender<bool>,
}

impl Pair {
    pub async fn open(level: FeatureLevel) -> Self {
        let is_lagging = watch::Sender::new(false);
        let net = Arc::new(SuspendableNet { env: Env::real(), is_suspended: is_lagging.subscribe() });
        let (leader, address) = start(Env { net, ..Env::real() }, Entry::Init, level).await;
        let token = leader.cluster.create_join_token(Duration::from_secs(3600)).await.unwrap();
        let (follower, _) = start(Env::real(), Entry::Join { seeds: vec![address], token }, level).await;
        Self { leader, follower, is_lagging }
    }

    /// Lets the follower catch up, and then withholds all further log entries from it. It can still call the leader.
    pub async fn lag(&self) {
        self.resume();
        self.follower.cluster.consensus().read().await.unwrap();
        self.is_lagging.send_replace(true);
    }

    pub fn resume(&self) {
        self.is_lagging.send_replace(false);
    }
}

async fn start(env: Env, entry: Entry, level: FeatureLevel) -> (Door, String) {
    let address = env.net.listen("127.0.0.1:0".to_owned()).await.unwrap().local_address().unwrap().to_string();
    let node =
        NodeConfig { address: address.clone(), rack: String::new(), role: cluster::Role::All, entry, discovery: None };
    let configure = |config: &mut ClusterConfig| {
        config.node = Some(node);
        config.profile = Some("1+1".parse().unwrap());
        config.meta.highest_level = level;
    };
    (Box::pin(Door::open_with(env, configure)).await, address)
}

/// A network whose outgoing connections transmit nothing while it is suspended.
struct SuspendableNet {
    env: Env,
    is_suspended: watch::Receiver<bool>,
}

impl Net for SuspendableNet {
    fn resolve(&self, host: String, port: u16) -> NetFuture<'static, Vec<SocketAddr>> {
        self.env.net.resolve(host, port)
    }

    fn connect(&self, address: String) -> NetFuture<'static, Box<dyn Stream>> {
        let (env, mut is_suspended) = (self.env.clone(), self.is_suspended.clone());
        Box::pin(async move {
            let mut peer = env.net.connect(address).await?;
            let (near, mut far) = tokio::io::duplex(1 << 16);
            let relay = async move {
                let mut copy = std::pin::pin!(tokio::io::copy_bidirectional(&mut far, &mut peer));
                while is_suspended.wait_for(|is_suspended| !is_suspended).await.is_ok() {
                    tokio::select! {
                        biased;
                        changed = is_suspended.changed() => if changed.is_err() { return },
                        _ = &mut copy => return,
                    }
                }
            };
            drop(env.spawn.task("relay", Box::pin(relay)));
            Ok(Box::new(near) as Box<dyn Stream>)
        })
    }

    fn listen(&self, address: String) -> NetFuture<'static, Box<dyn Listener>> {
        self.env.net.listen(address)
    }
}
