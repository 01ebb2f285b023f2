//! Tests the exact text of the health status.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use meta::record::StorageClass;
use placement::{DiskId, GroupId, IrregularStripe, NodeId, RackId};

use super::evidence::Assumptions;
use super::metadata::MetadataEvidence;
use super::*;
use crate::disks::cluster_disk::ClusterDisk;
use crate::disks::state::{DiskState, ObservedState};
use crate::health::availability::Availability;
use crate::health::disk_reports::{DiskReport, NodeReport};
use crate::health::metadata::MetadataReport;
use crate::health::stripes::StripeSummary;
use crate::testing::{TestPool, opened_pools};
use crate::topology::{Labels, Topology};

const NOW: Duration = Duration::from_secs(10_000);

/// A test cluster whose disk `n` is on node `n / per_node + 1`, at `/disk{n}`.
struct Scene {
    profile: (u8, u8),
    disks: u64,
    per_node: u64,
    absent: Vec<u64>,
    /// Nodes, and for how many seconds they have been down.
    down: Vec<(u64, u64)>,
    per_file_system: u64,
    /// The number of disks, counted from the first, that have the kind `ssd`.
    ssds: u64,
}

impl Scene {
    fn new(profile: (u8, u8), disks: u64, per_node: u64) -> Self {
        Self { profile, disks, per_node, absent: Vec::new(), down: Vec::new(), per_file_system: 1, ssds: 0 }
    }

    fn node(&self, disk: u64) -> NodeId {
        NodeId(disk / self.per_node + 1)
    }

    /// Returns the report of a node that has mirrors on its first three working disks.
    fn report(&self, node: NodeId) -> DiskReport {
        let working = (0..self.disks).filter(|disk| self.node(*disk) == node && !self.absent.contains(disk));
        let witnesses: BTreeSet<DiskId> = working.map(|disk| DiskId(disk.into())).collect();
        DiskReport { mirrors: witnesses.iter().copied().take(3).collect(), witnesses, ..DiskReport::default() }
    }

    fn evidence(&self) -> Evidence {
        self.evidence_with(&[TestPool::standard(self.profile, self.disks)])
    }

    fn evidence_with(&self, pools: &[TestPool]) -> Evidence {
        let cluster_disk = |disk: u64| {
            let state =
                match (self.absent.contains(&disk), self.down.iter().any(|(node, _)| *node == self.node(disk).0)) {
                    (true, _) => ObservedState::Absent,
                    (false, true) => ObservedState::Unreachable { full: false },
                    (false, false) => ObservedState::InService { full: false },
                };
            let path = PathBuf::from(format!("/disk{disk}"));
            (DiskId(disk.into()), ClusterDisk::remote(self.node(disk), path, DiskState::default().seen(state), None))
        };
        let pools = opened_pools(pools, self.per_node);
        let disk_kinds = (0..self.ssds).map(|disk| (DiskId(disk.into()), "ssd".to_owned())).collect();
        let labels = Arc::new(Labels { disk_kinds, ..Labels::default() });
        let nodes: BTreeSet<NodeId> = (0..self.disks).map(|disk| self.node(disk)).collect();
        let long_ago = |seconds: u64| NOW - Duration::from_secs(seconds);
        let up = nodes.iter().filter(|node| self.down.iter().all(|(down, _)| *down != node.0));
        let availability = Availability {
            racks: nodes.iter().map(|node| (*node, RackId(0))).collect(),
            down: self.down.iter().map(|(node, seconds)| (NodeId(*node), long_ago(*seconds))).collect(),
            silent: self.absent.iter().map(|disk| (DiskId((*disk).into()), long_ago(180))).collect(),
            file_systems: (0..self.disks).map(|disk| (DiskId(disk.into()), disk / self.per_file_system)).collect(),
            drives: BTreeMap::new(),
            reports: up.map(|node| (*node, NodeReport::Disks(Arc::new(self.report(*node))))).collect(),
            stripes: summary([]),
            own_repairs: Default::default(),
        };
        let cluster_disks: BTreeMap<DiskId, ClusterDisk> = (0..self.disks).map(cluster_disk).collect();
        Evidence {
            topology: Arc::new(Topology::new(pools, labels, cluster_disks)),
            availability,
            now: NOW,
            voters: nodes.iter().copied().take(if nodes.len() < 3 { 1 } else { 3 }).collect(),
            metadata: MetadataEvidence { node: NodeId(1), reports: BTreeMap::new(), stops_writes: false },
            can_commit: true,
            awaits_parity: false,
            mirror_count: 3,
            assumptions: Assumptions::default(),
        }
    }

