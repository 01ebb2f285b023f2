//! The watchdog: which calls fail, and what a late write can still do.

use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use env::{Files, OpenMode, SimFiles, Watchdog};

const DEADLINE_TICKS: u64 = 5;

fn sick() -> &'static Path {
    Path::new("/sick")
}

fn watched() -> (SimFiles, Watchdog, Arc<dyn Files>) {
    let (lower, watchdog) = (SimFiles::new(1), Watchdog::new(Duration::from_secs(DEADLINE_TICKS)));
    let files = watchdog.files(Arc::new(lower.clone()));
    for directory in [sick(), Path::new("/well")] {
        lower.mount(directory);
        files.watch(directory);
    }
    (lower, watchdog, files)
}

fn wait_until(holds: impl Fn() -> bool) {
    while !holds() {
        std::thread::yield_now();
    }
}

#[test]
fn a_late_write_fails_and_lands_before_any_later_call_or_lock() {
    let (lower, watchdog, files) = watched();
    let (path, lock_path) = (sick().join("file"), sick().join("lock"));
    let lock = files.try_lock(&lock_path).unwrap();
    let file = files.open(&path, OpenMode::CreateNew).unwrap();
    lower.hang(&path);
    let calls = lower.calls();
    std::thread::scope(|scope| {
        let write = scope.spawn(|| file.write_all_at(&[b"old"], 0));
        wait_until(|| calls < lower.calls());
        (0..=DEADLINE_TICKS).for_each(|_| watchdog.tick());
        let error = write.join().unwrap().unwrap_err();
        assert_eq!(error.to_string(), "\"/sick\" has not responded for 5 seconds");
    });
    assert_eq!(file.write_all_at(&[b"new"], 0).unwrap_err().kind(), ErrorKind::TimedOut);
    assert_eq!(files.exists(sick()).unwrap_err().kind(), ErrorKind::TimedOut);
    assert_eq!((lower.calls(), files.missed_deadlines()), (calls + 1, 1));
    assert!(files.exists(Path::new("/well")).unwrap());
    drop(lock);
    assert!(lower.try_lock(&lock_path).unwrap().is_none(), "another process could be overtaken by the write");

    lower.release(&path);
    wait_until(|| !files.watch(sick()).is_missed());
    assert_eq!(file.read_at(0, 3).unwrap(), "old");
    assert!(files.try_lock(&lock_path).unwrap().is_some());
}

#[test]
fn a_disk_whose_calls_overlap_but_return_misses_no_deadline() {
    let (_, watchdog, files) = watched();
    let watch = files.watch(sick());
    let mut call = watch.begin().unwrap();
    for _ in 0..10 {
        (0..DEADLINE_TICKS).for_each(|_| watchdog.tick());
        assert!(watch.is_late() && !watch.is_missed());
        drop(std::mem::replace(&mut call, watch.begin().unwrap()));
        assert!(!watch.is_late());
    }
}

#[test]
fn dedicated_files_fail_for_good_after_a_missed_deadline() {
    let (_, watchdog, files) = watched();
    let (dedicated, watch) = files.dedicate(&sick().join("meta")).unwrap();
    let file = dedicated.open(&sick().join("file"), OpenMode::CreateNew).unwrap();
    let call = watch.begin().unwrap();
    (0..=DEADLINE_TICKS).for_each(|_| watchdog.tick());
    let while_hung = files.watch(sick());
    drop(call);
    assert!(watch.is_missed() && while_hung.is_missed());
    assert!(file.sync_data().is_err() && dedicated.remove(&sick().join("file")).is_err());
    assert!(files.exists(&sick().join("file")).unwrap());
    assert!(files.dedicate(Path::new("/elsewhere")).is_none());
}

#[test]
fn all_paths_of_a_disk_share_its_deadline() {
    let root = tempfile::tempdir().unwrap();
    let (watchdog, link) = (Watchdog::new(Duration::from_secs(DEADLINE_TICKS)), root.path().join("link"));
    let files = watchdog.files(Arc::new(env::RealFiles::default()));
    files.create_directories(&root.path().join("disk")).unwrap();
    std::os::unix::fs::symlink("disk", &link).unwrap();
    let watch = files.watch(&link);
    let canonical = files.canonical(&link).unwrap();
    let _call = watch.begin().unwrap();
    (0..DEADLINE_TICKS).for_each(|_| watchdog.tick());
    assert!(files.exists(&canonical).unwrap(), "a tick counts once for both paths");
    watchdog.tick();
    assert_eq!(files.exists(&canonical).unwrap_err().kind(), ErrorKind::TimedOut);
}
