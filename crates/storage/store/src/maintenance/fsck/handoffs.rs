//! Compares the handoff index with the manifests.

use std::collections::BTreeSet;

use meta::View;
use meta::query::{self, HandoffEntry};
use meta::record::WriteId;

use super::{FsckReport, PAGE_SIZE, Problem, hex};
use crate::error::Result;
use crate::store::Store;

/// Reports each layout that has a wrong entry in the handoff index, or lacks one although the index is complete.
pub(super) async fn check_handoffs(store: &Store, report: &mut FsckReport) -> Result<()> {
    let mut faulty = BTreeSet::new();
    let mut entries = Some(None);
    while let Some(after) = entries {
        let (last, wrong) = store.metadata().query(move |view| wrong_entries(view, after.as_ref())).await?;
        faulty.extend(wrong);
        entries = last.map(Some);
    }
    let mut layouts = store.metadata().query(|view| query::are_handoffs_indexed(view)).await?.then_some(None);
    while let Some(after) = layouts {
        let (last, unlisted) = store.metadata().query(move |view| unlisted_layouts(view, after)).await?;
        faulty.extend(unlisted);
        layouts = last.map(Some);
    }
    for layout in faulty {
        let object = store.metadata().query(move |view| query::object_of(view, layout)).await?;
        report.inconsistent_manifests += 1;
        report.add_problem(Problem::Manifest { write_id: hex(layout), key: object.map(|it| it.1).unwrap_or_default() });
    }
    Ok(())
}

/// Checks a page of the index. Returns its last entry, and the layouts of the entries that no live manifest requires.
fn wrong_entries(view: &dyn View, after: Option<&HandoffEntry>) -> meta::Result<(Option<HandoffEntry>, Vec<WriteId>)> {
    let (mut page, mut wrong) = (query::handoffs(view, after, PAGE_SIZE)?, Vec::new());
    for entry in &page {
        let is_live = query::write_record(view, entry.write_id)?.is_some_and(|record| !record.is_retired());
        let segment = query::segment_of(view, entry.write_id)?.filter(|_| is_live);
        if !segment.iter().flat_map(HandoffEntry::required_by).any(|required| required == *entry) {
            wrong.push(entry.write_id);
        }
    }
    Ok((page.pop(), wrong))
}

/// Checks a page of manifests. Returns its last layout, and the layouts whose entries are absent from the index.
fn unlisted_layouts(view: &dyn View, after: Option<WriteId>) -> meta::Result<(Option<WriteId>, Vec<WriteId>)> {
    let (page, mut unlisted) = (query::segments(view, after, PAGE_SIZE)?, Vec::new());
    for entry in page.iter().flat_map(HandoffEntry::required_by) {
        if !query::has_handoff(view, &entry)? {
            unlisted.push(entry.write_id);
        }
    }
    Ok((page.last().map(|last| last.write_id), unlisted))
}
