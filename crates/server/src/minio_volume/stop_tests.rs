//! Stops `free` and `keep` at each change of a directory, on drives that MinIO wrote.

#![expect(clippy::disallowed_methods, reason = "the reader of volumes needs real directories")]

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::{fs, io};

use env::{DirectoryId, Env, File, FileLock, Files, OpenMode, Space};
use minio_volume::{Stamp, Volume};
use parking_lot::Mutex;
use tempfile::TempDir;
use tokio_util::sync::CancellationToken;

use super::sweep::Sweep;
use super::{fence, inventory, keep};

/// The real file system, whose changes all fail after a number of them. A full one fails only once.
struct Stopping(Arc<dyn Files>, AtomicI64, io::ErrorKind);

fn stop_after(count: i64) -> Stopping {
    Stopping(Env::real().files, AtomicI64::new(count), io::ErrorKind::Other)
}

fn whole() -> Stopping {
    stop_after(i64::MAX)
}

macro_rules! forward {
    ($cost:literal: $($name:ident($($argument:ident: $kind:ty),*) -> $output:ty;)*) => {$(
        fn $name(&self, $($argument: $kind),*) -> io::Result<$output> {
            if self.1.fetch_sub($cost, Ordering::Relaxed) < $cost {
                if self.2 == io::ErrorKind::StorageFull {
                    self.1.store(i64::MAX, Ordering::Relaxed);
                }
                return Err(self.2.into());
            }
            self.0.$name($($argument),*)
        }
    )*};
}

impl Files for Stopping {
    forward! { 1:
        open(path: &Path, mode: OpenMode) -> Arc<dyn File>;
        create_directories(path: &Path) -> ();
        rename(source: &Path, target: &Path) -> ();
        remove(path: &Path) -> ();
        remove_directory(path: &Path) -> ();
    }

    forward! { 0:
        sync_directory(path: &Path) -> ();
        list(path: &Path) -> Vec<String>;
        exists(path: &Path) -> bool;
        space(path: &Path) -> Space;
        directory_id(path: &Path) -> DirectoryId;
        canonical(path: &Path) -> PathBuf;
        try_lock(path: &Path) -> Option<Box<dyn FileLock>>;
    }

    fn is_rotational(&self, _: &Path) -> Option<bool> {
        None
    }
}

/// The files below a directory. A symbolic link has no content.
type Tree = BTreeMap<PathBuf, Vec<u8>>;

fn tree(root: &Path) -> Tree {
    let (mut found, mut pending) = (Tree::new(), vec![root.to_owned()]);
    while let Some(path) = pending.pop() {
        if path.is_dir() && !path.is_symlink() {
            pending.extend(fs::read_dir(path).unwrap().map(|entry| entry.unwrap().path()));
        } else {
            found.insert(path.strip_prefix(root).unwrap().to_owned(), fs::read(&path).unwrap_or_default());
        }
    }
    found
}

pub(super) fn unpack(name: &str) -> TempDir {
    let root = tempfile::tempdir().unwrap();
    let archive = format!("{}/../../tests/minio-volumes/{name}.tar.gz", env!("CARGO_MANIFEST_DIR"));
    assert!(std::process::Command::new("tar").args(["xzf", &archive]).current_dir(&root).status().unwrap().success());
    root
}

/// Returns the files of a golden volume that belong to its format or to one object. Adds a store to each drive.
fn golden(name: &str) -> Tree {
    let root = unpack(name);
    let mut files = tree(root.path());
    let wanted = [".sys/format.json", "/pool.bin/", "/history/restored/"];
    files.retain(|path, _| wanted.iter().any(|part| path.to_str().unwrap().contains(part)));
    for drive in Vec::from_iter(files.keys().map(|path| PathBuf::from(path.iter().next().unwrap()))) {
        files.insert(drive.join(".stonecrop/lock"), b"store".to_vec());
    }
    files
}

fn plant(files: &Tree) -> (TempDir, Vec<PathBuf>) {
    let root = tempfile::tempdir().unwrap();
    for (path, bytes) in files {
        fs::create_dir_all(root.path().join(path).parent().unwrap()).unwrap();
        fs::write(root.path().join(path), bytes).unwrap();
    }
    let drives = whole().list(root.path()).unwrap().iter().map(|name| root.path().join(name)).collect();
    (root, drives)
}

fn raise(files: &dyn Files, drives: &[PathBuf], store: &str) -> anyhow::Result<()> {
    fence::raise(files, drives, store, &["history".to_owned(), "linked".to_owned()])
}

fn sweep(files: &dyn Files, drives: &[PathBuf]) -> anyhow::Result<()> {
    Sweep { files, store: "own", status: &Mutex::default(), stop: &CancellationToken::new() }.run(drives)
}

