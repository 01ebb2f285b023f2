//! Tracks the last use of access keys. Each request updates memory, and the updates are persisted periodically.

use std::collections::BTreeMap;
use std::time::Duration;

use env::UnixMillis;
use jobs::JobHandle;
use meta::Command;
use meta::command::{DocumentState, SetDocument};
use parking_lot::Mutex;

use crate::directory::Directory;
use crate::error::{Error, Result};
use crate::record::{KeyOwner, UseRecord, encode};

/// The interval at which the recorded uses of access keys are persisted.
const FLUSH_PERIOD: Duration = Duration::from_secs(10 * 60);

/// Maximum number of access keys whose last use is not persisted yet. Uses of further keys are dropped until the next
/// flush.
const WAITING_MAX: usize = 8192;

/// The time, service and region of the last use of an access key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LastUse {
    /// The time of the last request that used the access key.
    pub at: UnixMillis,
    /// The service for which the access key was last used: `s3`, `iam` or `sts`.
    pub service: String,
    /// The region that the client signed for.
    pub region: String,
}

/// The last uses of access keys that have not been persisted yet, by access key ID.
#[derive(Default)]
pub(crate) struct Uses(Mutex<BTreeMap<String, LastUse>>);

impl Uses {
    fn note(&self, access_key: &str, at: UnixMillis, service: &str, region: &str) {
        let mut waiting = self.0.lock();
        if let Some(known) = waiting.get_mut(access_key) {
            known.at = at;
            if known.service != service {
                service.clone_into(&mut known.service);
            }
            if known.region != region {
                region.clone_into(&mut known.region);
            }
        } else if waiting.len() < WAITING_MAX {
            let (service, region) = (service.to_owned(), region.to_owned());
            waiting.insert(access_key.to_owned(), LastUse { at, service, region });
        }
    }
}

impl Directory {
    /// Records a request with a valid signature of `access_key`. A crash loses the uses since the last flush.
    pub fn note_use(&self, access_key: &str, service: &str, region: &str) {
        self.uses.note(access_key, self.documents.env.clock.now(), service, region);
    }

    /// Persists the recorded uses of access keys periodically. Runs until the future is dropped.
    pub async fn keep_uses(&self, job: &JobHandle) {
        loop {
            self.documents.env.clock.sleep(FLUSH_PERIOD).await;
            job.record(&self.try_flush_uses().await);
        }
    }

    /// Persists the recorded uses of access keys. Uses that cannot be written are kept for the next flush.
    pub async fn flush_uses(&self) {
        // Each failure is logged.
        drop(self.try_flush_uses().await);
    }

    /// Works like [`Directory::flush_uses`], and returns the last error.
    async fn try_flush_uses(&self) -> Result<()> {
        let mut outcome = Ok(());
        let mut waiting = std::mem::take(&mut *self.uses.0.lock());
        while let Some((access_key, last)) = waiting.pop_first() {
            let Err(error) = self.flush(&access_key, &last).await else { continue };
            tracing::warn!(%error, "cannot record the last use of an access key");
            self.uses.0.lock().entry(access_key).or_insert(last);
            outcome = Err(error);
            if matches!(outcome, Err(Error::Meta(_))) {
                // The flush stops at a metadata error: each remaining write would wait as long for it, which would
                // delay a shutdown.
                break;
            }
        }
        let mut uses = self.uses.0.lock();
        for (access_key, last) in waiting {
            uses.entry(access_key).or_insert(last);
        }
        outcome
    }

    async fn flush(&self, access_key: &str, last: &LastUse) -> Result<()> {
        let owner = KeyOwner::document_name(access_key);
        if self.documents.view(move |transaction| transaction.read::<KeyOwner>(&owner)).await?.is_none() {
            return Ok(());
        }
        let LastUse { at, service, region } = last.clone();
        let value = encode(&UseRecord { at: at.0, service, region });
        let name = UseRecord::document_name(access_key);
        let set = SetDocument { name, expected: DocumentState::Any, value: Some(value) };
        // The outcome is ignored, because an unconditional write cannot be rejected.
        drop(self.documents.consensus.propose(Command::SetDocument(set)).await?);
        Ok(())
    }

    /// Returns the last use of `access_key`. Uses that other nodes have not persisted yet are not visible.
    ///
    /// # Errors
    ///
    /// [`Error::Meta`](crate::Error::Meta), [`Error::Damaged`](crate::Error::Damaged).
    pub async fn last_use(&self, access_key: &str) -> Result<Option<LastUse>> {
        let waiting = self.uses.0.lock().get(access_key).cloned();
        if waiting.is_some() {
            return Ok(waiting);
        }
        let name = UseRecord::document_name(access_key);
        let found = self.documents.view(move |transaction| transaction.read(&name)).await?;
        Ok(found.map(|UseRecord { at, service, region }| LastUse { at: UnixMillis(at), service, region }))
    }
}
