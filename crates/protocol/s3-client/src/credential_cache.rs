//! [`CredentialCache`]: temporary credentials, which are refreshed before they expire.

use std::sync::Arc;

use aws_credential_types::Credentials;
use env::{Clock, UnixMillis};
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, Shared};
use parking_lot::Mutex;

use crate::{Error, Keys, Result};

/// Credentials are refreshed this long before they expire, as in botocore, but not in the first half of their lifetime.
const MARGIN_MILLIS: u64 = 15 * 60_000;

/// The pause after a failed refresh. Without it, each request of a large job would call the provider.
const PAUSE_MILLIS: u64 = 5_000;

/// Credentials with their expiry time, if they have one, or the reason why they could not be obtained.
pub type Issued = std::result::Result<(Keys, Option<UnixMillis>), String>;

/// A function that obtains new credentials.
pub(crate) type Provider = Box<dyn Fn() -> BoxFuture<'static, Issued> + Send + Sync>;

/// The latest credentials of a provider.
pub(crate) struct CredentialCache {
    provider: Provider,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    credentials: Option<Credentials>,
    expires: UnixMillis,
    refresh_at: UnixMillis,
    /// The reason why the last refresh failed.
    failure: Option<String>,
    /// The refresh in progress. Every waiting request polls it, so a suspended request cannot block the others.
    pending: Option<Arc<Shared<BoxFuture<'static, Issued>>>>,
}

impl CredentialCache {
    pub(crate) fn new(provider: Provider) -> Self {
        Self { provider, state: Mutex::default() }
    }

    pub(crate) fn current(&self) -> Option<Credentials> {
        self.state.lock().credentials.clone()
    }

    /// Calls the provider if a refresh is due. Its failure is an error only if the previous credentials have expired.
    pub(crate) async fn refresh(&self, clock: &dyn Clock) -> Result<()> {
        if let Some(pending) = self.due_refresh(clock.now()) {
            let issued = Shared::clone(&pending).await;
            let mut state = self.state.lock();
            if state.pending.take_if(|own| Arc::ptr_eq(own, &pending)).is_some() {
                state.record(issued, clock.now());
            }
        }
        let state = self.state.lock();
        match &state.failure {
            Some(reason) if state.expires <= clock.now() => Err(Error::Credentials { reason: reason.clone() }),
            _ => Ok(()),
        }
    }

    /// Makes a refresh due, unless the credentials that the service has `rejected` were replaced already.
    pub(crate) fn invalidate(&self, rejected: Option<&Credentials>) {
        let mut state = self.state.lock();
        if state.credentials.as_ref() == rejected && state.failure.is_none() {
            state.refresh_at = UnixMillis(0);
        }
    }

    fn due_refresh(&self, now: UnixMillis) -> Option<Arc<Shared<BoxFuture<'static, Issued>>>> {
        let mut state = self.state.lock();
        let is_due = state.refresh_at <= now;
        is_due.then(|| state.pending.get_or_insert_with(|| Arc::new((self.provider)().shared())).clone())
    }
}

impl State {
    fn record(&mut self, issued: Issued, now: UnixMillis) {
        self.refresh_at = UnixMillis(now.0 + PAUSE_MILLIS);
        self.failure = match issued {
            Err(reason) => Some(reason),
            Ok((_, Some(expires))) if expires <= now => Some("the new credentials have already expired".to_owned()),
            Ok((Keys { access_key, secret_key, session_token }, expires)) => {
                self.credentials = Some(Credentials::new(access_key, secret_key, session_token, None, "stonecrop"));
                self.expires = expires.unwrap_or(UnixMillis(u64::MAX));
                self.refresh_at = UnixMillis(self.expires.0 - MARGIN_MILLIS.min((self.expires.0 - now.0) / 2));
                None
            }
        };
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU64, Ordering};
    use std::time::Duration;

    use env::ManualClock;

    use super::*;

    #[tokio::test]
    async fn credentials_are_refreshed_early_and_outlast_a_failing_provider() {
        let calls = AtomicU64::new(1);
        let cache = CredentialCache::new(Box::new(move || {
            let call = calls.fetch_add(1, Ordering::Relaxed);
            Box::pin(async move {
                tokio::task::yield_now().await;
                let keys = Keys { access_key: call.to_string(), secret_key: "secret".into(), session_token: None };
                if (3..5).contains(&call) { Err("down".into()) } else { Ok((keys, Some(UnixMillis(call * 3_600_000)))) }
            })
        }));
        let clock = ManualClock::new(UnixMillis(0));
        for (minutes, expected) in [(0, "1"), (44, "1"), (1, "2"), (74, "2"), (1, "failed"), (0, "failed"), (1, "5")] {
            clock.advance(Duration::from_secs(60 * minutes));
            let (first, second) = tokio::join!(cache.refresh(&clock), cache.refresh(&clock));
            let current = cache.current().unwrap();
            assert_eq!(first.and(second).map_or("failed", |()| current.access_key_id()), expected);
        }
    }
}
