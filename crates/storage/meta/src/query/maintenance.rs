//! The queries through which repair, audits and the orphan search read manifests (decisions 0039 and 0121).
//!
//! A storage node sends them to a metadata node. Each answer comes from one state. The queries follow no forwards,
//! because shards carry the id of their layout.

use std::collections::BTreeMap;

use env::Bug;
use placement::StripeId;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::groups::GroupSelection;
use super::handoff::{HandoffEntry, handoffs};
use super::internal::{RepairEntry, intent_epochs, pinned_write, repair_queue, write_record};
use super::manifests::Manifests;
use crate::error::{Error, Result};
use crate::keys;
use crate::record::{IntentEpoch, Segment, WriteId, WriteRecord};
use crate::view::{TreeId, View, decode};

/// A scan stops once the entries of its selected manifests have this many bytes.
const PAGE_BYTES_MAX: usize = 4 << 20;
/// Maximum number of entries of the write index that a scan reads in one call.
pub const SCAN_ENTRIES_MAX: usize = 1 << 16;
/// The entries of the repair index or of the handoff index that are read at a time.
const INDEX_PAGE_SIZE: usize = 256;
/// Maximum number of such pages in one call. It ends earlier once it has selected a page of entries.
const INDEX_PAGES_MAX: usize = 16;

/// A query of background work.
pub trait Question: Serialize + DeserializeOwned + Send + Sync + 'static {
    /// The name of the query in a call.
    const KIND: QuestionKind;
    /// The result.
    type Answer: Serialize + DeserializeOwned + Send + 'static;

    /// Runs the query. A scan returns only the stripes in `groups`.
    ///
    /// # Errors
    ///
    /// [`crate::Error`] when the state cannot be read.
    fn answer(&self, view: &dyn View, groups: &GroupSelection) -> Result<Self::Answer>;
}

/// The implementations of [`Question`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum QuestionKind {
    /// [`LookUpLayouts`].
    Layouts,
    /// [`ScanManifests`].
    Manifests,
    /// [`ScanRepairs`].
    Repairs,
    /// [`ScanHandoffs`].
    Handoffs,
}

/// What the metadata knows of a layout.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LayoutState {
    /// Repair maintains the shards of the layout.
    Live(Segment),
    /// The layout is on the retire list or on a deletion list.
    Retired(Segment),
    /// The layout is not committed, and its writer protects it.
    Pinned,
    /// The layout is neither in the write index nor pinned.
    Absent {
        /// The oldest intent epoch that may commit. Older shards of the layout can never be referenced (I8).
        epoch_min: IntentEpoch,
    },
    /// The entry or the manifest of the layout cannot be decoded, for this reason. Its shards must be kept.
    Undecodable(String),
}

/// Looks up layouts. A record that cannot be decoded fails only its own layout.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LookUpLayouts(pub Vec<WriteId>);

impl Question for LookUpLayouts {
    const KIND: QuestionKind = QuestionKind::Layouts;
    type Answer = BTreeMap<WriteId, LayoutState>;

    fn answer(&self, view: &dyn View, _: &GroupSelection) -> Result<Self::Answer> {
        let ((_, epoch_min), mut manifests) = (intent_epochs(view)?, Manifests::of(view));
        let mut look_up = |id| match write_record(view, id)? {
            Some(entry) if entry.is_maintained() => manifests.take_by(entry, id).map(LayoutState::Live),
            Some(entry) => manifests.take_by(entry, id).map(LayoutState::Retired),
            None if pinned_write(view, id)?.is_some() && !Bug::PinsIgnored.is_injected() => Ok(LayoutState::Pinned),
            None => Ok(LayoutState::Absent { epoch_min }),
        };
        let state = |&id| match look_up(id) {
            Err(error @ (Error::Record { .. } | Error::Inconsistent(_))) => {
                Ok((id, LayoutState::Undecodable(error.to_string())))
            }
            found => Ok((id, found?)),
        };
        self.0.iter().map(state).collect()
    }
}

/// The place at which a scan of the write index continues.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum ScanPosition {
    /// Nothing has been read.
    #[default]
    Start,
    /// This layout was read last.
    After(WriteId),
    /// All entries have been read. Only this position ends a scan, because a page can be short or empty.
    End,
}

/// Continues a scan of the write index. The answer has the live manifests on disks in the order of their ids, and the
/// next position. A manifest that cannot be decoded fails the scan.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScanManifests {
    /// The position that the previous call has returned.
    pub position: ScanPosition,
    /// Maximum number of entries that are read, whether or not they are selected.
    pub entries: usize,
    /// The call ends once the selected manifests have this many stripes. A manifest without a stripe counts as one.
    pub stripes: usize,
}

