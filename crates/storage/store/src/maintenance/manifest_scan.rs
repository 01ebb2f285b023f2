//! [`ManifestScan`]: a paginated scan of the manifests of live layouts on disks, in the order of their ids.

use std::sync::Arc;

use env::Bug;
use meta::query::{GroupSelection, ScanManifests, ScanPosition};
use meta::record::Segment;

use crate::error::Result;
use crate::store::Store;

/// The position of a scan. Each page comes from a fresh view.
#[derive(Default)]
pub(crate) struct ManifestScan(ScanPosition);

impl ManifestScan {
    /// Returns whether no page has been returned yet.
    pub(crate) fn is_at_start(&self) -> bool {
        self.0 == ScanPosition::Start
    }

    /// Returns whether the last page has been returned.
    pub(crate) fn has_ended(&self) -> bool {
        self.0 == ScanPosition::End
    }

    /// Returns the next manifests with a stripe in `groups`, or `None` after the last page. A page has about `stripes`
    /// stripes at most, and can be empty. After an error the position is unchanged.
    pub(crate) async fn next_page(
        &mut self,
        store: &Store,
        groups: &Arc<GroupSelection>,
        stripes: usize,
    ) -> Result<Option<Vec<Segment>>> {
        if self.has_ended() {
            return Ok(None);
        }
        let scan = ScanManifests { position: self.0, entries: store.config().scan_entries_max, stripes };
        let (page, next) = store.metadata().ask(scan, groups.clone()).await?;
        if let Some(newest) = page.iter().filter_map(Segment::pool).max() {
            store.shards().wait_for_pool(newest).await;
        }
        self.0 = if page.is_empty() && Bug::EmptyPageEndsScan.is_injected() { ScanPosition::End } else { next };
        Ok(Some(page))
    }
}
