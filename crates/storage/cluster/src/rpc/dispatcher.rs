//! [`Dispatcher`]: authorizes incoming calls, limits their number and passes them to their handlers.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use env::Clock;
use http::StatusCode;
use meta::level::FeatureLevel;
use parking_lot::RwLock;
use placement::NodeId;
use tokio::sync::{Semaphore, SemaphorePermit};

use super::call::{Call, Class, Handler, Method, Response};
use super::levels::FeatureLevels;

/// Maximum number of concurrent calls of each traffic class.
pub(super) const CLASS_CALLS_MAX: usize = 256;

/// Timeout for a call to get a concurrency permit.
const PERMIT_TIMEOUT: Duration = Duration::from_secs(2);

/// Maximum total size of the bodies that channels have read for calls without a permit, in bytes.
pub(super) const UNADMITTED_SIZE_MAX: usize = 64 << 20;

/// The part of the RPC server that HTTP connections and channels share. Its errors are the status to respond with.
pub(super) struct Dispatcher {
    clock: Arc<dyn Clock>,
    levels: Arc<FeatureLevels>,
    pub(super) handlers: RwLock<BTreeMap<Method, Arc<dyn Handler>>>,
    /// The nodes that were removed from the cluster.
    pub(super) banned: RwLock<Vec<NodeId>>,
    control: Semaphore,
    metadata: Semaphore,
    bulk: Semaphore,
    unadmitted: Semaphore,
}

/// The sender of a call, with its current and its highest feature level.
#[derive(Clone, Copy)]
pub(super) struct Caller {
    /// `None` if the sender has no certificate of the cluster.
    pub(super) node: Option<NodeId>,
    pub(super) level: FeatureLevel,
    pub(super) highest: FeatureLevel,
}

/// The permission to run one call.
pub(super) struct Admitted<'a> {
    clock: &'a dyn Clock,
    from: NodeId,
    handler: Arc<dyn Handler>,
    _permit: SemaphorePermit<'a>,
}

impl Dispatcher {
    pub(super) fn new(clock: Arc<dyn Clock>, levels: Arc<FeatureLevels>) -> Self {
        let [control, metadata, bulk] = [CLASS_CALLS_MAX; 3].map(Semaphore::new);
        Self {
            clock,
            levels,
            handlers: RwLock::default(),
            banned: RwLock::default(),
            control,
            metadata,
            bulk,
            unadmitted: Semaphore::new(UNADMITTED_SIZE_MAX),
        }
    }

    /// Returns the highest feature level that this release supports.
    pub(super) fn highest_level(&self) -> FeatureLevel {
        self.levels.highest()
    }

    /// Reserves memory for a body that is read before its call is admitted.
    pub(super) async fn reserve(&self, size: usize) -> SemaphorePermit<'_> {
        let size = u32::try_from(size.min(UNADMITTED_SIZE_MAX)).expect("the limit has 32 bits");
        self.unadmitted.acquire_many(size).await.expect("the semaphore is never closed")
    }

    /// Authorizes a call, and waits for its concurrency permit.
    pub(super) async fn admit(&self, caller: Caller, method: Method) -> Result<Admitted<'_>, StatusCode> {
        let is_member = caller.node.is_some_and(|node| !self.banned.read().contains(&node));
        if !is_member && !method.is_open() {
            return Err(StatusCode::FORBIDDEN);
        }
        if self.levels.highest() < caller.level {
            return Err(StatusCode::BAD_REQUEST);
        }
        // Refuse a caller whose release does not support the cluster's feature level. A joining node is exempt, so that
        // the join handler can return the reason for the refusal.
        if !method.is_open() && caller.highest < self.levels.own() {
            return Err(StatusCode::SERVICE_UNAVAILABLE);
        }
        let handler = self.handlers.read().get(&method).cloned().ok_or(StatusCode::SERVICE_UNAVAILABLE)?;
        let permit = self.permit(method.class()).await.ok_or(StatusCode::SERVICE_UNAVAILABLE)?;
        Ok(Admitted { clock: self.clock.as_ref(), from: caller.node.unwrap_or(NodeId(0)), handler, _permit: permit })
    }

    async fn permit(&self, class: Class) -> Option<SemaphorePermit<'_>> {
        let permits = match class {
            Class::Control => &self.control,
            Class::Metadata => &self.metadata,
            Class::Bulk => &self.bulk,
        };
        tokio::select! {
            biased;
            permit = permits.acquire() => permit.ok(),
            () = async { self.clock.sleep(PERMIT_TIMEOUT).await } => None,
        }
    }
}

impl Admitted<'_> {
    /// Runs the handler until it responds or the caller's timeout expires.
    pub(super) async fn run(self, call: Call) -> Result<Response, StatusCode> {
        let expired = self.clock.sleep(call.deadline);
        let response = tokio::select! {
            biased;
            response = self.handler.handle(self.from, call) => response.ok_or(StatusCode::BAD_REQUEST)?,
            () = expired => return Err(StatusCode::REQUEST_TIMEOUT),
        };
        if response.is_refusal { Err(StatusCode::SERVICE_UNAVAILABLE) } else { Ok(response) }
    }
}
