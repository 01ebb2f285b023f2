//! [`Unstored`]: new pages that stay in memory, so that a changed tree can be served without being written.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;

use crate::error::Result;
use crate::hash::Hash;
use crate::location::{Location, PackId};
use crate::page::Page;
use crate::store::{PageSink, PageStore};

/// A sink whose pages and blobs can be read at once, together with those of another store.
pub struct Unstored {
    below: Arc<dyn PageStore>,
    frames: BTreeMap<(Hash, Location), Bytes>,
}

impl Unstored {
    /// Creates an empty sink above the store `below`.
    pub fn new(below: Arc<dyn PageStore>) -> Self {
        Self { below, frames: BTreeMap::new() }
    }

    /// Adds a frame. Its location is in no pack, and depends only on the frames before it.
    fn put(&mut self, hash: Hash, bytes: Bytes) -> Location {
        let [offset, length] = [self.frames.len(), bytes.len()].map(|it| u32::try_from(it).expect("frames are small"));
        let location = Location { pack: PackId(u32::MAX), offset, length };
        self.frames.insert((hash, location), bytes);
        location
    }
}

impl PageSink for Unstored {
    fn put_page(&mut self, page: &Page) -> Result<Location> {
        Ok(self.put(*page.hash(), page.slice(page.with_trailer())))
    }

    fn put_blob(&mut self, hash: &Hash, value: &[u8]) -> Result<Location> {
        Ok(self.put(*hash, Bytes::copy_from_slice(value)))
    }
}

impl PageStore for Unstored {
    fn page(&self, hash: &Hash, location: Location) -> Result<Arc<Page>> {
        match self.frames.get(&(*hash, location)) {
            Some(bytes) => Page::decode(*hash, bytes.clone()).map(Arc::new),
            None => self.below.page(hash, location),
        }
    }

    fn blob(&self, hash: &Hash, location: Location) -> Result<Bytes> {
        self.frames.get(&(*hash, location)).cloned().map_or_else(|| self.below.blob(hash, location), Ok)
    }
}
