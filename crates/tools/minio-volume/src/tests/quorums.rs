//! Compares the vote with a model of MinIO's, and tests the parity that a survey finds.

use super::writer::{Deployment, Put};
use crate::FindingKind::{Leftover, Lost};

fn put(time: usize, body: &str) -> Put {
    Put { rotation: Some(1), ..Put::new(0, time, body) }
}

/// Returns the body that MinIO serves: that of the newest time with a quorum, or else of an ETag with one.
fn served_by_minio(records: &[&Put], quorum: usize) -> Option<Vec<u8>> {
    let votes = |is_same: &dyn Fn(&Put) -> bool| records.iter().filter(|record| is_same(record)).count();
    let by_time = records.iter().filter(|one| quorum <= votes(&|other| other.time == one.time));
    let by_etag = records.iter().find(|one| quorum <= votes(&|other| other.etag() == one.etag()));
    by_time.max_by_key(|record| record.time).or(by_etag).map(|record| record.parts.concat())
}

#[test]
fn every_body_that_minio_serves_is_kept_and_an_acknowledged_one_is_named() {
    let puts = [put(1, "first"), put(2, "first"), put(3, "other"), put(4, "first")];
    for (geometry, quorum) in [("2+2", 2), ("3+1", 3)] {
        for number in 0..6_usize.pow(4) {
            // Each drive has one of the writes, an unreadable record, or none.
            let states = [0, 1, 2, 3].map(|drive| number / 6_usize.pow(drive) % 6);
            let deployment = Deployment::new(1, geometry);
            for (drive, state) in states.into_iter().enumerate() {
                match state {
                    0..4 => deployment.write(drive..drive + 1, "key", &[&puts[state]]),
                    4 => deployment.create(drive..drive + 1, "bucket/key/xl.meta", b""),
                    _ => {}
                }
            }
            let volume = deployment.open();
            let key = volume.key("bucket", "key").unwrap();
            let body = key.versions.first().map(|version| volume.read(version).into_bytes().unwrap());
            let records = Vec::from_iter(states.iter().filter_map(|state| puts.get(*state)));
            assert_eq!(body, served_by_minio(&records, quorum), "{geometry} {states:?}");
            let may_be_acknowledged = 3 <= states.iter().filter(|state| **state < 5).count();
            let is_lost = key.findings.iter().any(|finding| finding.kind == Lost);
            assert!(body.is_some() || is_lost == may_be_acknowledged, "{geometry} {states:?}");
        }
    }
}

#[test]
fn a_delete_marker_with_different_times_still_hides_its_key() {
    let deployment = Deployment::new(1, "2+2");
    for drive in 0..4 {
        let marker = Put { id: 2, time: 2 + drive, ..Put::default() };
        deployment.write(drive..drive + 1, "key", &[&Put::new(1, 1, "old"), &marker]);
    }
    deployment.check(&["old", "-"], &[]);
}

#[test]
fn a_failed_write_does_not_hide_the_version_on_healing_drives() {
    let deployment = Deployment::new(1, "2+2");
    deployment.write(0..3, "key", &[&put(1, "served")]);
    deployment.write(3..4, "key", &[&put(2, "failed")]);
    deployment.create(0..2, ".minio.sys/buckets/.healing.bin", b"");
    deployment.check(&["served"], &[Leftover]);
}

#[test]
fn a_survey_finds_the_parity_of_the_versions_and_of_the_configuration() {
    let deployment = Deployment::new(1, "6+6");
    let parities = || deployment.survey().map(|survey| [survey.parity, survey.default_parity]).unwrap();
    assert_eq!(parities(), [0, 4]);
    let upgraded = Put { system: vec![("x-minio-internal-erasure-upgraded", b"3->6")], ..put(1, "body") };
    deployment.write(0..12, "upgraded", &[&upgraded]);
    assert_eq!(parities(), [3, 4]);
    deployment.write(0..12, "key", &[&put(1, "body")]);
    deployment.write_system("config/config.json", br#"{"storage_class":{"_":[{"key":"standard","value":"EC:5"}]}}"#);
    assert_eq!(parities(), [6, 5]);
}
