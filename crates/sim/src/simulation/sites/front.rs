//! [`Front`]: the S3 endpoint and replication service of a machine, behind a network link that loses requests and
//! responses.

use std::error::Error;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use axum::body::Body;
use env::{Env, Listener};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use iam::{AccessKey, Account, Credential, SecretKey};
use identity::Directory;
use parking_lot::Mutex;
use replication::Sites;
use s3::Frontend;

use crate::rng::Rng;
use crate::simulation::door::Node;

pub(super) const PORT: u16 = 9000;
pub(super) const ACCESS_KEY: &str = "SIMULATEDROOTKEY";
pub(super) const SECRET_KEY: &str = "simulated-root-secret";

/// The S3 endpoint through which a machine serves other sites.
pub(in crate::simulation) struct Front {
    rng: Rng,
    pair_failures_max: usize,
    pub(super) link: Mutex<Link>,
    /// Whether a second replication scheduler runs intermittently, like that of a stale leader.
    pub(super) has_rival: AtomicBool,
    sites: Mutex<Option<Arc<Sites>>>,
}

/// The state of the network link between the two sites.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Link {
    Sound,
    /// Some requests and responses are lost, and others are delayed.
    Lossy,
    /// No request arrives, and the responses to requests in progress are lost.
    Cut,
}

impl Front {
    pub(super) fn new(seed: u64, pair_failures_max: usize) -> Self {
        let (link, has_rival) = (Mutex::new(Link::Sound), AtomicBool::new(false));
        Self { rng: Rng::new(seed), pair_failures_max, link, has_rival, sites: Mutex::new(None) }
    }

    /// Returns the replication service of the running node.
    pub(super) fn sites(&self) -> Arc<Sites> {
        self.sites.lock().clone().expect("the service is set before requests are accepted")
    }

    /// Starts the listener and the replication tasks, which run until the machine stops.
    pub(in crate::simulation) async fn serve(self: Arc<Self>, env: &Env, node: &Node) -> Result<(), Box<dyn Error>> {
        let (access_key, secret_key) = (AccessKey::parse(ACCESS_KEY)?, SecretKey::parse(SECRET_KEY)?);
        let root = Credential { access_key, secret_key, account: Account::root() };
        let directory = Arc::new(Directory::open(env.clone(), node.cluster.consensus(), root, None).await?);
        let sites = Sites::new(env.clone(), node.store.clone(), directory.clone(), &[], s3::check_replicated_record);
        let sites = Arc::new(sites.with_pair_failures_max(self.pair_failures_max));
        let catalog = Arc::new(tables::Catalog::new(env.clone(), node.store.clone()));
        let backend =
            s3::Backend { store: node.store.clone(), directory, sites: sites.clone(), catalog, working_memory: None };
        let frontend = Arc::new(Frontend::new(env.clone(), backend, s3::Config::default()));
        *self.sites.lock() = Some(sites.clone());
        let listener = env.net.listen(format!("0.0.0.0:{PORT}")).await?;
        node.cluster.jobs().group().service("replication", |job| sites.clone().run(job));
        drop(env.spawn.task("rival", Box::pin(self.clone().compete(env.clone(), sites))));
        drop(env.spawn.task("s3", Box::pin(self.accept(env.clone(), listener, frontend))));
        Ok(())
    }

    async fn compete(self: Arc<Self>, env: Env, sites: Arc<Sites>) {
        loop {
            env.clock.sleep(self.rng.millis(1000, 5000)).await;
            if self.has_rival.load(Ordering::Relaxed) {
                tokio::select! {
                    biased;
                    () = env.clock.sleep(self.rng.millis(1000, 2500)) => {}
                    () = sites.clone().run(jobs::JobHandle::unlisted(&env)) => {}
                }
            }
        }
    }

    async fn accept(self: Arc<Self>, env: Env, mut listener: Box<dyn Listener>, frontend: Arc<Frontend>) {
        while let Ok((stream, _)) = listener.accept().await {
            let shared = (self.clone(), env.clone(), frontend.clone());
            let service = service_fn(move |request: http::Request<Incoming>| {
                let (front, env, frontend) = shared.clone();
                async move {
                    env.clock.sleep(front.travel()?).await;
                    let response = frontend.handle(None, request.map(Body::new)).await;
                    env.clock.sleep(front.travel()?).await;
                    io::Result::Ok(response)
                }
            });
            // Omit the `Date` header, which would use the real clock.
            let connection =
                http1::Builder::new().auto_date_header(false).serve_connection(TokioIo::new(stream), service);
            drop(env.spawn.task("s3 connection", Box::pin(async move { drop(connection.await) })));
        }
    }

    /// Returns the delay of a request or response, or an error if it is lost.
    fn travel(&self) -> io::Result<Duration> {
        match (*self.link.lock(), self.rng.below(8)) {
            (Link::Cut, _) | (Link::Lossy, 0) => Err(io::ErrorKind::ConnectionReset.into()),
            (Link::Lossy, 1) => Ok(self.rng.millis(10, 400)),
            (Link::Lossy | Link::Sound, _) => Ok(Duration::ZERO),
        }
    }
}