    fn sentence(&self) -> String {
        HealthStatus::of(&self.evidence()).sentence()
    }
}

fn summary(stripes: impl IntoIterator<Item = IrregularStripe>) -> Arc<StripeSummary> {
    Arc::new(StripeSummary { stripes: stripes.into_iter().collect(), is_complete: true, ..StripeSummary::default() })
}

fn first_disks(count: u128) -> BTreeSet<DiskId> {
    (0..count).map(DiskId).collect()
}

/// Returns the evidence of `scene` with a changed report of node 1.
fn reporting(scene: &Scene, change: impl FnOnce(&mut DiskReport)) -> Evidence {
    let (mut evidence, mut report) = (scene.evidence(), scene.report(NodeId(1)));
    change(&mut report);
    evidence.availability.reports.insert(NodeId(1), NodeReport::Disks(Arc::new(report)));
    evidence
}

fn tolerated_disks(evidence: &Evidence) -> usize {
    HealthStatus::of(evidence).tolerance.reads.unwrap().disks
}

#[test]
fn only_the_reported_metadata_mirrors_count() {
    let with_mirrors = |count| reporting(&Scene::new((8, 4), 12, 12), |report| report.mirrors = first_disks(count));
    assert_eq!([5, 4, 1].map(|count| tolerated_disks(&with_mirrors(count))), [4, 3, 0]);
    assert_eq!(tolerated_disks(&with_mirrors(1).with_mirror_count(5)), 4);
    assert!(with_mirrors(1).without_disks(first_disks(1)).shortfall().unwrap().contains("no quorum"));

    let mut evidence = with_mirrors(5);
    evidence.availability.reports.insert(NodeId(1), NodeReport::Unsupported);
    assert_eq!(tolerated_disks(&evidence), 2, "an earlier release is assumed to have the configured mirrors");
}

#[test]
fn file_systems_on_one_drive_count_as_one_disk() {
    let mut evidence = Scene::new((4, 2), 6, 6).evidence();
    evidence.availability.drives = first_disks(6).into_iter().map(|disk| (disk, 0)).collect();
    assert_eq!(
        HealthStatus::of(&evidence).sentence(),
        "AT RISK: 6 directories are on 1 drive and count as 1 disk. Does not tolerate the loss of a disk. \
         If RAID, ZFS or a cloud provider protects the volumes, start each node with `--redundant-volumes`."
    );
}

#[test]
fn missing_shards_and_handoff_shards_lower_the_tolerance() {
    let evidence = Scene::new((4, 2), 12, 4).evidence();
    let (group, slots) = (GroupId(0), &evidence.topology.group(GroupId(0)).unwrap().slots);
    let holders: Vec<DiskId> = slots.iter().map(|slot| slot.write_target().unwrap()).collect();
    let spare_on = |is_wanted: fn(bool) -> bool| {
        let is_suitable = |disk: &DiskId| !holders.contains(disk) && is_wanted(disk.0 / 4 == holders[0].0 / 4);
        first_disks(12).into_iter().find(is_suitable).unwrap()
    };
    let with = |missing: &[u8], handoff: Option<DiskId>| {
        let (missing, handoffs) =
            (missing.iter().copied().collect(), handoff.map(|disk| (0, disk)).into_iter().collect());
        evidence.clone().with_stripes(summary([IrregularStripe { group, missing, handoffs }]))
    };
    let healthy = HealthStatus::of(&evidence);
    assert_eq!(healthy.sentence(), "HEALTHY: Tolerates the loss of 2 disks or 1 node.");
    assert_eq!(HealthStatus::of(&with(&[], Some(spare_on(|same_node| same_node)))), healthy);
    assert_eq!(
        HealthStatus::of(&with(&[1], None)).with_waiting_stripes(1).sentence(),
        "DEGRADED: some objects are waiting for repair. Tolerates the loss of 1 more disk. Does not tolerate the loss \
         of a node."
    );
    assert_eq!(HealthStatus::of(&with(&[1, 2], None)).state, HealthState::AtRisk);

    let crowding = spare_on(|same_node| !same_node);
    let crowded = with(&[], Some(crowding));
    assert_eq!(HealthStatus::of(&crowded).tolerance.reads, Some(Losses { disks: 2, nodes: 0, racks: 0 }));
    for (node, disk) in [(1, 0), (2, 4), (3, 8)] {
        let shortfall = crowded.clone().without_node(NodeId(node)).shortfall();
        assert_eq!(shortfall.is_some(), crowding.0 / 4 == disk / 4, "node {node}: {shortfall:?}");
    }
}

