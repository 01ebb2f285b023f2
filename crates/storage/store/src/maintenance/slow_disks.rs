//! Warns about disks that stay much slower than comparable disks.
//!
//! Each node judges all disks by its own measurements. It compares a disk with those of the same kind on the same
//! node, which share its load and its distance. The health status has the warnings of all nodes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use cluster::{Topic, Topology};
use futures_util::FutureExt;
use jobs::JobHandle;
use parking_lot::Mutex;
use placement::{DiskId, NodeId};

use crate::latency::Latencies;
use crate::maintenance::Maintenance;

/// Interval between two comparisons of the disks.
const CHECK_PERIOD: Duration = Duration::from_secs(10);

/// The time for which a disk must be measured as slow before it gets a warning.
const PERSISTENCE: Duration = Duration::from_secs(60);

/// The age at which the measurements of a disk no longer count.
const EVIDENCE_AGE_MAX: Duration = Duration::from_secs(600);

/// A disk is slow if its median latency is this many times that of comparable disks.
const RATIO: u32 = 8;

/// The median latencies up to which no disk gets a warning.
const READ_SLOW_MIN: Duration = Duration::from_millis(100);
const WRITE_SLOW_MIN: Duration = Duration::from_millis(250);

/// The same limit for a disk that can only be compared with those of other nodes. It exceeds any usual round trip.
const LONE_SLOW_MIN: Duration = Duration::from_millis(400);

/// The warning about each slow disk, by the disk's id.
type Warnings = BTreeMap<u128, String>;

/// This node's current warnings about slow disks.
#[derive(Default)]
pub(super) struct SlowDisks(Mutex<Warnings>);

/// The state of one disk's measurements at a check.
#[derive(Clone, Copy)]
struct Measured<'a> {
    disk: DiskId,
    node: NodeId,
    kind: Option<&'a str>,
    median: Duration,
    sample_count: u64,
}

/// The results of earlier checks of one disk.
#[derive(Default)]
struct History {
    sample_count: u64,
    /// The last check that found new samples.
    measured_at: Duration,
    /// The first of the consecutive checks that found the disk slow.
    slow_since: Option<Duration>,
}

/// Finds the disks that are persistently slow in one operation.
struct Judge {
    operation: &'static str,
    slow_min: Duration,
    histories: BTreeMap<DiskId, History>,
}

impl Judge {
    fn new(operation: &'static str, slow_min: Duration) -> Self {
        Self { operation, slow_min, histories: BTreeMap::new() }
    }

    /// Returns the persistently slow disks, each with a description of its latency.
    fn check(&mut self, now: Duration, disks: &[Measured<'_>]) -> Vec<(DiskId, String)> {
        let mut earlier = std::mem::take(&mut self.histories);
        for measured in disks {
            let mut history = earlier.remove(&measured.disk).unwrap_or_default();
            if std::mem::replace(&mut history.sample_count, measured.sample_count) != measured.sample_count {
                history.measured_at = now;
            }
            self.histories.insert(measured.disk, history);
        }
        let mut found = Vec::new();
        for measured in disks {
            let usual = self.usual_if_slow(now, measured, disks);
            let history = self.histories.entry(measured.disk).or_default();
            history.slow_since = usual.map(|_| history.slow_since.unwrap_or(now));
            if let Some((usual, since)) = usual.zip(history.slow_since)
                && since + PERSISTENCE <= history.measured_at
            {
                let (own, usual) = (measured.median.as_millis(), usual.as_millis().max(1));
                let latency = format!("{} take {own} ms, and {usual} ms on comparable disks", self.operation);
                found.push((measured.disk, latency));
            }
        }
        found
    }

    /// Returns the median latency of the disks that are comparable with `own`, if `own` is much slower.
    fn usual_if_slow(&self, now: Duration, own: &Measured<'_>, disks: &[Measured<'_>]) -> Option<Duration> {
        let measured_at = |measured: &Measured<'_>| self.histories[&measured.disk].measured_at;
        if own.median <= self.slow_min || measured_at(own) + EVIDENCE_AGE_MAX < now {
            return None;
        }
        // Measurements from an earlier time may come from a lower load.
        let is_current = |other: &Measured<'_>| measured_at(own) <= measured_at(other) + PERSISTENCE / 2;
        let alike = || disks.iter().filter(|other| other.disk != own.disk && other.kind == own.kind);
        let is_lone = !alike().any(|other| other.node == own.node);
        let peers = alike().filter(|other| (is_lone || other.node == own.node) && is_current(other));
        let mut medians: Vec<Duration> = peers.map(|other| other.median).collect();
        medians.sort_unstable();
        let usual = *medians.get(medians.len() / 2)?;
        (usual * RATIO < own.median && (!is_lone || LONE_SLOW_MIN < own.median)).then_some(usual)
    }
}

/// Returns the measurements of the disks that are in service and have enough samples.
fn measurements<'a>(topology: &'a Topology, latencies: &Latencies) -> Vec<Measured<'a>> {
    latencies.retain(topology);
    let in_service = topology.disks().iter().filter(|(_, member)| member.is_responsive());
    let measured = in_service.filter_map(|(&disk, member)| {
        let (window, kind) = (latencies.window(disk), topology.disk_kind(disk));
        let (median, sample_count) = (window.median(), window.count());
        window.is_full().then_some(Measured { disk, node: member.node, kind, median, sample_count })
    });
    measured.collect()
}

impl Maintenance {
    /// Returns a warning for each disk that this node or another one finds persistently slow.
    pub async fn slow_disk_warnings(&self) -> Vec<String> {
        let responses = self.shared.store.cluster().queries(Topic::SlowDisks).query_reports(&[]).await;
        // The status reports unreachable nodes separately, and earlier releases do not know the query.
        let others = responses.into_values().flatten().flat_map(|bytes| postcard::from_bytes::<Warnings>(&bytes));
        let own = self.shared.slow_disks.0.lock().clone();
        others.chain([own]).flatten().collect::<Warnings>().into_values().collect()
    }

