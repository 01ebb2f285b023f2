//! Drives that disagree, and versions that cannot be copied.

use std::fs;

use super::writer::{Deployment, Put};
use crate::Error;
use crate::FindingKind::{CustomerKey, Difference, Leftover, Lost, Parts, Tied, Tiered};

/// Returns four drives on which `key` had the history `before`. Some of them have `after` instead.
fn changed(before: &[&Put], drive_count: usize, after: &[&Put]) -> Deployment {
    let deployment = Deployment::new(1, "2+2");
    deployment.write(0..drive_count, "key", after);
    deployment.write(drive_count..4, "key", before);
    deployment
}

#[test]
fn a_stale_drive_is_outvoted() {
    let [old, new] = &[Put::new(0, 1, "old"), Put::new(0, 2, "new")];
    let marker = &Put { id: 3, time: 3, ..Put::default() };
    changed(&[old], 3, &[new]).check(&["new"], &[Leftover]);
    changed(&[old], 2, &[new]).check(&["new"], &[Leftover]);
    changed(&[old], 1, &[new]).check(&["old"], &[Leftover]);
    changed(&[old], 3, &[]).check(&[], &[Leftover]);
    changed(&[old], 2, &[old, marker]).check(&["old", "-"], &[]);
    changed(&[old], 1, &[old, marker, marker]).check(&["old"], &[Leftover]);
}

#[test]
fn a_version_that_may_have_had_a_write_quorum_is_lost_and_covered() {
    let [old, new] = &[Put::new(1, 1, "old"), Put::new(2, 2, "new")];
    let [emptied, healing, damaged] = [(); 3].map(|()| changed(&[old], 1, &[old, new]));
    emptied.empty(1..2);
    emptied.check(&["old"], &[Leftover]);
    emptied.empty(1..3);
    emptied.check(&["old", "-"], &[Lost]);
    healing.create(1..3, ".minio.sys/buckets/.healing.bin", b"");
    healing.check(&["old", "-"], &[Lost]);
    damaged.create(1..3, "bucket/key/xl.meta", b"");
    damaged.check(&["old", "-"], &[Lost, Leftover]);
    damaged.create(0..4, "bucket/key/xl.meta", b"");
    damaged.check(&[], &[Lost, Leftover]);
}

#[test]
fn no_changed_or_truncated_byte_of_one_copy_changes_the_result() {
    let deployment = changed(&[], 4, &[&Put { is_inline: true, ..Put::new(0, 4, "body") }]);
    let volume = deployment.open();
    let intact = fs::read(deployment.paths[0].join("bucket/key/xl.meta")).unwrap();
    for at in 0..intact.len() {
        let mut flipped = intact.clone();
        flipped[at] ^= 1;
        for bytes in [&flipped, &intact[..at]] {
            deployment.create(0..1, "bucket/key/xl.meta", bytes);
            let key = volume.key("bucket", "key").unwrap();
            assert_eq!(volume.read(&key.versions[0]).into_bytes().unwrap(), b"body", "byte {at}");
        }
    }
}

#[test]
fn the_majority_decides_tags_and_a_tie_keeps_the_version() {
    let plain = &Put::new(1, 1, "body");
    let tagged = &Put { user: vec![("X-Amz-Tagging", b"b=x+y%2B&a=")], ..plain.clone() };
    let tags = |count| changed(&[plain], count, &[tagged]).open().key("bucket", "key").unwrap().versions.remove(0).tags;
    assert_eq!(tags(3), [("a".into(), String::new()), ("b".into(), "x y+".into())]);
    assert_eq!(tags(1), []);
    changed(&[plain], 2, &[tagged]).check(&["body"], &[Tied]);
    assert_eq!(tags(2), tags(3));
    let held = &Put { user: vec![("X-Amz-Object-Lock-Legal-Hold", b"ON")], ..plain.clone() };
    let versions = changed(&[held], 2, &[plain]).open().key("bucket", "key").unwrap().versions;
    assert_eq!(versions[0].headers["x-amz-object-lock-legal-hold"], "ON");
    let replicated = &Put { user: vec![("X-Amz-Replication-Status", b"COMPLETED")], ..plain.clone() };
    changed(&[plain], 2, &[replicated]).check(&["body"], &[]);
}

