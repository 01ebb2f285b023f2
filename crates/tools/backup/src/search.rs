//! Finds the restore points that hold the data of a key.

use std::collections::BTreeMap;

use crate::error::Result;
use crate::pack::Blob;
use crate::point::{Entry, Index, SavedBucket};
use crate::repository::Repository;

/// Counts the saved versions of one key or of one folder. Pages that several points share are read once.
pub struct Search<'a> {
    repository: &'a Repository,
    key: &'a str,
    /// The number of versions that match the search, for each backup page that was read.
    pages: BTreeMap<Blob, u64>,
}

impl Repository {
    /// Prepares a search for `key`. An empty key, or one that ends with `/`, selects a whole folder.
    pub fn search<'a>(&'a self, key: &'a str) -> Search<'a> {
        Search { repository: self, key, pages: BTreeMap::new() }
    }
}

impl Search<'_> {
    /// Returns the number of versions that match the search and whose data the bucket backup `saved` holds.
    ///
    /// # Errors
    ///
    /// Fails if a page is damaged, or if the storage fails.
    pub async fn versions_in(&mut self, saved: &SavedBucket) -> Result<u64> {
        let (wanted, index) = (self.key, self.repository.read::<Index>(&saved.index).await?);
        let is_folder = wanted.is_empty() || wanted.ends_with('/');
        let matches = |key: &str| if is_folder { key.starts_with(wanted) } else { key == wanted };
        let mut total = 0;
        for page in index.pages.iter().skip_while(|page| page.last.key.as_str() < wanted) {
            if !self.pages.contains_key(&page.blob) {
                let entries: Vec<Entry> = self.repository.read(&page.blob).await?;
                let records = entries.iter().map(|entry| &entry.record);
                let found = records.filter(|it| it.object.is_some() && it.is_readable() && matches(&it.name.key));
                self.pages.insert(page.blob.clone(), found.count() as u64);
            }
            total += self.pages[&page.blob];
            if !matches(&page.last.key) {
                break;
            }
        }
        Ok(total)
    }
}
