//! Snapshot expiry, and the sweep that deletes unreferenced files (decision 0067, rules 2, 4 and 7).
//!
//! `state` stores a bucket's settings and runs. `schedule` starts runs on the leader. A run takes one table at a time
//! from `entries`, and `worker` changes it. `marks` finds its unreferenced files, and `foreign` those to keep.
//! `plan` does the same for a dry run.

mod entries;
mod foreign;
mod marks;
pub(crate) mod plan;
pub(crate) mod schedule;
pub(crate) mod state;
mod subject;
mod worker;

use iceberg::{Identifier, Kind};
use store::bucket::Bucket;

use self::subject::{Stop, Subject};
use self::worker::{UNRECORDED, Worker};
use crate::catalog::Catalog;
use crate::error::Result;
use crate::name::entry_key;

/// The number of files in one pass of a sweep. Their hashes take 32 MiB.
pub const SWEEP_PASS_SIZE: usize = 4 << 20;

/// Deletes the unreferenced files of one table, whatever their age and the bucket's settings.
pub(crate) async fn sweep(catalog: &Catalog, bucket: &Bucket, identifier: Identifier) -> Result<()> {
    let subject = Subject { kind: Kind::Table, key: entry_key(Kind::Table, &identifier)?, identifier };
    let memory = catalog.memory().in_background();
    match Worker::new(catalog, &memory, bucket, UNRECORDED).sweep(&subject, SWEEP_PASS_SIZE).await {
        Ok(()) | Err(Stop::Skipped | Stop::Cancelled) => Ok(()),
        Err(Stop::Failed(error)) => Err(error),
    }
}
