//! Warnings about missing or unreadable objects, which are shown before a replica is promoted.

use replication_client::{Peer, PromotionChecks};
use replication_wire::protocol::FencingToken;
use s3_wire::extension::snapshots::ListSnapshots;
use s3_wire::snapshots::Snapshot;

use crate::commands::snapshots::shown_time;
use crate::commands::tables::catalog_folder;
use crate::services::place::Remote;

/// Checks a replica before its promotion, and returns one line for each warning.
pub(crate) async fn before_promotion(bucket: &Remote, peer: &Peer, binding: FencingToken) -> Vec<String> {
    let readability = peer.readability_status().await.map_err(|error| error.to_string());
    let entry = |Snapshot { name, taken, expires, .. }| (name, shown_time(&taken), expires.as_deref().map(shown_time));
    let snapshots = match bucket.call(ListSnapshots::default()).await {
        Ok(list) => Ok(list.snapshots.into_iter().map(entry).collect()),
        Err(error) => Err(error.to_string()),
    };
    let has_catalog = catalog_folder(bucket).await.is_some();
    let may_lack_sse_c = peer.may_lack_sse_c().await;
    PromotionChecks { binding, readability, snapshots, has_catalog, may_lack_sse_c }.warnings()
}
