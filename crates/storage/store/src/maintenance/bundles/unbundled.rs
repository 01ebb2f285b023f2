//! Counts and converts the small bodies that were stored before bundling began. They are in the trees of their buckets.
//!
//! Snapshots are read-only. They keep their bodies in the metadata until they are deleted.

use std::time::Duration;

use jobs::{Group, Schedule};
use meta::command::BundleBodies;
use meta::query::{self, UnbundledBody};
use meta::{BucketId, Command, Refusal, View};
use serde::{Deserialize, Serialize};

use super::Packer;
use crate::error::{Error, ProposeError, Result};

/// Versions that one step reads.
const PAGE_SIZE: usize = 1024;

/// Bodies that one command converts. Apply reads them, and client requests wait for that.
const COMMAND_SIZE: usize = 64;

/// The time after which a conversion returns its cursor to the caller.
const CONVERSION_TIME: Duration = Duration::from_secs(2);

/// The further time for which a conversion waits for space. Full disks collect their metadata every few seconds.
const SPACE_TIMEOUT: Duration = Duration::from_secs(10);

/// Timeout for a caller that waits for a count.
const COUNT_TIMEOUT: Duration = Duration::from_secs(1);

/// Ratio of the lifetime of a count to the time that it took.
const LIFETIME_FACTOR: u32 = 100;

/// A number of unbundled bodies.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Unbundled {
    /// The number of versions that have such a body.
    pub objects: u64,
    /// The bytes of the bodies. Each metadata mirror of each node holds them.
    pub bytes: u64,
}

/// A position in the versions of all buckets. The default is the start.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConversionCursor {
    /// The last bucket that was entered.
    bucket: String,
    /// The id of that bucket and the position in its tree; `None` after its end.
    position: Option<(BucketId, Vec<u8>)>,
}

/// The result of one part of a conversion.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Conversion {
    /// The bodies that became members.
    pub converted: Unbundled,
    /// The position at which to continue; `None` at the end.
    pub next: Option<ConversionCursor>,
}

/// The unbundled bodies among some versions of one bucket.
struct Page {
    bucket: BucketId,
    /// Whether a snapshot or a fork may share the bodies.
    is_copied: bool,
    bodies: Vec<UnbundledBody>,
    next: ConversionCursor,
}

impl Unbundled {
    fn add(&mut self, bodies: &[UnbundledBody]) {
        self.objects += bodies.len() as u64;
        self.bytes += bodies.iter().map(|body| body.size).sum::<u64>();
    }
}

impl ConversionCursor {
    /// Encodes the cursor as the bytes that a client sends back to continue.
    pub fn encode(&self) -> Vec<u8> {
        postcard::to_vec(self).expect("plain values always encode")
    }

    /// Decodes a cursor. Returns `None` for bytes that [`ConversionCursor::encode`] does not produce.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        postcard::from_bytes(bytes).ok()
    }

    /// Reads the next page; `None` after the last bucket.
    fn read(self, view: &dyn View) -> meta::Result<Option<Page>> {
        let (name, bucket, position) = match self.position {
            Some((bucket, position)) => (self.bucket, bucket, position),
            None => match query::list_buckets(view, "", &self.bucket, 1)?.buckets.pop() {
                Some(next) => (next.record.name, next.id, Vec::new()),
                None => return Ok(None),
            },
        };
        let (bodies, rest) = query::unbundled_bodies(view, bucket, &position, PAGE_SIZE)?;
        let is_copied = query::bucket_by_id(view, bucket)?.is_some_and(|record| record.copied.is_some());
        let next = Self { bucket: name, position: rest.map(|rest| (bucket, rest)) };
        Ok(Some(Page { bucket, is_copied, bodies, next }))
    }
}

