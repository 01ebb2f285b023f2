//! [`BodyStore`]: the shared state for writing and reading the data of objects, parts and annotations.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use encryption::DataKey;
use env::Env;
use futures_util::stream;
use meta::record::{Body, ObjectRecord, Segment, WriteId};
use tokio::sync::mpsc;

use crate::active::{ActiveRead, ActiveWrite};
use crate::budget::MemoryBudget;
use crate::error::{Error, Result};
use crate::maintenance::undecodable::UndecodableLayouts;
use crate::metadata::Metadata;
use crate::read::decrypt::decrypt_small;
use crate::read::download::Download;
use crate::read::get::ObjectBody;
use crate::read::member_cache::MemberCache;
use crate::read::sources::Sources;
use crate::shards::Shards;
use crate::tier::Tiers;
use crate::write::hash_pool::HashPool;
use crate::write::shard_unit::ShardUnits;

/// Stores and reads bodies within a shared memory budget. It knows nothing of keys and buckets. `write::body_writer`
/// writes a body, `write::commit` commits it, and `read::download` reads it.
pub(crate) struct BodyStore {
    pub(crate) metadata: Arc<Metadata>,
    pub(crate) shards: Shards,
    pub(crate) tiers: Tiers,
    pub(crate) members: MemberCache,
    pub(crate) budget: MemoryBudget,
    pub(crate) md5: HashPool,
    pub(crate) sha256: HashPool,
    pub(crate) shard_units: ShardUnits,
    pub(crate) undecodable: UndecodableLayouts,
    /// Writes whose shards are to be deleted.
    pub(crate) discards: mpsc::Sender<Discarded>,
}

/// A write that has ended without a commit.
pub(crate) struct Discarded {
    pub(crate) write_id: WriteId,
    /// The manifest of a refused write. Without it, the deletion goes to all disks.
    pub(crate) layout: Option<Segment>,
}

impl BodyStore {
    pub(crate) fn env(&self) -> &Env {
        self.shards.env()
    }

    /// Starts a write. Its shards are safe from orphan collection until the returned guard is dropped.
    pub(crate) fn begin_write(&self) -> ActiveWrite {
        self.metadata.begin_write()
    }

    /// Queues the deletion of a write that will never be committed. If the queue is full, orphan collection finds the
    /// shards later.
    pub(crate) fn discard(&self, write_id: WriteId) {
        self.queue_discard(Discarded { write_id, layout: None });
    }

    /// As [`BodyStore::discard`], for a write that may have a manifest.
    pub(crate) fn queue_discard(&self, write: Discarded) {
        if self.discards.try_send(write).is_err() {
            metrics::counter!("stonecrop_discards_deferred_total").increment(1);
        }
    }

    /// Starts to read `range` of the body of `record` from the present layouts of its writes. `keys` are its data keys
    /// if it is encrypted. The first portion has been read on return.
    pub(crate) async fn open(
        self: &Arc<Self>,
        record: &ObjectRecord,
        keys: Option<&[DataKey]>,
        range: Range<u64>,
        reading: ActiveRead,
    ) -> Result<ObjectBody> {
        match &record.body {
            Body::Inline(bytes) => return open_small(bytes, keys, &range),
            Body::Member(member) => return open_small(&self.read_member(*member).await?, keys, &range),
            Body::Striped(_) => {}
            Body::Apart => {
                return Err(Error::Unavailable {
                    reason: "the metadata query did not return the object's body".to_owned(),
                });
            }
        }
        if range.is_empty() {
            return Ok(Box::pin(stream::empty()));
        }
        let mut sources = Sources::new(record, keys, &range)?;
        self.follow_forwards(&mut sources).await?;
        Ok(Box::pin(Download::begin(self.clone(), sources, range, reading).await?))
    }
}

/// Returns `range` of a small body whose stored bytes are `stored`.
fn open_small(stored: &Bytes, keys: Option<&[DataKey]>, range: &Range<u64>) -> Result<ObjectBody> {
    let bytes = match keys {
        Some(keys) => inline_range(&decrypt_small(keys, stored)?, range)?,
        None => inline_range(stored, range)?,
    };
    Ok(Box::pin(stream::iter((!bytes.is_empty()).then_some(Ok(bytes)))))
}

fn inline_range(bytes: &Bytes, range: &Range<u64>) -> Result<Bytes> {
    let position = |byte: u64| usize::try_from(byte).ok().filter(|byte| *byte <= bytes.len());
    match (position(range.start), position(range.end)) {
        (Some(start), Some(end)) => Ok(bytes.slice(start..end)),
        _ => Err(Error::Unavailable { reason: "an inline body is shorter than its recorded size".to_owned() }),
    }
}
