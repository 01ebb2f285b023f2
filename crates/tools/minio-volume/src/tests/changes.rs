//! The fingerprint and the stamp.

use std::collections::BTreeSet;
use std::fs::File;
use std::time::{Duration, UNIX_EPOCH};

use super::writer::{Deployment, Put, map};
use crate::Stamp;
use crate::fuzzing::binary;

#[test]
fn healing_rebalancing_and_copying_keep_the_fingerprint() {
    let put = &Put::new(0, 2, "new");
    let degraded = Deployment::new(2, "2+2");
    degraded.write(0..3, "key", &[put]);
    degraded.write(3..4, "key", &[&Put::new(0, 1, "old")]);
    degraded.write_at(3..4, "deleted/key", &[put]);
    degraded.empty(0..1);
    let mut healed = Deployment::new(2, "2+2");
    let system = vec![("x-minio-internal-inline-data", &b"true"[..])];
    healed.write(4..8, "key", &[&Put { is_inline: true, system, ..put.clone() }]);
    healed.paths.reverse();
    assert_eq!(degraded.survey().unwrap().fingerprint, healed.survey().unwrap().fingerprint);
}

#[test]
fn each_change_by_a_client_changes_the_fingerprint() {
    let deployment = Deployment::new(1, "1+0");
    let mut seen = BTreeSet::new();
    let mut is_new = || seen.insert(deployment.survey().unwrap().fingerprint);
    let put = &Put::new(1, 1, "body");
    let secret = vec![("x-minio-internal-server-side-encryption-sealed-key", &b"x"[..])];
    for history in [
        &[][..],
        &[put],
        &[put, &Put { id: 2, time: 2, ..Put::default() }],
        &[&Put { time: 2, ..put.clone() }],
        &[&Put { user: vec![("X-Amz-Tagging", b"a=b")], ..put.clone() }],
        &[&Put { user: vec![("x-amz-object-lock-legal-hold", b"ON")], ..put.clone() }],
        &[&Put { system: secret, ..Put::new(3, 3, "omitted") }],
    ] {
        deployment.write(0..1, "key", history);
        assert!(is_new());
    }
    deployment.create(0..1, "second/file", b"");
    deployment.write_settings("second");
    assert!(is_new());
    let settings = map([("Name", binary(b"bucket")), ("PolicyConfigJSON", binary(b"{}"))]);
    deployment.write_system("buckets/bucket/.metadata.bin", &[vec![1, 0, 1, 0], settings].concat());
    assert!(is_new());
    let user = br#"{"credentials":{"accessKey":"ann","secretKey":"password","status":"on"}}"#;
    deployment.write_system("config/iam/users/ann/identity.json", user);
    assert!(is_new());
}

#[test]
fn the_stamp_follows_the_times_of_the_temporary_directories_in_any_order() {
    let mut deployment = Deployment::new(1, "2+2");
    deployment.create(0..3, ".minio.sys/tmp/.trash/file", b"");
    let mut seen = BTreeSet::new();
    for (path, microseconds) in [(".minio.sys/tmp", 1), (".minio.sys/tmp", 2), (".minio.sys/tmp/.trash", 3)] {
        let directory = File::open(deployment.paths[1].join(path)).unwrap();
        directory.set_modified(UNIX_EPOCH + Duration::from_micros(microseconds)).unwrap();
        assert!(seen.insert(Stamp::read(&deployment.paths).unwrap().to_string()));
    }
    let before = Stamp::read(&deployment.paths).unwrap();
    deployment.create(0..4, ".stonecrop/file", b"");
    deployment.paths.reverse();
    assert_eq!(Stamp::read(&deployment.paths).unwrap(), before);
}

#[test]
fn a_directory_without_settings_and_versions_is_no_change() {
    let deployment = Deployment::new(1, "1+0");
    deployment.write(0..1, "key", &[&Put::new(0, 1, "body")]);
    let before = deployment.survey().unwrap().fingerprint;
    deployment.create(0..1, "certs/CAs/public.crt", b"");
    assert_eq!(deployment.survey().unwrap().fingerprint, before);
    let volume = deployment.open();
    assert!(volume.buckets().unwrap().iter().map(|bucket| &bucket.name).eq(["bucket"]));
    assert!(volume.served_buckets().unwrap().iter().map(|bucket| &bucket.name).eq(["bucket", "certs"]));
}