impl Packer {
    /// Begins bundling, and converts unbundled bodies from `cursor` on for a few seconds. They are packed as they are
    /// converted, so that no backlog builds up in the metadata.
    ///
    /// # Errors
    ///
    /// Those of [`Packer::begin`] and [`Packer::pack_closed`]. `DiskFull` also if the metadata is full and a snapshot
    /// or a fork would keep the converted bodies in it.
    pub async fn convert(&self, cursor: ConversionCursor) -> Result<Conversion> {
        self.begin().await?;
        let (end, mut done) =
            (self.monotonic() + CONVERSION_TIME, Conversion { next: Some(cursor), ..Conversion::default() });
        while self.monotonic() < end
            && let Some(cursor) = done.next.take()
            && let Some(page) = self.store().metadata().query(move |view| cursor.read(view)).await?
        {
            for bodies in page.bodies.chunks(COMMAND_SIZE) {
                self.pack_until(end + SPACE_TIMEOUT).await?;
                if page.is_copied && !self.store().cluster().mirrors().full_voters().is_empty() {
                    return Err(Error::DiskFull);
                }
                let versions = bodies.iter().map(|body| (body.key.clone(), body.version)).collect();
                let command = Command::BundleBodies(BundleBodies { bucket: page.bucket, versions });
                match self.store().metadata().propose(command).await {
                    Ok(_) => done.converted.add(bodies),
                    Err(ProposeError::Refused(Refusal::NoSuchBucket)) => break,
                    Err(error) => return Err(error.into()),
                }
            }
            done.next = Some(page.next);
        }
        self.shared.state.lock().unbundled = None;
        self.pack_until(end + SPACE_TIMEOUT).await?;
        Ok(done)
    }

    /// Packs the closed bundles. On full disks, waits until `deadline` for the space of the bodies packed so far.
    async fn pack_until(&self, deadline: Duration) -> Result<()> {
        loop {
            match self.pack_closed().await {
                Err(Error::DiskFull) if self.monotonic() < deadline => {
                    self.sleep(self.store().config().rewrite_pause_min).await;
                }
                packed => return packed.map(drop),
            }
        }
    }

    /// Returns the unbundled bodies of all buckets as last counted. An outdated count is repeated in the background.
    /// Returns `None` if the first count takes longer than a second.
    pub async fn unbundled(&self) -> Option<Unbundled> {
        let known = || self.shared.state.lock().unbundled;
        if known().is_none_or(|(_, expires)| expires <= self.monotonic()) {
            let counted = self.shared.counted.notified();
            self.shared.count_requests.notify_one();
            tokio::select! {
                biased;
                () = counted => {}
                () = self.sleep(COUNT_TIMEOUT) => {}
            }
        }
        known().map(|(count, _)| count)
    }

    /// Starts the job that counts the unbundled bodies on request, for at most a hundredth of the time.
    pub(super) fn start_counts(&self, group: &Group) {
        let shared = self.shared.clone();
        let schedule = Schedule::on_demand().woken_by(move || {
            let shared = shared.clone();
            async move { shared.count_requests.notified().await }
        });
        group.periodic("small-object-count", schedule, self.clone(), |packer, _| {
            Box::pin(async move {
                let counted = packer.count_if_outdated().await;
                packer.shared.counted.notify_waiters();
                counted
            })
        });
    }

    async fn count_if_outdated(&self) -> Result<()> {
        let started = self.monotonic();
        if self.shared.state.lock().unbundled.is_none_or(|(_, expires)| expires <= started) {
            let count = self.count().await?;
            let now = self.monotonic();
            self.shared.state.lock().unbundled = Some((count, now + now.saturating_sub(started) * LIFETIME_FACTOR));
        }
        Ok(())
    }

    async fn count(&self) -> Result<Unbundled> {
        let (metadata, mut count, mut cursor) =
            (self.store().metadata(), Unbundled::default(), ConversionCursor::default());
        let index = metadata.read().await?.index;
        while let Some(page) =
            metadata.query_on(metadata.read_since(index).await?, move |view| cursor.read(view)).await?
        {
            count.add(&page.bodies);
            cursor = page.next;
        }
        Ok(count)
    }
}
