//! The access pattern on a hard disk: shared syncs, adjacent shards, sequential scans, and a bounded recovery.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use disk::{Disk, DiskConfig, Error, Maintenance, Recovery, ScrubCursor, Shard, Tuning};
use env::{CountedFiles, Env, Failure, Files, OpenMode, SimFiles};
use erasure::{BlockHash, FramedShard, ShardIdentity};

use crate::support::slow::{self, yield_times};
use crate::support::{extents, formatted, identity, path, payload, run, shard, shard_with};

const LARGE: usize = 256 << 10;
/// The sizes of the shards that arrive one by one. The third is the first record of version 2.
const PARTS: [usize; 4] = [LARGE, 100, 5000, 700];

fn config() -> DiskConfig {
    DiskConfig { tuning: Tuning::HardDisk, extent_size_max: 64 << 20, ..crate::support::config() }
}

fn open(files: &SimFiles, config: &DiskConfig) -> (Disk, Recovery) {
    Disk::open(&slow::env(files), path(), config).unwrap()
}

/// Opens a disk, and lets it find out that its syncs are slow.
async fn open_warm(env: &Env, config: &DiskConfig) -> Disk {
    let (disk, _) = Disk::open(env, path(), config).unwrap();
    for number in 100..103 {
        disk.append(shard_with(BlockHash::Blake3, number, 1, 10)).await.unwrap();
    }
    disk
}

/// Appends each shard of `PARTS` after the previous one is written. Returns which were acknowledged.
async fn write_parts(disk: &Disk) -> [bool; 4] {
    let append = async |number: usize| {
        yield_times(3 * number as u64).await;
        let hash = if number < 2 { BlockHash::Blake3 } else { BlockHash::Xxh3 };
        disk.append(shard_with(hash, number as u64, 1, PARTS[number])).await.is_ok()
    };
    tokio::join!(append(0), append(1), append(2), append(3)).into()
}

#[tokio::test]
async fn only_a_hard_disk_delays_a_slow_sync_for_further_shards() {
    for tuning in [Tuning::HardDisk, Tuning::Concurrent] {
        let disk = open_warm(&slow::env(&formatted(1)), &DiskConfig { tuning, ..config() }).await;
        assert_eq!(write_parts(&disk).await, [true; 4]);
        assert_eq!(disk.stats().syncs == 3 + 1, tuning == Tuning::HardDisk, "{tuning:?}");
    }
}

#[tokio::test]
async fn a_failure_at_any_call_of_a_batch_with_parts_loses_and_damages_nothing() {
    let config = DiskConfig { extent_size_max: 320 << 10, ..config() };
    for (seed, failure) in (0..9).zip([Failure::Crash, Failure::Io, Failure::NoSpace].into_iter().cycle()) {
        for call in 0.. {
            let context = format!("{failure:?} at call {call}, seed {seed}");
            let files = formatted(seed);
            let disk = open_warm(&slow::env(&files), &config).await;
            let failing = files.calls() + call;
            files.fail_call(failing, failure);
            let acknowledged = write_parts(&disk).await;
            if files.calls() <= failing {
                break;
            }
            let (disk, recovery) = open(&files.power_cut(seed + 9 * call), &config);
            assert_eq!(recovery.findings, [], "{context}");
            for (number, (size, is_acknowledged)) in (0..).zip(PARTS.into_iter().zip(acknowledged)) {
                match disk.read_all(&identity(number)).await {
                    Ok(bytes) => assert!(bytes == payload(number, 1, size), "{context}"),
                    Err(error) => assert!(!is_acknowledged && matches!(error, Error::NotFound { .. }), "{context}"),
                }
            }
            assert_eq!(disk.read_all(&identity(102)).await.unwrap(), payload(102, 1, 10), "{context}");
        }
    }
}

#[tokio::test]
async fn a_large_batch_has_one_sync_and_the_shards_of_each_write_in_order() {
    let files = formatted(1);
    let counted = CountedFiles::new(Arc::new(files.clone()));
    let counts = counted.counts();
    let disk = open_warm(&Env { files: Arc::new(counted), ..slow::env(&files) }, &config()).await;
    disk.append(shard(0, 0, 10)).await.unwrap();
    // Each payload repeats one byte, whose digits are its write and its stripe.
    let shards = [21_u8, 12, 20, 10, 22, 11].map(|mark| {
        let identity = ShardIdentity { write_id: (mark / 10).into(), stripe: (mark % 10).into(), index: 0 };
        Shard { framed: FramedShard::new(BlockHash::Xxh3, identity, vec![mark; 3 << 20].into()), ..shard(0, 0, 0) }
    });
    let syncs = counts.syncs();
    disk.append_all(shards.into()).await.unwrap();
    assert_eq!(counts.syncs(), syncs + 1, "the batch crosses the end of the allocation");
    let file = files.power_cut(1);
    let file = file.open(&extents(&file)[0], OpenMode::Read).unwrap();
    let marks = [1, 4, 7, 10, 13, 16].map(|place| file.read_at(place << 20, 1).unwrap()[0]);
    assert_eq!(marks, [20, 21, 22, 10, 11, 12]);
}

