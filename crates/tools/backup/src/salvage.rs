//! [`Salvage`]: copies versions that the cluster cannot read from the previous backup.
//!
//! An incremental run keeps such a version by leaving its entry in place. A run that starts without entries, such as a
//! full one, would drop it. Pruning would then delete the last copy. A renamed version is found by the id of its body.

use replication_wire::{Name, Record};

use crate::bodies::Bodies;
use crate::error::{Result, unless_damaged};
use crate::pack::{Blob, Chunk, PackWriter};
use crate::point::{Entry, Index, PageLink};
use crate::repository::Repository;

/// The previous backup of one bucket, which supplies the versions that the cluster cannot read.
pub(crate) struct Salvage {
    /// The location of the previous backup's index. It is read lazily, when the first version is requested.
    index: Option<Blob>,
    pages: Vec<PageLink>,
    /// The position and the entries of the backup page that was read last. Versions are requested in order of name.
    cached: Option<(usize, Vec<Entry>)>,
    /// The index of saved bodies, loaded on first use.
    bodies: Option<Bodies>,
}

impl Salvage {
    pub(crate) fn new(index: Option<Blob>) -> Self {
        Self { index, pages: Vec::new(), cached: None, bodies: None }
    }

    /// Copies the saved version `name` into the new packs `data`, so that the result needs no older file. Returns
    /// `None` if the previous backup lacks the version, or if its copy is damaged.
    pub(crate) async fn copy(
        &mut self,
        repository: &Repository,
        data: &mut PackWriter<'_>,
        name: &Name,
    ) -> Result<Option<Entry>> {
        let Some(mut entry) = unless_damaged(self.find(repository, name).await)?.flatten() else { return Ok(None) };
        for blob in entry.pieces.values_mut() {
            let Some(copy) = copy_blob(repository, data, blob).await? else { return Ok(None) };
            *blob = copy;
        }
        Ok(Some(entry))
    }

    /// Returns the saved body of `record`, under whichever name it was saved.
    pub(crate) async fn find_body(&mut self, repository: &Repository, record: &Record) -> Result<Option<Blob>> {
        if self.bodies.is_none() && Bodies::may_have(record) {
            self.read_index(repository).await?;
            self.bodies = Some(Bodies::for_repair(repository, &self.pages).await?);
        }
        Ok(self.bodies.as_ref().and_then(|bodies| bodies.find(record)).cloned())
    }

    async fn read_index(&mut self, repository: &Repository) -> Result<()> {
        if let Some(index) = self.index.take() {
            self.pages = unless_damaged(repository.read::<Index>(&index).await)?.map(|it| it.pages).unwrap_or_default();
        }
        Ok(())
    }

    async fn find(&mut self, repository: &Repository, name: &Name) -> Result<Option<Entry>> {
        self.read_index(repository).await?;
        let position = self.pages.partition_point(|page| page.last < *name);
        let Some(page) = self.pages.get(position) else { return Ok(None) };
        if self.cached.as_ref().is_none_or(|(cached, _)| *cached != position) {
            self.cached = Some((position, repository.read(&page.blob).await?));
        }
        Ok(self.cached.iter().flat_map(|(_, entries)| entries).find(|entry| entry.record.name == *name).cloned())
    }
}

/// Copies the saved bytes `blob` into the new packs `data`. Returns `None` if the blob is damaged.
pub(crate) async fn copy_blob(
    repository: &Repository,
    data: &mut PackWriter<'_>,
    blob: &[Chunk],
) -> Result<Option<Blob>> {
    let mut copy = Blob::new();
    for chunk in blob {
        let Some(plain) = unless_damaged(repository.read_chunk(*chunk).await)? else { return Ok(None) };
        copy.extend(data.append(&plain).await?);
    }
    Ok(Some(copy))
}
