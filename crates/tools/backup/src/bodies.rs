//! [`Bodies`]: the deduplication index, which maps the ids of large object bodies to their chunks in the repository.
//!
//! With it, renamed, copied and forked objects take no extra space, and the work of an interrupted run is reused. The
//! index files also record the last chunk of each pack, which reveals a truncated pack. No restore point depends on
//! them, so losing them is safe.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::{StreamExt, stream};
use replication_wire::{Piece, Record};

use crate::error::{Result, unless_damaged};
use crate::pack::{Blob, Chunk, PackId};
use crate::point::{Entry, PageLink};
use crate::repository::{READS_AT_ONCE, Repository};

/// Minimum size in bytes of an object body in the backup's deduplication index. Smaller bodies are not deduplicated.
const SIZE_MIN: u64 = 256 << 10;
/// Maximum number of object bodies in the deduplication index. It bounds the memory use to about 150 MiB.
const COUNT_MAX: usize = 1 << 20;
/// New entries of the deduplication index are saved once they cover this many chunks, which is at most 1 GiB of data.
const UNSAVED_CHUNKS_MAX: usize = 256;

type BodyId = [u8; 16];

#[derive(Default)]
pub(crate) struct Bodies {
    known: BTreeMap<BodyId, Blob>,
    /// For a repair, the bodies that have no id of their own, by [`small_id`]. They must not displace the others.
    small: BTreeMap<BodyId, Blob>,
    unsaved: Vec<(BodyId, Blob)>,
}

impl Bodies {
    pub(crate) const FOLDER: &str = "bodies";

    /// Loads the deduplication index from `files`, keeping the bodies whose chunks are all `usable`. `usable` is called
    /// for every chunk, without short-circuiting. Later files take precedence.
    pub(crate) async fn load(
        repository: &Repository,
        files: Vec<String>,
        mut usable: impl FnMut(Chunk) -> bool,
    ) -> Result<Self> {
        let mut bodies = Self::default();
        let read = |name: String| async move { repository.read_file::<Vec<(BodyId, Blob)>>(&name).await };
        let mut reads = stream::iter(files).map(read).buffered(READS_AT_ONCE);
        while let Some(read) = reads.next().await {
            for (id, blob) in unless_damaged(read)?.unwrap_or_default() {
                if blob.iter().filter(|chunk| !usable(**chunk)).count() == 0 {
                    bodies.remember(id, blob);
                }
            }
        }
        Ok(bodies)
    }

    /// Collects the saved object bodies that can replace unreadable ones: the large bodies of all restore points, and
    /// all bodies in `pages`.
    pub(crate) async fn for_repair(repository: &Repository, pages: &[PageLink]) -> Result<Self> {
        let packs = repository.storage.list(PackId::FOLDER).await?;
        let files = repository.storage.list(Self::FOLDER).await?.into_keys().collect();
        let mut bodies = Self::load(repository, files, |chunk| chunk.is_stored_in(&packs)).await?;
        for page in pages {
            let entries = unless_damaged(repository.read::<Vec<Entry>>(&page.blob).await)?.unwrap_or_default();
            for Entry { record, mut pieces } in entries {
                let (index, id) = match record.local.body_id {
                    Some(id) => (&mut bodies.known, Some(id)),
                    None => (&mut bodies.small, small_id(&record)),
                };
                let Some((id, blob)) = id.zip(pieces.remove(&Piece::Body)) else { continue };
                if index.len() < COUNT_MAX && blob.iter().all(|chunk| chunk.is_stored_in(&packs)) {
                    index.insert(id, blob);
                }
            }
        }
        Ok(bodies)
    }

    /// Removes the object bodies that have a chunk in one of `packs` from the deduplication index.
    pub(crate) fn forget(&mut self, packs: &BTreeSet<PackId>) {
        self.known.retain(|_, blob| !blob.iter().any(|chunk| packs.contains(&chunk.pack)));
    }

    /// Returns the id of a version's body, if the body is large enough for the deduplication index.
    pub(crate) fn id_of(record: &Record) -> Option<BodyId> {
        record.local.body_id.filter(|_| record.object.as_ref().is_some_and(|object| SIZE_MIN <= object.content.size))
    }

    pub(crate) fn find(&self, record: &Record) -> Option<&Blob> {
        match record.local.body_id {
            Some(id) => self.known.get(&id),
            None if self.small.is_empty() => None,
            None => self.small.get(&small_id(record)?),
        }
    }

    /// Returns whether the index of [`Bodies::for_repair`] can have the body of `record`.
    pub(crate) fn may_have(record: &Record) -> bool {
        record.local.body_id.or_else(|| small_id(record)).is_some()
    }

    /// Adds a new object body to the deduplication index. Returns whether [`Bodies::save`] is due.
    pub(crate) fn add(&mut self, record: &Record, blob: &Blob) -> bool {
        let Some(id) = Self::id_of(record) else { return false };
        self.remember(id, blob.clone());
        self.unsaved.push((id, blob.clone()));
        UNSAVED_CHUNKS_MAX <= self.unsaved.iter().map(|(_, blob)| blob.len()).sum()
    }

    /// Records the last chunk of a new pack in the deduplication index, and thereby the pack's length.
    pub(crate) fn add_end(&mut self, last: Chunk) {
        self.unsaved.push((last.pack.body_id(), vec![last]));
    }

    /// Saves the new entries of the deduplication index. Their packs need not be written yet, because readers check
    /// that the packs exist.
    pub(crate) async fn save(&mut self, repository: &Repository, generation: u64) -> Result<()> {
        if self.unsaved.is_empty() {
            return Ok(());
        }
        let name = format!("{}/{generation:010}-{:032x}", Self::FOLDER, repository.env.random_u128());
        repository.create_file(&name, &std::mem::take(&mut self.unsaved)).await
    }

    /// Saves all entries of the deduplication index, compacted into a few files.
    pub(crate) async fn save_all(mut self, repository: &Repository, generation: u64) -> Result<()> {
        let mut chunks = 0;
        while let Some((id, blob)) = self.known.pop_first() {
            chunks += blob.len();
            self.unsaved.push((id, blob));
            if 1000 * UNSAVED_CHUNKS_MAX <= chunks {
                self.save(repository, generation).await?;
                chunks = 0;
            }
        }
        self.save(repository, generation).await
    }

    fn remember(&mut self, id: BodyId, blob: Blob) {
        if COUNT_MAX <= self.known.len() {
            self.known.pop_first();
        }
        self.known.insert(id, blob);
    }
}

/// Identifies a small body by its size and digests, which a rename keeps. Returns `None` for a version without a body.
fn small_id(record: &Record) -> Option<BodyId> {
    let content = &record.object.as_ref().filter(|object| 0 < object.content.size)?.content;
    let checksum = content.checksum.as_ref().map_or(&[][..], |checksum| &checksum.value);
    let identity = [format!("{} {} ", content.size, content.etag).as_bytes(), checksum].concat();
    blake3::hash(&identity).as_bytes().first_chunk().copied()
}
