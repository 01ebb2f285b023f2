//! [`Change`]: conditional puts and deletions of several keys of a bucket, which take effect atomically.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use futures_util::{FutureExt, StreamExt, stream};
pub use meta::command::{CHANGE_CONDITIONS_MAX as CONDITIONS_MAX, CHANGE_KEYS_MAX as KEYS_MAX, Condition};
use meta::command::{ChangeObjects, NewObject, PutObject};
use meta::{Command, Refusal, level, query};

use crate::bucket::Bucket;
use crate::condition::Precondition;
use crate::error::{Error, ProposeError, Result};
use crate::warehouse::Warehouses;
use crate::write::body_writer::DiscardOnDrop;
use crate::write::pool::hint_if_tiered;
use crate::write::put::{PreparedPut, PutRequest};
use crate::write::retarget::WrittenTargets;

/// Maximum number of bodies of one change that are stored concurrently.
const BODIES_AT_ONCE: usize = 8;

/// An object that a [`Change`] stores.
#[derive(Clone, Debug)]
pub struct Put {
    /// The key.
    pub key: String,
    /// The attributes of the object. It must have no `condition` and no `replica`.
    pub request: PutRequest,
    /// The content.
    pub body: Bytes,
}

/// Puts and deletions of distinct keys, and the conditions under which they take effect.
#[derive(Clone, Debug, Default)]
pub struct Change {
    /// The conditions, at most [`CONDITIONS_MAX`].
    pub conditions: Vec<Condition>,
    /// The objects to store. Together with `deletes`, there are at most [`KEYS_MAX`].
    pub puts: Vec<Put>,
    /// The keys whose current objects are deleted. A key without one is skipped.
    pub deletes: Vec<String>,
    /// Whether the change increments the bucket's epoch, which fails all changes that were planned before it.
    pub ends_epoch: bool,
    /// Whether the change serves to free space. It is then accepted above the quota, and on nearly full metadata disks.
    pub ignores_quota: bool,
}

/// Why a [`Change`] was not confirmed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum ChangeError {
    /// A condition does not hold, or the epoch has ended. The change never takes effect. Look up the bucket again, and
    /// plan a new change.
    #[error("the bucket changed concurrently")]
    Conflict,
    /// The change never takes effect.
    #[error(transparent)]
    Failed(Error),
    /// The change may have taken effect, or may take effect later.
    #[error(transparent)]
    Unknown(Error),
}

impl Warehouses<'_> {
    /// Applies all of `change` or nothing, if its conditions hold and the bucket still has the epoch `bucket.epoch`.
    ///
    /// Durable on return. Dropped before it resolves, the change may or may not take effect.
    ///
    /// # Errors
    ///
    /// [`ChangeError::Failed`] has the errors of a PUT, `IsSnapshot`, `UpgradeUnfinished`, and `InvalidBucketState` for
    /// a bucket that is bound, paired or shadowing.
    pub async fn apply(self, bucket: &Bucket, change: Change) -> Result<(), ChangeError> {
        change.check().and_then(|()| self.store.require_level(level::TABLES)).map_err(ChangeError::Failed)?;
        let Change { conditions, puts, deletes, ends_epoch, ignores_quota } = change;
        let (prepared, result_count) = self.prepare(bucket, puts).await.map_err(ChangeError::Failed)?;

        let mut objects: BTreeMap<_, _> = deletes.into_iter().map(|key| (key, None)).collect();
        let (mut writes, mut targets, mut striped) = (Vec::new(), WrittenTargets::new(), Vec::new());
        for put in prepared {
            let PutObject { key, object: record, write_id, intent_epoch, .. } = put.command;
            // An inline body has no shards to protect, or to delete after a conflict.
            if !record.segments().is_empty() {
                striped.push((record.class(), write_id));
                writes.push(put.write);
                targets.extend(put.targets);
            }
            objects.insert(key, Some(NewObject { record, write_id, intent_epoch }));
        }
        let command = ChangeObjects {
            bucket: bucket.id,
            epoch: bucket.epoch,
            conditions,
            objects,
            ends_epoch,
            ignores_quota,
            write_id: self.store.metadata().new_write_id(),
            result_count,
        };
        let command = Command::ChangeObjects(Box::new(command)).caused_by(bucket.cause());
        self.store.bodies().commit_all(writes, command, &targets).boxed().await.map_err(ChangeError::of)?;
        striped.into_iter().for_each(|(class, write_id)| hint_if_tiered(self.store, class, write_id));
        Ok(())
    }

    /// Stores the bodies, and then reads the result count for their command. A failure discards all bodies.
    async fn prepare(self, bucket: &Bucket, puts: Vec<Put>) -> Result<(Vec<PreparedPut>, u64)> {
        let (store, mut work) = (self.store, Vec::new());
        for Put { key, mut request, body } in puts {
            request.expected.size.get_or_insert(body.len() as u64);
            work.push(async move { store.prepare_put(bucket, &key, request, Box::new(body)).await }.boxed());
        }
        let mut work = stream::iter(work).buffer_unordered(BODIES_AT_ONCE);
        let (mut prepared, mut discards) = (Vec::new(), Vec::new());
        while let Some(put) = work.next().await.transpose()? {
            discards.push(DiscardOnDrop::new(store.bodies(), put.write.write_id()));
            prepared.push(put);
        }
        let reading = store.metadata().read_since(bucket.found_at).await?;
        let result_count = store.metadata().query_small(reading, query::result_count).await?;
        discards.into_iter().for_each(DiscardOnDrop::cancel);
        Ok((prepared, result_count))
    }
}

impl Change {
    fn check(&self) -> Result<()> {
        let keys: BTreeSet<_> = self.puts.iter().map(|put| &put.key).chain(&self.deletes).collect();
        let is_plain = |put: &Put| put.request.condition == Precondition::default() && put.request.replica.is_none();
        if KEYS_MAX < keys.len() || CONDITIONS_MAX < self.conditions.len() {
            Err(Error::InvalidRequest("An atomic change can have at most 1000 keys and 10000 conditions"))
        } else if keys.len() < self.puts.len() + self.deletes.len() {
            Err(Error::InvalidRequest("An atomic change cannot write a key twice"))
        } else if !self.puts.iter().all(is_plain) {
            Err(Error::InvalidRequest("An object of an atomic change cannot be a replica or have its own precondition"))
        } else {
            Ok(())
        }
    }
}

impl ChangeError {
    fn of(error: ProposeError) -> Self {
        match error {
            ProposeError::Refused(Refusal::PreconditionFailed) => Self::Conflict,
            ProposeError::Refused(Refusal::Paired) => Self::Failed(Refusal::HasCatalog.into()),
            ProposeError::Unknown(error) => Self::Unknown(error),
            ProposeError::Refused(_) | ProposeError::Full | ProposeError::UpgradeUnfinished => {
                Self::Failed(error.into())
            }
        }
    }
}
