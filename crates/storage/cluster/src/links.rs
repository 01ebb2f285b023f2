//! [`Links`]: this node's connections to other nodes, its listener and its current certificate.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use env::{Env, Listener};
use jobs::{Group, Jobs};
use meta::level::FeatureLevel;
use parking_lot::Mutex;
use placement::NodeId;
use tokio::sync::watch;

use crate::error::{Error, Result};
use crate::membership::addresses::{Directory, announce};
use crate::membership::discovery::Introduction;
use crate::rpc::{Call, FeatureLevels, Method, Peers, Server, Tls};
use crate::security::{Announcement, ClusterSecret, NodeCredentials};

/// Timeout for a response from the former address of this node.
const TWIN_DEADLINE: Duration = Duration::from_secs(3);

/// The RPC client, and the RPC server once the node has a certificate.
pub(crate) struct Links {
    env: Env,
    /// The registry of the node. The links are its first component.
    pub(crate) jobs: Jobs,
    pub(crate) levels: Arc<FeatureLevels>,
    /// The configured addresses at which other nodes may be found.
    seeds: Vec<String>,
    secret: Option<ClusterSecret>,
    pub(crate) peers: Arc<Peers>,
    /// Serializes the writers of the node file, so that no disk enters service with a copy that is being replaced.
    pub(crate) node_file_turn: Arc<tokio::sync::Mutex<()>>,
    /// The listener that is bound before the node has created or joined a cluster.
    bound: Mutex<Option<Box<dyn Listener>>>,
    open: Mutex<Option<Open>>,
    stopping: watch::Sender<bool>,
}

struct Open {
    tls: Arc<Tls>,
    server: Arc<Server>,
    directory: Arc<Directory>,
    tasks: Group,
}

/// Listens for other nodes on `address`.
///
/// A machine's own host name may resolve to loopback, as in Debian's `/etc/hosts`, which other machines cannot reach.
/// The node then listens on all interfaces.
///
/// # Errors
///
/// [`Error::Listen`].
pub(crate) async fn listen(env: &Env, address: &str) -> Result<Box<dyn Listener>> {
    let (host, port) = address.rsplit_once(':').unwrap_or((address, ""));
    let is_own_name = host != "localhost" && host.parse::<IpAddr>().is_err() && !host.starts_with('[');
    let port = port.parse::<u16>().ok().filter(|_| is_own_name);
    let found = match port {
        Some(port) => env.net.resolve(host.to_owned(), port).await.unwrap_or_default(),
        None => Vec::new(),
    };
    let is_loopback = !found.is_empty() && found.iter().all(|address| address.ip().is_loopback());
    let place = port.filter(|_| is_loopback).map_or_else(|| address.to_owned(), |port| format!("0.0.0.0:{port}"));
    let listening = env.net.listen(place).await;
    listening.map_err(|source| Error::Listen { address: address.to_owned(), source })
}

impl Links {
    /// Creates the RPC endpoints, not yet connected, for a release that supports feature level `highest`. `seeds` are
    /// addresses of other nodes. Machines that know `secret` may join.
    pub(crate) fn new(
        env: &Env,
        jobs: Jobs,
        highest: FeatureLevel,
        seeds: Vec<String>,
        secret: Option<ClusterSecret>,
    ) -> Self {
        let levels = Arc::new(FeatureLevels::new(highest));
        let peers = Arc::new(Peers::new(env.clone(), levels.clone()));
        let stopping = watch::Sender::new(false);
        let (node_file_turn, bound, open) = Default::default();
        Self { env: env.clone(), jobs, levels, seeds, secret, peers, node_file_turn, bound, open, stopping }
    }

    /// Binds `address` before the node creates or joins a cluster, so that a failure leaves nothing changed.
    ///
    /// # Errors
    ///
    /// [`Error::Listen`].
    pub(crate) async fn bind(&self, address: &str) -> Result<()> {
        let listener = listen(&self.env, address).await?;
        *self.bound.lock() = Some(listener);
        Ok(())
    }

