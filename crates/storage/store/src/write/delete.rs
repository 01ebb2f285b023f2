//! DeleteObject and DeleteObjects.

use futures_util::{FutureExt, StreamExt, stream};
use meta::command::{DeleteObject, DeleteVersion, Replica, ReplicaWrite};
use meta::{Command, Reply, warehouse};

use crate::bucket::Bucket;
use crate::condition::Precondition;
use crate::error::{Error, Result, UNCOVERS_RECORD};
use crate::object::Governance;
use crate::store::Store;
use crate::version::{Deleted, VersionName};

/// Maximum number of concurrent deletion commands for one DeleteObjects request. They share log batches.
const DELETIONS_AT_ONCE: usize = 128;

/// The parameters of one deletion.
#[derive(Clone, Debug)]
pub struct Deletion {
    /// The key.
    pub key: String,
    /// The version to delete permanently. `None` deletes the key, which in a versioned bucket adds a delete marker and
    /// keeps the versions.
    pub version: Option<VersionName>,
    /// The precondition of the deletion, on the given version or else on the newest one.
    pub conditions: Precondition,
    /// Whether governance-mode retention applies or is bypassed. The caller authorizes the bypass.
    pub governance: Governance,
    /// The original modification time of a delete marker that is copied from another store. `None` for a new one.
    pub replica: Option<Replica>,
}

impl Store {
    /// Deletes an object or a version. Deleting a nonexistent one succeeds, unless a condition requires it to exist.
    ///
    /// # Errors
    ///
    /// `NoSuchBucket`, `PreconditionFailed`, `NoSuchKey` (`If-Match` on a missing key), `Locked`.
    pub async fn delete_object(&self, bucket: &Bucket, deletion: Deletion) -> Result<Deleted> {
        self.delete_in(bucket, deletion).await
    }

    /// Performs each deletion independently, and returns the results in request order.
    pub async fn delete_objects(&self, bucket: &Bucket, deletions: Vec<Deletion>) -> Vec<Result<Deleted>> {
        let of_records = deletions.iter().enumerate().filter(|(_, it)| it.key.starts_with(warehouse::PREFIX));
        let of_records: Vec<_> = of_records.map(|(position, deletion)| (position, deletion.clone())).collect();
        // The futures are owned and boxed, because the compiler cannot prove `Send` if they borrow from the closure.
        let deletions = deletions.into_iter().map(|deletion| {
            let store = self.clone();
            async move { store.delete_in(bucket, deletion).await }.boxed()
        });
        let mut results: Vec<_> =
            stream::iter(deletions.collect::<Vec<_>>()).buffered(DELETIONS_AT_ONCE).collect().await;
        // A client that empties a bucket names the newest version of a catalog record first, but it must go last.
        for (position, deletion) in of_records {
            if matches!(results[position], Err(Error::InvalidRequest(UNCOVERS_RECORD))) {
                results[position] = self.delete_in(bucket, deletion).boxed().await;
            }
        }
        results
    }

    async fn delete_in(&self, bucket: &Bucket, deletion: Deletion) -> Result<Deleted> {
        let Deletion { key, version, conditions, governance, replica } = deletion;
        match version {
            None => self.shadows().before_write(bucket, &key, &conditions).await?,
            Some(_) => self.shadows().settle(bucket, &key).await?,
        }
        let (bucket, cause) = (bucket.id, bucket.cause());
        let (precondition, write_id) = (conditions.clone(), self.metadata().new_write_id());
        let command = match version {
            None => ReplicaWrite::Delete(DeleteObject { bucket, key, precondition, write_id }).command(replica),
            Some(version) => {
                Command::DeleteVersion(DeleteVersion { bucket, key, version, precondition, governance, write_id })
            }
        };
        match self.metadata().propose(command.caused_by(cause)).await.map_err(|error| error.under(&conditions))? {
            Reply::ObjectDeleted(deleted) => Ok(Deleted::of(&deleted)),
            _ => Err(Error::unexpected_reply()),
        }
    }
}

impl Deletion {
    /// Returns an unconditional deletion of `key`.
    pub fn of(key: &str) -> Self {
        let key = key.to_owned();
        Self {
            key,
            version: None,
            conditions: Precondition::default(),
            governance: Governance::Observed,
            replica: None,
        }
    }
}
