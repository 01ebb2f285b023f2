//! Queries that lead from a write to its present layout, and back.
//!
//! Records reference a write by its id, which is also the id of its first layout. Each later layout has a new id. The
//! write index lists layouts. The entry of a rewritten write is moved out of it, and becomes the write's forward.

use env::UnixMillis;
use placement::PoolId;

use super::internal::write_record;
use super::manifests::Manifests;
use crate::error::{Error, Result};
use crate::keys;
use crate::record::{DeletionId, RetiredRecord, Segment, StorageClass, WriteId, WriteRecord};
use crate::view::{TreeId, View, decode, read};

/// A write that has not been retired, with its present layout.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LiveWrite {
    /// The id by which records reference the write.
    pub write_id: WriteId,
    /// The storage class, which determines the home pool.
    pub class: StorageClass,
    /// The end of the last RestoreObject.
    pub restored_until: Option<UnixMillis>,
    /// Whether a record that references the write was ever copied individually.
    pub is_shared: bool,
    /// The manifest of the present layout. Its `write_id` is the id of the layout.
    pub layout: Segment,
}

impl LiveWrite {
    fn new(write_id: WriteId, entry: &WriteRecord, layout: Segment) -> Self {
        Self { write_id, class: entry.class, restored_until: entry.restored_until, is_shared: entry.is_shared, layout }
    }
}

/// Returns the entry of a write: its forward if it was rewritten, and otherwise its entry in the write index.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn write_entry(view: &dyn View, write_id: WriteId) -> Result<Option<WriteRecord>> {
    match forward(view, write_id)? {
        Some(forward) => Ok(Some(forward)),
        None => write_record(view, write_id),
    }
}

/// Returns a write by the id that records reference; `None` if it is retired or unknown.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn live_write(view: &dyn View, write_id: WriteId) -> Result<Option<LiveWrite>> {
    let Some(entry) = write_entry(view, write_id)?.filter(WriteRecord::is_referenced) else { return Ok(None) };
    let layout = match entry.layout {
        Some(layout) => later_layout(view, layout)?,
        None => Manifests::of(view).find_by(entry.clone(), write_id)?.clone(),
    };
    Ok(Some(LiveWrite::new(write_id, &entry, layout)))
}

/// Reads up to `limit` entries of the write index after the layout `after`, and returns the live writes among them.
/// Also returns the layout after which to continue, or `None` at the end of the index.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn live_writes(view: &dyn View, after: Option<WriteId>, limit: usize) -> Result<(Vec<LiveWrite>, Option<WriteId>)> {
    let start = after.map(|after| keys::just_above(keys::write(after)));
    let entries: Vec<(WriteId, WriteRecord)> =
        super::scan(view, TreeId::Internal, &keys::writes(), start, limit, |key, value| {
            let layout = keys::parse_write(key).ok_or(Error::Inconsistent("malformed key in the write index"))?;
            Ok((layout, decode(TreeId::Internal, key, value)?))
        })?;
    let next = entries.last().map(|(layout, _)| *layout).filter(|_| entries.len() == limit);
    let (mut writes, mut manifests) = (Vec::new(), Manifests::of(view));
    for (layout, entry) in entries.into_iter().filter(|(_, entry)| !entry.is_retired()) {
        let manifest = manifests.find_by(entry.clone(), layout)?.clone();
        writes.push(match entry.rewritten_write() {
            None => LiveWrite::new(layout, &entry, manifest),
            Some(write_id) => {
                let forward = forward(view, write_id)?.ok_or(Error::Inconsistent("a later layout has no forward"))?;
                LiveWrite::new(write_id, &forward, manifest)
            }
        });
    }
    Ok((writes, next))
}

/// Returns the manifest of a write's present layout if the write was rewritten. Otherwise it costs one lookup.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn forwarded_layout(view: &dyn View, write_id: WriteId) -> Result<Option<Segment>> {
    forward(view, write_id)?.and_then(|forward| forward.layout).map(|layout| later_layout(view, layout)).transpose()
}

/// Returns the write whose present layout is `layout`; `None` if the layout is replaced, retired or unknown.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn write_of_layout(view: &dyn View, layout: WriteId) -> Result<Option<WriteId>> {
    let entry = write_record(view, layout)?.filter(|entry| !entry.is_retired());
    Ok(entry.map(|entry| entry.rewritten_write().unwrap_or(layout)))
}

/// Returns up to `limit` layouts from the deletion list of `pool`, oldest first. The result starts after the entry
/// `after`, and has only layouts that entered the list at or before log index `up_to`.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn deletions(
    view: &dyn View,
    pool: PoolId,
    up_to: u64,
    after: Option<DeletionId>,
    limit: usize,
) -> Result<Vec<(DeletionId, Segment)>> {
    let start = after.map(|after| keys::just_above(keys::deletion(after)));
    let mut found = super::scan(view, TreeId::Internal, &keys::deletions(pool), start, limit, |key, value| {
        let id = keys::parse_deletion(key).ok_or(Error::Inconsistent("malformed key in a deletion list"))?;
        let RetiredRecord { segment, .. } = decode(TreeId::Internal, key, value)?;
        Ok((id, segment))
    })?;
    found.retain(|(id, _)| id.index <= up_to);
    Ok(found)
}

fn forward(view: &dyn View, write_id: WriteId) -> Result<Option<WriteRecord>> {
    read(view, TreeId::Internal, &keys::forward(write_id))
}

/// Returns the manifest of the layout that a forward names.
pub(crate) fn later_layout(view: &dyn View, layout: WriteId) -> Result<Segment> {
    let manifest = write_record(view, layout)?.and_then(|entry| entry.manifest);
    manifest.ok_or(Error::Inconsistent("a forward leads to no layout"))
}
