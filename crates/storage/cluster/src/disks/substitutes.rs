//! Checks whether disks are still referenced before they are removed.
//!
//! A substitute (handoff) shard is stored on a disk other than the holder of its slot. Only manifests and the
//! handoff index record such shards, so the placement table alone cannot show that a disk is unused.

use std::collections::BTreeSet;
use std::sync::Arc;

use env::Env;
use meta::record::StripeException;
use meta::{Consensus, View, level, query};
use placement::DiskId;

use crate::error::Result;
use crate::tables::TableKeeper;

/// The number of entries or manifests that are read at a time when handoff shards are counted.
const PAGE_SIZE: usize = 1024;

/// A remaining use of some disks, which prevents their removal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Use {
    /// The number of slots that reference the disks.
    Slots(usize),
    /// The number of handoff shards on the disks.
    Substitutes(usize),
}

/// Returns a remaining use of `disks`, which must be draining. After `None`, no commit can reference them for as long
/// as they stay draining (decision 0039).
///
/// # Errors
///
/// [`crate::Error::Meta`], and as [`TableKeeper::fence_all`].
pub(crate) async fn find_use(
    env: &Env,
    consensus: &dyn Consensus,
    tables: &TableKeeper,
    disks: &BTreeSet<DiskId>,
) -> Result<Option<Use>> {
    // Check for a use before the placement groups are fenced. A fence makes running rebuilds repeat their shard audit,
    // so it is raised only if the disks' removal is likely to succeed.
    if let Some(found) = current_use(env, consensus, tables, disks).await? {
        return Ok(Some(found));
    }
    tables.fence_all().await?;
    current_use(env, consensus, tables, disks).await
}

async fn current_use(
    env: &Env,
    consensus: &dyn Consensus,
    tables: &TableKeeper,
    disks: &BTreeSet<DiskId>,
) -> Result<Option<Use>> {
    let slots = tables.slots_of(disks).await?;
    if 0 < slots {
        return Ok(Some(Use::Slots(slots)));
    }
    let (view, disks) = (consensus.read().await?.view, disks.clone());
    let shards = env.blocking(move || substitutes_on(view.as_ref(), &disks)).await?;
    Ok((0 < shards).then_some(Use::Substitutes(shards)))
}

/// Returns those `disks` of metadata nodes that have handoff shards in `view`.
///
/// # Errors
///
/// [`crate::Error::Meta`].
pub(crate) async fn with_substitutes(env: &Env, view: Arc<dyn View>, disks: Vec<DiskId>) -> Result<BTreeSet<DiskId>> {
    if disks.is_empty() || view.level() < level::STAND_INS {
        return Ok(BTreeSet::new());
    }
    let keep = move |disk| substitutes_on(view.as_ref(), &[disk].into()).map(|count| (0 < count).then_some(disk));
    env.blocking(move || disks.into_iter().filter_map(|disk| keep(disk).transpose()).collect()).await
}

/// Counts the handoff shards on `disks`. Until the handoff index is complete, it scans all manifests, and can block for
/// long.
///
/// # Errors
///
/// [`crate::Error::Meta`].
pub(super) fn substitutes_on(view: &dyn View, disks: &BTreeSet<DiskId>) -> Result<usize> {
    let on_disks = |exception: &StripeException| exception.overrides.values().filter(|it| disks.contains(it)).count();
    let mut count = 0;
    if query::are_handoffs_indexed(view)? {
        let mut page = query::handoffs(view, None, PAGE_SIZE)?;
        while !page.is_empty() {
            count += page.iter().map(|entry| on_disks(&entry.exception)).sum::<usize>();
            page = query::handoffs(view, page.last(), PAGE_SIZE)?;
        }
    } else {
        let mut page = query::segments(view, None, PAGE_SIZE)?;
        while let Some(last) = page.last() {
            count += page.iter().flat_map(|segment| segment.exceptions.values()).map(on_disks).sum::<usize>();
            page = query::segments(view, Some(last.write_id), PAGE_SIZE)?;
        }
    }
    Ok(count)
}
