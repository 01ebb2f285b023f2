//! Reads the volumes of `scripts/compatibility/keep-minio-volumes`, and compares the result with what MinIO served.

#![expect(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test that unpacks files of the repository")]

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::ops::ControlFlow;

use minio_volume::{Error, FindingKind, KeyError, Result, StaticKey, Survey, Version, Volume};
use serde_json::{Map, Value, json};
use tempfile::TempDir;

/// The volumes without omissions.
const COMPLETE: [&str; 6] = ["single", "four", "pools", "encrypted", "lenient", "older"];
/// The volumes of releases that have no exports.
const EARLY: [&str; 4] = ["fs", "meta10", "meta12", "upgraded"];

struct Golden {
    folder: TempDir,
    served: Value,
}

impl Golden {
    fn unpack(name: &str) -> Self {
        let archive = fs::read(format!("{}/../../../tests/minio-volumes/{name}.tar.gz", env!("CARGO_MANIFEST_DIR")));
        let folder = tempfile::tempdir().unwrap();
        tar::Archive::new(flate2::read::GzDecoder::new(&archive.unwrap()[..])).unpack(&folder).unwrap();
        let served = serde_json::from_slice(&fs::read(folder.path().join("served.json")).unwrap()).unwrap();
        Self { folder, served }
    }

    fn open_with(&self, key: Option<&str>) -> Result<Volume> {
        let drives = (1..).map(|number| self.folder.path().join(format!("drive{number}")));
        let drives = Vec::from_iter(drives.take_while(|drive| drive.exists()));
        Volume::open(&drives, key.map(|key| StaticKey::parse(key).unwrap()))
    }

    fn open(&self) -> Volume {
        self.open_with(self.served["static_key"].as_str()).unwrap().with_root("root", "rootsecret")
    }

    fn check_objects(&self, volume: &Volume) {
        let buckets = entries(&self.served["buckets"]);
        assert!(volume.served_buckets().unwrap().iter().map(|bucket| &bucket.name).eq(buckets.keys()));
        for (bucket, served) in buckets {
            let keys = Vec::from_iter(volume.keys(bucket).map(Result::unwrap).filter(|key| !key.versions.is_empty()));
            assert_eq!(Vec::from_iter(keys.iter().map(|key| &key.name)), Vec::from_iter(entries(served).keys()));
            for key in keys {
                let found = Vec::from_iter(key.versions.iter().map(|version| describe(volume, version)));
                let expected = Vec::from_iter(served[&key.name].as_array().unwrap().iter().cloned().map(comparable));
                assert_eq!(found, expected, "{bucket}/{} of {}", key.name, self.served["release"]);
            }
        }
    }
}

fn entries(object: &Value) -> &Map<String, Value> {
    object.as_object().unwrap()
}

fn survey(volume: &Volume) -> Result<Survey> {
    volume.survey(|_, _| ControlFlow::Continue(()))
}

/// Returns a version in the form of `served.json`.
fn describe(volume: &Volume, version: &Version) -> Value {
    let time = version.modified_nanos / 1_000_000_000;
    if version.is_marker {
        return json!({"id": version.id, "time": time, "is_marker": true});
    }
    let mut body = volume.read(version);
    let mut sha256 = ring::digest::Context::new(&ring::digest::SHA256);
    while let Some(bytes) = body.next().unwrap() {
        sha256.update(&bytes);
    }
    let mut headers = version.headers.clone();
    headers.extend(version.checksum.iter().map(|checksum| (checksum.header().to_owned(), checksum.value())));
    headers.extend(version.is_encrypted.then(|| ("x-amz-server-side-encryption".to_owned(), String::new())));
    comparable(json!({
        "id": version.id, "time": time, "is_marker": false, "size": version.size, "etag": version.etag,
        "sha256": hex::encode(sha256.finish()), "headers": headers, "tags": BTreeMap::from_iter(version.tags.clone()),
    }))
}

/// Removes the kind of encryption, and composite checksums, which the release of 2023 does not always serve.
fn comparable(mut version: Value) -> Value {
    if let Some(headers) = version.get_mut("headers").and_then(Value::as_object_mut) {
        headers.retain(|name, value| !name.starts_with("x-amz-checksum-") || !value.as_str().unwrap().contains('-'));
        headers.retain(|name, _| name != "content-length" && !name.starts_with("x-amz-server-side-encryption-"));
        headers.entry("x-amz-server-side-encryption").and_modify(|kind| *kind = true.into());
    }
    version
}

