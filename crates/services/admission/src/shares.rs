//! [`Shares`]: a semaphore of which no account can take all units (decision 0063).
//!
//! An account may hold three quarters of the units that the other accounts leave, or else the last unit. Waiting
//! accounts are served round robin, and a waiter that does not fit delays no other.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::oneshot;

/// A resource of one node that all accounts use, such as bytes of memory or slots for queries. Clones share the units.
#[derive(Clone)]
pub struct Shares(Arc<Mutex<State>>);

/// Units that an account holds. They are released on drop.
pub struct Share {
    shares: Shares,
    account: Arc<str>,
    size: usize,
}

struct State {
    total: usize,
    used: usize,
    /// The units of each account that holds any.
    held: BTreeMap<Arc<str>, usize>,
    /// None of the waiters fits at present.
    waiters: Vec<Waiter>,
}

struct Waiter {
    account: Arc<str>,
    size: usize,
    grant: oneshot::Sender<Share>,
}

impl Shares {
    /// Creates a resource of `total` units.
    pub fn new(total: usize) -> Self {
        Self(Arc::new(Mutex::new(State { total, used: 0, held: BTreeMap::new(), waiters: Vec::new() })))
    }

    /// Creates a resource of which a single account gets `size` units. It has a third more, for other accounts.
    pub fn with_reserve(size: usize) -> Self {
        Self::new(size.saturating_add(size.div_ceil(3)))
    }

    /// Returns a share without units, which can be resized.
    pub fn empty(&self, account: &str) -> Share {
        Share { shares: self.clone(), account: account.into(), size: 0 }
    }

    /// Takes `size` units, if `account` may have them now.
    pub fn try_take(&self, account: &str, size: usize) -> Option<Share> {
        let mut share = self.empty(account);
        share.try_resize(size).then_some(share)
    }

    /// Waits until `account` may have `size` more units, which may be never. The future is cancel safe.
    pub async fn take(&self, account: &str, size: usize) -> Share {
        let account: Arc<str> = account.into();
        let granted = {
            let mut state = self.0.lock();
            if state.try_charge(&account, size) {
                return Share { shares: self.clone(), account, size };
            }
            let (grant, granted) = oneshot::channel();
            state.waiters.retain(|waiter| !waiter.grant.is_closed());
            state.waiters.push(Waiter { account, size, grant });
            granted
        };
        granted.await.expect("a waiter stays queued until it is served or cancelled")
    }

    /// Returns the number of units that `account` could take now.
    pub fn available(&self, account: &str) -> usize {
        self.0.lock().available(account)
    }

    /// Returns the number of units that all accounts hold.
    pub fn used(&self) -> usize {
        self.0.lock().used
    }

    /// Returns whether `account` itself is waiting, or an account that holds no more units.
    pub fn is_wanted_from(&self, account: &str) -> bool {
        let state = self.0.lock();
        let own = state.held_by(account);
        state.waiters.iter().any(|waiter| !waiter.grant.is_closed() && state.held_by(&waiter.account) <= own)
    }

    /// Returns whether an account that holds no unit is waiting.
    pub fn is_wanted_by_newcomer(&self) -> bool {
        let state = self.0.lock();
        state.waiters.iter().any(|waiter| !waiter.grant.is_closed() && state.held_by(&waiter.account) == 0)
    }

    fn release(&self, account: &str, size: usize) {
        let served = self.0.lock().release(account, size);
        // The lock is free here, because a waiter that has just been cancelled releases its share at once.
        for Waiter { account, size, grant } in served {
            drop(grant.send(Share { shares: self.clone(), account, size }));
        }
    }
}

impl Share {
    /// Returns the number of units.
    pub fn size(&self) -> usize {
        self.size
    }

    /// Changes the number of units. Returns `false`, and changes nothing, if the account may not have them now.
    pub fn try_resize(&mut self, size: usize) -> bool {
        if self.size < size && !self.shares.0.lock().try_charge(&self.account, size - self.size) {
            return false;
        }
        if size < self.size {
            self.shares.release(&self.account, self.size - size);
        }
        self.size = size;
        true
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        self.try_resize(0);
    }
}

impl State {
    fn held_by(&self, account: &str) -> usize {
        self.held.get(account).copied().unwrap_or(0)
    }

    fn available(&self, account: &str) -> usize {
        let own = self.held_by(account);
        let left = self.total - (self.used - own);
        let limit = if left == 1 { 1 } else { left - left.div_ceil(4) };
        limit.saturating_sub(own)
    }

    fn try_charge(&mut self, account: &Arc<str>, size: usize) -> bool {
        let fits = size <= self.available(account);
        if fits && 0 < size {
            self.used += size;
            *self.held.entry(account.clone()).or_default() += size;
        }
        fits
    }

    /// Returns the waiters that the released units serve. Their accounts have been charged.
    fn release(&mut self, account: &str, size: usize) -> Vec<Waiter> {
        self.used -= size;
        match self.held.get_mut(account) {
            Some(held) if size < *held => *held -= size,
            _ => _ = self.held.remove(account),
        }
        self.waiters.retain(|waiter| !waiter.grant.is_closed());
        let mut served = Vec::new();
        while let Some(index) = self.waiters.iter().position(|waiter| waiter.size <= self.available(&waiter.account)) {
            let waiter = self.waiters.remove(index);
            self.try_charge(&waiter.account, waiter.size);
            // The sort is stable, so the account's other waiters move to the end in their order.
            self.waiters.sort_by_key(|other| other.account == waiter.account);
            served.push(waiter);
        }
        served
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[test]
    fn each_account_leaves_a_quarter_to_the_next() {
        let shares = Shares::new(64);
        let fill = |account| Vec::from_iter(std::iter::from_fn(|| shares.try_take(account, 1)));
        let held = ["a", "b", "c", "d", "e"].map(fill);
        assert_eq!(held.each_ref().map(Vec::len), [48, 12, 3, 1, 0]);
        drop(held);
        assert_eq!(shares.used(), 0);
        assert!(shares.0.lock().held.is_empty());
    }

    #[test]
    fn a_reserve_takes_nothing_from_a_single_account() {
        for size in 1..100 {
            let shares = Shares::with_reserve(size);
            let mut share = shares.try_take("a", size).unwrap();
            assert!(!share.try_resize(size + 1));
            assert!(shares.try_take("b", 1).is_some());
        }
    }

    #[test]
    fn waiting_accounts_take_turns() {
        let shares = Shares::new(1);
        let mut held = shares.try_take("a", 1);
        let mut waiters = ["a", "a", "a", "b", "b"].map(|account| Box::pin(shares.take(account, 1)));
        assert!(waiters.iter_mut().all(|waiter| waiter.now_or_never().is_none()));
        for next in [0, 3, 1, 4, 2] {
            drop(held);
            held = waiters[next].as_mut().now_or_never();
            assert!(held.is_some(), "{next}");
        }
    }

    #[test]
    fn a_cancelled_waiter_keeps_nothing() {
        let shares = Shares::new(8);
        let held = [shares.try_take("a", 6), shares.try_take("b", 1)];
        assert!(shares.take("a", 1).now_or_never().is_none());
        assert!(!shares.is_wanted_from("a"));
        let mut served = Box::pin(shares.take("a", 1));
        assert!(served.as_mut().now_or_never().is_none());
        assert!(shares.is_wanted_from("a") && !shares.is_wanted_from("b"));
        drop(held);
        drop(served);
        assert_eq!(shares.used(), 0);
    }
}
