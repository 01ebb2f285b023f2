//! [`Startup`]: serves liveness checks from the start of the process, even while the node waits for other nodes.

use anyhow::Context;
use axum::Router;
use env::Env;
use s3::Limits;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;

use crate::serve::start;

/// A temporary server for one listener, which runs until the node is open.
pub(crate) struct Startup {
    listener: TcpListener,
    router: watch::Sender<Option<Router>>,
    shutdown: CancellationToken,
    task: env::Task,
}

impl Startup {
    /// Starts serving health checks on `listener`. All other requests wait.
    pub(crate) fn begin(
        env: &Env,
        listener: TcpListener,
        acceptor: Option<TlsAcceptor>,
        limits: Limits,
    ) -> anyhow::Result<Self> {
        // Duplicate the socket, so that no connection is refused when the main server takes over.
        let first = listener.into_std().context("cannot share a listener")?;
        let second = first.try_clone().context("cannot share a listener")?;
        let [first, second] = [first, second].map(TcpListener::from_std);
        let (router, shutdown) = (watch::Sender::new(None), CancellationToken::new());
        let held = s3::hold(env, admin::starting_routes(), router.subscribe());
        let task = start(env, first.context("cannot share a listener")?, acceptor, held, limits, &shutdown);
        Ok(Self { listener: second.context("cannot share a listener")?, router, shutdown, task })
    }

    /// Passes the waiting requests to `router`. Returns the listener for new requests, and a task that ends when the
    /// waiting requests have completed.
    pub(crate) fn end(self, router: &Router) -> (TcpListener, env::Task) {
        self.router.send_replace(Some(router.clone()));
        self.shutdown.cancel();
        (self.listener, self.task)
    }
}
