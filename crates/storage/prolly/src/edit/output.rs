//! Writes new pages and blobs to the sink, and counts them.

use crate::error::{Error, Result};
use crate::hash::Hash;
use crate::location::Location;
use crate::page::{INLINE_LENGTH_MAX, Link, Page, Place, encode_spilled};
use crate::params::Schema;
use crate::root::RootRef;
use crate::store::{PageSink, Written};
use crate::summary::Summary;
use crate::tree::Tree;

/// A parent page's reference to one of its child pages.
#[derive(Clone, Debug)]
pub(super) struct Child {
    pub(super) last_key: Vec<u8>,
    pub(super) link: Link,
    pub(super) summary: Summary,
}

/// The payload and location of a value that is stored in a separate blob, ready for insertion into a leaf.
pub(super) struct Placed {
    pub(super) payload: Vec<u8>,
    pub(super) place: Place,
}

/// The destination of new pages and blobs, with counters of what was written.
pub(super) struct Output<'a> {
    pub(super) schema: &'a Schema,
    sink: &'a mut dyn PageSink,
    pub(super) written: Written,
    /// The buffer of the last written page, kept for reuse.
    buffer: Vec<u8>,
}

impl<'a> Output<'a> {
    pub(super) fn new(schema: &'a Schema, sink: &'a mut dyn PageSink) -> Self {
        Output { schema, sink, written: Written::default(), buffer: Vec::new() }
    }

    pub(super) fn put_page(&mut self, page: Page) -> Result<Link> {
        self.written.pages += 1;
        self.written.page_bytes += page.with_trailer().len() as u64;
        let location = self.sink.put_page(&page)?;
        let link = Link { hash: *page.hash(), location, spills: page.spills() };
        self.buffer = page.into_buffer();
        Ok(link)
    }

    /// Takes the reusable buffer for the next page.
    pub(super) fn take_buffer(&mut self) -> Vec<u8> {
        std::mem::take(&mut self.buffer)
    }

    /// Writes a value that is too long for a leaf as a blob, and returns its payload and location. Writes nothing and
    /// returns `None` if `existing`, the key's current payload, already references the same value.
    pub(super) fn spill(&mut self, key: &[u8], value: &[u8], existing: Option<&[u8]>) -> Result<Option<Placed>> {
        assert!(INLINE_LENGTH_MAX < value.len(), "short values stay in the leaf");
        let hash = Hash::of_blob(value);
        let length = u32::try_from(value.len()).expect("the length was checked against the maximum");
        let mut payload = Vec::with_capacity(Hash::SIZE + 4 + Summary::SIZE_MAX);
        encode_spilled(&hash, length, &self.schema.summarize(key, value), &mut payload);
        if existing == Some(&payload[..]) {
            return Ok(None);
        }
        self.written.blobs += 1;
        self.written.blob_bytes += value.len() as u64;
        let location = self.sink.put_blob(&hash, value)?;
        Ok(Some(Placed { payload, place: Place { location, spills: false } }))
    }

    /// Returns the root reference for the root page `child` at `level`, or for the empty tree if `child` is `None`.
    pub(super) fn root(&self, level: u8, child: Option<Child>) -> RootRef {
        let params_hash = self.schema.params_hash();
        child.map_or(RootRef::empty(params_hash), |child| {
            let Link { hash, location, spills } = child.link;
            RootRef { params_hash, level, hash, location, spills, summary: child.summary }
        })
    }
}

/// Rejects keys and values that exceed the length limits.
pub(super) fn check_lengths(key: &[u8], value: Option<&[u8]>) -> Result<()> {
    if Tree::KEY_LENGTH_MAX < key.len() {
        return Err(Error::KeyTooLong { length: key.len(), limit: Tree::KEY_LENGTH_MAX });
    }
    match value {
        Some(value) if Tree::VALUE_LENGTH_MAX < value.len() => {
            Err(Error::ValueTooLong { length: value.len(), limit: Tree::VALUE_LENGTH_MAX })
        }
        _ => Ok(()),
    }
}

impl Child {
    /// Returns the child page's entry for the trailer of its parent page, which holds the locations of the children.
    pub(super) fn place(&self) -> Place {
        let location: Location = self.link.location;
        Place { location, spills: self.link.spills }
    }
}
