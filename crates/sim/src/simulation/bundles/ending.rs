//! The checks of small objects after all faults have ended.

use std::time::Duration;

use meta::query;
use meta::record::BundleId;
use store::{Deletion, Error};

use super::SmallObjects;
use super::workload::{BUCKET, KEYS, verify};
use crate::oracle::Violation;
use crate::simulation::LOOK_PERIOD;
use crate::simulation::client::sleep;
use crate::simulation::door::Node;
use crate::simulation::references::ALL;

/// The result of a check: `None` if it must be repeated.
pub(super) type Checked = Result<Option<Result<(), Violation>>, Error>;

impl SmallObjects {
    /// Checks that the background work finishes by itself, that all objects are intact, and that they can be removed.
    ///
    /// # Errors
    ///
    /// Returns [`Violation`] if a check fails, or still cannot be made at `deadline`.
    pub(in crate::simulation) async fn look(&self, deadline: Duration) -> Result<(), Violation> {
        self.watch_during(async {
            self.retry(deadline, "bundles stay unpacked or sparse", is_settled).await?;
            self.retry(deadline, "small objects cannot be read and removed", read_and_remove).await
        })
        .await
    }

    /// Repeats `check` on random machines until it has a result.
    pub(super) async fn retry<F: Future<Output = Checked> + Send + 'static>(
        &self,
        deadline: Duration,
        failure: &str,
        check: impl Fn(Node) -> F + Clone + Send + 'static,
    ) -> Result<(), Violation> {
        loop {
            match self.any_machine().door.visit(check.clone()).await {
                Ok(Ok(Some(result))) => return result,
                last if deadline < turmoil::elapsed() => return Err(Violation(format!("{failure}: {last:?}"))),
                _ => sleep(LOOK_PERIOD).await,
            }
        }
    }
}

/// Passes once no scan is pending and [`is_packed`] passes.
async fn is_settled(node: Node) -> Checked {
    let view = node.cluster.consensus().read().await?.view;
    let is_pending = query::bundling(view.as_ref())?.is_some() && query::unreferenced_since(view.as_ref())?.is_some();
    if is_pending { Ok(None) } else { is_packed(node).await }
}

/// Passes once all closed bundles are packed, and less than a third of each is dead.
pub(super) async fn is_packed(node: Node) -> Checked {
    let view = node.cluster.consensus().read().await?.view;
    let Some(totals) = query::bundling(view.as_ref())? else { return Ok(Some(Ok(()))) };
    let is_packed = query::waiting_bundles(view.as_ref(), BundleId(0)..totals.open_bundle(), 1)?.is_empty()
        && !query::bundles(view.as_ref(), BundleId(0), ALL)?.iter().any(|(_, record)| record.is_sparse());
    Ok(is_packed.then_some(Ok(())))
}

async fn read_and_remove(node: Node) -> Checked {
    let store = &node.store;
    let bucket = match store.buckets().find(BUCKET).await {
        Err(Error::NoSuchBucket) => return Ok(Some(Ok(()))),
        found => found?,
    };
    let snapshots = store.snapshots().list(&bucket).await?.into_iter().map(|snapshot| snapshot.bucket);
    for state in snapshots.chain([bucket]) {
        for key in KEYS {
            if let Err(violation) = verify(store, &state.name, key).await? {
                return Ok(Some(Err(violation)));
            }
            if state.snapshot_of.is_none() {
                store.delete_object(&state, Deletion::of(key)).await?;
            }
        }
        // The bucket is not empty if a body record was left behind.
        store.buckets().delete(&state).await?;
    }
    Ok(Some(Ok(())))
}
