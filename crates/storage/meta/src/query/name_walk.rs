//! Finding writes that nothing names any more.

use std::collections::{BTreeSet, VecDeque};
use std::ops::Range;

use bytes::Bytes;
use env::Bug;

use super::{draining_buckets, nearest_relatives};
use crate::error::{Error, Result};
use crate::keys;
use crate::record::{BucketRecord, Hlc, PartRecord, StateRecord, WriteId, WriteRecord};
use crate::view::{BucketId, TreeId, View, decode, read};

/// A walk over all names of one state: of the current objects and all their versions and annotations, in buckets and
/// snapshots, and of the parts of unfinished uploads, those of deleted buckets too.
///
/// It takes as many writes of the index as fit into memory, and strikes out those that it finds a name of. What is left
/// has none, and never gets one. Whoever has not reached the end of the index begins another walk behind the last.
///
/// Of a copy it reads only the records that a relative lacks, all of whose names it has seen before.
pub struct NameWalk {
    seen: Hlc,
    /// Ascending.
    writes: Vec<WriteId>,
    /// Of each, whether a name was found.
    is_named: Vec<bool>,
    is_last: bool,
    /// What is left to read.
    stretches: VecDeque<Stretch>,
}

/// A range of one tree.
struct Stretch {
    tree: TreeId,
    keys: Range<Vec<u8>>,
    /// A tree that is read before this one.
    relative: Option<TreeId>,
}

/// Keys and values.
type Records<'a> = Box<dyn Iterator<Item = Result<(Bytes, Option<Bytes>)>> + 'a>;

impl Stretch {
    /// Its records, but for those that the relative has too. Keys that only the relative has come without a value.
    fn records<'a>(&self, view: &'a dyn View) -> Result<Records<'a>> {
        if let Some(relative) = self.relative {
            let differences = view.diff(relative, self.tree, self.keys.clone())?;
            return Ok(Box::new(differences.map(|found| found.map(|found| (found.key, found.after)))));
        }
        let (mut cursor, end) = (view.cursor(self.tree)?, self.keys.end.clone());
        cursor.seek(&self.keys.start)?;
        let mut next =
            move || Ok(cursor.next()?.filter(|(key, _)| key[..] < end[..]).map(|(key, value)| (key, Some(value))));
        Ok(Box::new(std::iter::from_fn(move || next().transpose())))
    }
}

impl NameWalk {
    /// Begins a walk for at most `limit` writes above `after`. All steps must be given the same state.
    ///
    /// # Errors
    ///
    /// [`crate::Error`] when the state cannot be read.
    pub fn begin(view: &dyn View, after: Option<WriteId>, limit: usize) -> Result<Self> {
        let state: StateRecord = read(view, TreeId::Internal, &keys::state())?.unwrap_or_default();
        let prefix = keys::writes();
        let mut cursor = view.cursor(TreeId::Internal)?;
        cursor.seek(&after.map_or_else(|| prefix.clone(), |after| keys::just_above(keys::write(after))))?;
        let (mut writes, mut is_last) = (Vec::new(), true);
        while let Some((key, value)) = cursor.next()?.filter(|(key, _)| key.starts_with(&prefix)) {
            if writes.len() == limit {
                is_last = false;
                break;
            }
            let record: WriteRecord = decode(TreeId::Internal, &key, &value)?;
            let write_id = keys::parse_write(&key).ok_or(Error::Inconsistent("malformed key of the index by write"))?;
            // What is retired has no name, and is known.
            if !record.is_retired() {
                writes.push(write_id);
            }
        }
        let is_named = vec![false; writes.len()];
        Ok(Self { seen: state.clock, writes, is_named, is_last, stretches: stretches_with_names(view)? })
    }

    /// Reads `limit` more records; returns whether any are left. A record that cannot be read ends the walk.
    ///
    /// # Errors
    ///
    /// [`crate::Error`] when the state cannot be read.
    pub fn step(&mut self, view: &dyn View, limit: usize) -> Result<bool> {
        let mut left = limit;
        while let Some(stretch) = self.stretches.front() {
            let tree = stretch.tree;
            for record in stretch.records(view)? {
                let (key, value) = record?;
                if left == 0 {
                    self.stretches[0].keys.start = key.to_vec();
                    return Ok(true);
                }
                left -= 1;
                if let Some(value) = value {
                    self.read(tree, &key, &value)?;
                }
            }
            self.stretches.pop_front();
        }
        Ok(false)
    }

    /// Strikes out what one record names.
    fn read(&mut self, tree: TreeId, key: &[u8], value: &Bytes) -> Result<()> {
        match tree {
            TreeId::Objects(_) if Bug::AnnotationsNotWalked.is_planted() && keys::is_annotation(key) => {}
            TreeId::Uploads(_) if Bug::UploadsNotWalked.is_planted() => {}
            TreeId::Objects(_) if keys::names_writes(key) => {
                let found = super::decode_version(tree, key, value)?;
                found.segments().iter().for_each(|segment| self.strike_out(segment.write_id));
            }
            TreeId::Uploads(_) if keys::is_part(key) => {
                let part: PartRecord = decode(tree, key, value)?;
                self.strike_out(part.segment.write_id);
            }
            _ => {}
        }
        Ok(())
    }

    fn strike_out(&mut self, write_id: WriteId) {
        if let Ok(position) = self.writes.binary_search(&write_id) {
            self.is_named[position] = true;
        }
    }

    /// The log's clock in the state that is walked over.
    pub fn seen(&self) -> Hlc {
        self.seen
    }

    /// The last write that it looks at; `None` if these are all up to the end of the index.
    pub fn last(&self) -> Option<WriteId> {
        self.writes.last().copied().filter(|_| !self.is_last)
    }

    /// The writes without a name, of a walk that has ended.
    ///
    /// # Panics
    ///
    /// Panics if something was not read.
    pub fn unnamed(&self) -> impl Iterator<Item = WriteId> {
        assert!(self.stretches.is_empty(), "only a whole walk proves that there is no name");
        self.writes.iter().zip(&self.is_named).filter(|(_, is_named)| !**is_named).map(|(write_id, _)| *write_id)
    }
}

/// All ranges of all trees whose records name writes.
fn stretches_with_names(view: &dyn View) -> Result<VecDeque<Stretch>> {
    let uploads = |bucket| Stretch { tree: TreeId::Uploads(bucket), keys: Vec::new()..vec![u8::MAX], relative: None };
    let relatives = nearest_relatives(view)?;
    let (mut stretches, mut earlier) = (VecDeque::new(), BTreeSet::new());
    let prefix = keys::buckets();
    let mut cursor = view.cursor(TreeId::Catalog)?;
    cursor.seek(&prefix)?;
    while let Some((key, value)) = cursor.next()?.filter(|(key, _)| key.starts_with(&prefix)) {
        let Some(bucket) = keys::parse_bucket(&key) else { continue };
        let _: BucketRecord = decode(TreeId::Catalog, &key, &value)?;
        let tree = TreeId::Objects(bucket);
        // Any tree that was read before will do, so that a wrong relative costs only time.
        let relative = relatives.get(&tree).copied().filter(|relative| earlier.contains(relative));
        earlier.insert(tree);
        stretches.extend(keys::naming_ranges().map(|keys| Stretch { tree, keys, relative }));
        stretches.push_back(uploads(bucket));
    }
    let draining: Vec<BucketId> = draining_buckets(view, usize::MAX)?;
    stretches.extend(draining.into_iter().map(uploads));
    Ok(stretches)
}
