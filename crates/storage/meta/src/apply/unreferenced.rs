//! Garbage collection: retires writes that lost their last reference while a copy of the tree might have held another.
//!
//! A mark-and-sweep scan over all references in one state ([`query::ReferenceScan`](crate::query::ReferenceScan)) finds
//! these writes. References are only created from existing references, so the result stays valid however late or often
//! it is proposed. The checks here are only sanity checks against a faulty scan.

use std::collections::BTreeSet;

use super::draft::{Decision, Draft};
use super::manifest;
use crate::command::{EndWalk, GatherManifests, RetireUnnamed};
use crate::error::{Error, Result};
use crate::keys;
use crate::outcome::{Refusal, Reply};
use crate::query::{self, Manifests};
use crate::record::{PartRecord, WriteId, WriteRecord};
use crate::view::{TreeId, decode};

pub(super) fn retire(draft: &mut Draft<'_>, command: &RetireUnnamed) -> Decision<Reply> {
    let writes: BTreeSet<WriteId> = command.writes.iter().copied().collect();
    for write_id in writes {
        let Some(write) = manifest::read_write(draft, write_id)?.filter(|write| !write.record.is_retired()) else {
            continue;
        };
        let record = &write.record;
        let was_seen = record.first_referenced.is_none_or(|first_referenced| first_referenced <= command.seen);
        match manifest::present_layout(draft, &write)? {
            Some(layout) if was_seen && !names(draft, record, write_id)? => manifest::retire(draft, &write, &layout),
            _ => return Err(Refusal::StillNamed(write_id).into()),
        }
    }
    Ok(Reply::Done)
}

/// Returns whether the record that last referenced a write still does.
fn names(draft: &Draft<'_>, write: &WriteRecord, write_id: WriteId) -> Result<bool> {
    let Some(value) = draft.view().get(write.tree, &write.key)? else { return Ok(false) };
    let names = match write.tree {
        TreeId::Objects(_) => {
            let found = query::decode_version(write.tree, &write.key, &value)?;
            found.segments().iter().any(|segment| segment.write_id == write_id)
        }
        TreeId::Uploads(_) => {
            let part: PartRecord = decode(write.tree, &write.key, &value)?;
            part.segment.write_id == write_id
        }
        TreeId::Internal | TreeId::Catalog | TreeId::Events | TreeId::Receipts(_) => true,
    };
    Ok(names)
}

pub(super) fn end_scan(draft: &mut Draft<'_>, command: &EndWalk) -> Decision<Reply> {
    if draft.state.unreferenced_since.is_some_and(|since| since <= command.seen) {
        draft.state.unreferenced_since = None;
    }
    Ok(Reply::Done)
}

pub(super) fn gather(draft: &mut Draft<'_>, command: &GatherManifests) -> Decision<Reply> {
    let Some(from) = draft.state.ungathered else { return Ok(Reply::Drained { finished: true }) };
    let prefix = keys::writes();
    let mut cursor = draft.view().cursor(TreeId::Internal)?;
    cursor.seek(&keys::write(from))?;
    let mut manifests = Manifests::of(draft.view());
    draft.state.ungathered = None;
    let mut seen = 0;
    while let Some((key, value)) = cursor.next()?.filter(|(key, _)| key.starts_with(&prefix)) {
        let write_id = keys::parse_write(&key).ok_or(Error::Inconsistent("malformed key in the write index"))?;
        if command.limit.max(1) <= seen {
            draft.state.ungathered = Some(write_id);
            break;
        }
        seen += 1;
        let record: WriteRecord = decode(TreeId::Internal, &key, &value)?;
        if record.manifest.is_none() && !record.is_retired() {
            let manifest = manifests.find_by(record.clone(), write_id)?.clone();
            draft.put(TreeId::Internal, key.to_vec(), &WriteRecord { manifest: Some(manifest), ..record });
        }
    }
    Ok(Reply::Drained { finished: draft.state.ungathered.is_none() })
}
