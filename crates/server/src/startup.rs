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

/// What serves a listener until the node is open.
pub(crate) struct Startup {
    listener: TcpListener,
    router: watch::Sender<Option<Router>>,
    shutdown: CancellationToken,
    task: env::Task,
}

impl Startup {
    /// Begins to answer health checks on `listener`. All other requests wait.
    pub(crate) fn begin(
        env: &Env,
        listener: TcpListener,
        acceptor: Option<TlsAcceptor>,
        limits: Limits,
    ) -> anyhow::Result<Self> {
        // Two handles of one socket: no connection is refused when the second server takes over.
        let first = listener.into_std().context("cannot share a listener")?;
        let second = first.try_clone().context("cannot share a listener")?;
        let [first, second] = [first, second].map(TcpListener::from_std);
        let (router, shutdown) = (watch::Sender::new(None), CancellationToken::new());
        let held = s3::hold(env, admin::starting_routes(), router.subscribe());
        let task = start(env, first.context("cannot share a listener")?, acceptor, held, limits, &shutdown);
        Ok(Self { listener: second.context("cannot share a listener")?, router, shutdown, task })
    }

    /// Has `router` answer the requests that wait. Returns the listener for all others, and what ends with the last of
    /// those that waited.
    pub(crate) fn end(self, router: &Router) -> (TcpListener, env::Task) {
        self.router.send_replace(Some(router.clone()));
        self.shutdown.cancel();
        (self.listener, self.task)
    }
}
