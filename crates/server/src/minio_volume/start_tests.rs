//! The steps of a start that need no store, on drives that MinIO wrote.

#![expect(clippy::disallowed_methods, reason = "the reader of volumes needs real directories")]

use std::fs;
use std::path::Path;

use clap::{Args, FromArgMatches};
use env::Env;
use minio_volume::{CONVERTED, Stamp};

use super::Adoption;
use super::stop_tests::unpack;
use crate::arguments::ServerArguments;
use crate::config::Config;

/// Returns the adoption of a server with `flags` on the first `drive_count` drives in `root`.
fn adoption(root: &Path, drive_count: usize, flags: &[&str]) -> Adoption {
    let env = Env::real();
    let drives = (1..=drive_count).map(|number| format!("{}/drive{number}", root.display()));
    let words = ["server"].iter().chain(flags).map(ToString::to_string).chain(drives);
    let matches = ServerArguments::augment_args(clap::Command::new("server")).try_get_matches_from(words).unwrap();
    let config = Config::load(&ServerArguments::from_arg_matches(&matches).unwrap(), env.files.as_ref()).unwrap();
    Adoption::new(&env, &config)
}

#[test]
fn a_conversion_needs_all_drives_named() {
    let root = unpack("four");
    for (count, is_admitted) in [(3, false), (4, true)] {
        let adoption = adoption(root.path(), count, &[]);
        assert_eq!(adoption.check_drives(&adoption.open_volume().unwrap()).is_ok(), is_admitted);
    }
}

#[tokio::test]
async fn an_unfinished_copy_never_becomes_a_cluster() {
    let root = unpack("single");
    fs::create_dir(root.path().join("drive1/.stonecrop")).unwrap();
    fs::write(root.path().join("drive1/.stonecrop/lock"), "").unwrap();
    let adoption = adoption(root.path(), 1, &["--init", "--node-address", "127.0.0.1:9"]);
    assert!(adoption.prepare().await.is_err_and(|error| error.to_string().contains("single node first")));
    fs::write(root.path().join("drive1").join(CONVERTED), "").unwrap();
    assert!(adoption.prepare().await.is_ok());
    assert!(adoption.choices().iter().all(|(command, _)| command.contains("keep stonecrop")));
}

#[tokio::test]
async fn the_key_of_minio_need_not_be_the_default() {
    let root = unpack("encrypted");
    let served: serde_json::Value =
        serde_json::from_slice(&fs::read(root.path().join("served.json")).unwrap()).unwrap();
    let (name, key) = served["static_key"].as_str().unwrap().split_once(':').unwrap();
    let path = root.path().join("keys.toml");
    fs::write(&path, format!("[keys]\nfresh = \"{}A=\"\n{name} = \"{key}\"\n", "C".repeat(42))).unwrap();
    let adoption = adoption(root.path(), 1, &["--key-file", path.to_str().unwrap(), "--sse-s3-key", "fresh"]);
    assert_eq!(adoption.survey(Stamp::default()).await.unwrap().survey.findings.omission_count(), 0);
}

#[tokio::test]
async fn a_volume_without_a_stamp_is_compared() {
    let root = unpack("single");
    let adoption = adoption(root.path(), 1, &[]);
    let fingerprint = adoption.survey(Stamp::default()).await.unwrap().survey.fingerprint;
    adoption.compare_unstamped(&fingerprint).await.unwrap();
    fs::remove_dir_all(root.path().join("drive1/history/restored")).unwrap();
    assert!(adoption.compare_unstamped(&fingerprint).await.is_err());
    fs::remove_file(root.path().join("drive1/.minio.sys/format.json")).unwrap();
    adoption.compare_unstamped(&fingerprint).await.unwrap();
}

#[tokio::test]
async fn each_disk_has_the_report() {
    let root = unpack("four");
    let disks = [1, 2, 3, 4].map(|number| root.path().join(format!("drive{number}/.stonecrop")));
    disks.iter().for_each(|disk| fs::create_dir(disk).unwrap());
    let adoption = adoption(root.path(), 4, &[]);
    let surveyed = adoption.survey(Stamp::default()).await.unwrap();
    let report = adoption.start_report(&surveyed).await.unwrap();
    adoption.finish_report(report, &surveyed.survey.findings).await.unwrap();
    assert!(disks.iter().all(|disk| fs::read_to_string(disk.join("minio-report.txt")).unwrap().contains("Findings:")));
}

#[tokio::test]
async fn the_last_drive_of_minio_is_listed_and_has_a_remedy() {
    let root = unpack("four");
    (1..4).for_each(|number| fs::remove_dir_all(root.path().join(format!("drive{number}/.minio.sys"))).unwrap());
    let adoption = adoption(root.path(), 4, &[]);
    assert_eq!(adoption.unfenced_drives(), [root.path().join("drive4").display().to_string()]);
    let surveyed = adoption.survey(Stamp::default()).await.map_err(super::free::explain_loss);
    assert!(surveyed.is_err_and(|error| error.to_string().contains("by hand")));
}
