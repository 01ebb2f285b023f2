//! [`Salvage`]: copies versions that the cluster cannot read from the previous backup.
//!
//! An incremental run keeps such a version by leaving its entry in place. A run that starts without entries, such as a
//! full one, would drop it. Pruning would then delete the last copy.

use canonical::Name;

use crate::error::{Error, Result};
use crate::pack::{Blob, PackWriter};
use crate::point::{Entry, Index, PageLink};
use crate::repository::Repository;

/// The previous backup of one bucket.
pub(crate) struct Salvage {
    /// The index, until the first version is requested.
    index: Option<Blob>,
    pages: Vec<PageLink>,
    /// The position and the entries of the page that was read last. Versions are requested in order of name.
    cached: Option<(usize, Vec<Entry>)>,
}

impl Salvage {
    pub(crate) fn new(index: Option<Blob>) -> Self {
        Self { index, pages: Vec::new(), cached: None }
    }

    /// Copies the saved version `name` into `data`, so that the result needs no older file. Returns `None` if the
    /// previous backup lacks the version, or if its copy is damaged.
    pub(crate) async fn copy(
        &mut self,
        repository: &Repository,
        data: &mut PackWriter<'_>,
        name: &Name,
    ) -> Result<Option<Entry>> {
        let copy = async {
            let Some(mut entry) = self.find(repository, name).await? else { return Ok(None) };
            for blob in entry.pieces.values_mut() {
                for chunk in std::mem::take(blob) {
                    blob.extend(data.append(&repository.read_chunk(chunk).await?).await?);
                }
            }
            Ok(Some(entry))
        };
        match copy.await {
            Err(Error::Damaged { .. }) => Ok(None),
            copied => copied,
        }
    }

    async fn find(&mut self, repository: &Repository, name: &Name) -> Result<Option<Entry>> {
        if let Some(index) = self.index.take() {
            self.pages = repository.read::<Index>(&index).await?.pages;
        }
        let position = self.pages.partition_point(|page| page.last < *name);
        let Some(page) = self.pages.get(position) else { return Ok(None) };
        if self.cached.as_ref().is_none_or(|(cached, _)| *cached != position) {
            self.cached = Some((position, repository.read(&page.blob).await?));
        }
        Ok(self.cached.iter().flat_map(|(_, entries)| entries).find(|entry| entry.record.name == *name).cloned())
    }
}