#[test]
fn what_is_not_known_yet_is_not_promised() {
    let mut evidence = Scene::new((4, 2), 9, 3).evidence();
    evidence.availability.reports.remove(&NodeId(3));
    let status = HealthStatus::of(&evidence);
    assert_eq!(status.sentence(), "DEGRADED: node 3 has not responded yet. The fault tolerance is unknown.");
    assert_eq!(status.tolerance.reads, Some(Losses::default()));
    assert!(status.is_ready() && !status.is_tolerance_known);
    assert!(evidence.clone().without_node(NodeId(2)).shortfall().unwrap().contains("1 of 3 voters"));
    assert_eq!(evidence.without_node(NodeId(3)).shortfall(), None);

    let uncounted = Scene::new((4, 2), 9, 3).evidence().with_stripes(Arc::default());
    let status = HealthStatus::of(&uncounted);
    assert_eq!((status.state, status.tolerance.reads), (HealthState::Degraded, Some(Losses::default())));
    assert!(!status.is_tolerance_known && status.shortfall.is_none());
    assert_eq!(
        uncounted.without_node(NodeId(3)).shortfall().unwrap(),
        "it is not known whether all objects can be read"
    );
}

#[test]
fn a_standalone_node_needs_its_witnesses() {
    assert_eq!(Scene::new((1, 2), 3, 3).sentence(), "HEALTHY: Tolerates the loss of 1 disk.");
    let scene = Scene { absent: vec![2, 3], ..Scene::new((1, 2), 4, 4) };
    let shortfall = reporting(&scene, |report| report.witnesses = first_disks(4)).shortfall().unwrap();
    assert_eq!(shortfall, "no objects can be written: the metadata needs a majority of 4 disks, and has 2");
}

#[test]
fn two_nodes_name_their_only_voter_as_the_risk() {
    let sentence = Scene::new((1, 1), 2, 1).sentence();
    assert!(sentence.starts_with("AT RISK: the only voter needs its disk (a third node"), "{sentence}");
}

#[test]
fn a_read_only_node_is_ready_and_names_the_remedy_only_in_the_sentence() {
    let evidence = reporting(&Scene::new((2, 2), 4, 4), |report| report.read_only = Some("run `remedy`.".to_owned()));
    let status = HealthStatus::of(&Evidence { can_commit: false, ..evidence });
    assert_eq!(status.sentence(), "WRITES FAIL: run `remedy`. Tolerates the loss of 2 disks.");
    assert_eq!(status.shortfall.as_deref(), Some(findings::READ_ONLY));
    assert!(status.is_ready());
}

#[test]
fn unreadable_objects_do_not_end_readiness() {
    let status = HealthStatus::of(&Scene { absent: vec![0, 1, 2], ..Scene::new((4, 2), 12, 12) }.evidence());
    assert!(status.state == HealthState::Unavailable && status.is_ready());
    let without_quorum = Scene { down: vec![(2, 5), (3, 5)], ..Scene::new((8, 4), 16, 4) };
    assert!(!HealthStatus::of(&without_quorum.evidence()).is_ready());
}

#[test]
fn a_disk_without_a_slot_does_not_count_for_writes() {
    let scene = Scene { absent: vec![0, 1], ..Scene::new((4, 2), 7, 7) };
    assert!(HealthStatus::of(&scene.evidence()).tolerance.writes.is_some());
    let evidence = scene.evidence_with(&[TestPool::standard((4, 2), 6)]);
    assert_eq!(HealthStatus::of(&evidence).state, HealthState::Unwritable);
}

#[test]
fn without_a_quorum_the_voters_that_are_up_are_counted() {
    let shortfall = |down| {
        let evidence = Scene { down, ..Scene::new((8, 4), 16, 4) }.evidence();
        Evidence { can_commit: false, ..evidence }.shortfall().unwrap()
    };
    assert_eq!(
        shortfall(vec![(2, 5), (3, 5)]),
        "no requests can be served: no quorum (1 of 3 voters available, 2 required)"
    );
    assert_eq!(shortfall(vec![(2, 5)]), "no requests can be served: no quorum (no leader is available)");
}

