//! [`Network`]: connections in memory to the routers of this process. They need no socket and no certificate.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use axum::Router;
use env::{Listener, Net, NetFuture, Spawn, Stream};
use hyper::server::conn::http1;
use hyper_util::rt::TokioIo;
use hyper_util::service::TowerToHyperService;
use tokio_util::sync::CancellationToken;

/// The URLs of the two routers. Only their ports matter.
pub(super) const S3_URL: &str = "http://127.0.0.1:1";
pub(super) const ADMIN_URL: &str = "http://127.0.0.1:2";

/// The buffer of each direction of a connection, in bytes.
const BUFFER_SIZE: usize = 256 << 10;

/// A network that has only two servers.
pub(super) struct Network {
    pub(super) spawn: Arc<dyn Spawn>,
    pub(super) s3: Router,
    pub(super) admin: Router,
    /// Ends all connections.
    pub(super) closed: CancellationToken,
}

impl Net for Network {
    fn resolve(&self, _host: String, port: u16) -> NetFuture<'static, Vec<SocketAddr>> {
        Box::pin(async move { Ok(vec![(Ipv4Addr::LOCALHOST, port).into()]) })
    }

    fn connect(&self, address: String) -> NetFuture<'static, Box<dyn Stream>> {
        let router = if ADMIN_URL.ends_with(&address) { &self.admin } else { &self.s3 };
        let (client, server) = tokio::io::duplex(BUFFER_SIZE);
        let service = TowerToHyperService::new(router.clone());
        let connection = http1::Builder::new().serve_connection(TokioIo::new(server), service);
        let serving = self.closed.clone().run_until_cancelled_owned(connection);
        // The client sees every failure of the connection, so its task needs no owner.
        drop(self.spawn.task("conversion connection", Box::pin(async move { drop(serving.await) })));
        Box::pin(async move { Ok(Box::new(client) as Box<dyn Stream>) })
    }

    fn listen(&self, _address: String) -> NetFuture<'static, Box<dyn Listener>> {
        Box::pin(async { Err(io::ErrorKind::Unsupported.into()) })
    }
}
