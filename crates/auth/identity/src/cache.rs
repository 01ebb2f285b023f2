//! An LRU cache of access key lookups, invalidated whenever any identity changes.

use std::num::NonZero;
use std::sync::Arc;

use lru::LruCache;
use parking_lot::Mutex;

use crate::known::Known;

/// Maximum number of cached access keys. The least recently used key is evicted first.
const KEYS_MAX: NonZero<usize> = NonZero::new(8192).expect("the limit is not zero");

/// Caches the owners of access keys for one value of the stamp, the version number of all identities. Every identity
/// change advances the stamp, and every lookup compares it with the stamp in the metadata.
#[derive(Default)]
pub(crate) struct Cache {
    state: Mutex<State>,
}

struct State {
    stamp: u64,
    /// The cached lookups by access key ID. The entry of a session includes the token that it was decrypted from.
    entries: LruCache<String, (Option<String>, Arc<Known>)>,
}

impl Default for State {
    fn default() -> Self {
        Self { stamp: 0, entries: LruCache::new(KEYS_MAX) }
    }
}

impl Cache {
    /// Returns the lookup of `access_key` and `token` if it was cached at `stamp`, the version number of all
    /// identities.
    pub(crate) fn find(&self, stamp: u64, access_key: &str, token: Option<&str>) -> Option<Arc<Known>> {
        let mut state = self.state.lock();
        if state.stamp != stamp {
            return None;
        }
        let (own, known) = state.entries.get(access_key)?;
        (own.as_deref() == token).then(|| known.clone())
    }

    /// Caches a lookup made at `stamp`, the version number of all identities. A newer stamp clears the cache first, and
    /// a lookup with an older one is ignored.
    pub(crate) fn keep(&self, stamp: u64, access_key: &str, token: Option<&str>, known: Arc<Known>) {
        let mut state = self.state.lock();
        if stamp < state.stamp {
            return;
        }
        if state.stamp < stamp {
            state.entries.clear();
            state.stamp = stamp;
        }
        state.entries.put(access_key.to_owned(), (token.map(str::to_owned), known));
    }
}

#[cfg(test)]
mod tests {
    use iam::{AccessKey, Account, Credential, SecretKey};

    use super::*;

    fn root() -> Arc<Known> {
        Arc::new(Known::root(Credential {
            access_key: AccessKey::parse("key").unwrap(),
            secret_key: SecretKey::parse("secret-secret").unwrap(),
            account: Account::root(),
        }))
    }

    #[test]
    fn entries_count_only_under_their_stamp_and_token() {
        let (cache, known) = (Cache::default(), root());
        cache.keep(5, "key", None, known.clone());
        assert!(cache.find(5, "key", None).is_some());
        assert!(cache.find(5, "key", Some("token")).is_none());
        assert!(cache.find(6, "key", None).is_none());
        cache.keep(4, "late", None, known.clone());
        assert!(cache.find(4, "late", None).is_none());
        cache.keep(6, "other", Some("token"), known);
        assert!(cache.find(5, "key", None).is_none() && cache.find(6, "key", None).is_none());
        assert!(cache.find(6, "other", Some("token")).is_some());
    }

    #[test]
    fn keys_that_are_used_stay_when_there_are_many() {
        let (cache, known) = (Cache::default(), root());
        for number in 0..KEYS_MAX.get() + 10 {
            cache.keep(5, &format!("key-{number}"), None, known.clone());
            assert!(cache.find(5, "key-0", None).is_some(), "after {number} others");
        }
        assert!(cache.find(5, "key-1", None).is_none());
    }
}
