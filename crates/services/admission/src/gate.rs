//! [`Gate`]: the admission state of one node.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use env::Clock;
use parking_lot::RwLock;

use crate::fair::Regulator;
use crate::limit::limiter::Limiter;
use crate::limit::{Direction, Throttled};
use crate::tenant::{KeyUsage, Tenant};
use crate::ticket::Ticket;

/// The maximum number of keys with queues and statistics. Rate limits apply to further keys too.
const TENANTS_MAX: usize = 10_000;

/// An idle key is forgotten after this time.
const IDLE_MAX: Duration = Duration::from_secs(30);

/// A key competes with others for this long after its last activity.
const COMPETITION_TIME: Duration = Duration::from_secs(2);

const SURVEY_PERIOD: Duration = Duration::from_millis(250);
const REGULATION_PERIOD: Duration = Duration::from_millis(20);

/// An authenticated or anonymous request.
#[derive(Clone, Copy, Debug)]
pub struct Arrival<'a> {
    /// The long-term access key of the caller. A caller without one has another stable name.
    pub key: &'a str,
    /// The name of the caller's account.
    pub account: &'a str,
    /// Whether the request reads or writes.
    pub direction: Direction,
    /// The size of the request body, if it is known.
    pub body_size: Option<u64>,
    /// Whether the client holds back the body until the server asks for it.
    pub expects_continue: bool,
    /// A number that differs between connections, such as the peer's port.
    pub connection: u16,
}

/// Admits the requests of one node.
pub struct Gate {
    pub(crate) clock: Arc<dyn Clock>,
    limiter: Limiter,
    tenants: RwLock<BTreeMap<String, Arc<Tenant>>>,
}

impl Gate {
    /// Creates a gate without limits. It queues no request until [`Gate::run`] is called.
    pub fn new(clock: Arc<dyn Clock>) -> Arc<Self> {
        Arc::new(Self { limiter: Limiter::new(clock.clone()), clock, tenants: RwLock::default() })
    }

    /// Returns the node's rate limiter.
    pub fn limiter(&self) -> &Limiter {
        &self.limiter
    }

    /// Charges a request to its key, and waits for its turn. Cancel safe.
    ///
    /// # Errors
    ///
    /// [`Throttled`] if the key is over its limit.
    pub async fn enter(self: &Arc<Self>, arrival: Arrival<'_>) -> Result<Arc<Ticket>, Throttled> {
        Ticket::issue(self.clone(), self.tenant(&arrival), arrival).await
    }

    /// Returns the recent activity of each active key on this node.
    pub fn usage(&self) -> Vec<KeyUsage> {
        let now = self.clock.monotonic();
        self.tenants.read().values().filter_map(|tenant| tenant.usage(now)).collect()
    }

    /// Keeps the statistics and, with `is_fair`, regulates the fair queues. Never returns. Dropping the future starts
    /// all queued requests.
    pub async fn run(&self, is_fair: bool) {
        let (mut regulator, mut survey_due) = (Regulator::default(), Duration::ZERO);
        loop {
            self.clock.sleep(if regulator.is_idle() { SURVEY_PERIOD } else { REGULATION_PERIOD }).await;
            let now = self.clock.monotonic();
            regulator.tick(now);
            if survey_due <= now {
                survey_due = now + SURVEY_PERIOD;
                let active = self.survey(now);
                if is_fair && 1 < active.len() {
                    regulator.survey(active.iter().map(|tenant| tenant.lanes.as_slice()), now);
                } else {
                    regulator.release();
                }
            }
        }
    }

    /// Forgets idle keys, and returns those that compete.
    fn survey(&self, now: Duration) -> Vec<Arc<Tenant>> {
        let mut active = Vec::new();
        self.tenants.write().retain(|_, tenant| {
            let idle = tenant.age(now);
            active.extend((idle < COMPETITION_TIME).then(|| tenant.clone()));
            idle < IDLE_MAX || 1 < Arc::strong_count(tenant)
        });
        active
    }

    fn tenant(&self, arrival: &Arrival<'_>) -> Arc<Tenant> {
        if let Some(tenant) = self.tenants.read().get(arrival.key) {
            return tenant.clone();
        }
        let (tenant, mut tenants) = (Tenant::new(arrival.key, arrival.account, &self.clock), self.tenants.write());
        if TENANTS_MAX <= tenants.len() {
            return tenant;
        }
        tenants.entry(arrival.key.to_owned()).or_insert(tenant).clone()
    }
}