/// Sorts the arrays of a file of the IAM export, and removes the fields that the import does not read.
fn relevant(value: &Value) -> Value {
    const IGNORED: [&str; 5] = ["accessKey", "claims", "groups", "updatedAt", "version"];
    match value {
        Value::Array(elements) => {
            let mut elements = Vec::from_iter(elements.iter().map(relevant));
            elements.sort_by_cached_key(Value::to_string);
            elements.into()
        }
        Value::Object(fields) => {
            let fields = fields.iter().filter(|(name, _)| !IGNORED.contains(&name.as_str()));
            fields.map(|(name, field)| (name, relevant(field))).collect()
        }
        value => value.clone(),
    }
}

#[test]
fn versions_are_those_that_minio_served() {
    for name in COMPLETE.into_iter().chain(EARLY) {
        let golden = Golden::unpack(name);
        let volume = golden.open();
        golden.check_objects(&volume);
        assert_eq!(survey(&volume).unwrap().findings.omissions().next(), None, "{name}");
    }
}

#[test]
fn the_parity_of_minio_replaces_lost_drives() {
    for name in ["four", "meta12", "meta10"] {
        let golden = Golden::unpack(name);
        for drive in [1, 3].map(|number| golden.folder.path().join(format!("drive{number}"))) {
            fs::remove_dir_all(&drive).and_then(|()| fs::create_dir(&drive)).unwrap();
        }
        golden.check_objects(&golden.open());
    }
}

