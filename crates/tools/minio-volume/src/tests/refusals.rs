//! Volumes that are refused as a whole.

use std::fs;
use std::ops::ControlFlow;

use super::writer::{Deployment, Put, map};
use crate::fuzzing::{binary, seal};
use crate::{Error, FindingKind};

#[track_caller]
fn check(words: &str, change: impl FnOnce(&mut Deployment)) {
    let mut deployment = Deployment::new(2, "2+2");
    change(&mut deployment);
    let message = deployment.survey().unwrap_err().to_string();
    assert!(message.contains(words), "{message}");
}

#[test]
fn drives_that_are_not_one_whole_deployment_are_refused() {
    check("no valid .minio.sys/format.json", |volume| volume.empty(0..8));
    check("give each drive once", |volume| volume.paths.push(volume.paths[0].join(".")));
    check(r#"["pool0", "pool1"]"#, |volume| volume.paths.truncate(4));
    check(r#"["pool0", "pool1"]"#, |volume| volume.empty(0..4));
    check("read quorum of 2", |volume| volume.paths.truncate(5));
    check("read quorum of 2", |volume| volume.create(0..3, ".minio.sys/buckets/.healing.bin", b""));
    check("symbolic link", |volume| {
        volume.write_system("buckets/linked/.metadata.bin", b"");
        std::os::unix::fs::symlink("bucket", volume.paths[0].join("linked")).unwrap();
    });
    for (words, old, new) in [
        ("different MinIO deployments", "one", "two"),
        ("fs version", r#":"xl""#, r#":"fs""#),
        ("were freed", r#":"xl""#, r#":"stonecrop""#),
        ("xl version 2", r#":"3""#, r#":"2""#),
        ("without a set", r#":"0""#, r#":"9""#),
    ] {
        check(words, |volume| {
            let path = volume.paths[0].join(".minio.sys/format.json");
            fs::write(&path, fs::read_to_string(&path).unwrap().replace(old, new)).unwrap();
        });
    }
}

#[test]
fn other_object_formats_are_refused_by_name() {
    let legacy = seal(&[vec![3, 3, 1], binary(b""), binary(&map([("Type", vec![3])]))].concat());
    for (words, file, bytes) in [
        ("xl.meta 1.1", "xl.meta", &b"XL2 \x01\0\x01\0"[..]),
        ("xl.json", "xl.meta", b"XL2 1   \x81\xa8Versions\x91\x81\xa4Type\x03"),
        ("xl.meta 2.0", "xl.meta", b"XL2 \x02\0\0\0"),
        ("records of version 4", "xl.meta", &seal(&[3, 4, 0])),
        ("xl.json", "xl.meta", &legacy),
        ("xl.json", "xl.json", b"{}"),
    ] {
        check(words, |volume| volume.create(0..2, &format!("bucket/key/{file}"), bytes));
    }
}

#[test]
fn lost_system_objects_are_omissions() {
    let deployment = Deployment::new(1, "2+2");
    deployment.create(0..4, ".minio.sys/pool.bin/xl.meta", b"");
    deployment.create(0..4, ".minio.sys/buckets/bucket/.metadata.bin/xl.meta", b"");
    assert!(deployment.findings().iter().map(|finding| finding.kind).eq([FindingKind::Lost, FindingKind::Setting]));
}

#[test]
fn a_cancelled_survey_has_no_result() {
    let deployment = Deployment::new(1, "1+0");
    assert!(matches!(deployment.open().survey(|_, _| ControlFlow::Break(())), Err(Error::Cancelled)));
}

#[test]
fn a_bucket_with_lost_settings_keeps_its_versions_and_locks() {
    let held = Put { user: vec![("X-Amz-Object-Lock-Legal-Hold", b"ON")], ..Put::new(1, 1, "body") };
    let retained = Put { user: vec![("x-amz-object-lock-mode", b"COMPLIANCE")], ..held.clone() };
    for is_absent in [true, false] {
        for (put, expected) in [
            (&Put::new(1, 1, "body"), &["versioning.xml"][..]),
            (&held, &["object-lock.xml", "versioning.xml"]),
            (&retained, &["object-lock.xml", "versioning.xml"]),
        ] {
            let deployment = Deployment::new(1, "1+0");
            deployment.write(0..1, "a", &[&Put::new(0, 1, "body")]);
            deployment.write(0..1, "b", &[put]);
            if !is_absent {
                deployment.write_system("buckets/bucket/.metadata.bin", b"junk");
            }
            assert!(deployment.open().buckets().unwrap()[0].documents.keys().eq(expected), "{is_absent} {expected:?}");
            assert!(deployment.findings().iter().map(|finding| finding.kind).eq([FindingKind::Setting]));
        }
    }
}

#[test]
fn a_former_pool_in_place_of_a_current_one_is_an_omission() {
    let deployment = Deployment::new(2, "2+2");
    deployment.write_pools(4..8, 1..3);
    assert!(matches!(&deployment.findings()[..], [one] if one.kind.is_omission() && one.detail.contains("pool2")));
}
