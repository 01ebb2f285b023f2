//! [`Resolver`]: connects to nodes by host name, even during a DNS outage.
//!
//! Names are resolved for each connection, so that a node that has moved is found immediately. If a lookup fails, the
//! last result is used. That is safe, because the certificate authenticates the peer.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use env::{Env, Stream};
use parking_lot::Mutex;
use tokio::sync::oneshot;

/// Timeout of a DNS lookup, after which the cached result is used.
const LOOKUP_TIMEOUT: Duration = Duration::from_millis(500);
/// Backoff after a failed DNS lookup, because each hung lookup occupies a thread.
const LOOKUP_BACKOFF: Duration = Duration::from_secs(2);
/// Maximum number of cached DNS names, far more than a cluster has at a time.
const NAMES_MAX: usize = 4096;

/// A cache of the last DNS results, by `HOST:PORT`.
#[derive(Clone, Default)]
pub(super) struct Resolver {
    known: Arc<Mutex<BTreeMap<String, Known>>>,
}

#[derive(Clone)]
struct Known {
    addresses: Vec<SocketAddr>,
    /// The earliest time of the next DNS lookup of the name, on the monotonic clock.
    next_lookup: Duration,
}

impl Resolver {
    /// Connects to `HOST:PORT`. Has no timeout of its own. Cancel safe.
    pub(super) async fn connect(&self, env: &Env, name: &str) -> io::Result<Box<dyn Stream>> {
        let parts = name.rsplit_once(':').and_then(|(host, port)| Some((host, port.parse().ok()?)));
        let Some((host, port)) = parts.filter(|_| name.parse::<SocketAddr>().is_err()) else {
            return env.net.connect(name.to_owned()).await;
        };
        let known = self.known.lock().get(name).cloned();
        let lookup = || {
            let (resolver, name, resolving) = (self.clone(), name.to_owned(), env.net.resolve(host.to_owned(), port));
            let (sender, response) = oneshot::channel();
            // The DNS lookup runs in its own task, so that a late result is cached for the next connection.
            let task = async move {
                let known = |addresses: &Vec<_>| Known { addresses: addresses.clone(), next_lookup: Duration::ZERO };
                drop(sender.send(resolving.await.inspect(|addresses| resolver.remember(&name, known(addresses)))));
            };
            env.spawn.task("lookup", Box::pin(task));
            async { response.await.map_err(io::Error::other)? }
        };
        let Some(Known { addresses, next_lookup }) = known else { return connect_any(env, &lookup().await?).await };
        let now = env.clock.monotonic();
        if now < next_lookup {
            return connect_any(env, &addresses).await;
        }
        // The backoff is set before the DNS lookup, because the caller may be cancelled during it.
        self.remember(name, Known { addresses: addresses.clone(), next_lookup: now + LOOKUP_BACKOFF });
        let found = tokio::select! {
            biased;
            found = lookup() => found.ok(),
            () = env.clock.sleep(LOOKUP_TIMEOUT) => None,
        };
        connect_any(env, &found.unwrap_or(addresses)).await
    }

    fn remember(&self, name: &str, response: Known) {
        let mut known = self.known.lock();
        if NAMES_MAX <= known.len() {
            known.clear();
        }
        known.insert(name.to_owned(), response);
    }
}

async fn connect_any(env: &Env, addresses: &[SocketAddr]) -> io::Result<Box<dyn Stream>> {
    let mut failure = io::Error::new(io::ErrorKind::NotFound, "the host name resolves to no address");
    for address in addresses {
        match env.net.connect(address.to_string()).await {
            Ok(stream) => return Ok(stream),
            Err(error) => failure = error,
        }
    }
    Err(failure)
}

#[cfg(test)]
mod tests {
    use env::{Listener, Net, NetFuture};

    use super::*;

    #[derive(Clone, Copy)]
    enum Dns {
        Resolves(u8),
        Fails,
        Hangs,
    }

    /// A mock network that records the dialled addresses and makes no real connection.
    struct Network {
        dns: Mutex<Dns>,
        dialled: Mutex<Vec<String>>,
    }

    impl Net for Network {
        fn resolve(&self, _: String, port: u16) -> NetFuture<'static, Vec<SocketAddr>> {
            match *self.dns.lock() {
                Dns::Resolves(host) => Box::pin(async move { Ok(vec![([127, 0, 0, host], port).into()]) }),
                Dns::Fails => Box::pin(async { Err(io::ErrorKind::NotFound.into()) }),
                Dns::Hangs => Box::pin(std::future::pending()),
            }
        }

        fn connect(&self, address: String) -> NetFuture<'static, Box<dyn Stream>> {
            self.dialled.lock().push(address);
            Box::pin(async { Ok(Box::new(tokio::io::duplex(1).0) as Box<dyn Stream>) })
        }

        fn listen(&self, _: String) -> NetFuture<'static, Box<dyn Listener>> {
            unreachable!("nobody listens")
        }
    }

    #[tokio::test]
    async fn a_node_is_followed_when_it_moves_and_reached_while_dns_is_out() {
        for outage in [Dns::Fails, Dns::Hangs] {
            let network = Arc::new(Network { dns: Mutex::new(Dns::Fails), dialled: Mutex::default() });
            let (env, resolver) = (Env { net: network.clone(), ..Env::real() }, Resolver::default());
            assert!(resolver.connect(&env, "node:7").await.is_err());
            for dns in [Dns::Resolves(1), Dns::Resolves(2), outage, outage] {
                *network.dns.lock() = dns;
                resolver.connect(&env, "node:7").await.unwrap();
            }
            assert_eq!(*network.dialled.lock(), ["127.0.0.1:7", "127.0.0.2:7", "127.0.0.2:7", "127.0.0.2:7"]);
        }
    }
}
