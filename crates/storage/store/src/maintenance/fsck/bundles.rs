//! The part of the consistency check that verifies the checksums of the members in bundles.

use meta::record::{BundleId, BundleRecord, Segment};
use meta::{View, query};

use super::{FsckReport, PAGE_SIZE, Problem, hex};
use crate::error::{Error, Result};
use crate::read::member::read_live_members;
use crate::store::Store;

/// Reads every bundle and verifies its live members. The check of the shards reports the bundles that cannot be read.
pub(super) async fn check_bundles(store: &Store, report: &mut FsckReport) -> Result<()> {
    let mut first = BundleId(0);
    loop {
        let page = store.metadata().query(move |view| read_page(view, first)).await?;
        let Some((last, ..)) = page.last() else { return Ok(()) };
        first = last.next();
        for (bundle, record, layout) in page {
            report.bundles += 1;
            if let Err(Error::Undecodable { .. }) = read_live_members(store.bodies(), bundle, &record, &layout).await {
                report.inconsistent_manifests += 1;
                report.add_problem(Problem::Manifest {
                    write_id: hex(record.write_id),
                    key: format!("(bundle {})", bundle.0),
                });
            }
        }
    }
}

fn read_page(view: &dyn View, first: BundleId) -> meta::Result<Vec<(BundleId, BundleRecord, Segment)>> {
    let with_layout = |(bundle, record)| query::bundle_layout(view, &record).map(|layout| (bundle, record, layout));
    query::bundles(view, first, PAGE_SIZE)?.into_iter().map(with_layout).collect()
}
