//! [`Ticket`]: the admission of one request.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use env::Priority;
use parking_lot::Mutex;

use crate::fair::lane::Turn;
use crate::gate::{Arrival, Gate};
use crate::limit::allowance::Allowance;
use crate::limit::{Direction, Scope, Throttled};
use crate::tenant::Tenant;

/// Requests with a larger body use a separate lane, so that they do not delay the small requests of their key.
const SMALL_SIZE_MAX: u64 = 256 * 1024;

/// A request that its key's limits have admitted. Its turn ends when the last reference is dropped.
pub struct Ticket {
    pub(crate) gate: Arc<Gate>,
    pub(crate) tenant: Arc<Tenant>,
    account: String,
    /// Set when the shared limits are checked. Empty if the request addresses no bucket.
    bucket: OnceLock<String>,
    is_authorized: AtomicBool,
    /// Whether a policy has denied the latest action that the request needs.
    is_denied: AtomicBool,
    direction: Direction,
    expects_continue: bool,
    connection: u16,
    turn: Mutex<Option<Turn>>,
}

impl Ticket {
    pub(crate) async fn issue(
        gate: Arc<Gate>,
        tenant: Arc<Tenant>,
        arrival: Arrival<'_>,
    ) -> Result<Arc<Self>, Throttled> {
        let Arrival { key, account, direction, body_size, expects_continue, connection } = arrival;
        tenant.count(|usage| match direction {
            Direction::Read => usage.read_requests += 1.0,
            Direction::Write => usage.write_requests += 1.0,
        });
        let (account, (bucket, is_authorized, is_denied, turn)) = (account.to_owned(), Default::default());
        let ticket = Arc::new(Self {
            gate,
            tenant,
            account,
            bucket,
            is_authorized,
            is_denied,
            direction,
            expects_continue,
            connection,
            turn,
        });
        if let Err(throttled) = ticket.gate.limiter().check((Scope::Key, key), direction) {
            return Err(ticket.reject(throttled).await);
        }
        ticket.gate.limiter().charge((Scope::Key, key), direction, 1.0);
        ticket.take_turn(body_size.is_none_or(|size| SMALL_SIZE_MAX < size)).await;
        Ok(ticket)
    }

    /// Returns whether the request reads or writes.
    pub fn direction(&self) -> Direction {
        self.direction
    }

    /// Returns the priority of the request's commit. It is low for a key that keeps exceeding a limit.
    pub fn priority(&self) -> Priority {
        match self.direction {
            Direction::Read => Priority::Normal,
            Direction::Write => self.tenant.priority(self.gate.clock.monotonic()),
        }
    }

    /// Checks the limits that the key shares with others: those of its account and of `bucket`. It charges nothing.
    ///
    /// # Errors
    ///
    /// [`Throttled`]. The key's charge is then returned.
    pub async fn check_shared(&self, bucket: Option<&str>) -> Result<(), Throttled> {
        self.bucket.get_or_init(|| bucket.unwrap_or_default().to_owned());
        self.check_uncharged().await
    }

    /// Repeats [`Ticket::check_shared`] unless the request has been charged. All requests that wait between their check
    /// and their charge could otherwise pass on one token, and their debt would block the other keys.
    ///
    /// # Errors
    ///
    /// [`Throttled`]. The key's charge is then returned.
    pub async fn check_uncharged(&self) -> Result<(), Throttled> {
        match self.check_now() {
            Ok(()) => Ok(()),
            Err(throttled) => Err(self.reject(throttled).await),
        }
    }

    /// As [`Ticket::check_uncharged`] followed by [`Ticket::charge_shared`], but never delays a rejection.
    ///
    /// # Errors
    ///
    /// [`Throttled`]. The key's charge is then returned.
    pub fn try_charge_shared(&self) -> Result<(), Throttled> {
        self.check_now().inspect_err(|_| self.tenant.count(|usage| usage.rejected += 1.0))?;
        self.charge_shared();
        Ok(())
    }

    fn check_now(&self) -> Result<(), Throttled> {
        let Some(bucket) = self.bucket.get().filter(|_| !self.is_authorized.load(Ordering::Relaxed)) else {
            return Ok(());
        };
        let limiter = self.gate.limiter();
        let checked = self.shared(bucket).into_iter().try_for_each(|subject| limiter.check(subject, self.direction));
        checked.inspect_err(|_| limiter.charge((Scope::Key, &self.tenant.key), self.direction, -1.0))
    }

    /// Charges an authorized request to its account and bucket, once. Has no effect before [`Ticket::check_shared`].
    pub fn charge_shared(&self) {
        self.is_denied.store(false, Ordering::Relaxed);
        self.set_authorized(true);
    }

    /// Records that a policy has denied an action. The request may have been charged for an earlier one.
    pub fn note_denial(&self) {
        self.is_denied.store(true, Ordering::Relaxed);
    }

    /// Reverses [`Ticket::charge_shared`] if no action was authorized after the last [`Ticket::note_denial`].
    pub fn refund_if_denied(&self) {
        if self.is_denied.load(Ordering::Relaxed) {
            self.set_authorized(false);
        }
    }

    fn set_authorized(&self, is_authorized: bool) {
        if let Some(bucket) = self.bucket.get()
            && self.is_authorized.swap(is_authorized, Ordering::Relaxed) != is_authorized
        {
            let (limiter, amount) = (self.gate.limiter(), if is_authorized { 1.0 } else { -1.0 });
            self.shared(bucket).into_iter().for_each(|subject| limiter.charge(subject, self.direction, amount));
        }
    }

    /// Returns whether a bandwidth limit applies to the request.
    pub fn has_bandwidth_limit(&self) -> bool {
        !self.bandwidths().is_empty()
    }

    /// Ends the request's turn, because it is about to wait for something other than the node's resources.
    pub fn end_turn(&self) {
        drop(self.turn.lock().take());
    }

    pub(crate) async fn take_turn(&self, is_large: bool) {
        let turn = self.tenant.lane(self.direction, is_large).enter(self.connection).await;
        if turn.has_waited {
            self.tenant.count(|usage| usage.queued += 1.0);
        }
        *self.turn.lock() = Some(turn);
    }

    /// Returns the bandwidth limits that apply now.
    pub(crate) fn bandwidths(&self) -> Vec<Arc<Allowance>> {
        let bucket = self.bucket.get().filter(|_| self.is_authorized.load(Ordering::Relaxed));
        let shared = bucket.into_iter().flat_map(|bucket| self.shared(bucket));
        let subjects = std::iter::once((Scope::Key, self.tenant.key.as_str())).chain(shared);
        subjects.filter_map(|subject| self.gate.limiter().find(subject, self.direction.bytes())).collect()
    }

    fn shared<'a>(&'a self, bucket: &'a str) -> [(Scope, &'a str); 2] {
        [(Scope::Account, &self.account), (Scope::Bucket, bucket)]
    }

    async fn reject(&self, throttled: Throttled) -> Throttled {
        self.end_turn();
        let delay = self.tenant.reject(self.gate.clock.monotonic(), self.expects_continue);
        if !delay.is_zero() {
            self.gate.clock.sleep(delay).await;
        }
        throttled
    }
}
