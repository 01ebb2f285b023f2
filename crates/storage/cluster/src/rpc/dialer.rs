//! [`Dialer`]: chooses among the addresses of a node, and opens authenticated connections.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use arc_swap::ArcSwap;
use env::{Env, Stream};
use parking_lot::Mutex;
use placement::NodeId;

use super::resolver::Resolver;
use super::tls::{Protocol, Tls};

/// Connection timeout, after which a node counts as unreachable.
pub(super) const CONNECT_DEADLINE: Duration = Duration::from_secs(2);

/// The addresses of the nodes, `HOST:PORT`.
pub(crate) type Addresses = BTreeMap<NodeId, String>;

/// The addresses of the other nodes, and the credentials for connecting to them.
pub(super) struct Dialer {
    env: Env,
    /// The TLS configuration. It is unset until the node has a certificate, and no call can be made before.
    pub(super) tls: OnceLock<Arc<Tls>>,
    /// The peer addresses that the list of nodes in the metadata records.
    pub(super) addresses: ArcSwap<Addresses>,
    /// The addresses that nodes have announced.
    pub(super) announced: ArcSwap<Addresses>,
    /// The address at which the last failed connection attempt to each node was made.
    failed: Mutex<Addresses>,
    resolver: Resolver,
}

impl Dialer {
    pub(super) fn new(env: Env) -> Self {
        Self {
            env,
            tls: OnceLock::new(),
            addresses: ArcSwap::default(),
            announced: ArcSwap::default(),
            failed: Mutex::default(),
            resolver: Resolver::default(),
        }
    }

    /// Returns the address to dial for `node`. Avoids the address that failed last, if there is another.
    pub(super) fn address(&self, node: NodeId) -> Option<String> {
        let (listed, announced) = (self.addresses.load(), self.announced.load());
        let places = [announced.get(&node), listed.get(&node)];
        let failed = self.failed.lock().get(&node).cloned();
        let mut places = places.into_iter().flatten().filter(|address| !address.is_empty());
        let first = places.next()?;
        let other = places.next().filter(|_| failed.as_ref() == Some(first));
        Some(other.unwrap_or(first).clone())
    }

    /// Connects to `node` at `address`.
    pub(super) async fn connect(
        &self,
        node: NodeId,
        address: &str,
        protocol: Protocol,
    ) -> io::Result<impl Stream + use<>> {
        let tls = self.tls.get().ok_or_else(|| io::Error::other("this node has no certificate"))?;
        let mut search = Search { dialer: self, node, address: Some(address.to_owned()) };
        let connecting = async {
            let stream = self.resolver.connect(&self.env, address).await?;
            tls.connect(node, protocol, stream).await
        };
        let stream = tokio::select! {
            biased;
            stream = connecting => stream?,
            () = self.env.clock.sleep(CONNECT_DEADLINE) => return Err(io::Error::other("connection timed out")),
        };
        search.address = None;
        Ok(stream)
    }
}

/// A connection attempt. Dropped before it succeeds, it records its address as failed.
struct Search<'a> {
    dialer: &'a Dialer,
    node: NodeId,
    address: Option<String>,
}

impl Drop for Search<'_> {
    fn drop(&mut self) {
        if let Some(address) = self.address.take() {
            self.dialer.failed.lock().insert(self.node, address);
        }
    }
}
