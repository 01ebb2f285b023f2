//! Manifests by write, for whoever asks for many of them.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::internal::{read_segments, write_record};
use crate::error::{Error, Result};
use crate::record::{Segment, WriteId, WriteRecord};
use crate::view::{TreeId, View};

/// Manifests held at most, unless a single object has more.
const HELD_MAX: usize = 10_000;

/// The manifests of one owner, by write.
type Owned = BTreeMap<WriteId, Segment>;

/// Finds manifests in one view: in the index by write, and those from before
/// [`OWN_MANIFESTS`](crate::level::OWN_MANIFESTS) in the records that name them. Of those an object of many segments,
/// as appending makes them, is read once and not for each of them.
pub struct Manifests<'a> {
    view: &'a dyn View,
    /// What was found last in the index.
    indexed: Option<Segment>,
    owners: BTreeMap<(TreeId, Bytes), Owned>,
    held: usize,
}

impl<'a> Manifests<'a> {
    /// Manifests of `view`.
    pub fn of(view: &'a dyn View) -> Self {
        Self { view, indexed: None, owners: BTreeMap::new(), held: 0 }
    }

    /// The manifest of this write, wherever it is: what [`super::segment_of`] finds.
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

    /// The manifest of a write, by its record in the index.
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
        found.ok_or(Error::Inconsistent("the owner of a write does not name it"))
    }
}