/// Runs `history` with ever later stops, until it returns that it was not stopped.
fn at_each_stop(history: impl Fn(&dyn Files) -> bool) {
    let count = (0..200).find(|count| history(&stop_after(*count))).expect("the operation never succeeds");
    assert!(8 <= count, "only {count} stops");
}

#[test]
fn provisional_fences_leave_a_whole_volume() {
    let before = golden("four");
    at_each_stop(|files| {
        let (root, drives) = plant(&before);
        let format = drives[0].join(".minio.sys/format.json");
        fs::set_permissions(&format, fs::Permissions::from_mode(0o664)).unwrap();
        let is_done = raise(files, &drives, "own").and_then(|()| fence::lift(files, &drives)).is_ok();
        assert_eq!(Volume::open(&drives, None).unwrap().drives().len(), 4);
        raise(&whole(), &drives, "own").unwrap();
        fence::lift(&whole(), &drives).unwrap();
        assert!(tree(root.path()) == before);
        assert_eq!(fs::metadata(&format).unwrap().permissions().mode() & 0o777, 0o664);
        is_done
    });
}

#[test]
fn a_sweep_resumes_and_keeps_all_foreign_files() {
    let mut before = golden("single");
    let part = before.keys().find(|path| path.ends_with("part.1")).unwrap().clone();
    let record = before[Path::new("drive1/history/restored/xl.meta")].clone();
    let mut foreign = Tree::from([(part.with_file_name("part.2"), b"mine".to_vec())]);
    for path in [".stonecrop/lock", ".minio.sys/certs/private.key", "history/own/xl.meta", "history/own/part.1"] {
        foreign.insert(Path::new("drive1").join(path), b"mine".to_vec());
    }
    foreign.extend(["drive1/backup/key/xl.meta", "drive1/history/xl.meta"].map(|path| (path.into(), record.clone())));
    before.extend(foreign.clone());
    before.insert("drive1/.minio.sys/multipart/key/upload/part.1".into(), Vec::new());
    let links = ["drive1/linked", "drive1/history/link", "drive1/.minio.sys/tmp"];
    foreign.extend(links.map(|link| (link.into(), Vec::new())));
    at_each_stop(|files| {
        let (root, drives) = plant(&before);
        links.iter().for_each(|link| symlink(drives[0].join("backup"), root.path().join(link)).unwrap());
        raise(&whole(), &drives, "own").unwrap();
        let is_done = sweep(files, &drives).is_ok();
        let is_whole = before.keys().all(|path| root.path().join(path).exists());
        assert!(is_whole || keep::minio(&whole(), &drives).is_err(), "a partly deleted volume was chosen");
        sweep(&whole(), &drives).unwrap();
        let mut after = tree(root.path());
        after.remove(Path::new("drive1/.minio.sys/format.json")).unwrap();
        assert!(after == foreign, "{:?}", after.keys());
        is_done
    });
}

#[test]
fn a_sweep_of_plain_files_deletes_only_those_that_were_converted() {
    let before = plain(&[
        (".minio.sys/format.json", PLAIN_FORMAT),
        (".minio.sys/buckets/history/a/fs.json", ""),
        ("history/a", "a"),
        ("history/b/c", "c"),
        ("history/edited", "old"),
    ]);
    let mut later = plain(&[("history/edited", "new"), ("history/added", "a")]);
    let record = golden("single").remove(Path::new("drive1/history/restored/xl.meta")).unwrap();
    later.insert("drive1/history/b/xl.meta".into(), record);
    at_each_stop(|files| {
        let (root, drives) = plant(&before);
        let volume = Volume::open(&drives, None).unwrap();
        let converted = volume.inventory(&BTreeSet::new(), |_| ControlFlow::Continue(())).unwrap();
        let mut kept = later.clone();
        kept.insert(Path::new("drive1/.stonecrop").join(inventory::FILE_NAME), converted.encode().to_vec());
        fs::create_dir(drives[0].join(".stonecrop")).unwrap();
        kept.iter().for_each(|(path, bytes)| fs::write(root.path().join(path), bytes).unwrap());
        raise(&whole(), &drives, "own").unwrap();
        let is_done = sweep(files, &drives).is_ok();
        sweep(&whole(), &drives).unwrap();
        let mut after = tree(root.path());
        after.remove(Path::new("drive1/.minio.sys/format.json")).unwrap();
        assert!(after == kept, "{:?}", after.keys());
        is_done
    });
}

/// The real file system, on which a program writes to `history/late` just before it is moved or deleted.
struct Racing(Arc<dyn Files>, AtomicI64, io::ErrorKind);

impl Racing {
    fn write(path: &Path) {
        if path.ends_with("drive1/history/late") {
            fs::write(path, "new").unwrap();
        }
    }
}

