//! [`Startup`]: serves liveness checks from the start of the process, even while the node waits for other nodes.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use anyhow::Context;
use axum::Router;
use axum::extract::Request;
use axum::middleware::{Next, from_fn};
use axum::response::IntoResponse;
use env::Env;
use http::StatusCode;
use http_server::Limits;
use jobs::Group;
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
    /// exits without waiting for them. While the node `is_waiting` for disks, they fail at once. Failures name the
    /// current `step`.
    pub(crate) fn begin(
        env: &Env,
        tasks: &mut Tasks,
        name: &'static str,
        listener: TcpListener,
        (acceptor, limits): (&Option<TlsAcceptor>, &Limits),
        (is_waiting, step): (&Arc<AtomicBool>, watch::Receiver<Option<String>>),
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
        let (checks, reason) = (&["ready", "cluster", "cluster/read"], step.clone());
        let health = fail_checks(admin::starting_routes(is_waiting.clone()), checks, move || reason.borrow().clone());
        let held = s3::hold(env, health, router.subscribe(), is_waiting.clone(), step);
        let held = admin::refuse_while_waiting(held, is_waiting.clone());
        let (env, stop, guard) = (env.clone(), shutdown.clone(), drained.clone().drop_guard());
        tasks.service(name, |_| async move {
            temporary.run(env, held, stop).await;
            drop(guard);
        });
        Ok(Self { main, router, shutdown, drained })
    }

    /// Passes the requests that waited for startup, and all new ones, to `router`. Stopping `group` drains both.
    pub(crate) fn end(self, env: &Env, group: &Group, name: &'static str, router: Router) {
        let (Self { main, router: waiting, shutdown, drained }, env) = (self, env.clone());
        waiting.send_replace(Some(router.clone()));
        shutdown.cancel();
        group.draining_service(name, |_, stop| async move {
            main.run(env, router, stop).await;
            drained.cancelled().await;
        });
    }
}

/// Makes the health `checks` among `routes` fail while there is a `reason`.
pub(crate) fn fail_checks(
    routes: Router,
    checks: &'static [&str],
    reason: impl Fn() -> Option<String> + Clone + Send + Sync + 'static,
) -> Router {
    routes.route_layer(from_fn(move |request: Request, next: Next| {
        let is_named = request.uri().path().split_once("/health/").is_some_and(|(_, check)| checks.contains(&check));
        let reason = is_named.then(&reason).flatten();
        async move {
            match reason {
                Some(reason) => (StatusCode::SERVICE_UNAVAILABLE, reason + "\n").into_response(),
                None => next.run(request).await,
            }
        }
    }))
}

impl Server {
    /// Serves `router` until `shutdown` is cancelled, and then waits for the requests in progress, with a timeout.
    async fn run(self, env: Env, router: Router, shutdown: CancellationToken) {
        http_server::serve(&env, self.listener, self.acceptor, router, self.limits, shutdown).await;
    }
}