    /// Registers the handler for other nodes' queries about slow disks.
    pub(super) fn share_slow_disks(&self) {
        let slow_disks = self.shared.slow_disks.clone();
        let respond = move |_| std::future::ready(postcard::to_vec(&*slow_disks.0.lock()).ok()).boxed();
        self.shared.store.cluster().queries(Topic::SlowDisks).respond(Arc::new(respond));
    }

    /// Compares the disks periodically, and reports the slow ones in the log, the metrics and the status.
    pub async fn watch_latencies(self, job: JobHandle) {
        let store = &self.shared.store;
        let mut judges = [Judge::new("reads", READ_SLOW_MIN), Judge::new("writes", WRITE_SLOW_MIN)];
        let mut reported: BTreeMap<DiskId, String> = BTreeMap::new();
        loop {
            let (topology, now) = (store.cluster().topology(), store.env().clock.monotonic());
            let mut slow = BTreeMap::new();
            for (judge, latencies) in judges.iter_mut().zip(store.shards().latencies()) {
                slow.extend(judge.check(now, &measurements(&topology, latencies)));
            }
            for (disk, path) in reported.extract_if(.., |disk, _| !slow.contains_key(disk)) {
                tracing::info!(path, "disk is no longer reported as slow");
                set_gauge(disk, path, 0.0);
            }
            let mut warnings = Warnings::new();
            for (disk, member) in topology.disks() {
                let (node, path) = (member.node.0, member.path.display().to_string());
                if let Some(latency) = slow.get(disk) {
                    if reported.insert(*disk, path.clone()).is_none() {
                        tracing::warn!(node, path, latency, "disk is slow");
                    }
                    warnings.insert(disk.0, format!("disk {path} of node {node} is slow ({latency})"));
                    set_gauge(*disk, path, 1.0);
                } else if member.local().is_some() {
                    set_gauge(*disk, path, 0.0);
                }
            }
            *self.shared.slow_disks.0.lock() = warnings;
            // A topology keeps its disks open.
            drop(topology);
            job.succeed();
            store.env().clock.sleep(CHECK_PERIOD).await;
        }
    }
}

fn set_gauge(disk: DiskId, path: String, value: f64) {
    let disk = format!("{:032x}", disk.0);
    metrics::gauge!("stonecrop_disk_slow", "disk" => disk, "path" => path).set(value);
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A disk's node, its kind, and its median latency in milliseconds.
    type Case = (u64, &'static str, u64);

    /// Runs the checks `numbers`. Returns the slow disks of the last one. Samples arrive up to check `busy_until`.
    fn run(judge: &mut Judge, numbers: std::ops::Range<u32>, busy_until: u32, disks: &[Case]) -> Vec<u128> {
        let mut found = Vec::new();
        for number in numbers {
            let measured = disks.iter().zip(0..).map(|(&(node, kind, millis), disk)| Measured {
                disk: DiskId(disk),
                node: NodeId(node),
                kind: Some(kind),
                median: Duration::from_millis(millis),
                sample_count: u64::from(number.min(busy_until)) + 16,
            });
            found = judge.check(CHECK_PERIOD * number, &measured.collect::<Vec<_>>());
        }
        found.into_iter().map(|(disk, _)| disk.0).collect()
    }

    #[test]
    fn only_a_disk_that_is_slower_than_comparable_ones_is_reported() {
        let slow = |disks: &[Case]| run(&mut Judge::new("reads", READ_SLOW_MIN), 0..7, u32::MAX, disks);
        assert_eq!(slow(&[(1, "hdd", 10), (1, "hdd", 500), (1, "hdd", 12)]), [1]);
        assert_eq!(slow(&[(1, "ssd", 1), (2, "ssd", 1), (3, "ssd", 500)]), [2], "one disk on each node");
        for (case, disks) in [
            ("a loaded machine", &[(1, "ssd", 300), (1, "ssd", 900), (1, "ssd", 200), (2, "ssd", 1)][..]),
            ("hard disks beside SSDs", &[(1, "hdd", 150), (1, "ssd", 1), (1, "ssd", 1)]),
            ("a distant node", &[(1, "ssd", 1), (1, "ssd", 1), (2, "ssd", 150), (2, "ssd", 150), (3, "ssd", 150)]),
            ("a small difference", &[(1, "ssd", 0), (1, "ssd", 90), (1, "ssd", 0)]),
        ] {
            assert!(slow(disks).is_empty(), "{case}");
        }
    }

    #[test]
    fn a_warning_needs_a_minute_of_evidence_and_ends_with_it() {
        let (sick, healthy) = ([(1, "ssd", 500), (1, "ssd", 1)], [(1, "ssd", 1), (1, "ssd", 1)]);
        let judge = &mut Judge::new("reads", READ_SLOW_MIN);
        assert!(run(judge, 0..30, 2, &sick).is_empty(), "a short episode before an idle time");
        assert!(run(judge, 30..31, 99, &healthy).is_empty());
        assert!(run(judge, 31..37, 99, &sick).is_empty());
        assert_eq!(run(judge, 37..90, 37, &sick), [0]);
        assert!(run(judge, 90..100, 37, &sick).is_empty(), "outdated evidence");
    }

    #[test]
    fn golden_warnings_about_slow_disks() {
        let mut samples = golden::Samples::new("call-slow-disks");
        samples.add_postcard(8, "warnings", &Warnings::from([(1 << 100, "slow".to_owned())]));
        samples.check();
    }
}