impl Files for Racing {
    forward! { 0:
        open(path: &Path, mode: OpenMode) -> Arc<dyn File>;
        create_directories(path: &Path) -> ();
        remove_directory(path: &Path) -> ();
        sync_directory(path: &Path) -> ();
        list(path: &Path) -> Vec<String>;
        exists(path: &Path) -> bool;
        space(path: &Path) -> Space;
        directory_id(path: &Path) -> DirectoryId;
        canonical(path: &Path) -> PathBuf;
        try_lock(path: &Path) -> Option<Box<dyn FileLock>>;
    }

    fn rename(&self, source: &Path, target: &Path) -> io::Result<()> {
        Self::write(source);
        self.0.rename(source, target)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        Self::write(path);
        self.0.remove(path)
    }

    fn is_rotational(&self, _: &Path) -> Option<bool> {
        None
    }
}

#[test]
fn a_sweep_keeps_a_plain_file_that_is_open_or_changes_after_its_check() {
    let names = ["history/idle", "history/late", "history/open"];
    let mut files = plain(&names.map(|name| (name, "old")));
    files.extend(plain(&[(".minio.sys/format.json", PLAIN_FORMAT), (".stonecrop/lock", "")]));
    let (_root, drives) = plant(&files);
    let converted = Volume::open(&drives, None).unwrap().inventory(&BTreeSet::new(), |_| ControlFlow::Continue(()));
    fs::write(drives[0].join(".stonecrop").join(inventory::FILE_NAME), converted.unwrap().encode()).unwrap();
    raise(&whole(), &drives, "own").unwrap();
    let _writer = fs::File::options().append(true).open(drives[0].join("history/open")).unwrap();
    sweep(&Racing(Env::real().files, AtomicI64::new(0), io::ErrorKind::Other), &drives).unwrap();
    assert_eq!(tree(&drives[0].join(".stonecrop-changed")), [("history/late".into(), b"new".to_vec())].into());
    assert_eq!(drives[0].join("history/open").exists(), cfg!(target_os = "linux"));
    assert!(!drives[0].join("history/idle").exists());
}

#[test]
fn a_sweep_spares_other_drives_and_waits_for_its_own() {
    let files = golden("four");
    let (root, drives) = plant(&files);
    let (other_root, others) = plant(&files);
    raise(&whole(), &drives, "own").unwrap();
    raise(&whole(), &others[..1], "other").unwrap();
    let before = tree(other_root.path());
    let error = sweep(&whole(), &[&others[..2], &drives[2..]].concat()).unwrap_err();
    assert!(error.to_string().starts_with("only 2 of"), "{error:#}");
    assert!(tree(other_root.path()) == before);
    sweep(&whole(), &drives).unwrap();
    assert_eq!(tree(root.path()).len(), 8, "a fence and a store on each drive");
}

#[test]
fn no_server_starts_on_a_store_that_is_partly_set_aside() {
    let mut before = golden("four");
    before.insert("drive3/.stonecrop-aside-1/lock".into(), b"older".to_vec());
    let moved = |path: &Path| PathBuf::from(path.to_str().unwrap().replace(".stonecrop/", ".stonecrop-aside-2/"));
    let expected = Tree::from_iter(before.iter().map(|(path, bytes)| (moved(path), bytes.clone())));
    at_each_stop(|files| {
        let (root, drives) = plant(&before);
        let is_done = keep::minio(files, &drives).is_ok();
        let remaining = drives.iter().filter(|drive| drive.join(".stonecrop").exists()).count();
        if !matches!(remaining, 0 | 4) {
            assert!(drives.chunks(1).all(|drive| keep::refuse_unfinished(&whole(), drive).is_err()));
            assert!(keep::stonecrop(&whole(), &drives).is_err());
        }
        keep::minio(&whole(), &drives).unwrap();
        assert!(tree(root.path()) == expected, "{:?}", tree(root.path()).keys());
        is_done
    });
}

#[test]
fn keeping_the_store_adds_only_the_consent() {
    let before = golden("four");
    at_each_stop(|files| {
        let (root, drives) = plant(&before);
        let is_done = keep::stonecrop(files, &drives).is_ok();
        keep::stonecrop(&whole(), &drives).unwrap();
        let (consents, rest): (Tree, Tree) =
            tree(root.path()).into_iter().partition(|(path, _)| path.ends_with("keep-stonecrop"));
        assert!(consents.len() == 4 && rest == before);
        is_done
    });
}

const PLAIN_FORMAT: &str = r#"{"format":"fs","fs":{"version":"2"}}"#;

fn plain(pairs: &[(&str, &str)]) -> Tree {
    Tree::from_iter(pairs.iter().map(|(path, text)| (Path::new("drive1").join(path), text.as_bytes().to_vec())))
}

