//! Warnings about missing or unreadable objects, which are shown before a replica is promoted.

use replication_wire::SseC;
use replication_wire::protocol::{FencingToken, SnapshotPin, TAKEOVER_SNAPSHOT_PREFIX};
use s3_client::count;

use crate::peer::Peer;
use crate::repair::ReadabilityStatus;

const NO_ROUND: &str =
    "the bucket has no snapshot of a complete replication round, so it may lack objects of its source";
const ONLY_TABLES: &str =
    "That round has all tables, but lacks any other objects whose replication was failing at that time";
const PAIRED: &str = "below feature level 9, two-way replication omits objects with \
                      customer-provided keys (SSE-C). If the other side has any, this bucket lacks them";
const UNDO: &str = "the snapshot before-promotion-… keeps any later changes. With object lock, only the tables \
                    return, and later versions stay";

/// The results of checking a replica. A failed check holds its error message.
pub struct PromotionChecks {
    /// The replica's fencing token.
    pub binding: FencingToken,
    /// Whether the replica can read its versions.
    pub readability: Result<ReadabilityStatus, String>,
    /// The replica's snapshots, oldest first: the name, and the times of creation and expiry as they are shown.
    pub snapshots: Result<Vec<(String, String, Option<String>)>, String>,
    /// Whether a table catalog has arrived at the replica.
    pub has_catalog: bool,
    /// The result of [`Peer::may_lack_sse_c`].
    pub may_lack_sse_c: bool,
}

impl Peer {
    /// Returns whether the bucket is one side of a pair, and its cluster is not known to accept SSE-C versions.
    pub async fn may_lack_sse_c(&self) -> bool {
        self.pairing().await.is_ok_and(|it| it.is_paired) && !self.has_level(SseC::LEVEL).await.unwrap_or(false)
    }
}

impl PromotionChecks {
    /// Returns one line for each warning. A failed check also becomes a warning, because it must not prevent a
    /// failover.
    pub fn warnings(self) -> Vec<String> {
        let mut lines = Vec::from_iter(match self.readability {
            Ok(ReadabilityStatus::Readable | ReadabilityStatus::Unknown) => None,
            Ok(ReadabilityStatus::Inspecting) => {
                Some("the bucket is still checking that it can read all versions".to_owned())
            }
            Ok(ReadabilityStatus::Unreadable { failures, .. }) => failures.named.first().map(|(key, reason)| {
                let versions = count(failures.count, "version");
                format!(
                    "at least {versions} cannot be read, and promotion stops the repair; the first is {key}: {reason}"
                )
            }),
            Err(error) => Some(format!("the bucket could not be checked for unreadable versions: {error}")),
        });
        match self.snapshots {
            Ok(snapshots) => {
                let is_pin = |name: &str| SnapshotPin::tag_of(self.binding.holder(), name).is_some();
                let base = snapshots.iter().find(|(name, ..)| is_pin(name));
                // Only a verified round with a table catalog has no expiry time.
                match snapshots.iter().rfind(|(name, _, expires)| is_pin(name) && expires.is_none()) {
                    Some((_, taken, _)) => lines.push(format!(
                        "the bucket has tables, so all its objects return to the last verified round ({taken}); \
                         {UNDO}. {ONLY_TABLES}"
                    )),
                    None => lines.extend(base.filter(|_| self.has_catalog).map(|(name, ..)| {
                        format!(
                            "no verified round includes the bucket's tables: either they may lack files, or all \
                             objects return to a round without tables and {UNDO}. The snapshot {name} may have \
                             complete tables; to keep them, fork it first"
                        )
                    })),
                }
                lines.extend(base.is_none().then(|| NO_ROUND.to_owned()));
                lines.extend(snapshots.into_iter().filter_map(takeover_line));
            }
            Err(error) => {
                lines.push(format!("the bucket could not be checked for a complete replication round: {error}"))
            }
        }
        lines.extend(self.may_lack_sse_c.then(|| PAIRED.to_owned()));
        lines
    }
}

fn takeover_line((name, _, expires): (String, String, Option<String>)) -> Option<String> {
    let end = expires.map(|end| format!(", which expires at {end}")).unwrap_or_default();
    let line = format!("any versions that `replicate --overwrite` removed exist only in the snapshot {name}{end}");
    name.starts_with(TAKEOVER_SNAPSHOT_PREFIX).then_some(line)
}