#[test]
fn the_health_status_says_what_is_missing_and_what_may_fail_next() {
    let large = || Scene::new((8, 4), 16, 4);
    let small = || Scene::new((2, 2), 4, 4);
    let cases = [
        (large(), "HEALTHY: Tolerates the loss of 4 disks or 1 node."),
        (
            Scene { down: vec![(3, 12)], ..large() },
            "DEGRADED: node 3 has been down for 12 s. Tolerates the loss of 1 more disk. Does not tolerate the loss of \
             a node.",
        ),
        (
            Scene { absent: vec![0], ..large() },
            "DEGRADED: disk /disk0 of node 1 has been absent for 3 min. Tolerates the loss of 3 more disks or 1 more \
             node.",
        ),
        (
            Scene { down: vec![(2, 7300), (3, 5)], ..large() },
            "UNAVAILABLE: node 2 has been down for 2 h, node 3 has been down for 5 s; no requests can be served: no \
             quorum (1 of 3 voters available, 2 required).",
        ),
        (small(), "HEALTHY: Tolerates the loss of 2 disks. Writes stop after the loss of 2 disks."),
        (
            Scene { absent: vec![0, 1], ..small() },
            "WRITES FAIL: disk /disk0 has been absent for 3 min, disk /disk1 has been absent for 3 min; objects over \
             16 KiB cannot be written: 2 disks accept new data, but the write quorum is 3. Does not tolerate the loss \
             of another disk.",
        ),
        (
            Scene::new((2, 2), 2, 2),
            "WRITES FAIL: only 2 disks are configured, but the erasure code needs 4; objects over 16 KiB cannot be \
             written: 2 disks accept new data, but the write quorum is 3. Does not tolerate the loss of another disk.",
        ),
        (
            Scene::new((8, 4), 4, 4),
            "WRITES FAIL: only 4 disks are configured, but the erasure code needs 12; objects over 16 KiB cannot be \
             written: 4 disks accept new data, but the write quorum is 10.",
        ),
        (
            Scene { per_file_system: 6, ..Scene::new((4, 2), 6, 6) },
            "AT RISK: 6 directories are on 1 file system and count as 1 disk. Does not tolerate the loss of a disk. \
             If RAID, ZFS or a cloud provider protects the volumes, start each node with `--redundant-volumes`.",
        ),
        (
            Scene::new((1, 0), 1, 1),
            "AT RISK: objects have no parity (with K+M disks, `stonecrop admin class set STANDARD --erasure K+M` adds \
             parity). Does not tolerate the loss of a disk. \
             If RAID, ZFS or a cloud provider protects the volumes, start each node with `--redundant-volumes`.",
        ),
    ];
    for (scene, expected) in cases {
        assert_eq!(scene.sentence(), expected);
    }
}

#[test]
fn what_waits_for_repair_is_no_health() {
    let health_status = HealthStatus::of(&Scene::new((8, 4), 16, 4).evidence());
    assert_eq!(health_status.clone().with_waiting_stripes(0), health_status);
    let waiting = health_status.with_waiting_stripes(7);
    assert_eq!(
        waiting.sentence(),
        "DEGRADED: some objects are waiting for repair. Tolerates the loss of 4 disks or 1 node."
    );
}

#[test]
fn a_node_that_is_needed_is_missed_before_it_stops() {
    let evidence = |down: &[(u64, u64)]| Scene { down: down.to_vec(), ..Scene::new((8, 4), 16, 4) }.evidence();
    assert_eq!(evidence(&[]).without_node(NodeId(2)).shortfall(), None);
    let missed = evidence(&[(4, 1)]).without_node(NodeId(2)).shortfall().unwrap();
    assert!(missed.starts_with("some objects cannot be read"), "{missed}");
    let disks = |count: u128| (0..count).map(DiskId).collect();
    assert_eq!(evidence(&[]).without_disks(disks(4)).shortfall(), None);
    assert!(evidence(&[]).without_disks(disks(6)).shortfall().is_some());
}

#[test]
fn warnings_end_health_but_not_readiness() {
    let health_status = HealthStatus::of(&Scene::new((8, 4), 16, 4).evidence());
    assert_eq!(health_status.clone().with_warnings(Vec::new()), health_status);
    let warned = health_status.with_warnings(vec!["a site fails".to_owned(), "a target fails".to_owned()]);
    assert_eq!(
        warned.sentence(),
        "DEGRADED: a site fails, and 1 more warning. Tolerates the loss of 4 disks or 1 node."
    );
    assert!(warned.is_ready());
}

