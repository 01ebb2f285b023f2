//! [`MissingKeys`]: the keys that stored objects need and that this node lacks.
//!
//! A search reads all versions, so it runs in the background. The status reads only its last result.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use jobs::{Group, Schedule};
use parking_lot::Mutex;
use store::Store;

/// Minimum interval between two searches for missing encryption keys.
const INTERVAL_MIN: Duration = Duration::from_secs(5);
/// The interval after a search for missing encryption keys is this multiple of the search's duration.
const INTERVAL_FACTOR: u32 = 20;

/// The names of the missing encryption keys that were found so far.
#[derive(Clone, Default)]
pub(crate) struct MissingKeys(Arc<Mutex<BTreeSet<String>>>);

impl MissingKeys {
    /// Returns one warning for each missing encryption key.
    pub(crate) fn warnings(&self) -> Vec<String> {
        let advice = "`stonecrop key usage` lists them; restart with the key, or use `stonecrop backup restore`";
        self.0.lock().iter().map(|key| format!("objects need the missing key {key} ({advice})")).collect()
    }

    /// Starts the job that repeats the search for missing encryption keys until it finds none.
    pub(crate) fn start_search(self, group: &Group, store: Store) {
        group.periodic(
            "missing-keys",
            Schedule::every(INTERVAL_MIN).starting_now(),
            (self, store),
            |(keys, store), pass| {
                Box::pin(async move {
                    let searched = keys.search(store).await;
                    if searched.is_ok() && keys.0.lock().is_empty() {
                        pass.finish_job();
                    } else {
                        pass.next_in(INTERVAL_MIN.max(pass.elapsed() * INTERVAL_FACTOR));
                    }
                    searched
                })
            },
        );
    }

    /// Searches all versions for missing encryption keys. Reports each at once, but withdraws one only after a complete
    /// search.
    async fn search(&self, store: &Store) -> store::Result<()> {
        let (mut found, mut next) = (BTreeSet::new(), Some(String::new()));
        while let Some(cursor) = next {
            let (rows, rest) = store.snapshots().key_usage(&cursor).await?;
            for row in rows.into_iter().filter(|row| 0 < row.unreadable) {
                if self.0.lock().insert(row.key.clone()) {
                    tracing::warn!(key = row.key, bucket = row.bucket, "objects need a key that is missing");
                }
                found.insert(row.key);
            }
            next = rest;
        }
        *self.0.lock() = found;
        Ok(())
    }
}