#[test]
fn stale_drives_do_not_outvote_a_lock_that_may_have_had_a_majority() {
    let plain = &Put::new(1, 1, "body");
    let held = &Put { user: vec![("X-Amz-Object-Lock-Legal-Hold", b"ON")], ..plain.clone() };
    let deployment = Deployment::new(1, "3+3");
    deployment.write(0..4, "key", &[held]);
    deployment.write(4..6, "key", &[plain]);
    deployment.create(1..4, "bucket/key/xl.meta", b"");
    let key = deployment.open().key("bucket", "key").unwrap();
    assert_eq!(key.versions[0].headers["x-amz-object-lock-legal-hold"], "ON");
    assert!(key.findings.iter().any(|finding| finding.kind == Tied));
}

#[test]
fn compliance_wins_a_tie_with_governance() {
    let [governance, compliance] = &[&b"GOVERNANCE"[..], b"COMPLIANCE"].map(|mode| Put {
        user: vec![("X-Amz-Object-Lock-Mode", mode), ("X-Amz-Object-Lock-Retain-Until-Date", b"2099-01-01T00:00:00Z")],
        ..Put::new(1, 1, "body")
    });
    let versions = changed(&[compliance], 2, &[governance]).open().key("bucket", "key").unwrap().versions;
    assert_eq!(versions[0].headers["x-amz-object-lock-mode"], "COMPLIANCE");
}

#[test]
fn equal_times_keep_their_order_and_pools_share_an_id() {
    let [first, second] =
        &[(9, "first"), (1, "second")].map(|(id, body)| Put { is_inline: true, ..Put::new(id, 1, body) });
    changed(&[], 4, &[first, second]).check(&["first", "second"], &[]);
    let pools = Deployment::new(2, "2+2");
    pools.write(0..4, "key", &[first, &Put::new(0, 2, "old")]);
    pools.write(4..8, "key", &[first, &Put::new(0, 3, "new")]);
    pools.check(&["first", "new"], &[Leftover, Leftover]);
}

#[test]
fn a_version_that_cannot_be_copied_exactly_has_a_finding() {
    let old = &Put::new(1, 1, "old");
    for (name, bodies, kind) in [
        ("X-Minio-Internal-Server-Side-Encryption-Sealed-Key", &["old", "-"][..], CustomerKey),
        ("x-minio-internal-free-version", &["old"], Leftover),
        ("x-minio-internal-purgestatus", &["old"], Leftover),
    ] {
        let new = &Put { system: vec![(name, b"complete")], ..Put::new(2, 2, "new") };
        changed(&[], 4, &[old, new]).check(bodies, &[kind]);
    }
    changed(&[], 4, &[&Put { user: vec![("X-Amz-Meta-A", b"\xe4")], ..old.clone() }]).check(&["old"], &[Difference]);
}

#[test]
fn missing_and_truncated_part_files_are_repaired_up_to_the_parity() {
    let put = &Put::new(1, 4, &"x".repeat(100));
    let deployment = changed(&[], 4, &[put]);
    let part = format!("bucket/key/{}/part.1", put.directory());
    let remove = |drive: usize| fs::remove_file(deployment.paths[drive].join(&part)).unwrap();
    remove(0);
    deployment.create(1..2, &part, b"short");
    let volume = deployment.open();
    let mut body = volume.read(&volume.key("bucket", "key").unwrap().versions[0]);
    assert_eq!(Vec::from_iter(std::iter::from_fn(|| body.next().unwrap())).concat(), put.parts[0]);
    assert_eq!(body.repaired_count(), 2);
    (1..3).for_each(remove);
    deployment.check(&[], &[Lost]);
}

