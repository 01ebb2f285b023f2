//! The mark phase of garbage collection: finds unreferenced writes.

use std::collections::{BTreeSet, VecDeque};
use std::ops::Range;

use bytes::Bytes;
use env::Bug;

use super::{draining_buckets, nearest_relatives};
use crate::error::{Error, Result};
use crate::keys;
use crate::record::{BucketRecord, Hlc, PartRecord, StateRecord, WriteId, WriteRecord};
use crate::view::{BucketId, TreeId, View, decode, read};

/// A garbage collection scan over all references ("names") in one state. It covers the versions and annotations in all
/// buckets and snapshots, and the parts of unfinished uploads, including those of deleted buckets.
///
/// The scan loads as many writes from the write index and the forwards as fit into memory, and marks each one for which
/// it finds a reference.
/// The unmarked writes are unreferenced and can never be referenced again. If the batch did not reach the
/// end of the index, the caller starts another scan after its last write.
///
/// For a snapshot or fork, the scan reads only the records that differ from a relative that it has already scanned.
pub struct ReferenceScan {
    seen: Hlc,
    /// The writes that the scan checks for references, in ascending order.
    writes: Vec<WriteId>,
    /// For each candidate write, whether the scan has found a reference to it.
    is_referenced: Vec<bool>,
    is_last: bool,
    /// The key ranges that the scan has yet to read.
    stretches: VecDeque<Stretch>,
}

/// A key range of one tree that a garbage collection scan reads.
struct Stretch {
    tree: TreeId,
    keys: Range<Vec<u8>>,
    /// A related tree that is scanned before this one, so that the records they share can be skipped.
    relative: Option<TreeId>,
}

/// Keys and values.
type Records<'a> = Box<dyn Iterator<Item = Result<(Bytes, Option<Bytes>)>> + 'a>;

impl Stretch {
    /// Iterates over the key range, skipping records that the related tree has too. Keys that only the related tree has
    /// are returned without a value.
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

impl ReferenceScan {
    /// Starts a garbage collection scan for up to `limit` writes after `after`. All steps must be given the same state.
    ///
    /// # Errors
    ///
    /// [`crate::Error`] when the state cannot be read.
    pub fn begin(view: &dyn View, after: Option<WriteId>, limit: usize) -> Result<Self> {
        let state: StateRecord = read(view, TreeId::Internal, &keys::state())?.unwrap_or_default();
        let mut first_layouts = candidates(view, (keys::writes(), after.map(keys::write)), keys::parse_write)?;
        let mut rewritten = candidates(view, (keys::forwards(), after.map(keys::forward)), keys::parse_forward)?;
        let (mut left, mut right) =
            (first_layouts()?, rewritten()?.filter(|_| !Bug::WalkOverlooksForwards.is_injected()));
        let mut writes = Vec::new();
        while let Some(next) = left.into_iter().chain(right).min().filter(|_| writes.len() < limit) {
            writes.push(next);
            if left == Some(next) {
                left = first_layouts()?;
            } else {
                right = rewritten()?;
            }
        }
        let is_last = left.is_none() && right.is_none();
        let is_referenced = vec![false; writes.len()];
        Ok(Self { seen: state.clock, writes, is_referenced, is_last, stretches: stretches_with_references(view)? })
    }

    /// Reads up to `limit` more records, and returns whether any are left. An unreadable record aborts the scan.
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

    /// Marks the candidate writes that one record references as still in use.
    fn read(&mut self, tree: TreeId, key: &[u8], value: &Bytes) -> Result<()> {
        match tree {
            TreeId::Objects(_) if Bug::AnnotationsNotWalked.is_injected() && keys::is_annotation(key) => {}
            TreeId::Uploads(_) if Bug::UploadsNotWalked.is_injected() => {}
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
            self.is_referenced[position] = true;
        }
    }

    /// Returns the log clock of the scanned state.
    pub fn seen(&self) -> Hlc {
        self.seen
    }

    /// Returns the last write in this scan's batch of candidates; `None` if the batch reaches the end of the write
    /// index.
    pub fn last(&self) -> Option<WriteId> {
        self.writes.last().copied().filter(|_| !self.is_last)
    }

    /// Returns the unreferenced writes that a finished scan found.
    ///
    /// # Panics
    ///
    /// Panics if the scan is not finished.
    pub fn unreferenced(&self) -> impl Iterator<Item = WriteId> {
        assert!(self.stretches.is_empty(), "only a complete scan proves that a write is unreferenced");
        self.writes
            .iter()
            .zip(&self.is_referenced)
            .filter(|(_, is_referenced)| !**is_referenced)
            .map(|(write_id, _)| *write_id)
    }
}

/// Returns a function that yields the writes whose entries have the key `prefix`, in order, from above the key `after`.
///
/// A retired write is no candidate for the scan, because it is already known to be unreferenced. A later layout is none
/// either, because records reference its write.
fn candidates<'a>(
    view: &'a dyn View,
    (prefix, after): (Vec<u8>, Option<Vec<u8>>),
    parse: fn(&[u8]) -> Option<WriteId>,
) -> Result<impl FnMut() -> Result<Option<WriteId>> + 'a> {
    let mut cursor = view.cursor(TreeId::Internal)?;
    cursor.seek(&after.map_or_else(|| prefix.clone(), keys::just_above))?;
    Ok(move || {
        while let Some((key, value)) = cursor.next()?.filter(|(key, _)| key.starts_with(&prefix)) {
            let record: WriteRecord = decode(TreeId::Internal, &key, &value)?;
            if record.is_referenced() || (Bug::LayoutsWalkedAsWrites.is_injected() && !record.is_retired()) {
                return parse(&key).map(Some).ok_or(Error::Inconsistent("malformed key in the write index"));
            }
        }
        Ok(None)
    })
}

/// Returns all ranges of all trees whose records may reference writes.
fn stretches_with_references(view: &dyn View) -> Result<VecDeque<Stretch>> {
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
        // It is correct to skip the records shared with any tree that is scanned earlier, so a poorly chosen related
        // tree only costs time.
        let relative = relatives.get(&tree).copied().filter(|relative| earlier.contains(relative));
        earlier.insert(tree);
        stretches.extend(keys::naming_ranges().map(|keys| Stretch { tree, keys, relative }));
        stretches.push_back(uploads(bucket));
    }
    let draining: Vec<BucketId> = draining_buckets(view, usize::MAX)?;
    stretches.extend(draining.into_iter().map(uploads));
    Ok(stretches)
}