#[tokio::test]
async fn only_a_hard_disk_writes_zeros_ahead_of_small_batches() {
    for (tuning, zeros) in [(Tuning::HardDisk, 1 << 20), (Tuning::Concurrent, 0)] {
        let files = formatted(1);
        let counted = CountedFiles::new(Arc::new(files.clone()));
        let counts = counted.counts();
        let env = Env { files: Arc::new(counted), ..slow::env(&files) };
        let disk = open_warm(&env, &DiskConfig { tuning, ..config() }).await;
        let before = counts.bytes_written();
        for number in 0..20 {
            disk.append(shard_with(BlockHash::Blake3, number, 1, 10)).await.unwrap();
        }
        assert_eq!(counts.bytes_written() - before, 20 * 4096 + zeros);
    }
}

#[tokio::test]
async fn recovery_scrub_and_compaction_need_few_reads() {
    let (files, config) = (formatted(1), DiskConfig { extent_size_max: 4 << 20, ..config() });
    let (disk, _) = open(&files, &config);
    for number in 0..48 {
        disk.append(shard(number, number, 70_000)).await.unwrap();
    }
    let reads = Arc::new(AtomicU64::new(0));
    let counter = reads.clone();
    files.before_reads(move |path| {
        counter.fetch_add(path.extension().is_some_and(|it| it == "extent").into(), Ordering::Relaxed);
    });
    let (disk, _) = open(&files.kill(), &config);
    assert!(reads.swap(0, Ordering::Relaxed) <= 6);
    assert_eq!(disk.scrub_next(ScrubCursor::default(), 8 << 20).await.unwrap().findings, []);
    assert!(reads.swap(0, Ordering::Relaxed) <= 4);
    disk.delete(&disk::Permit::issue(), (0..30).map(identity).collect()).await.unwrap();
    assert_eq!(disk.compact().await.unwrap(), 1);
    assert!(reads.swap(0, Ordering::Relaxed) <= 8);
}

#[tokio::test]
async fn a_scrub_crosses_damage_beyond_its_budget_with_few_reads() {
    let files = formatted(1);
    let (disk, _) = open(&files, &config());
    disk.append(shard(0, 0, LARGE)).await.unwrap();
    files.open(&extents(&files)[0], OpenMode::ReadWrite).unwrap().write_all_at(&[&[0xaa; 80]], 4096).unwrap();
    let reads = Arc::new(AtomicU64::new(0));
    let counter = reads.clone();
    files.before_reads(move |path| {
        counter.fetch_add(path.extension().is_some_and(|it| it == "extent").into(), Ordering::Relaxed);
    });
    assert!(!disk.scrub_next(ScrubCursor::default(), 4096).await.unwrap().findings.is_empty());
    assert!(reads.load(Ordering::Relaxed) <= 10);
}

#[test]
fn a_recovery_is_not_repeated_and_its_tail_is_bounded() {
    // The second index has sorted runs, and spills by itself every 50 records.
    for index_bytes_max in [1 << 20, 400 * 68] {
        let on_demand = DiskConfig { extent_size_max: 128 << 10, index_bytes_max, ..config() };
        let config = DiskConfig { maintenance: Maintenance::Background, ..on_demand.clone() };
        run(async {
            let files = formatted(1);
            let (disk, _) = open(&files, &on_demand);
            disk.append_all((0..390).map(|number| shard(number, 1, 10)).collect()).await.unwrap();
            let files = files.kill();
            let (_disk, recovery) = open(&files, &config);
            assert_eq!(recovery.records_scanned, 390);
            yield_times(10).await;

            let files = files.power_cut(1);
            let (disk, recovery) = open(&files, &config);
            assert_eq!((recovery.shards, recovery.records_scanned), (390, 0));
            for number in 390..440 {
                disk.append(shard(number, number, 100_000)).await.unwrap();
            }
            let files = files.power_cut(2);
            let (disk, recovery) = open(&files, &DiskConfig { tuning: Tuning::Concurrent, ..config.clone() });
            assert!(recovery.shards == 440 && recovery.records_scanned <= 16, "{recovery:?}");

            for number in 440..460 {
                disk.append(shard(number, number, 100_000)).await.unwrap();
            }
            disk.defer_compaction();
            (0..2).for_each(|_| disk.compact_if_due(Duration::ZERO, Duration::ZERO));
            yield_times(100).await;
            assert_eq!(open(&files.power_cut(3), &config).1.records_scanned, 0, "an idle disk has no tail");
        });
    }
}
