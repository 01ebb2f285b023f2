//! Warnings about missing or unreadable objects, which are shown before a replica is promoted.

use http::Method;
use replication_client::{Peer, ReadabilityStatus};
use replication_wire::protocol::{FencingToken, SnapshotPin};
use s3_client::count;
use s3_wire::snapshots::{Snapshot, SnapshotList};

use crate::commands::snapshots::{call_extension, shown_time};
use crate::services::place::Remote;

const NO_ROUND: &str =
    "the bucket has no snapshot of a complete replication round, so it may lack objects of its source";

/// Checks a replica before its promotion, and returns one line for each warning. A failed check also becomes a warning,
/// because it must not prevent a failover.
pub(crate) async fn before_promotion(bucket: &Remote, peer: &Peer, binding: FencingToken) -> Vec<String> {
    let mut lines = Vec::from_iter(match peer.readability_status().await {
        Ok(ReadabilityStatus::Readable | ReadabilityStatus::Unknown) => None,
        Ok(ReadabilityStatus::Inspecting) => {
            Some("the bucket is still checking that it can read all versions".to_owned())
        }
        Ok(ReadabilityStatus::Unreadable { failures, .. }) => failures.named.first().map(|(key, reason)| {
            let versions = count(failures.count, "version");
            format!("at least {versions} cannot be read, and promotion stops the repair; the first is {key}: {reason}")
        }),
        Err(error) => Some(format!("the bucket could not be checked for unreadable versions: {error}")),
    });
    match call_extension::<SnapshotList>(bucket, Method::GET, "snapshots", &[]).await {
        Ok(SnapshotList { snapshots, .. }) => {
            let has_base = snapshots.iter().any(|it| SnapshotPin::tag_of(binding.holder(), &it.name).is_some());
            lines.extend((!has_base).then(|| NO_ROUND.to_owned()));
            lines.extend(snapshots.iter().filter_map(takeover_line));
        }
        Err(error) => lines.push(format!("the bucket could not be checked for a complete replication round: {error}")),
    }
    lines
}

fn takeover_line(Snapshot { name, expires, .. }: &Snapshot) -> Option<String> {
    let end = shown_time(expires.as_ref().filter(|_| name.starts_with("before-replication-"))?);
    Some(format!(
        "any versions that `replicate --overwrite` removed exist only in the snapshot {name}, which expires at {end}"
    ))
}
