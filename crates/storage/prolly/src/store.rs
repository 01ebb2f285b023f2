//! The traits through which a tree reads its pages and writes new ones.

use std::sync::Arc;

use bytes::Bytes;

use crate::error::Result;
use crate::hash::Hash;
use crate::location::{Location, PackId};
use crate::page::Page;

/// Reads pages and blobs. `Packs` is the persistent implementation.
pub trait PageStore: Send + Sync {
    /// Reads and decodes the page with `hash` at `location`.
    ///
    /// # Errors
    ///
    /// [`Corrupt`](crate::Error::Corrupt) when no intact copy of that page is there, `Io` when none can be read.
    fn page(&self, hash: &Hash, location: Location) -> Result<Arc<Page>>;

    /// Works like [`PageStore::page`], but evicts nothing from the cache. Use it for scans.
    ///
    /// # Errors
    ///
    /// The same errors as `page`.
    fn page_once(&self, hash: &Hash, location: Location) -> Result<Arc<Page>> {
        self.page(hash, location)
    }

    /// Reads the spilled value with `hash` at `location`.
    ///
    /// # Errors
    ///
    /// As [`PageStore::page`].
    fn blob(&self, hash: &Hash, location: Location) -> Result<Bytes>;

    /// Returns a view of this store that does no I/O and never blocks for long. Reads of uncached pages and blobs fail
    /// with [`NotInMemory`](crate::Error::NotInMemory).
    fn in_memory(&self) -> &dyn PageStore;

    /// Returns the pack that now holds the frame at `location`. It differs from `location.pack` if that was emptied.
    fn holder(&self, location: Location) -> PackId {
        location.pack
    }
}

/// Receives new pages and blobs. They need not be readable until the sink is sealed, which each implementation defines.
pub trait PageSink {
    /// Adds a page and returns its location.
    ///
    /// # Errors
    ///
    /// `Io` when the storage fails; the sink must then be dropped.
    fn put_page(&mut self, page: &Page) -> Result<Location>;

    /// Adds a blob and returns its location.
    ///
    /// # Errors
    ///
    /// As [`PageSink::put_page`].
    fn put_blob(&mut self, hash: &Hash, value: &[u8]) -> Result<Location>;
}

/// Counts of the data that an operation wrote to its sink.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Written {
    /// Pages written.
    pub pages: u64,
    /// Bytes of the written pages, including trailers but not frame headers.
    pub page_bytes: u64,
    /// Blobs written.
    pub blobs: u64,
    /// Bytes of the written blobs.
    pub blob_bytes: u64,
}
