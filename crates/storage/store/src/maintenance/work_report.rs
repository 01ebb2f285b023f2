//! A node's report on its background work, sent to the node that an operator queries (`docs/formats/node-calls.md`).

use serde::{Deserialize, Serialize};

use crate::maintenance::Maintenance;
use crate::maintenance::scrub::ScrubProgress;
use crate::maintenance::shard_work::{Reason, ShardWork};

/// A request to a node to report or start background work.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Question {
    /// Requests a [`WorkReport`].
    Report,
    /// Starts a shard audit and a repair pass. The response is empty.
    Heal,
    /// Starts a scrub. The response is empty.
    Scrub,
}

/// The status of one node's background work. Counters start at zero with each process.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WorkReport {
    /// Progress on the shards in the repair index. The remaining work is not reported here, because the index holds it.
    pub repair: ShardWork,
    /// Progress on the shards of slots that are being rebuilt.
    pub rebuild: ShardWork,
    /// Progress on the shards of slots that are being moved.
    pub moves: ShardWork,
    /// Stripes that the last pass over the repair index could not repair.
    pub waiting_stripes: u64,
    /// The last complete audit of the shards that the node is responsible for.
    pub audit: Option<ShardAuditReport>,
    /// The scrub status of each of the node's disks.
    pub scrubs: Vec<ScrubReport>,
}

/// The result of a shard audit. Times are in milliseconds since 1970.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShardAuditReport {
    /// When it ended.
    pub ended: u64,
    /// Shards that should exist according to the manifests.
    pub shards: u64,
    /// Shards that are missing from reachable disks.
    pub lost: u64,
    /// Shards on unreachable disks.
    pub unknown: u64,
}

/// The scrub status of one disk. Times are in milliseconds since 1970.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScrubReport {
    /// The id of the scrubbed disk, in hexadecimal.
    pub disk: String,
    /// Its directory.
    pub path: String,
    /// Bytes that a scrub pass rereads, at the disk's current usage.
    pub size: u64,
    /// The start time and the counters of the current scrub pass.
    pub under_way: Option<(u64, ScrubProgress)>,
    /// The end time and the counters of the last complete scrub pass.
    pub last: Option<(u64, ScrubProgress)>,
    /// The start time of the next scrub pass. `None` while a pass is in progress.
    pub due: Option<u64>,
    /// Shards that are known to be damaged and have not been replaced yet.
    pub damaged: u64,
}

impl Maintenance {
    /// Returns the status of this node's background work.
    pub(crate) async fn work_report(&self) -> WorkReport {
        let now = self.shared.store.env().clock.monotonic();
        let [repair, rebuild, moves] = [Reason::Repair, Reason::Rebuild, Reason::Move]
            .map(|reason| self.shared.progress.shard_work(reason, &self.rebuilder().open_for(reason), now));
        let audit = self.shared.progress.audit().map(|(ended, audit)| ShardAuditReport {
            ended: ended.0,
            shards: audit.shards,
            lost: audit.lost,
            unknown: audit.unknown,
        });
        let mut scrubs = Vec::new();
        for disk in self.shared.store.local_disks() {
            let bookmark = self.shared.progress.scrub(disk.identity().disk_id).unwrap_or_default();
            let is_under_way = bookmark.cursor.is_some();
            scrubs.push(ScrubReport {
                disk: format!("{:032x}", disk.identity().disk_id),
                path: disk.path().display().to_string(),
                size: disk.usage().await.map_or(0, |usage| usage.extents),
                under_way: is_under_way.then_some((bookmark.begun.0, bookmark.progress)),
                last: bookmark.last.map(|(ended, progress)| (ended.0, progress)),
                due: (!is_under_way).then_some(bookmark.due(self.shared.store.config().scrub_period).0),
                damaged: disk.damaged(),
            });
        }
        WorkReport { repair, rebuild, moves, waiting_stripes: self.shared.progress.waiting_stripes(), audit, scrubs }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::maintenance::shard_work::Tally;

    #[test]
    fn golden_questions_and_reports() {
        let mut samples = golden::Samples::new("call-work");
        let questions = golden::variants!(Question {
            Report: [Question::Report],
            Heal: [Question::Heal],
            Scrub: [Question::Scrub],
        });
        questions.iter().for_each(|(name, query)| samples.add_postcard(1, name, query));
        let tally = |shards| Tally { shards, bytes: 300 };
        let shard_work = |done| ShardWork { done: tally(done), rate: Some(301), left: Some(tally(302)) };
        let progress = |bytes| ScrubProgress { bytes, findings: 4 };
        let scrub = ScrubReport {
            disk: "disk".to_owned(),
            path: "/disk".to_owned(),
            size: 303,
            under_way: Some((304, progress(305))),
            last: Some((306, progress(307))),
            due: Some(308),
            damaged: 309,
        };
        let report = WorkReport {
            repair: shard_work(1),
            rebuild: shard_work(2),
            moves: ShardWork::default(),
            waiting_stripes: 310,
            audit: Some(ShardAuditReport { ended: 311, shards: 312, lost: 313, unknown: 314 }),
            scrubs: vec![scrub],
        };
        samples.add_postcard(1, "report", &Some(report));
        samples.add_postcard(1, "done", &None::<WorkReport>);
        samples.check();
    }
}
