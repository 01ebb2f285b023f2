//! [`Sessions`]: the login sessions of this node. A session holds credentials, never permissions (decision 0024).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use s3_client::Keys;
use sha2::{Digest, Sha256};

const IDLE_MAX: Duration = Duration::from_secs(30 * 60);
const AGE_MAX: Duration = Duration::from_secs(8 * 3600);
/// Maximum number of console sessions. The per-user limit keeps one user from evicting the sessions of all others.
const COUNT_MAX: usize = 4096;
const COUNT_OF_USER_MAX: usize = 32;

/// A login session.
pub(crate) struct Session {
    pub(crate) keys: Keys,
    /// The caller's ARN, as reported by STS.
    pub(crate) arn: String,
    /// The user's display name.
    pub(crate) name: String,
    /// The CSRF token that every state-changing request must carry.
    pub(crate) token: String,
    /// The message about the last change, shown on the next page.
    pub(crate) notice: Mutex<Option<String>>,
}

/// The login sessions, keyed by the hash of their cookie so that lookup timing reveals nothing about it. Times are
/// monotonic.
#[derive(Default)]
pub(crate) struct Sessions(Mutex<BTreeMap<[u8; 32], Entry>>);

struct Entry {
    session: Arc<Session>,
    begun: Duration,
    used: Duration,
}

impl Entry {
    fn is_live(&self, now: Duration) -> bool {
        now < self.used + IDLE_MAX && now < self.begun + AGE_MAX
    }
}

impl Sessions {
    /// Adds a session. At a session limit, the least recently used session is evicted.
    pub(crate) fn begin(&self, cookie: &str, session: Session, now: Duration) {
        let mut all = self.0.lock();
        all.retain(|_, entry| entry.is_live(now));
        let is_own = |entry: &Entry| entry.session.arn == session.arn;
        let has_too_many = COUNT_OF_USER_MAX <= all.values().filter(|entry| is_own(entry)).count();
        let candidates =
            all.iter().filter(|(_, entry)| if has_too_many { is_own(entry) } else { COUNT_MAX <= all.len() });
        if let Some(idlest) = candidates.min_by_key(|(_, entry)| entry.used).map(|(id, _)| *id) {
            all.remove(&idlest);
        }
        all.insert(id(cookie), Entry { session: Arc::new(session), begun: now, used: now });
    }

    pub(crate) fn find(&self, cookie: &str, now: Duration) -> Option<Arc<Session>> {
        let mut all = self.0.lock();
        let entry = all.get_mut(&id(cookie)).filter(|entry| entry.is_live(now))?;
        entry.used = now;
        Some(entry.session.clone())
    }

    pub(crate) fn end(&self, cookie: &str) {
        self.0.lock().remove(&id(cookie));
    }
}

fn id(cookie: &str) -> [u8; 32] {
    Sha256::digest(cookie).into()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn of(user: &str) -> Session {
        let keys = Keys { access_key: String::new(), secret_key: String::new(), session_token: None };
        let (arn, name) = (user.to_owned(), user.to_owned());
        Session { keys, arn, name, token: String::new(), notice: Mutex::default() }
    }

    proptest! {
        #[test]
        fn a_session_lasts_until_logout_half_an_idle_hour_or_eight_hours(
            history in prop::collection::vec((0..80, "[ab]", 0..12_u64), 0..300),
        ) {
            let (sessions, mut model, mut minute) = (Sessions::default(), BTreeMap::new(), 0);
            for (kind, cookie, pause) in history {
                minute += pause;
                let now = Duration::from_secs(minute * 60);
                model.retain(|_, (begun, used)| minute - *begun < 480 && minute - *used < 30);
                let expected = model.get_mut(&cookie).map(|(_, used)| *used = minute).map(|()| cookie.clone());
                prop_assert_eq!(&sessions.find(&cookie, now).map(|session| session.arn.clone()), &expected);
                if kind == 0 {
                    sessions.end(&cookie);
                    model.remove(&cookie);
                } else if kind < 40 && expected.is_none() {
                    sessions.begin(&cookie, of(&cookie), now);
                    model.insert(cookie, (minute, minute));
                }
            }
        }
    }

    #[test]
    fn many_logins_of_one_user_end_only_their_own_sessions() {
        let sessions = Sessions::default();
        sessions.begin("other", of("ann"), Duration::ZERO);
        (1..100).for_each(|second| sessions.begin(&second.to_string(), of("bob"), Duration::from_secs(second)));
        let is_there = |cookie| sessions.find(cookie, Duration::from_secs(100)).is_some();
        assert_eq!(["other", "67", "68", "99"].map(is_there), [true, false, true, true]);
    }
}
