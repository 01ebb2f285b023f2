//! Volumes in the format `fs`, with entries that people create by hand.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs;
use std::ops::ControlFlow;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::symlink;
use std::path::PathBuf;
use std::time::UNIX_EPOCH;

use tempfile::TempDir;

use crate::{Error, Inventory, Survey, Volume};

struct Drive(TempDir);

impl Drive {
    fn new(files: &[(&str, &str)]) -> Self {
        let drive = Self(tempfile::tempdir().unwrap());
        drive.write(".minio.sys/format.json", r#"{"format":"fs","id":"one","fs":{"version":"2"}}"#);
        files.iter().for_each(|(name, text)| drive.write(name, text));
        drive
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    /// Writes a file, and resets its time.
    fn write(&self, name: &str, text: &str) {
        fs::create_dir_all(self.path(name).parent().unwrap()).unwrap();
        fs::write(self.path(name), text).unwrap();
        fs::File::open(self.path(name)).unwrap().set_modified(UNIX_EPOCH).unwrap();
    }

    fn open(&self) -> Volume {
        Volume::open(&[self.0.path().to_owned()], None).unwrap()
    }

    fn survey(&self) -> Survey {
        self.open().survey(|_, _| ControlFlow::Continue(())).unwrap()
    }
}

#[test]
fn each_entry_that_is_not_copied_exactly_is_an_omission() {
    let drive = Drive::new(&[
        ("bucket/cut", "a"),
        (".minio.sys/buckets/bucket/cut/fs.json", r#"{"vers"#),
        (".minio.sys/buckets/bucket/policy.json", "{}"),
        ("Upper/key", "a"),
    ]);
    symlink("cut", drive.path("bucket/link")).unwrap();
    fs::write(drive.path("bucket").join(OsStr::from_bytes(b"\xff")), "a").unwrap();
    let survey = drive.survey();
    let subjects = Vec::from_iter(survey.findings.omissions().map(|finding| &finding.subject));
    assert_eq!(subjects, ["bucket", "Upper", "bucket/cut", "bucket/link", "bucket/\u{fffd}"]);
    assert_eq!(survey.version_count, 1);

    symlink("bucket", drive.path("linked")).unwrap();
    assert!(matches!(drive.open().buckets(), Err(Error::LinkedBucket { .. })));
}

#[test]
fn a_change_by_hand_changes_the_fingerprint() {
    let changes: [fn(&Drive); 6] = [
        |_| {},
        |drive| drive.write("bucket/key", "longer"),
        |drive| fs::write(drive.path("bucket/key"), "b").unwrap(),
        |drive| fs::rename(drive.path("bucket/key"), drive.path("bucket/moved")).unwrap(),
        |drive| fs::create_dir(drive.path("bucket/folder")).unwrap(),
        |drive| drive.write(".minio.sys/buckets/bucket/key/fs.json", r#"{"version":"1.0.2","meta":{"etag":"1"}}"#),
    ];
    let fingerprint = |change: fn(&Drive)| {
        let drive = Drive::new(&[("bucket/key", "a")]);
        change(&drive);
        drive.survey().fingerprint
    };
    assert_eq!(BTreeSet::from(changes.map(fingerprint)).len(), changes.len());
    assert_eq!(fingerprint(|_| {}), fingerprint(|drive| drive.write(".minio.sys/buckets/.usage.json", "{}")));
}

#[test]
fn a_file_that_changes_while_it_is_copied_is_never_complete() {
    for text in ["", "b", "longer"] {
        let drive = Drive::new(&[("bucket/key", "a")]);
        let volume = drive.open();
        let key = volume.key("bucket", "key").unwrap();
        fs::write(drive.path("bucket/key"), text).unwrap();
        assert!(matches!(volume.read(&key.versions[0]).next(), Err(Error::Unreadable { .. })), "{text}");
    }
}

#[test]
fn an_inventory_contains_only_converted_and_unchanged_files() {
    let customer = r#"{"version":"1.0.2","meta":{"X-Minio-Internal-Server-Side-Encryption-Sealed-Key":"AA=="}}"#;
    let converted =
        [("bucket/a/b", "a"), (".minio.sys/buckets/bucket/a/b/fs.json", ""), (".minio.sys/config/config.json", "{}")];
    let others = [
        (".minio.sys/config/notes", "a"),
        ("bucket/edited", "a"),
        ("bucket/refused", "a"),
        ("bucket/secret", "a"),
        (".minio.sys/buckets/bucket/secret/fs.json", customer),
        (".minio.sys/certs/private.key", "a"),
        ("no bucket/key", "a"),
    ];
    let drive = Drive::new(&[&converted[..], &others].concat());
    let inventory = drive.open().inventory(&["bucket/refused".to_owned()].into(), |_| ControlFlow::Continue(()));
    let inventory = Inventory::decode(inventory.unwrap().encode());
    drive.write("bucket/edited", "b");
    drive.write("bucket/added", "a");
    let contains = |(name, _): &(&str, &str)| inventory.contains(drive.0.path(), &drive.path(name)).unwrap();
    assert!(converted.iter().all(contains));
    assert_eq!(others.into_iter().chain([("bucket/added", "")]).find(contains), None);
}

#[test]
fn the_stored_hashes_do_not_change() {
    let drive = Drive::new(&[("bucket/key", "a")]);
    let inventory = drive.open().inventory(&BTreeSet::new(), |_| ControlFlow::Continue(())).unwrap();
    assert_eq!(
        [hex::encode(inventory.encode()), drive.survey().fingerprint],
        ["13d0f8d88220e318dbf51372cacfeecb", "2b4700696ae98380c073e11e26fb08306ff0641fee5e86b1636ec79d34e922ae"]
    );
}
