//! Golden samples of the metadata documents and RPCs that other nodes and releases read.

use std::collections::BTreeMap;
use std::path::PathBuf;

use golden::Samples;
use meta::level::{self, FeatureLevel};
use placement::DiskId;

use crate::admin::DiskCommand;
use crate::disks::state::ObservedState;
use crate::disks::{Entry as DiskEntry, Roster};
use crate::documents::Document;
use crate::health::capacity::DiskCapacity;
use crate::health::disk_reports::DiskReport;
use crate::health::metadata::MetadataReport;
use crate::health::speed::{DiskSpeed, LinkSpeed, MeasureRequest};
use crate::membership::nodes::{Agreed, NodeRecord, Nodes};
use crate::paused_work::PausedWork;
use crate::rpc::Method;
use crate::security::PublicKey;

/// The offset of the flags byte of a roster's first disk.
const FLAGS_AT: usize = 21;

fn add<D: Document + std::fmt::Debug>(samples: &mut Samples, name: &str, document: &D) {
    let bytes = document.encode();
    assert_eq!(D::decode(&bytes).unwrap(), *document, "{name} is read as something else");
    samples.add(level::FIRST, name, bytes);
}

#[test]
fn golden_documents() {
    let mut samples = Samples::new("documents");
    let node = |key: Option<u8>, leaving| NodeRecord {
        address: "10.0.0.1:9002".to_owned(),
        rack: "rack".to_owned(),
        public_key: key.map(|byte| PublicKey([byte; 32])),
        leaving,
        ..NodeRecord::default()
    };
    let members = BTreeMap::from([(1, node(None, false)), (300, node(Some(7), true))]);
    add(&mut samples, "nodes", &Nodes { members, removed: vec![2, 301] });
    add(&mut samples, "halts", &PausedWork { repair: true, rebalance: false });
    add(&mut samples, "agreed", &Agreed(Some(b"bytes".to_vec())));
    let plain = DiskEntry { path: PathBuf::from("/disk"), weight: 300, ..DiskEntry::default() };
    let after = |command| DiskEntry { state: plain.state.after(command), ..plain.clone() };
    let seen = |observed| DiskEntry { state: plain.state.seen(observed), ..plain.clone() };
    let entries = [
        ("disks", plain.clone()),
        ("disks-mount-point", DiskEntry { is_mount_point: true, ..plain.clone() }),
        ("disks-out", seen(ObservedState::Lost)),
        ("disks-draining", after(DiskCommand::Drain)),
        ("disks-offline", after(DiskCommand::Offline)),
        ("disks-absent", seen(ObservedState::Absent)),
        ("disks-full", seen(ObservedState::InService { full: true })),
        ("disks-removed", after(DiskCommand::Remove)),
        ("disks-added", DiskEntry { is_added: true, ..plain.clone() }),
    ];
    for (name, entry) in entries {
        let roster = Roster { disks: BTreeMap::from([(DiskId(1 << 100), entry)]) };
        if name != "disks-removed" {
            add(&mut samples, name, &roster);
            continue;
        }
        // A removed disk is always written with the lost flag too. The sample lacks that flag, so it is only decoded.
        let mut bytes = roster.encode();
        assert_eq!(bytes[FLAGS_AT], 0x42);
        bytes[FLAGS_AT] = 0x40;
        assert_eq!(Roster::decode(&bytes).unwrap(), roster);
        samples.add(level::FIRST, name, bytes);
    }
    let marking = DiskEntry { marks_reuse: true, ..after(DiskCommand::Remove) };
    let roster = Roster { disks: BTreeMap::from([(DiskId(1 << 100), marking)]) };
    samples.add(level::REUSE_MARKS, "disks-removed-marking", roster.encode());
    samples.check();
}

/// Returns the feature level of the first release that supported `method`.
fn release_of(method: Method) -> FeatureLevel {
    match method {
        Method::Addresses | Method::ReadClock => 2,
        Method::Introduce | Method::Measure => 3,
        Method::RootSecret
        | Method::Layouts
        | Method::Activity
        | Method::Demands
        | Method::AddDiskOfKind
        | Method::Metadata
        | Method::ShardAppendXxh3
        | Method::ShardReadXxh3 => 7,
        Method::Position | Method::MetadataDisks | Method::SlowDisks | Method::MasterKey | Method::Space => 8,
        Method::RaftAppendNext | Method::RaftElection | Method::RaftConfirm | Method::ReadPosition => 8,
        Method::ShardPositions
        | Method::Readability
        | Method::JoinWithRole
        | Method::ClusterState
        | Method::Query
        | Method::Relay => 8,
        Method::Erasure | Method::InspectDirectory | Method::OfferCopy => 9,
        _ => level::FIRST,
    }
}

#[test]
fn golden_paths_of_calls() {
    let mut samples = Samples::new("calls");
    for method in Method::ALL {
        samples.add(release_of(method), &format!("{method:?}"), method.path(level::FIRST));
    }
    samples.check();
}

/// Checks the golden samples of the RPCs whose heads (the encoded arguments or results) are plain values.
#[test]
fn golden_plain_calls() {
    let mut samples = Samples::new("calls-plain");
    samples.add_postcard(1, "oldest-reader-answer", &Some(300_u64));
    let capacities = BTreeMap::from([(DiskId(9), DiskCapacity { live: 300, free: 301, file_system: 302 })]);
    samples.add_postcard(1, "disk-rooms-answer", &capacities);
    samples.add_postcard(
        3,
        "measure",
        &[MeasureRequest::Discard, MeasureRequest::Disk(DiskId(9)), MeasureRequest::LinkTo(placement::NodeId(2))],
    );
    samples.add_postcard(3, "measure-disk-answer", &Ok::<_, String>(DiskSpeed { write: 300, read: 301 }));
    let link = LinkSpeed { rate: 300, round_trip: std::time::Duration::new(1, 2) };
    samples.add_postcard(3, "measure-link-answer", &Ok::<_, String>(link));
    samples.add_postcard(9, "erasure", &DiskId(9));
    samples.add_postcard(9, "erasure-answer", &[None, Some(Ok(())), Some(Err("reason".to_owned()))]);
    samples.add_postcard(8, "metadata-disks", &[None, Some(300_u64)]);
    let disks = DiskReport {
        witnesses: [DiskId(8), DiskId(9)].into(),
        mirrors: [DiskId(9)].into(),
        read_only: Some("reason".to_owned()),
        drives: [(DiskId(9), 300)].into(),
        released: [DiskId(8)].into(),
        has_redundant_volumes: true,
        repairs: crate::RepairActivity { is_repairing: true, waiting_stripes: 300 },
    };
    samples.add_postcard(8, "metadata-disks-answer", &disks);
    let report = MetadataReport {
        is_stalled: true,
        stored_bytes: 300,
        spare_bytes: Some(301),
        mirror_count: 3,
        is_seek_bound: true,
    };
    samples.add_postcard(7, "metadata-answer", &report);
    samples.add_postcard(1, "work", &b"question".to_vec());
    samples.check();
}
