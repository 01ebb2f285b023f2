//! Finds and deletes the objects at a tier that no layout needs. Crashes and lost responses leave them.
//!
//! The rule is that of orphaned shards (I8): in one view of the metadata, the intent epoch in the object's name is
//! over for the quarantine, its layout is not pinned, and the index does not have the layout.

use disk::Permit;
use env::Bug;
use futures_util::{StreamExt, TryStreamExt, stream};
use meta::record::WriteId;
use meta::{View, level, query};

use super::RemoteTiers;
use super::connection::{Connection, Listed};
use super::objects::ObjectName;
use super::request::TierRequest;
use crate::error::{Error, Result};
use crate::gate::{HELD, TierPermit};
use crate::store::Store;

/// Number of deletions that a sweep sends concurrently.
const DELETIONS_MAX: usize = 8;

/// Whether a sweep deletes the unknown objects that it finds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SweepMode {
    /// The sweep only counts them.
    DryRun,
    /// The sweep deletes them.
    Delete,
}

/// The result of a sweep of a tier.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SweepReport {
    /// Unknown objects, which were deleted unless the sweep was a dry run.
    pub objects: u64,
    /// The size of the unknown objects, in bytes.
    pub bytes: u64,
    /// Objects that were kept because a layout needs them, or because Stonecrop has not named them.
    pub kept: u64,
    /// Objects that no layout needs, but whose upload can still commit or whose quarantine has not ended.
    pub recent: u64,
}

impl RemoteTiers<'_> {
    /// Finds this cluster's unknown objects at a tier. No class needs to use the tier any longer.
    ///
    /// # Errors
    ///
    /// `ClassRefused` if the request is invalid, the metadata is in doubt, or another store may need the objects;
    /// `TierUnavailable`; `UpgradeUnfinished`.
    pub async fn sweep(self, request: &TierRequest, mode: SweepMode) -> Result<SweepReport> {
        self.store.require_level(level::CLASSES)?;
        let connection = self.store.bodies().tiers.connect(request).await?;
        if mode == SweepMode::Delete {
            if !self.store.config().quarantine.is_zero() {
                self.review_markers(&connection.address.to_string(), &connection).await?;
            }
            permit(self.store, &connection).await?;
        }
        sweep(self.store, &connection, mode).await
    }
}

async fn permit(store: &Store, connection: &Connection) -> Result<Permit> {
    match store.gate().permit_at_tier(&connection.address.to_string()).await? {
        TierPermit::Granted(permit) => Ok(permit),
        TierPermit::Held => Err(Error::ClassRefused { reason: HELD.to_owned() }),
        TierPermit::Shared(reason) => Err(Error::ClassRefused { reason }),
    }
}

pub(super) async fn sweep(store: &Store, connection: &Connection, mode: SweepMode) -> Result<SweepReport> {
    let (mut listing, mut report) = (connection.list_from(WriteId(0)), SweepReport::default());
    loop {
        // The view precedes the listing. Otherwise a layout that is freed between the two would be reported as unknown.
        let reading = store.metadata().read().await?;
        let Some(page) = listing.next().await? else { return Ok(report) };
        let quarantine = store.config().quarantine_epochs();
        let orphans;
        let find = move |view: &dyn View| find_orphans(view, &page, quarantine, report);
        (orphans, report) = store.metadata().query_on(reading, find).await?;
        if mode == SweepMode::Delete && !orphans.is_empty() {
            // A disk that returns during a long sweep can raise a doubt.
            let permit = permit(store, connection).await?;
            let deletions = stream::iter(orphans).map(|name| connection.delete(&permit, name));
            deletions.buffered(DELETIONS_MAX).try_collect::<Vec<_>>().await?;
        }
    }
}

/// Returns the orphans among `page`, and `report` with the page added.
fn find_orphans(
    view: &dyn View,
    page: &[Listed],
    quarantine: u64,
    mut report: SweepReport,
) -> meta::Result<(Vec<ObjectName>, SweepReport)> {
    let (_, epoch_min) = query::intent_epochs(view)?;
    let mut orphans = Vec::new();
    for Listed { name, size, .. } in page {
        let name = match name {
            Some(name) if !query::is_referenced(view, name.layout)? => *name,
            _ => {
                report.kept += 1;
                continue;
            }
        };
        let is_over =
            name.intent_epoch.0.saturating_add(quarantine) < epoch_min.0 || Bug::SweepIgnoresEpoch.is_injected();
        if is_over && query::pinned_write(view, name.layout)?.is_none() {
            report.objects += 1;
            report.bytes = report.bytes.saturating_add(*size);
            orphans.push(name);
        } else {
            report.recent += 1;
        }
    }
    Ok((orphans, report))
}