    /// Refuses to start the node of `credentials` at a new `address` while it still runs at the one that `members`
    /// records. This node is then a copy, and its calls would corrupt the consensus of the original.
    ///
    /// # Errors
    ///
    /// [`Error::Twin`], [`Error::Certificate`].
    pub(crate) async fn refuse_twin(
        &self,
        credentials: &NodeCredentials,
        address: &str,
        members: &BTreeMap<u64, String>,
    ) -> Result<()> {
        let node = credentials.node;
        let Some(recorded) = members.get(&node.0).filter(|it| !it.is_empty() && *it != address) else { return Ok(()) };
        match self.is_running(credentials, node, recorded).await? {
            true => Err(Error::Twin { node, address: recorded.clone() }),
            false => Ok(()),
        }
    }

    /// Returns whether `node` responds at `address` to the holder of `credentials`, which has not started.
    ///
    /// # Errors
    ///
    /// [`Error::Certificate`].
    pub(crate) async fn is_running(&self, credentials: &NodeCredentials, node: NodeId, address: &str) -> Result<bool> {
        let peers = Peers::new(self.env.clone(), self.levels.clone());
        peers.use_tls(Arc::new(Tls::new(&self.env, credentials)?));
        peers.set_addresses([(node, address.to_owned())].into());
        Ok(peers.call(node, Call::new(Method::Addresses, &Vec::<Announcement>::new(), TWIN_DEADLINE)).await.is_ok())
    }

    /// Starts the RPC server on `address`, enables outgoing calls with `credentials`, and announces the address.
    ///
    /// # Errors
    ///
    /// [`Error::Listen`], [`Error::Certificate`].
    pub(crate) async fn open(&self, credentials: &NodeCredentials, address: &str) -> Result<Arc<Server>> {
        let tls = Arc::new(Tls::new(&self.env, credentials)?);
        let bound = self.bound.lock().take();
        let listener = match bound {
            Some(listener) => listener,
            None => listen(&self.env, address).await?,
        };
        let server = Server::new(self.env.clone(), self.levels.clone(), tls.clone());
        let running = server.clone().run(listener, self.stopping.subscribe());
        let tasks = self.jobs.group();
        tasks.draining_service("node-listener", |_, _| running);
        self.peers.use_tls(tls.clone());
        let directory = Directory::new(&self.env, credentials, address, self.peers.clone())?;
        server.register(&[Method::Addresses], directory.clone());
        self.introduce(&server, credentials);
        let announcing = announce(directory.clone(), tls.clone(), self.seeds.clone(), self.stopping.subscribe());
        tasks.draining_service("node-announcer", |_, _| announcing);
        *self.open.lock() = Some(Open { tls, server: server.clone(), directory, tasks });
        Ok(server)
    }

    /// Responds to discovery queries. The response is bound to the CA of `credentials`.
    fn introduce(&self, server: &Server, credentials: &NodeCredentials) {
        if let Some(secret) = &self.secret {
            server.register(&[Method::Introduce], Arc::new(Introduction::of_member(secret.clone(), credentials)));
        }
    }

    /// Returns the cluster secret, which admits machines without a token.
    pub(crate) fn secret(&self) -> Option<&ClusterSecret> {
        self.secret.as_ref()
    }

    /// Returns the RPC server, or `None` for a standalone node.
    pub(crate) fn server(&self) -> Option<Arc<Server>> {
        self.open.lock().as_ref().map(|open| open.server.clone())
    }

    /// Uses `credentials` for new connections, and closes the incoming ones that they do not accept.
    ///
    /// # Errors
    ///
    /// [`Error::Certificate`].
    pub(crate) fn renew(&self, credentials: &NodeCredentials) -> Result<()> {
        let open = self.open.lock();
        let Some(open) = open.as_ref() else { return Ok(()) };
        open.tls.renew(credentials)?;
        self.introduce(&open.server, credentials);
        if credentials.trust.has_rotated() {
            self.peers.reconnect();
            open.directory.renew(credentials)?;
        }
        Ok(())
    }

    /// Sets the peer addresses that are used until the metadata can be read.
    pub(crate) fn expect(&self, peers: impl IntoIterator<Item = (NodeId, String)>) {
        self.peers.set_addresses(peers.into_iter().collect());
    }

    /// Stops the listener and closes all incoming connections.
    ///
    /// # Errors
    ///
    /// [`Error::Task`] when the listener panicked.
    pub(crate) async fn close(&self) -> Result<()> {
        self.stopping.send_replace(true);
        let open = self.open.lock().take();
        let Some(open) = open else { return Ok(()) };
        Ok(open.tasks.stop().await?)
    }
}
