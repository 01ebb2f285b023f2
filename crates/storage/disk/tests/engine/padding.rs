//! Batches with padding before their large records: their layout, and their recovery after a crash.
//!
//! The disk's workers run on the test's thread, so all operations that start together share one batch.

use std::sync::Arc;

use disk::{Disk, DiskConfig, ScrubCursor};
use env::{Env, Failure, Files, OpenMode, SimFiles, SimSpawn};

use crate::support::slow::Immediate;
use crate::support::{extents, formatted, identity, open_as, path, payload, run, shard};

/// The shard that the batch deletes.
const DELETED: u64 = 99;
/// The sizes of the shards in the batch. The tombstone follows the second, whose record ends at a multiple of 512.
const SIZES: [usize; 7] = [100, 1192, 256 << 10, 512 << 10, 5000, (256 << 10) + 8, 1 << 20];

fn config() -> DiskConfig {
    DiskConfig { extent_size_max: 4 << 20, ..crate::support::config() }
}

/// Opens a disk that holds the shard `DELETED`.
async fn open(files: &SimFiles) -> Disk {
    let env = crate::support::env(files);
    let env = Env { spawn: Arc::new(SimSpawn::new(env.clock.clone(), Arc::new(Immediate))), ..env };
    let (disk, _) = Disk::open(&env, path(), &config()).unwrap();
    disk.append(shard(DELETED, 1, 10)).await.unwrap();
    disk
}

/// Writes one batch with the shards of `SIZES` and a tombstone. Returns whether all of it was acknowledged.
async fn write_batch(disk: &Disk) -> bool {
    let mut first: Vec<_> = SIZES.into_iter().zip(0..).map(|(size, number)| shard(number, 1, size)).collect();
    let rest = first.split_off(2);
    let permit = disk::Permit::issue();
    let results =
        tokio::join!(disk.append_all(first), disk.delete(&permit, vec![identity(DELETED)]), disk.append_all(rest));
    results.0.and(results.1).and(results.2).is_ok()
}

/// Checks the disk after a power cut. An unacknowledged shard may be missing, but never wrong or damaged.
async fn check(files: &SimFiles, is_acknowledged: bool, context: &str) {
    let (disk, recovery) = open_as(files, &config());
    assert_eq!(recovery.findings, [], "{context}");
    for (size, number) in SIZES.into_iter().zip(0..) {
        match disk.read_all(&identity(number)).await {
            Ok(bytes) => assert!(bytes == payload(number, 1, size), "{context}: shard {number}"),
            Err(error) => {
                assert!(!is_acknowledged && matches!(error, disk::Error::NotFound { .. }), "{context}: {error}")
            }
        }
    }
    assert!(!is_acknowledged || disk.lookup(&identity(DELETED)).await.unwrap().is_none(), "{context}");
    assert_eq!(disk.scrub_next(ScrubCursor::default(), 8 << 20).await.unwrap().findings, [], "{context}");
}

#[test]
fn a_large_payload_lies_at_its_announced_offset_in_a_sector() {
    let files = formatted(1);
    run(async {
        let disk = open(&files).await;
        let syncs_before = disk.stats().syncs;
        assert!(write_batch(&disk).await);
        assert_eq!(disk.stats().syncs, syncs_before + 1, "all records share one batch");
    });
    let files = files.power_cut(1);
    run(check(&files, true, "after the batch"));

    let file = files.open(&extents(&files)[0], OpenMode::Read).unwrap();
    let bytes = file.read_at(0, file.size().unwrap().try_into().unwrap()).unwrap();
    let aligned = SIZES.into_iter().zip(0..).filter(|(size, _)| disk::payload_offset(*size) != 0);
    let offsets = aligned.map(|(size, number)| {
        let start = payload(number, 1, size).slice(..8);
        (disk::payload_offset(size), 8 * bytes.chunks(8).position(|word| word == start).unwrap() % 4096)
    });
    assert_eq!(Vec::from_iter(offsets), [(144, 144), (208, 208), (160, 160), (336, 336)]);
}

#[test]
fn a_crash_at_any_io_call_of_the_batch_leaves_no_damage() {
    for seed in 0..12 {
        for crash_at in 0.. {
            let files = formatted(seed);
            let is_acknowledged = run(async {
                let disk = open(&files).await;
                files.fail_call(files.calls() + crash_at, Failure::Crash);
                write_batch(&disk).await
            });
            run(check(&files.power_cut(seed), is_acknowledged, &format!("crash at call {crash_at}, seed {seed}")));
            if is_acknowledged {
                assert!(1 < crash_at, "the write and the sync were interrupted");
                break;
            }
        }
    }
}
