//! [`MinioAdmin`]: the entry point for authenticated requests.

use std::sync::Arc;
use std::time::Duration;

use cluster::Cluster;
use env::Env;
use iam::condition::Context;
use iam::{Guarded, Trail};
use identity::minio::Resolver;
use identity::{Directory, Known};
use s3_wire::ErrorCode;
use s3_wire::uri::Query;
use store::Store;
use tokio::sync::Mutex;

use crate::call::Call;
use crate::error::{Error, Result};
use crate::route::Route;

/// The time for which a request waits for the key derivations of other requests.
const DERIVATION_WAIT_MAX: Duration = Duration::from_secs(30);

/// The server side of MinIO's admin protocol.
pub struct MinioAdmin {
    pub(crate) env: Env,
    pub(crate) resolver: Resolver,
    pub(crate) directory: Guarded<Arc<Directory>>,
    pub(crate) store: Guarded<Store>,
    pub(crate) cluster: Guarded<Arc<Cluster>>,
    pub(crate) region: String,
    /// The notification targets, each as `NAME:kind`.
    pub(crate) targets: Vec<String>,
    /// The monotonic time at which this node began to serve.
    pub(crate) started: Duration,
    /// Admits one key derivation at a time, because each takes 64 MiB.
    derivation: Arc<Mutex<()>>,
}

/// A request whose signature has been verified.
pub struct Request<'a> {
    /// The owner of the signing key.
    pub caller: &'a Known,
    /// The query parameters.
    pub query: &'a Query,
    /// The body, which some routes expect to be encrypted.
    pub body: &'a [u8],
    /// The host and port to which the client has sent the request.
    pub host: &'a str,
    /// The values of the request's condition keys.
    pub context: &'a (dyn Context + Sync),
    /// The record for the audit event.
    pub trail: Trail,
}

/// The response to a successful request.
pub enum Reply {
    /// Status 200 without a body.
    Empty,
    /// Status 204.
    NoContent,
    /// Status 200 with a JSON document, which may be encrypted.
    Document(Vec<u8>),
}

impl MinioAdmin {
    /// Creates the protocol's server for one node.
    pub fn new(env: Env, directory: Arc<Directory>, store: Store, cluster: Arc<Cluster>, region: String) -> Self {
        Self {
            started: env.clock.monotonic(),
            env,
            resolver: Resolver::new(directory.clone()),
            directory: Guarded::new(directory),
            store: Guarded::new(store),
            cluster: Guarded::new(cluster),
            region,
            targets: Vec::new(),
            derivation: Arc::default(),
        }
    }

    /// Sets the notification targets that `info` lists, each as `NAME:kind`.
    #[must_use]
    pub fn with_targets(self, targets: Vec<String>) -> Self {
        Self { targets, ..self }
    }

    /// Authorizes and performs a request.
    ///
    /// # Errors
    ///
    /// The error that MinIO returns in the same situation.
    pub async fn respond(&self, route: &Route, request: Request<'_>) -> Result<Reply> {
        if !request.caller.is_of_cluster_account() {
            return Err(Error::denied("The admin protocol serves only the cluster's own account."));
        }
        (route.handler)(&Call { api: self, request }).await
    }

    /// Runs `work`, which derives a payload key, outside the reactor and after the derivations of earlier requests.
    pub(crate) async fn derive<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> Result<T> {
        let turn = env::timeout(&*self.env.clock, DERIVATION_WAIT_MAX, self.derivation.clone().lock_owned())
            .await
            .ok_or(ErrorCode::SlowDown)?;
        // The thread owns the guard, because it continues after the client has disconnected.
        let guarded = move || {
            let _turn = turn;
            work()
        };
        Ok(self.env.blocking(guarded).await)
    }
}
