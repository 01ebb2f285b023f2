//! [`Startup`]: serves liveness checks from the start of the process, even while the node waits for other nodes.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use anyhow::Context;
use axum::Router;
use env::Env;
use jobs::{Group, JobHandle};
use s3::Limits;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;

use crate::tasks::Tasks;

/// A temporary HTTP server for one listener, which serves health checks until the node has started.
pub(crate) struct Startup {
    /// The main server, which takes over the listening socket after startup.
    main: Server,
    router: watch::Sender<Option<Router>>,
    /// Stops the temporary server from accepting connections.
    shutdown: CancellationToken,
    /// A token that is cancelled when the task of the temporary server has ended.
    drained: CancellationToken,
}

/// A socket with the settings of its connections.
struct Server {
    listener: TcpListener,
    acceptor: Option<TlsAcceptor>,
    limits: Limits,
}

impl Startup {
    /// Starts serving health checks on `listener`. All other requests wait until the node has started. A failed start
    /// exits without waiting for them. While the node `is_waiting` for disks, they fail at once.
    pub(crate) fn begin(
        env: &Env,
        tasks: &mut Tasks,
        name: &'static str,
        listener: TcpListener,
        (acceptor, limits): (&Option<TlsAcceptor>, &Limits),
        is_waiting: &Arc<AtomicBool>,
    ) -> anyhow::Result<Self> {
        // Duplicate the socket, so that no connection is refused when the main server takes over.
        let first = listener.into_std().context("cannot share a listener")?;
        let second = first.try_clone().context("cannot share a listener")?;
        let server = |socket| {
            let listener = TcpListener::from_std(socket).context("cannot share a listener")?;
            anyhow::Ok(Server { listener, acceptor: acceptor.clone(), limits: limits.clone() })
        };
        let (temporary, main) = (server(first)?, server(second)?);
        let (router, shutdown, drained) =
            (watch::Sender::new(None), CancellationToken::new(), CancellationToken::new());
        let held = s3::hold(
            env,
            admin::starting_routes(is_waiting.clone()),
            router.subscribe(),
            is_waiting.clone(),
            watch::channel(None).1,
        );
        let held = admin::refuse_while_waiting(held, is_waiting.clone());
        let (env, stop, guard) = (env.clone(), shutdown.clone(), drained.clone().drop_guard());
        tasks.service(name, |job| async move {
            temporary.run(env, job, held, stop).await;
            drop(guard);
        });
        Ok(Self { main, router, shutdown, drained })
    }

    /// Passes the requests that waited for startup, and all new ones, to `router`. Stopping `group` drains both.
    pub(crate) fn end(self, env: &Env, group: &Group, name: &'static str, router: Router) {
        let (Self { main, router: waiting, shutdown, drained }, env) = (self, env.clone());
        waiting.send_replace(Some(router.clone()));
        shutdown.cancel();
        group.draining_service(name, |job, stop| async move {
            main.run(env, job, router, stop).await;
            drained.cancelled().await;
        });
    }
}

impl Server {
    /// Serves `router` until `shutdown` is cancelled, and then waits for the requests in progress, with a timeout.
    async fn run(self, env: Env, job: JobHandle, router: Router, shutdown: CancellationToken) {
        if let Err(error) = s3::serve(&env, self.listener, self.acceptor, router, self.limits, shutdown).await {
            tracing::error!(%error, "a listener failed");
            job.abandon(&error);
        }
    }
}
