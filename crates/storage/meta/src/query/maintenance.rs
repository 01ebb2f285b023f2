//! The queries through which repair, audits and the orphan search read manifests (decision 0122).
//!
//! Each result comes from one state. The queries follow no forwards, because shards carry the id of their layout.

use std::collections::BTreeMap;
use std::sync::Arc;

use placement::{Group, GroupId, PoolId, Table};

use super::internal::{intent_epochs, pinned_write, write_record};
use super::manifests::Manifests;
use crate::error::{Error, Result};
use crate::keys;
use crate::record::{IntentEpoch, Segment, WriteId, WriteRecord};
use crate::view::{TreeId, View, decode};

/// A scan stops once the entries of its selected manifests have this many bytes.
const PAGE_BYTES_MAX: usize = 4 << 20;

/// What the metadata knows of a layout.
#[derive(Debug)]
pub enum LayoutState {
    /// Repair maintains the shards of the layout.
    Live(Segment),
    /// The layout is on the retire list or on a deletion list.
    Retired(Segment),
    /// The layout is not committed, and its writer protects it.
    Pinned,
    /// The layout is neither in the write index nor pinned.
    Absent,
    /// The entry or the manifest of the layout cannot be decoded. Its shards must be kept.
    Undecodable(Error),
}

/// The result of [`layouts`].
#[derive(Debug)]
pub struct Layouts {
    /// The oldest intent epoch that may commit. An absent layout of an older epoch can never be referenced (I8).
    pub epoch_min: IntentEpoch,
    /// The state of each requested layout.
    pub states: BTreeMap<WriteId, LayoutState>,
}

/// Looks up the layouts `ids`.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read. A record that cannot be decoded fails only its own layout.
pub fn layouts(view: &dyn View, ids: impl IntoIterator<Item = WriteId>) -> Result<Layouts> {
    let mut manifests = Manifests::of(view);
    let mut look_up = |id| match write_record(view, id)? {
        Some(entry) if entry.is_maintained() => manifests.take_by(entry, id).map(LayoutState::Live),
        Some(entry) => manifests.take_by(entry, id).map(LayoutState::Retired),
        None => Ok(if pinned_write(view, id)?.is_some() { LayoutState::Pinned } else { LayoutState::Absent }),
    };
    let state = |id| match look_up(id) {
        Err(error @ (Error::Record { .. } | Error::Inconsistent(_))) => Ok((id, LayoutState::Undecodable(error))),
        found => Ok((id, found?)),
    };
    Ok(Layouts { epoch_min: intent_epochs(view)?.1, states: ids.into_iter().map(state).collect::<Result<_>>()? })
}

/// A set of placement groups, with the tables that assign stripes to them.
///
/// A stripe of a pool or a group that these tables lack counts as selected, so outdated tables hide no stripe.
#[derive(Clone, Default)]
pub struct GroupSelection {
    /// Each table, and whether each of its groups is selected.
    pools: BTreeMap<PoolId, (Arc<Table>, Vec<bool>)>,
}

impl GroupSelection {
    /// Returns the selection of all manifests on disks, including those without a stripe.
    pub fn all() -> Self {
        Self::default()
    }

    /// Selects the groups of `tables` that pass `is_selected`.
    pub fn new<'a>(
        tables: impl IntoIterator<Item = &'a Arc<Table>>,
        mut is_selected: impl FnMut(GroupId, &Group) -> bool,
    ) -> Self {
        let pool = |table: &Arc<Table>| {
            (table.pool(), (table.clone(), table.groups().map(|(group, row)| is_selected(group, row)).collect()))
        };
        Self { pools: tables.into_iter().map(pool).collect() }
    }

    /// Returns whether the selection has tables, and none of their groups.
    pub fn is_empty(&self) -> bool {
        !self.pools.is_empty() && self.pools.values().all(|(_, selected)| !selected.contains(&true))
    }

    /// Returns whether a stripe of `manifest` is in a selected group.
    pub fn includes(&self, manifest: &Segment) -> bool {
        let Some((table, selected)) = manifest.pool().and_then(|pool| self.pools.get(&pool)) else { return true };
        manifest.slots.iter().zip(0..).any(|(slot, number)| {
            let group = table.resolve(manifest.stripe_id(number), slot.group, slot.epoch);
            selected.get(usize::from(group.index())).is_none_or(|is_selected| *is_selected)
        })
    }
}

/// The place at which a scan of the write index continues.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ScanPosition {
    /// Nothing has been read.
    #[default]
    Start,
    /// This layout was read last.
    After(WriteId),
    /// All entries have been read. Only this position ends a scan, because a page can be short or empty.
    End,
}

/// The bounds of one call of [`manifests`]. It stops at the first that it reaches.
#[derive(Clone, Copy, Debug)]
pub struct ScanLimits {
    /// The entries of the write index that are read, whether or not they are selected.
    pub entries: usize,
    /// The stripes of the selected manifests. A manifest without a stripe counts as one.
    pub stripes: usize,
}

/// Continues a scan of the write index at `position`. Returns the live manifests on disks that `groups` includes, in
/// the order of their ids, and the next position.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read, or a manifest cannot be decoded.
pub fn manifests(
    view: &dyn View,
    groups: &GroupSelection,
    mut position: ScanPosition,
    limits: ScanLimits,
) -> Result<(Vec<Segment>, ScanPosition)> {
    let (prefix, mut cursor) = (keys::writes(), view.cursor(TreeId::Internal)?);
    match position {
        ScanPosition::Start => cursor.seek(&prefix)?,
        ScanPosition::After(id) => cursor.seek(&keys::just_above(keys::write(id)))?,
        ScanPosition::End => return Ok((Vec::new(), position)),
    }
    let (mut found, mut owners, mut stripes, mut bytes) = (Vec::new(), Manifests::of(view), 0, 0);
    for _ in 0..limits.entries {
        let Some((key, value)) = cursor.next()?.filter(|(key, _)| key.starts_with(&prefix)) else {
            return Ok((found, ScanPosition::End));
        };
        let id = keys::parse_write(&key).ok_or(Error::Inconsistent("malformed key in the write index"))?;
        position = ScanPosition::After(id);
        let entry: WriteRecord = decode(TreeId::Internal, &key, &value)?;
        if !entry.is_maintained() {
            continue;
        }
        let manifest = owners.take_by(entry, id)?;
        if !manifest.is_at_tier() && groups.includes(&manifest) {
            stripes += manifest.slots.len().max(1);
            bytes += value.len();
            found.push(manifest);
        }
        if limits.stripes <= stripes || PAGE_BYTES_MAX <= bytes {
            break;
        }
    }
    Ok((found, position))
}