impl Question for ScanManifests {
    const KIND: QuestionKind = QuestionKind::Manifests;
    type Answer = (Vec<Segment>, ScanPosition);

    fn answer(&self, view: &dyn View, groups: &GroupSelection) -> Result<Self::Answer> {
        let mut position = self.position;
        let (prefix, mut cursor) = (keys::writes(), view.cursor(TreeId::Internal)?);
        match position {
            ScanPosition::Start => cursor.seek(&prefix)?,
            ScanPosition::After(id) => cursor.seek(&keys::just_above(keys::write(id)))?,
            ScanPosition::End => return Ok((Vec::new(), position)),
        }
        let (mut found, mut owners, mut stripes, mut bytes) = (Vec::new(), Manifests::of(view), 0, 0);
        for _ in 0..self.entries.min(SCAN_ENTRIES_MAX) {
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
            if self.stripes <= stripes || PAGE_BYTES_MAX <= bytes {
                break;
            }
        }
        Ok((found, position))
    }
}

/// Continues a scan of the repair index.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScanRepairs {
    /// The entry that was read last.
    pub after: Option<RepairEntry>,
    /// The scan ends at the first stripe with more spare shards.
    pub spare_max: i16,
}

/// The answer to [`ScanRepairs`].
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RepairPage {
    /// The selected entries, the most urgent first.
    pub entries: Vec<RepairEntry>,
    /// Their manifests.
    pub manifests: BTreeMap<WriteId, Segment>,
    /// The number of entries whose manifest no longer exists.
    pub gone_count: u64,
    /// Whether a stripe of any group lacks more shards than its parity.
    pub has_unreadable: bool,
    /// The spare shards of the stripe at which the scan has ended, if the index continues there.
    pub later_spare: Option<i16>,
    /// The entry after which the scan continues. Only `None` ends it.
    pub next: Option<RepairEntry>,
}

impl Question for ScanRepairs {
    const KIND: QuestionKind = QuestionKind::Repairs;
    type Answer = RepairPage;

    fn answer(&self, view: &dyn View, groups: &GroupSelection) -> Result<RepairPage> {
        let (mut page, mut manifests) =
            (RepairPage { next: self.after.clone(), ..RepairPage::default() }, Manifests::of(view));
        for _ in 0..INDEX_PAGES_MAX {
            let entries = repair_queue(view, page.next.as_ref(), INDEX_PAGE_SIZE)?;
            page.next = entries.get(INDEX_PAGE_SIZE - 1).cloned();
            for entry in entries {
                if self.spare_max < entry.spare_shards {
                    return Ok(RepairPage { later_spare: Some(entry.spare_shards), next: None, ..page });
                }
                page.has_unreadable |= entry.spare_shards < 0;
                let known = page.manifests.get(&entry.write_id);
                let Some(manifest) = known.map_or_else(|| manifests.find(entry.write_id), |known| Ok(Some(known)))?
                else {
                    page.gone_count += 1;
                    continue;
                };
                let slot = manifest.slots.get(entry.stripe as usize);
                if slot.is_some_and(|slot| groups.includes_stripe(manifest.stripe_id(entry.stripe), *slot)) {
                    let new = known.is_none().then(|| (entry.write_id, manifest.clone()));
                    page.manifests.extend(new);
                    page.entries.push(entry);
                }
            }
            if page.next.is_none() || INDEX_PAGE_SIZE <= page.entries.len() {
                break;
            }
        }
        Ok(page)
    }
}

/// Continues a scan of the handoff index after an entry. The answer has the selected entries, and the entry after which
/// the scan continues. Only `None` ends it.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScanHandoffs(pub Option<HandoffEntry>);

impl Question for ScanHandoffs {
    const KIND: QuestionKind = QuestionKind::Handoffs;
    type Answer = (Vec<HandoffEntry>, Option<HandoffEntry>);

    fn answer(&self, view: &dyn View, groups: &GroupSelection) -> Result<Self::Answer> {
        let (mut selected, mut next) = (Vec::new(), self.0.clone());
        for _ in 0..INDEX_PAGES_MAX {
            let entries = handoffs(view, next.as_ref(), INDEX_PAGE_SIZE)?;
            next = entries.get(INDEX_PAGE_SIZE - 1).cloned();
            let id = |entry: &HandoffEntry| StripeId { write_id: entry.write_id.0, number: entry.stripe };
            selected.extend(entries.into_iter().filter(|entry| groups.includes_stripe(id(entry), entry.slot)));
            if next.is_none() || INDEX_PAGE_SIZE <= selected.len() {
                break;
            }
        }
        Ok((selected, next))
    }
}
