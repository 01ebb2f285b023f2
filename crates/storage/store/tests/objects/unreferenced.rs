//! The garbage collection scan retires exactly the unreferenced writes, whatever happens to its scratch file.

use std::path::PathBuf;
use std::time::Duration;

use env::{Files, OpenMode, SimFiles};
use meta::Command;
use meta::command::{DropReason, DropSnapshot, TakeSnapshot};
use meta::query::Reference;
use store::bucket::NewBucket;
use store::{Deletion, StoreConfig};

use crate::node::{Node, bytes, disk_path};

const DISK_COUNT: usize = 3;
const OBJECT_COUNT: u64 = 30;
const OBJECT_SIZE: usize = 20_000;
/// Every third object is deleted.
const UNREFERENCED: u64 = OBJECT_COUNT / 3;

/// Returns a node with runs of three references. Its scan sleeps after every step, so that a test can interfere.
async fn with_unreferenced_writes() -> Node {
    let config = StoreConfig {
        scan_run_size_max: 3 * Reference::ENCODED_SIZE,
        scan_step_size: 2,
        scan_rest_min: Duration::from_millis(1),
        ..Node::config()
    };
    let node = Node::open_with(SimFiles::new(1), DISK_COUNT, "2+1", config).await;
    node.store.buckets().create(NewBucket::new("bucket", "owner")).await.unwrap();
    let bucket = node.bucket().await;
    for number in 0..OBJECT_COUNT {
        node.put(&format!("key-{number}"), bytes(number, OBJECT_SIZE)).await.unwrap();
    }
    node.store.snapshots().take(TakeSnapshot::manual(bucket.id, "all".to_owned())).await.unwrap();
    for number in (0..OBJECT_COUNT).step_by(3) {
        node.store.delete_object(&bucket, Deletion::of(&format!("key-{number}"))).await.unwrap();
    }
    let snapshot = meta::query::snapshots(node.cluster.engine().view().as_ref(), bucket.id, "").unwrap()[0].id;
    let command = Command::DropSnapshot(DropSnapshot { snapshot, reason: DropReason::Requested });
    node.cluster.consensus().propose(command).await.unwrap().unwrap();
    node
}

fn scratch_files(files: &SimFiles) -> Vec<PathBuf> {
    let directories = (0..DISK_COUNT).map(|disk| disk_path(disk).join("meta"));
    let listed = |directory: PathBuf| {
        let names = files.list(&directory).unwrap().into_iter().filter(|name| name.starts_with("scratch-"));
        names.map(move |name| directory.join(name))
    };
    directories.flat_map(listed).collect()
}

/// Polls `scan` until its scratch file has two runs, and returns the file's path.
async fn until_spilled<T>(node: &Node, scan: &mut (impl Future<Output = T> + Unpin)) -> PathBuf {
    let size = |path: &PathBuf| node.files.open(path, OpenMode::Read).unwrap().size().unwrap();
    loop {
        assert!(futures_util::poll!(&mut *scan).is_pending(), "the scan has written no scratch file");
        if let Some(path) = scratch_files(&node.files).pop().filter(|path| 2 * (3 * 17 + 16) <= size(path)) {
            return path;
        }
        tokio::task::yield_now().await;
    }
}