#[test]
fn bucket_settings_are_those_of_the_export() {
    for name in ["single", "encrypted", "older"] {
        let golden = Golden::unpack(name);
        let mut expected = entries(&golden.served["bucket_export"]).clone();
        // The export has empty documents for these settings.
        expected.retain(|file, _| !file.ends_with("/bucket-targets.json") && !file.ends_with("/notification.xml"));
        expected.retain(|_, text| !text.as_str().unwrap().starts_with(r#"{"quota":0"#));
        let mut found = Map::new();
        for bucket in golden.open().buckets().unwrap() {
            for (file, text) in bucket.documents {
                found.insert(format!("{}/{file}", bucket.name), String::from_utf8(text).unwrap().into());
            }
        }
        assert_eq!(found, expected, "{name}");
    }
}

#[test]
fn identities_are_those_of_the_export() {
    for name in COMPLETE {
        let golden = Golden::unpack(name);
        let identities = golden.open().identities().unwrap();
        assert_eq!(identities.files.len(), 7);
        for (file, bytes) in identities.files {
            let mut found: Value = serde_json::from_slice(&bytes).unwrap();
            // The export of 2023 lacks expirations, names and descriptions.
            if name == "older" && file.ends_with("svcaccts.json") {
                for (key, account) in found.as_object_mut().unwrap() {
                    let expiration = account.as_object_mut().unwrap().remove("expiration").unwrap();
                    assert_eq!(expiration.as_str().unwrap().starts_with("20"), key == "expiring");
                    account["name"] = "".into();
                    account["description"] = "".into();
                }
            }
            assert_eq!(relevant(&found), relevant(&golden.served["iam_export"][&file]), "{file} of {name}");
        }
        let kinds = Vec::from_iter(identities.findings.iter().map(|finding| finding.kind));
        assert_eq!(kinds, Vec::from_iter((name == "older").then_some(FindingKind::Session)));
    }
}

#[test]
fn early_identities_and_settings_are_those_that_minio_applied() {
    for name in EARLY {
        let golden = Golden::unpack(name);
        let volume = golden.open();
        let files = volume.identities().unwrap().files;
        let file = |name| serde_json::from_slice::<Value>(&files[&format!("iam-assets/{name}.json")]).unwrap();
        let [users, accounts] = ["users", "svcaccts"].map(file);
        for (key, secret) in entries(&golden.served["secrets"]) {
            assert_eq!(users.get(key).unwrap_or(&accounts[key])["secretKey"], *secret, "{key} of {name}");
        }
        for (key, account) in entries(&accounts) {
            assert_eq!(account["sessionPolicy"].is_null(), golden.served["readable"][key] == json!(["a-b", "a0"]));
            assert_eq!(account["parent"], "alice");
            assert!(account["status"] == "on" || account["status"] == "enabled", "{}", account["status"]);
            assert!(
                ["0001-", "1970-01-01"].iter().any(|never| account["expiration"].as_str().unwrap().starts_with(never))
            );
        }
        assert_eq!([&users["bob"]["status"], &users["carol"]["status"]], ["enabled", "disabled"]);
        assert_eq!(file("groups")["interns"]["members"], json!(["bob"]));
        assert_eq!(file("group_mappings")["interns"]["policy"], "deny-a0");
        assert_eq!(file("policies")["deny-a0"]["Statement"][0]["Effect"], "Deny");
        let plain = volume.buckets().unwrap().into_iter().find(|bucket| bucket.name == "plain").unwrap();
        let policy: Value = serde_json::from_slice(&plain.documents["policy.json"]).unwrap();
        assert_eq!(policy, golden.served["bucket_policy"]);
    }
}

#[test]
fn identities_under_other_root_credentials_are_refused() {
    let golden = Golden::unpack("meta10");
    for volume in [golden.open_with(None).unwrap(), golden.open().with_root("root", "another")] {
        assert!(matches!(volume.identities().err(), Some(Error::Key(KeyError::Root { .. }))));
    }
}

#[test]
fn a_missing_or_wrong_key_is_refused_for_identities_and_omits_objects() {
    let wrong = format!("test-key:{}=", "A".repeat(43));
    for golden in ["encrypted", "older"].map(Golden::unpack) {
        for key in [None, Some(wrong.as_str())] {
            let volume = golden.open_with(key).unwrap();
            let object = volume.key("secret", "kms").unwrap();
            assert!(object.versions.is_empty() && object.findings[0].kind.is_omission());
            assert!(object.findings[0].detail.contains("MINIO_KMS_SECRET_KEY"));
            for error in [survey(&volume).err(), volume.identities().err()] {
                let error = error.unwrap();
                match key {
                    None => assert!(matches!(error, Error::Key(KeyError::Missing { .. })), "{error}"),
                    Some(_) => assert!(matches!(error, Error::Key(KeyError::Wrong { .. })), "{error}"),
                }
                assert!(["MINIO_KMS_SECRET_KEY", "test-key", "KES"].iter().all(|it| error.to_string().contains(it)));
            }
        }
    }
}

#[test]
fn a_version_with_a_customer_key_is_omitted_and_does_not_expose_the_older_one() {
    let golden = Golden::unpack("omissions");
    let volume = golden.open();
    let findings = survey(&volume).unwrap().findings;
    assert_eq!(Vec::from_iter(findings.omissions().map(|finding| finding.kind)), [FindingKind::CustomerKey]);
    let [older, newer] = &volume.key("vault", "secret").unwrap().versions[..] else { panic!("expected two versions") };
    assert_eq!(describe(&volume, older), comparable(golden.served["buckets"]["vault"]["secret"][0].clone()));
    assert!(newer.is_marker);
}

#[test]
fn the_fingerprints_that_stores_keep_do_not_change() {
    for (name, start) in [
        ("single", "cb880037fa86965e"),
        ("four", "17bf0133b00e11f4"),
        ("pools", "c002a9b83d1e8b74"),
        ("encrypted", "0e960153d504a1fd"),
        ("lenient", "b00f0bf8ae364bc4"),
        ("older", "6fc9e10095079af4"),
        ("omissions", "dcd09fd7001958de"),
        ("large", "016cbccb4e165017"),
        ("meta10", "61fbc2d3e1b7f93f"),
        ("meta12", "79c2a6a5b5cb6a33"),
    ] {
        assert_eq!(&survey(&Golden::unpack(name).open()).unwrap().fingerprint[..16], start, "{name}");
    }
}

#[test]
fn the_inventory_has_all_files_of_minio_except_the_format() {
    let golden = Golden::unpack("fs");
    let inventory = golden.open().inventory(&BTreeSet::new(), |_| ControlFlow::Continue(())).unwrap();
    let drive = golden.folder.path().join("drive1");
    let mut pending = vec![drive.clone()];
    while let Some(path) = pending.pop() {
        match fs::read_dir(&path) {
            Ok(entries) => pending.extend(entries.map(|entry| entry.unwrap().path())),
            Err(_) => assert_ne!(inventory.contains(&drive, &path).unwrap(), path.ends_with(".minio.sys/format.json")),
        }
    }
}

#[test]
fn each_record_is_decrypted_with_the_key_that_sealed_it() {
    for golden in ["encrypted", "meta10"].map(Golden::unpack) {
        let other = format!("fresh:{}=", "A".repeat(43));
        let keys = [&other, golden.served["static_key"].as_str().unwrap()].map(|key| StaticKey::parse(key).unwrap());
        let volume = Volume::open_with_keys(golden.open().drives(), keys.into()).unwrap();
        assert_eq!(survey(&volume.with_root("root", "rootsecret")).unwrap().findings.omissions().next(), None);
    }
}

#[test]
fn a_public_bucket_gets_sse_s3_instead_of_a_default_of_sse_kms() {
    let buckets = Golden::unpack("lenient").open().buckets().unwrap();
    let public = buckets.iter().find(|bucket| bucket.name == "public").unwrap();
    assert!(str::from_utf8(&public.documents["bucket-encryption.xml"]).unwrap().contains("AES256"));
    assert!(public.findings.iter().map(|finding| finding.kind).eq([FindingKind::Kms]));
}