#[test]
fn a_body_with_a_wrong_etag_or_checksum_and_no_spare_shard_is_never_complete() {
    let put = Put::new(1, 1, &"x".repeat(100));
    for (put, word) in [
        (Put { user: vec![("etag", &[b'0'; 32])], ..put.clone() }, "ETag"),
        (Put { system: vec![("x-minio-internal-crc", b"\x08abcd")], ..put }, "checksum"),
    ] {
        let deployment = changed(&[], 2, &[&put]);
        let volume = deployment.open();
        let mut body = volume.read(&volume.key("bucket", "key").unwrap().versions[0]);
        assert_eq!(body.next().unwrap().unwrap().len(), 64);
        assert!(matches!(body.next(), Err(Error::Unreadable { reason }) if reason.contains(word)));
        assert!(body.next().is_err());
    }
}

#[test]
fn a_foreign_shard_with_a_valid_hash_is_detected_without_an_md5() {
    let [put, other] = &["right", "wrong"].map(|body| Put { time: 4, parts: vec![body.into(); 2], ..Put::default() });
    let deployment = changed(&[put], 1, &[other]);
    let volume = deployment.open();
    let body = volume.read(&volume.key("bucket", "key").unwrap().versions[0]).into_bytes();
    assert!(matches!(body, Err(Error::Unreadable { reason }) if reason.contains("parity")));
}

#[test]
fn the_parity_decides_if_the_etag_is_not_the_md5() {
    let [put, other] =
        &["right", "wrong"].map(|body| Put { user: vec![("etag", &[b'0'; 32])], ..Put::new(1, 4, body) });
    changed(&[], 3, &[put]).check(&["right"], &[]);
    let single = Deployment::new(1, "1+0");
    single.write(0..1, "key", &[put]);
    single.check(&["right"], &[]);
    let mixed = changed(&[put], 1, &[other]);
    let volume = mixed.open();
    assert!(volume.read(&volume.key("bucket", "key").unwrap().versions[0]).into_bytes().is_err());
}

#[test]
fn a_pool_without_an_intact_record_does_not_expose_the_versions_of_another() {
    let pools = Deployment::new(2, "2+2");
    pools.write(0..4, "key", &[&Put::new(1, 1, "old")]);
    pools.create(4..8, "bucket/key/xl.meta", b"");
    pools.check(&["old", "-"], &[Lost, Leftover]);
}

#[test]
fn a_header_that_cannot_be_sent_unchanged_does_not_cost_its_version() {
    let user = vec![("X-Amz-Meta-A", &b"a\tb\nc"[..]), ("X-Minio-Meta-B", b"b")];
    let deployment = changed(&[], 4, &[&Put { user, ..Put::new(1, 1, "body") }]);
    deployment.check(&["body"], &[Difference, Difference]);
    assert_eq!(deployment.open().key("bucket", "key").unwrap().versions[0].headers["x-amz-meta-a"], "a b c");
}

#[test]
fn a_tiered_version_is_copied_while_it_is_restored() {
    let tiered = &Put { system: vec![("x-minio-internal-transition-status", b"complete")], ..Put::new(2, 2, "new") };
    let deployment = changed(&[], 4, &[&Put::new(1, 1, "old"), tiered]);
    deployment.check(&["old", "new"], &[]);
    for drive in &deployment.paths {
        fs::remove_dir_all(drive.join("bucket/key").join(tiered.directory())).unwrap();
    }
    deployment.check(&["old", "-"], &[Tiered]);
}

#[test]
fn a_reserved_tag_does_not_cost_its_version() {
    let put = &Put { user: vec![("X-Amz-Tagging", b"aws%3Ax=1&a=b")], ..Put::new(1, 1, "body") };
    let deployment = changed(&[], 4, &[put]);
    deployment.check(&["body"], &[Difference]);
    assert_eq!(deployment.open().key("bucket", "key").unwrap().versions[0].tags, [("a".into(), "b".into())]);
}

#[test]
fn a_pending_deletion_and_an_upload_of_one_part_have_notes() {
    let purged = &Put { system: vec![("purgestatus", b"arn=PENDING;")], ..Put::new(1, 1, "body") };
    assert!(changed(&[], 4, &[purged]).findings()[0].detail.contains("replicated"));
    let one_part = &Put { user: vec![("etag", b"0123456789abcdef0123456789abcdef-1")], ..Put::new(1, 1, "body") };
    changed(&[], 4, &[one_part]).check(&["body"], &[Parts]);
}