/// Checks that all unreferenced writes are retired, that all others are intact, and that no scratch file is left.
async fn check_collected(node: &Node) {
    assert_eq!(scratch_files(&node.files), [] as [PathBuf; 0]);
    assert!(!node.maintenance.reclaimer().is_faulty());
    assert_eq!(node.maintenance.garbage_collector().run().await.unwrap().retired_segments, UNREFERENCED);
    for number in (0..OBJECT_COUNT).filter(|number| number % 3 != 0) {
        assert!(node.get(&format!("key-{number}")).await.unwrap() == bytes(number, OBJECT_SIZE));
    }
    let report = node.maintenance.fsck().await.unwrap();
    assert!(report.is_clean() && report.unnamed_writes == 0, "{report:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_scan_of_many_runs_retires_the_unreferenced_writes() {
    let node = with_unreferenced_writes().await;
    assert_eq!(node.maintenance.fsck().await.unwrap().unnamed_writes, UNREFERENCED);
    let mut scan = Box::pin(node.maintenance.reclaimer().run());
    until_spilled(&node, &mut scan).await;
    assert_eq!(scan.await.unwrap().writes, UNREFERENCED);
    check_collected(&node).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_scan_gives_up_its_scratch_file_when_the_disks_fill_and_still_ends() {
    let node = with_unreferenced_writes().await;
    let mut scan = Box::pin(node.maintenance.reclaimer().run());
    until_spilled(&node, &mut scan).await;
    // The space that is left is within the reserve of a mirror.
    (0..DISK_COUNT)
        .map(disk_path)
        .for_each(|disk| node.files.set_capacity(&disk, node.files.used(&disk) + (256 << 10)));
    while !scratch_files(&node.files).is_empty() {
        assert!(futures_util::poll!(&mut scan).is_pending());
        tokio::task::yield_now().await;
    }
    let unchecked = meta::testing::unreferenced_writes(node.cluster.engine().view().as_ref(), 100).unwrap().1;
    assert_eq!(unchecked.len() as u64, UNREFERENCED, "the file is deleted before the merge");
    assert_eq!(scan.await.unwrap().writes, UNREFERENCED);
    check_collected(&node).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_damaged_run_ends_the_scan_and_the_next_scan_uses_another_disk() {
    let node = with_unreferenced_writes().await;
    let mut scan = Box::pin(node.maintenance.reclaimer().run());
    let damaged = until_spilled(&node, &mut scan).await;
    node.files.open(&damaged, OpenMode::ReadWrite).unwrap().write_all_at(&[b"damage"], 5).unwrap();
    let error = scan.await.unwrap_err().to_string();
    assert!(error.contains("checksum mismatch"), "{error}");
    assert_eq!(node.maintenance.fsck().await.unwrap().unnamed_writes, UNREFERENCED);

    let mut scan = Box::pin(node.maintenance.reclaimer().run());
    assert_ne!(until_spilled(&node, &mut scan).await.parent(), damaged.parent());
    assert_eq!(scan.await.unwrap().writes, UNREFERENCED);
    check_collected(&node).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_truncated_run_retires_nothing_that_is_referenced() {
    let node = with_unreferenced_writes().await;
    let mut scan = Box::pin(node.maintenance.reclaimer().run());
    let truncated = until_spilled(&node, &mut scan).await;
    node.files.open(&truncated, OpenMode::ReadWrite).unwrap().set_size(17).unwrap();
    scan.await.unwrap_err();
    assert!(!node.maintenance.reclaimer().is_faulty(), "the scan has selected a referenced write");
    assert_eq!(node.maintenance.reclaimer().run().await.unwrap().writes, UNREFERENCED);
    check_collected(&node).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cancelled_scan_deletes_its_scratch_file() {
    let node = with_unreferenced_writes().await;
    let mut scan = Box::pin(node.maintenance.reclaimer().run());
    until_spilled(&node, &mut scan).await;
    drop(scan);
    // A step that is running on another thread deletes the file when it ends.
    let deleted = async {
        while !scratch_files(&node.files).is_empty() {
            tokio::task::yield_now().await;
        }
    };
    assert!(tokio::time::timeout(Duration::from_secs(60), deleted).await.is_ok());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_start_deletes_the_scratch_file_of_a_killed_process() {
    let node = with_unreferenced_writes().await;
    let reclaimer = node.maintenance.reclaimer().clone();
    let mut scan = Box::pin(reclaimer.run());
    until_spilled(&node, &mut scan).await;
    let files = node.kill().await;
    drop(scan);
    assert_eq!(scratch_files(&files).len(), 1);
    let node = Node::open(files, DISK_COUNT, "2+1").await;
    assert_eq!(scratch_files(&node.files), [] as [PathBuf; 0]);
    assert_eq!(node.maintenance.reclaimer().run().await.unwrap().writes, UNREFERENCED);
    check_collected(&node).await;
}