#[test]
fn a_closed_pool_limits_the_tolerance_of_reads_until_it_is_dropped() {
    let pools = [TestPool::standard((1, 0), 6), TestPool::standard((4, 2), 6)];
    let status = HealthStatus::of(&Scene::new((4, 2), 6, 6).evidence_with(&pools));
    let outlook = "Does not tolerate the loss of a disk. New objects of class STANDARD tolerate the loss of 2 disks.";
    assert_eq!(
        status.sentence(),
        format!("AT RISK: objects that have not been rewritten yet are stored as 1+0. {outlook}")
    );
    assert_eq!(status.tolerance_of_new.unwrap().reads.unwrap().disks, 2);
    assert_eq!(
        status.with_rewriting("3 GiB are left".to_owned()).sentence(),
        format!("AT RISK: 3 GiB are left. {outlook}")
    );

    let status = HealthStatus::of(&Scene { absent: vec![0], ..Scene::new((4, 2), 6, 6) }.evidence_with(&pools));
    assert_eq!(status.state, HealthState::Unavailable);
    assert!(status.tolerance.writes.is_some() && status.is_ready(), "new objects are still served");
}

#[test]
fn a_closed_pool_does_not_limit_writes() {
    let scene = Scene { absent: vec![4, 5], ..Scene::new((1, 2), 6, 6) };
    let status =
        HealthStatus::of(&scene.evidence_with(&[TestPool::standard((4, 2), 6), TestPool::standard((1, 2), 3)]));
    assert_eq!((status.state, status.shortfall), (HealthState::AtRisk, None));
}

#[test]
fn a_stronger_closed_pool_does_not_change_the_status() {
    let scene = Scene::new((1, 1), 6, 6);
    let evidence = scene.evidence_with(&[TestPool::standard((4, 2), 6), TestPool::standard((1, 1), 6)]);
    assert_eq!(HealthStatus::of(&evidence), HealthStatus::of(&scene.evidence()));
}

#[test]
fn only_the_disks_of_its_kind_count_for_the_writes_of_a_class() {
    let on_ssds = TestPool { class: StorageClass::OnezoneIa, profile: (1, 1), disks: 2, disk_kind: Some("ssd") };
    let pools = [TestPool::standard((4, 2), 8), on_ssds];
    let scene = || Scene { ssds: 2, ..Scene::new((4, 2), 8, 8) };
    assert_eq!(
        HealthStatus::of(&scene().evidence_with(&pools)).sentence(),
        "HEALTHY: class ONEZONE_IA is stored as 1+1. Tolerates the loss of 1 disk. Writes stop after the loss of 1 \
         disk. New objects of class STANDARD tolerate the loss of 2 disks."
    );
    let status = HealthStatus::of(&Scene { absent: vec![0], ..scene() }.evidence_with(&pools));
    assert!(status.state == HealthState::Unwritable && status.is_ready());
    assert_eq!(status.shortfall.unwrap(), format!("in class ONEZONE_IA, {}", too_few(1, 2)));
}

/// Returns the evidence of node 1 of four, of which the first three vote.
fn with_metadata_faults(stalled: &[u64], full: &[u64]) -> Evidence {
    let report = |node| {
        let spare_bytes = Some(if full.contains(&node) { 0 } else { 1 << 30 });
        (
            NodeId(node),
            MetadataReport {
                is_stalled: stalled.contains(&node),
                stored_bytes: 1,
                spare_bytes,
                mirror_count: 3,
                is_seek_bound: false,
            },
        )
    };
    let stops_writes = full.iter().any(|node| *node < 4 && !stalled.contains(node));
    let metadata = MetadataEvidence { node: NodeId(1), reports: (1..=4).map(report).collect(), stops_writes };
    Evidence { metadata, ..Scene::new((8, 4), 16, 4).evidence() }
}

