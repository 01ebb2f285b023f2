//! Each file belongs to a version or to a finding.

use std::fs;
use std::os::unix::fs::symlink;

use super::writer::{Deployment, Put};
use crate::FindingKind::Lost;
use crate::object_files;

#[test]
fn each_file_outside_a_version_has_one_finding() {
    let deployment = Deployment::new(1, "2+2");
    let put = &Put::new(0, 1, "body");
    let data = put.directory();
    deployment.write(0..4, "key", &[put]);
    assert_eq!(deployment.findings(), []);

    deployment.write(0..4, &format!("key/{data}"), &[put]);
    deployment.write_at(0..1, "deleted/key", &[put]);
    deployment.write_at(0..4, "By_Hand/key", &[put]);
    for path in [".stonecrop/a", ".minio.sys/multipart/a/b/c", "notes", "bucket/xl.meta", "bucket/key/DATA/mine"] {
        deployment.create(0..4, &path.replace("DATA", &data), b"");
    }
    deployment.create(0..4, "minio/mine", b"");
    deployment.create(3..4, &format!("bucket/key/{data}/part.2"), b"");
    deployment.paths.iter().for_each(|drive| symlink("key", drive.join("bucket/link")).unwrap());
    let rows = deployment.findings().into_iter().map(|row| format!("{} {}", row.kind, row.subject));
    let expected = [
        "difference By_Hand",
        "difference bucket/link",
        "leftover bucket/key/DATA/part.2",
        "leftover deleted",
        "foreign file bucket/key/DATA/mine",
        "foreign file bucket/xl.meta",
        "foreign file minio",
        "foreign file notes",
        "unlisted key bucket/key/DATA",
        "incomplete upload .minio.sys/multipart/a/b",
    ];
    assert_eq!(Vec::from_iter(rows.map(|row| row.replace(&data, "DATA"))), expected);
    let survey = deployment.survey().unwrap();
    assert_eq!([survey.bucket_count, survey.version_count, survey.size, survey.small_size], [1, 2, 8, 8]);
}

#[test]
fn only_regular_files_that_a_valid_record_names_are_minios() {
    let deployment = Deployment::new(1, "1+0");
    let [put, linked] = &[Put::new(1, 1, "body"), Put { is_inline: true, ..Put::new(2, 2, "body") }];
    let data = put.directory();
    let directory = deployment.paths[0].join("bucket/key");
    deployment.write(0..1, "key", &[put, linked]);
    deployment.create(0..1, &format!("bucket/key/{data}/part.2"), b"mine");
    symlink(&data, directory.join(linked.directory())).unwrap();
    assert_eq!(object_files(&directory).unwrap(), [directory.join(data).join("part.1"), directory.join("xl.meta")]);
    deployment.create(0..1, "bucket/key/xl.meta", b"a file of the user");
    assert!(object_files(&directory).unwrap().is_empty());
}

#[test]
fn a_record_of_another_erasure_code_is_an_omission() {
    let [deployment, other] = ["1+0", "2+2"].map(|geometry| Deployment::new(1, geometry));
    other.write(0..4, "key", &[&Put::new(0, 1, "body")]);
    fs::rename(other.paths[0].join("bucket/key"), deployment.paths[0].join("bucket/key")).unwrap();
    deployment.check(&[], &[Lost]);
}

#[test]
fn the_drives_of_another_deployment_are_not_entered() {
    let deployment = Deployment::new(1, "1+0");
    let put = &Put::new(0, 1, "body");
    deployment.write_settings("bucket");
    for drive in ["other", "backup/drive1", "bucket"] {
        deployment.create(0..1, &format!("{drive}/.minio.sys/format.json"), b"{}");
        deployment.write_at(0..1, &format!("{drive}/.minio.sys/pool.bin"), &[put]);
        deployment.write_at(0..1, &format!("{drive}/photos/key"), &[put]);
    }
    deployment.write(0..1, "uploaded/.minio.sys/format.json", &[put]);
    let rows = deployment.findings().into_iter().map(|row| format!("{} {}", row.kind, row.subject));
    let expected = ["foreign file backup/drive1", "foreign file bucket/.minio.sys", "foreign file other"];
    assert_eq!(Vec::from_iter(rows), expected);
    assert_eq!(deployment.survey().unwrap().version_count, 2);
    assert!(deployment.open().buckets().unwrap().iter().map(|bucket| &bucket.name).eq(["bucket"]));
}
