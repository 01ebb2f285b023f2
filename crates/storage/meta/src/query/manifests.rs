//! Bulk lookup of manifests by write id.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::internal::{read_segments, write_record};
use crate::error::{Error, Result};
use crate::record::{Segment, WriteId, WriteRecord};
use crate::view::{TreeId, View};

/// Maximum number of cached manifests, unless a single object has more.
const HELD_MAX: usize = 10_000;

/// The manifests in one record, by write id.
type Owned = BTreeMap<WriteId, Segment>;

/// Looks up manifests in one view. They are in the write index, except that those from before
/// [`OWN_MANIFESTS`](crate::level::OWN_MANIFESTS) are in the records that reference them. Those records are cached, so
/// that an object with many segments, as appending creates, is read once instead of once per segment.
pub struct Manifests<'a> {
    view: &'a dyn View,
    /// The manifest that was last found in the write index.
    indexed: Option<Segment>,
    owners: BTreeMap<(TreeId, Bytes), Owned>,
    held: usize,
}

impl<'a> Manifests<'a> {
    /// Creates a manifest lookup for `view`.
    pub fn of(view: &'a dyn View) -> Self {
        Self { view, indexed: None, owners: BTreeMap::new(), held: 0 }
    }

    /// Returns the manifest of this write, as [`super::segment_of`] does.
    ///
    /// # Errors
    ///
    /// [`crate::Error`] when the state cannot be read.
    pub fn find(&mut self, write_id: WriteId) -> Result<Option<&Segment>> {
        match write_record(self.view, write_id)? {
            Some(record) => self.find_by(record, write_id).map(Some),
            None => Ok(None),
        }
    }

    /// As [`Manifests::find_by`], without a copy of a manifest that is in the write index.
    pub(super) fn take_by(&mut self, mut owner: WriteRecord, write_id: WriteId) -> Result<Segment> {
        owner.manifest.take().map_or_else(|| self.find_by(owner, write_id).cloned(), Ok)
    }

    /// Returns the manifest of a write, given its entry in the write index.
    pub(crate) fn find_by(&mut self, owner: WriteRecord, write_id: WriteId) -> Result<&Segment> {
        if let Some(manifest) = owner.manifest {
            return Ok(self.indexed.insert(manifest));
        }
        let name = (owner.tree, owner.key.clone());
        if !self.owners.contains_key(&name) {
            let segments = read_segments(self.view, &owner)?;
            if HELD_MAX < self.held + segments.len() {
                self.owners.clear();
                self.held = 0;
            }
            self.held += segments.len();
            let owned = segments.into_iter().map(|segment| (segment.write_id, segment)).collect();
            self.owners.insert(name.clone(), owned);
        }
        let found = self.owners.get(&name).and_then(|owned| owned.get(&write_id));
        found.ok_or(Error::Inconsistent("the owner of a write does not reference the write"))
    }
}
