//! [`Mover`]: copies single files and objects between the local machine and a service, or between services.
//!
//! A small object is transferred in one request. A large object is transferred in concurrent parts, and the transfer
//! resumes after the command is killed. To resume, `upload` lists the parts on the server, and `download` keeps the
//! parts in a temporary file. In both cases the target appears only when it is complete and its checksum has been
//! compared.

mod download;
mod durable;
pub(crate) mod file_attributes;
mod folder;
mod local;
mod options;
mod partial;
mod replica;
mod sequence;
mod source;
mod stream;
mod upload;
mod upload_record;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

use env::{Env, Throttle};
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::terminal::progress::Progress;
pub(crate) use folder::Folder;
pub(crate) use local::resolved;
pub(crate) use options::{PART_SIZE_MAX, RateLimit, TransferOptions};
pub(crate) use sequence::{Sequence, abort_uploads};
pub(crate) use source::headers_of;

/// The multipart threshold and the minimum part size, in bytes.
pub(crate) const PART_SIZE: u64 = 16 << 20;

/// The maximum number of parts in an upload.
const PARTS_MAX: u64 = 10_000;

/// The memory budget for all object data in transfer, in units of [`MEMORY_UNIT`].
const MEMORY_MAX: u32 = 160;
const MEMORY_UNIT: u64 = 1 << 20;

/// The maximum number of concurrent part transfers for one object.
const PARTS_AT_ONCE: usize = 8;

/// Copies files and objects. Clones share the memory budget and the progress counters.
#[derive(Clone)]
pub(crate) struct Mover {
    pub(crate) env: Env,
    pub(crate) progress: Arc<Progress>,
    options: Arc<TransferOptions>,
    memory: Arc<Semaphore>,
    throttle: Option<Arc<Throttle>>,
    /// The folder that records unfinished multipart uploads.
    records: PathBuf,
    /// The local folders whose entries in their parent directories are known to be durable.
    durable_folders: Arc<Mutex<BTreeSet<PathBuf>>>,
    /// A cache of whether each target bucket has a default encryption, by bucket name.
    encrypting_buckets: Arc<Mutex<BTreeMap<String, bool>>>,
}

impl Mover {
    pub(crate) fn new(env: &Env, progress: Arc<Progress>, records: PathBuf) -> Self {
        let memory = Arc::new(Semaphore::new(MEMORY_MAX as usize));
        let (durable_folders, encrypting_buckets) = (Arc::default(), Arc::default());
        Self {
            env: env.clone(),
            progress,
            options: Arc::default(),
            memory,
            throttle: None,
            records,
            durable_folders,
            encrypting_buckets,
        }
    }

    pub(crate) fn with_options(self, options: Arc<TransferOptions>) -> Self {
        Self { options, ..self }
    }

    /// Limits the rate at which an import reads versions from its source to `rate` bytes per second.
    pub(crate) fn limited(self, rate: Option<u64>) -> Self {
        Self { throttle: rate.map(|rate| Arc::new(Throttle::new(self.env.clock.clone(), rate))), ..self }
    }

    /// Waits until the rate limit allows reading `size` bytes.
    pub(crate) async fn pace(&self, size: u64) {
        if let Some(throttle) = &self.throttle {
            throttle.pass(size).await;
        }
    }

    /// Reserves `size` bytes of the memory budget, and waits if necessary.
    async fn reserve(&self, size: u64) -> OwnedSemaphorePermit {
        let units = u32::try_from(size.div_ceil(MEMORY_UNIT)).unwrap_or(u32::MAX).clamp(1, MEMORY_MAX);
        self.memory.clone().acquire_many_owned(units).await.expect("the semaphore is never closed")
    }
}

/// Returns the part size for an object of `size` bytes. The last part may be smaller.
fn part_size(size: u64) -> u64 {
    PART_SIZE.max(part_size_min(size))
}

/// Returns the smallest part size with which an object of `size` bytes has at most [`PARTS_MAX`] parts.
fn part_size_min(size: u64) -> u64 {
    size.div_ceil(PARTS_MAX).next_multiple_of(MEMORY_UNIT)
}

/// Returns the byte range of each part.
fn ranges(size: u64, part_size: u64) -> impl Iterator<Item = std::ops::Range<u64>> {
    let count = usize::try_from(size.div_ceil(part_size)).expect("at most 10 000 parts");
    (0..count as u64).map(move |number| number * part_size..size.min((number + 1) * part_size))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_cover_everything_once() {
        for size in [PART_SIZE + 1, 5 * PART_SIZE, (PARTS_MAX * PART_SIZE) + 1, 5 << 40] {
            let own = part_size(size);
            let all: Vec<_> = ranges(size, own).collect();
            assert!(all.len() <= 10_000, "{size}");
            assert!(all.windows(2).all(|pair| pair[0].end == pair[1].start && pair[0].end - pair[0].start == own));
            assert_eq!((all[0].start, all[all.len() - 1].end), (0, size));
        }
    }
}
