//! [`Bodies`]: the large bodies that a repository has, by their ids.
//!
//! With them, renamed, copied and forked objects add nothing, and a run that was killed is not repeated. They only save
//! work: no restore reads them, and their files may be lost.

use std::collections::BTreeMap;

use canonical::Record;
use futures_util::{StreamExt, stream};

use crate::error::{Error, Result};
use crate::pack::{Blob, PackId};
use crate::repository::{READS_AT_ONCE, Repository};

/// Smaller bodies are saved again.
const SIZE_MIN: u64 = 256 << 10;
/// Bounds the memory, to about 150 MiB.
const COUNT_MAX: usize = 1 << 20;
/// Chunks of new bodies after which these are written down: at most a GiB.
const UNSAVED_CHUNKS_MAX: usize = 256;

type BodyId = [u8; 16];

#[derive(Default)]
pub(crate) struct Bodies {
    known: BTreeMap<BodyId, Blob>,
    unsaved: Vec<(BodyId, Blob)>,
}

impl Bodies {
    pub(crate) const FOLDER: &str = "bodies";

    /// Those in these files that lie wholly in packs which are `usable`. Later files win.
    pub(crate) async fn load(
        repository: &Repository,
        files: &[String],
        usable: impl Fn(PackId) -> bool,
    ) -> Result<Self> {
        let mut bodies = Self::default();
        let reads = stream::iter(files).map(|name| repository.read_file::<Vec<(BodyId, Blob)>>(name));
        let mut reads = reads.buffered(READS_AT_ONCE);
        while let Some(read) = reads.next().await {
            let read = if matches!(read, Err(Error::Damaged { .. })) { Vec::new() } else { read? };
            for (id, blob) in read.into_iter().filter(|(_, blob)| blob.iter().all(|chunk| usable(chunk.pack))) {
                bodies.remember(id, blob);
            }
        }
        Ok(bodies)
    }

    /// The id of a body that is worth knowing.
    pub(crate) fn id_of(record: &Record) -> Option<BodyId> {
        record.local.body_id.filter(|_| record.object.as_ref().is_some_and(|object| SIZE_MIN <= object.content.size))
    }

    pub(crate) fn find(&self, record: &Record) -> Option<&Blob> {
        self.known.get(&Self::id_of(record)?)
    }

    /// Notes a new body. Returns whether it is time to [`Bodies::save`].
    pub(crate) fn add(&mut self, record: &Record, blob: &Blob) -> bool {
        let Some(id) = Self::id_of(record) else { return false };
        self.remember(id, blob.clone());
        self.unsaved.push((id, blob.clone()));
        UNSAVED_CHUNKS_MAX <= self.unsaved.iter().map(|(_, blob)| blob.len()).sum()
    }

    /// Writes the new ones down. Their packs need not be written yet: a reader looks whether they are.
    pub(crate) async fn save(&mut self, repository: &Repository, generation: u64) -> Result<()> {
        if self.unsaved.is_empty() {
            return Ok(());
        }
        let name = format!("{}/{generation:010}-{:032x}", Self::FOLDER, repository.env.random_u128());
        repository.create_file(&name, &std::mem::take(&mut self.unsaved)).await
    }

    /// Writes all down, in few files.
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
