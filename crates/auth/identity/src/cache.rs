//! An LRU cache of access key lookups, limited in bytes. An entry is valid while the documents that it has read are
//! unchanged.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use lru::LruCache;
use parking_lot::Mutex;

use crate::compiled::{CompiledPolicies, SharedPolicy};
use crate::error::Result;
use crate::known::Known;
use crate::transaction::{ReadSet, Transaction};

/// The memory of an entry's fixed parts, such as its names, ARNs and the first nodes of its maps, in bytes.
const ENTRY_SIZE: usize = 3072;

/// The memory of an element of a map without its text, in bytes.
pub(crate) const ELEMENT_SIZE: usize = 112;

/// A value that the stamp never reaches.
pub(crate) const NO_STAMP: u64 = u64::MAX;

/// How an entry is compared with a view.
#[derive(Clone, Copy)]
pub(crate) enum Validation {
    /// Only the first comparison after an identity change reads more than the stamp.
    ByStamp,
    /// Every comparison reads the entry's documents, and never the stamp.
    ByDocuments,
}

/// The cached lookups, and the compiled policies that they share.
pub(crate) struct Cache {
    pub(crate) policies: CompiledPolicies,
    /// The limit for entries and policies together, in bytes.
    size_max: usize,
    state: Mutex<State>,
}

struct State {
    /// The entries by access key ID.
    entries: LruCache<String, Arc<Entry>>,
    /// The sum of the entries' sizes.
    size: usize,
}

/// The result of a lookup, with all that it depends on.
pub(crate) struct Entry {
    pub(crate) known: Arc<Known>,
    /// The session token from which the entry was decrypted.
    pub(crate) token: Option<String>,
    /// A value of the stamp, the version number of all identities, at which the entry was valid, or [`NO_STAMP`].
    pub(crate) stamp: AtomicU64,
    pub(crate) reads: ReadSet,
    pub(crate) policies: Vec<Arc<SharedPolicy>>,
    /// The memory of the principal's tags and claims, in bytes.
    pub(crate) attributes_size: usize,
}

impl Entry {
    /// Returns whether a lookup in `transaction` would have the same result.
    pub(crate) fn is_current(&self, transaction: &Transaction<'_>, validation: Validation) -> Result<bool> {
        if matches!(validation, Validation::ByDocuments) {
            return transaction.has_unchanged(&self.reads);
        }
        let stamp = transaction.stamp()?;
        if self.stamp.load(Ordering::Relaxed) != stamp {
            if !transaction.has_unchanged(&self.reads)? {
                return Ok(false);
            }
            self.stamp.store(stamp, Ordering::Relaxed);
        }
        Ok(true)
    }

    /// Estimates the memory of the entry without its policies. The contents of a token are also held decrypted.
    fn size(&self) -> usize {
        let reads: usize = self.reads.keys().map(|name| ELEMENT_SIZE + name.len()).sum();
        let references = 4 * size_of::<usize>() * self.policies.len();
        ENTRY_SIZE + 2 * self.token.as_ref().map_or(0, String::len) + reads + references + self.attributes_size
    }
}

impl Cache {
    pub(crate) fn new(size_max: usize) -> Self {
        let state = Mutex::new(State { entries: LruCache::unbounded(), size: 0 });
        Self { policies: CompiledPolicies::default(), size_max, state }
    }

    /// Returns the last lookup of `access_key` and `token`. The caller must check [`Entry::is_current`].
    pub(crate) fn find(&self, access_key: &str, token: Option<&str>) -> Option<Arc<Entry>> {
        self.state.lock().entries.get(access_key).filter(|entry| entry.token.as_deref() == token).cloned()
    }

    /// Caches a lookup, unless it alone exceeds the limit. Evicts the least recently used entries.
    pub(crate) fn keep(&self, access_key: String, entry: Entry) {
        let size = entry.size();
        if self.size_max < size + entry.policies.iter().map(|policy| policy.size).sum::<usize>() {
            return;
        }
        let mut state = self.state.lock();
        state.size += size;
        if let Some(replaced) = state.entries.put(access_key, Arc::new(entry)) {
            state.size -= replaced.size();
        }
        while self.size_max < state.size + self.policies.size() {
            let Some((_, evicted)) = state.entries.pop_lru() else { break };
            state.size -= evicted.size();
        }
    }
}

#[cfg(test)]
mod tests {
    use iam::{AccessKey, Account, Credential, SecretKey};

    use super::*;
    use crate::compiled::Grammar;

    const SIZE_MAX: usize = 1 << 20;

    /// Caches `key` with a policy that names `bucket` `count` times.
    fn keep(cache: &Cache, key: &str, bucket: &str, count: usize) {
        let known = Arc::new(Known::root(Credential {
            access_key: AccessKey::parse(key).unwrap(),
            secret_key: SecretKey::parse("secret-secret").unwrap(),
            account: Account::root(),
        }));
        let resources = vec![format!("arn:aws:s3:::{bucket}/*"); count];
        let text = format!(r#"{{"Statement":[{{"Effect":"Allow","Action":"s3:*","Resource":{resources:?}}}]}}"#);
        let policies = vec![cache.policies.compile(Grammar::Minio, &text).unwrap()];
        let entry = Entry { known, token: None, stamp: 0.into(), reads: ReadSet::new(), policies, attributes_size: 0 };
        cache.keep(key.to_owned(), entry);
    }

    #[test]
    fn a_shared_policy_counts_once() {
        let cache = Cache::new(SIZE_MAX);
        (0..100).for_each(|number| keep(&cache, &format!("key-{number}"), "same", 100));
        assert!(cache.find("key-0", None).is_some());
        assert!(cache.find("key-0", Some("token")).is_none());
    }

    #[test]
    fn different_policies_evict_unused_keys() {
        let cache = Cache::new(SIZE_MAX);
        for number in 0..100 {
            keep(&cache, &format!("key-{number}"), &format!("bucket-{number}"), 100);
            assert!(cache.find("key-0", None).is_some(), "after {number} others");
            assert!(cache.state.lock().size + cache.policies.size() <= SIZE_MAX);
        }
        assert!(cache.find("key-1", None).is_none());
        cache.state.lock().entries.clear();
        assert_eq!(cache.policies.size(), 0);
    }

    #[test]
    fn an_entry_beyond_the_limit_evicts_nothing() {
        let cache = Cache::new(16 << 10);
        keep(&cache, "small", "bucket", 1);
        keep(&cache, "large", "bucket", 100);
        assert!(cache.find("small", None).is_some() && cache.find("large", None).is_none());
    }
}
