//! [`Dialer`]: connects to notification targets. Addresses are checked after name resolution.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use env::{Env, Stream, Task};
use https::{Client, Reach, Roots};
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::ClientConfig;

use crate::target::Target;

/// The network and TLS configuration with which sinks connect.
pub(crate) struct Dialer {
    pub(crate) env: Env,
    pub(crate) http: Client,
    pub(crate) tls: Arc<ClientConfig>,
}

/// The task that drives a client library's connection. It is aborted when its sink is dropped, even if the server no
/// longer responds.
pub(crate) struct Driver(Task);

impl Drop for Driver {
    fn drop(&mut self) {
        self.0.abort();
    }
}

impl Dialer {
    pub(crate) fn new(env: &Env, roots: &Roots) -> Self {
        let tls = Arc::new(roots.config(env.clock.clone()));
        Self { env: env.clone(), http: Client::new(env, Reach::Private, roots), tls }
    }

    /// Resolves a host, and returns the addresses that are permitted.
    pub(crate) async fn resolve(&self, host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
        Reach::Private.resolve(self.env.net.as_ref(), host, port).await
    }

    /// Connects to a target, with TLS if its scheme requires it.
    pub(crate) async fn connect(&self, target: &Target) -> io::Result<Box<dyn Stream>> {
        self.connect_to(target, target.host(), target.port()).await
    }

    /// Connects like [`Dialer::connect`], to any server of the target's cluster.
    pub(crate) async fn connect_to(&self, target: &Target, host: &str, port: u16) -> io::Result<Box<dyn Stream>> {
        let stream = Reach::Private.connect(&self.env, host, port).await?;
        if target.has_tls() { self.start_tls(host, stream).await } else { Ok(stream) }
    }

    pub(crate) async fn connect_plain(&self, target: &Target) -> io::Result<Box<dyn Stream>> {
        Reach::Private.connect(&self.env, target.host(), target.port()).await
    }

    pub(crate) async fn start_tls(&self, host: &str, stream: Box<dyn Stream>) -> io::Result<Box<dyn Stream>> {
        let name = host.to_owned().try_into().map_err(io::Error::other)?;
        Ok(Box::new(TlsConnector::from(self.tls.clone()).connect(name, stream).await?))
    }

    /// Spawns the task for a connection. Its result is dropped, because errors also reach the pending request.
    pub(crate) fn drive(&self, connection: impl Future + Send + 'static) -> Driver {
        Driver(self.env.spawn.task("notify-connection", Box::pin(async move { drop(connection.await) })))
    }
}