#[test]
fn full_and_stalled_nodes_are_named() {
    let cases: [(&[u64], &[u64], bool, &str); 7] = [
        (&[], &[4], true, "DEGRADED: a metadata disk of node 4 is full. "),
        (&[], &[2], true, "WRITES FAIL: a metadata disk of node 2 is full; no objects can be written until data"),
        (&[], &[1, 2, 3, 4], true, "WRITES FAIL: metadata disks of 4 nodes are full; "),
        (&[2], &[2], true, "DEGRADED: node 2 is stalled (a metadata disk is full; `stonecrop admin disk add` gives"),
        (&[1], &[], false, "DEGRADED: node 1 is stalled (its metadata reads time out). "),
        (&[2, 3], &[], true, "DEGRADED: node 2 is stalled (its metadata reads time out), node 3 is stalled"),
        (&[1, 2], &[], false, "UNAVAILABLE: node 1 is stalled"),
    ];
    for (stalled, full, is_ready, start) in cases {
        let status = HealthStatus::of(&with_metadata_faults(stalled, full));
        assert!(status.sentence().starts_with(start) && status.is_ready() == is_ready, "{}", status.sentence());
    }
}

#[test]
fn a_stalled_voter_is_not_relied_on() {
    let tolerated_nodes =
        |stalled| HealthStatus::of(&with_metadata_faults(stalled, &[])).tolerance.reads.unwrap().nodes;
    assert_eq!([&[][..], &[4], &[2]].map(tolerated_nodes), [1, 1, 0]);
    let without = |node| with_metadata_faults(&[2], &[]).without_node(NodeId(node)).shortfall();
    assert!(without(3).is_some_and(|shortfall| shortfall.contains("no quorum")) && without(2).is_none());
}

#[test]
fn a_tolerance_of_zero_is_unknown_while_a_node_is_silent() {
    let mut evidence = Scene::new((1, 0), 3, 1).evidence();
    assert!(HealthStatus::of(&evidence).is_tolerance_known);
    evidence.availability.reports.remove(&NodeId(3));
    let status = HealthStatus::of(&evidence);
    assert!(status.sentence().ends_with("The fault tolerance is unknown."), "{}", status.sentence());
    assert!(!status.is_tolerance_known && status.tolerance.reads == Some(Losses::default()));
}

#[test]
fn a_learner_reports_a_sole_voter_that_has_lost_its_mirrors() {
    let status = |mirror_count| {
        let report = MetadataReport { mirror_count, ..with_metadata_faults(&[], &[]).metadata.reports[&NodeId(1)] };
        let metadata = MetadataEvidence { node: NodeId(2), reports: [(NodeId(1), report)].into(), stops_writes: false };
        HealthStatus::of(&Evidence { metadata, ..Scene::new((2, 2), 4, 2).evidence() })
    };
    assert!(status(1).tolerance.writes.is_some() && status(1).is_ready());
    let lost = status(0);
    assert!(lost.sentence().starts_with("UNAVAILABLE: node 1 cannot write its metadata; "), "{}", lost.sentence());
    assert!(lost.tolerance.writes.is_none() && !lost.is_ready());
}

/// Returns the status of `scene` if its first `node_count` nodes declare their volumes, and have `mirrors` mirrors.
fn declared(scene: &Scene, node_count: u64, mirrors: usize) -> HealthStatus {
    let mut evidence = scene.evidence();
    for node in (1..=node_count).map(NodeId) {
        let mut report = DiskReport { has_redundant_volumes: true, ..scene.report(node) };
        report.mirrors = report.mirrors.into_iter().take(mirrors).collect();
        evidence.availability.reports.insert(node, NodeReport::Disks(Arc::new(report)));
    }
    HealthStatus::of(&evidence)
}

#[test]
fn declared_volumes_are_healthy_and_keep_their_figures() {
    let status = declared(&Scene::new((1, 0), 1, 1), 1, 3);
    assert_eq!((status.state, status.tolerance.reads), (HealthState::Healthy, Some(Losses::default())));
    assert!(status.sentence().contains(DECLARED));
    assert_eq!(declared(&Scene::new((1, 0), 3, 1), 3, 3).state, HealthState::Healthy);
    assert_eq!(declared(&Scene::new((1, 0), 3, 1), 2, 3).state, HealthState::AtRisk);
}

#[test]
fn a_declaration_hides_no_damage() {
    let six = || Scene::new((4, 2), 6, 6);
    for status in [
        declared(&Scene { absent: vec![0, 1], ..six() }, 1, 3),
        declared(&Scene { absent: vec![0], per_file_system: 6, ..six() }, 1, 3),
        declared(&Scene { per_file_system: 6, ..six() }, 1, 3).with_waiting_stripes(1),
        declared(&six(), 1, 1),
    ] {
        assert!(HealthState::AtRisk <= status.state && !status.sentence().contains(DECLARED), "{status:?}");
    }
}