#[test]
fn a_plain_file_that_the_store_lacks_or_that_changed_unseen_is_not_recorded() {
    let (_root, drives) =
        plant(&plain(&[(".minio.sys/format.json", PLAIN_FORMAT), ("one/a", "a"), ("xn--two/b", "b")]));
    let volume = Volume::open(&drives, None).unwrap();
    let read = |omitted: &BTreeSet<String>| volume.inventory(omitted, |_| ControlFlow::Continue(())).unwrap();
    let before = read(&BTreeSet::new());
    let absent = inventory::absent_keys(&volume, 2, |bucket, _| Ok(bucket == "one")).unwrap();
    assert!(!read(&absent).contains(&drives[0], &drives[0].join("xn--two/b")).unwrap());
    assert!(inventory::absent_keys(&volume, 3, |_, _| Ok(true)).is_err());
    inventory::check_unchanged(&before, &read(&absent)).unwrap();

    let path = drives[0].join("one/a");
    let time = fs::metadata(&path).unwrap().modified().unwrap();
    fs::write(&path, "c").unwrap();
    fs::File::open(&path).unwrap().set_modified(time).unwrap();
    assert!(inventory::check_unchanged(&before, &read(&absent)).is_err());
}

#[test]
fn a_running_minio_prevents_the_fence_of_plain_files() {
    let before = plain(&[(".minio.sys/format.json", PLAIN_FORMAT)]);
    let (root, drives) = plant(&before);
    let format = fs::File::open(drives[0].join(".minio.sys/format.json")).unwrap();
    format.lock_shared().unwrap();
    assert!(raise(&whole(), &drives, "own").unwrap_err().to_string().starts_with("MinIO is running"));
    assert!(tree(root.path()) == before);
}

#[test]
fn a_fence_on_a_full_drive_leaves_no_file_and_names_a_remedy() {
    let before = golden("single");
    let (root, drives) = plant(&before);
    let full = Stopping(Env::real().files, AtomicI64::new(1), io::ErrorKind::StorageFull);
    assert!(raise(&full, &drives, "own").unwrap_err().to_string().contains("free 1 MiB"));
    assert!(tree(root.path()) == before);
}

#[test]
fn a_sweep_enters_no_other_volume_or_disk_and_no_directory_of_the_operator() {
    let mut before = golden("single");
    let nested = Tree::from_iter(golden("four").into_iter().flat_map(|(path, bytes)| {
        ["drive1/backup", "drive1/history/copy"].map(|place| (Path::new(place).join(&path), bytes.clone()))
    }));
    before.extend(nested.clone());
    before.insert("drive1/history/disk/superblock-0".into(), Vec::new());
    let (root, drives) = plant(&before);
    let empty = ["certs/CAs", "history/disk/extents"].map(|path| drives[0].join(path));
    empty.iter().for_each(|path| fs::create_dir_all(path).unwrap());
    let buckets = Volume::open(&drives, None).unwrap().buckets().unwrap();
    let buckets = Vec::from_iter(buckets.into_iter().map(|bucket| bucket.name));
    fence::raise(&whole(), &drives, "own", &buckets).unwrap();
    sweep(&whole(), &drives).unwrap();
    assert!(nested.keys().all(|path| root.path().join(path).exists()));
    assert!(empty.iter().all(|path| path.exists()) && !drives[0].join("history/restored").exists());
}

#[test]
fn no_part_of_a_larger_store_is_set_aside() {
    let mut files = golden("single");
    files.insert("new/.stonecrop/superblock-0".into(), Vec::new());
    let (_root, drives) = plant(&files);
    let disks = Vec::from_iter(drives.iter().map(|drive| drive.join(".stonecrop")));
    let list = (1_u8, vec![(300_u128, disks[1].to_str().unwrap().as_bytes().to_vec())]);
    fs::write(disks[0].join("added-disks"), postcard::to_vec(&list).unwrap()).unwrap();
    assert!(keep::minio(&whole(), &drives[..1]).unwrap_err().to_string().contains("also has the disk"));
    fs::write(disks[0].join("node"), "").unwrap();
    assert!(keep::minio(&whole(), &drives).unwrap_err().to_string().contains("node of a cluster"));
    fs::remove_file(disks[0].join("node")).unwrap();
    assert_eq!(keep::minio(&whole(), &drives).unwrap().len(), 2);
}

#[test]
fn a_large_consent_is_read() {
    let root = tempfile::tempdir().unwrap();
    let path = root.path().join("keep-stonecrop");
    let stamp = Stamp((u64::MAX - 60_000..u64::MAX).collect());
    fs::write(&path, serde_json::to_vec(&stamp).unwrap()).unwrap();
    assert!(keep::read_consent(&whole(), &path) == Some(stamp));
}
