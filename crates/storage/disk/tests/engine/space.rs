//! Compaction below the usual threshold: on request, on an idle disk, and while space is short.

use std::collections::BTreeMap;
use std::time::Duration;

use disk::{CompactionTurn, Disk, DiskConfig, Error, SweepStep};
use env::{Entropy, SeededEntropy, SimFiles};

use crate::support::{config, formatted, identity, open_as, path, payload, run, shard};

const IDLE_TIME: Duration = Duration::from_secs(30);

async fn sweep(disk: &Disk) -> SweepStep {
    let last = disk.newest_extent();
    loop {
        match disk.sweep(last).await.unwrap() {
            SweepStep::Advanced => {}
            end => return end,
        }
    }
}

async fn garbage_percent(disk: &Disk) -> u64 {
    let usage = disk.usage().await.unwrap();
    100 * (usage.extents - usage.live) / usage.extents
}

/// Returns a disk with several extents, of which a scattered fifth is deleted.
async fn with_a_fifth_deleted(files: &SimFiles) -> Disk {
    let (disk, _) = open_as(files, &DiskConfig { extent_size_max: 1 << 20, ..config() });
    for number in 0..100 {
        disk.append(shard(number, 1, 40_000)).await.unwrap();
    }
    disk.delete(&disk::Permit::issue(), (0..100).step_by(5).map(identity).collect()).await.unwrap();
    disk
}

#[test]
fn only_an_idle_disk_compacts_below_the_threshold_and_it_does_so_once() {
    run(async {
        let disk = with_a_fifth_deleted(&formatted(1)).await;
        disk.compact_if_due(Duration::ZERO, IDLE_TIME);
        disk.compact_if_due(IDLE_TIME, IDLE_TIME);
        disk.read_all(&identity(1)).await.unwrap();
        assert_eq!(disk.compact().await.unwrap(), 0, "a request ends the idle period");
        disk.compact_if_due(2 * IDLE_TIME, IDLE_TIME);
        assert_eq!(disk.compact().await.unwrap(), 0);
        disk.compact_if_due(3 * IDLE_TIME, IDLE_TIME);
        assert!(0 < disk.compact().await.unwrap());
        assert!(garbage_percent(&disk).await < 10);
        assert!(disk.stats().copied_bytes <= 9 * 20 * 40_000);
        assert_eq!(disk.compact().await.unwrap(), 0);
    });
}

#[test]
fn a_sweep_includes_the_open_extent_and_deferred_ones_and_a_second_one_copies_nothing() {
    run(async {
        let disk = with_a_fifth_deleted(&formatted(1)).await;
        disk.defer_compaction();
        assert_eq!(sweep(&disk).await, SweepStep::Finished);
        assert!(garbage_percent(&disk).await < 3);
        let copied = disk.stats().copied_bytes;
        assert_eq!(sweep(&disk).await, SweepStep::Finished);
        assert_eq!(disk.stats().copied_bytes, copied);
    });
}

#[test]
fn compaction_starts_at_the_floor_of_the_metadata_and_copies_nothing_without_room() {
    let files = formatted(1);
    // The disk's own reserve is then 2 MiB.
    files.set_capacity(path(), 128 << 20);
    run(async {
        let disk = with_a_fifth_deleted(&files).await;
        files.set_capacity(path(), files.used(path()) + (8 << 20));
        assert_eq!(disk.compact().await.unwrap(), 0);
        disk.share_file_system(9 << 20, false, CompactionTurn::default());
        disk.defer_compaction();
        // This append follows the sealing, and its extent has less room than any other needs.
        disk.append(shard(200, 1, 800_000)).await.unwrap();
        files.set_capacity(path(), files.used(path()));
        assert_eq!(disk.compact().await.unwrap(), 0);
        assert_eq!((sweep(&disk).await, disk.stats().copied_bytes), (SweepStep::NoRoom, 0));
        files.set_capacity(path(), files.used(path()) + (8 << 20));
        assert!(0 < disk.compact().await.unwrap());
        assert!(garbage_percent(&disk).await < 5);
    });
}

#[test]
fn a_full_disk_compacts_nothing_after_a_start_until_a_shard_is_deleted() {
    let (files, config) = (formatted(1), DiskConfig { extent_size_max: 8 << 20, ..config() });
    run(async {
        let (disk, _) = open_as(&files, &config);
        for number in 0..60 {
            disk.append(shard(number, 1, 100_000)).await.unwrap();
        }
        disk.close().await.unwrap();
        let (disk, _) = open_as(&files, &config);
        disk.share_file_system(0, true, CompactionTurn::default());
        assert_eq!(disk.compact().await.unwrap(), 0);
        disk.delete(&disk::Permit::issue(), vec![identity(7)]).await.unwrap();
        assert_eq!(disk.compact().await.unwrap(), 1);
    });
}

#[test]
fn random_histories_on_a_full_disk_lose_nothing_and_keep_the_reserve() {
    for seed in 0..2 {
        let (mut files, entropy) = (formatted(seed), SeededEntropy::new(seed));
        let below = |limit: u64| {
            let mut bytes = [0; 8];
            entropy.fill(&mut bytes);
            u64::from_le_bytes(bytes) % limit
        };
        let mut stored = BTreeMap::new();
        for life in 0..4 {
            files.set_capacity(path(), 4 << 20);
            // As in production, the reserve of two extents is much larger than a growth step of the extent log.
            let (disk, _) = open_as(&files, &DiskConfig { extent_size_max: 256 << 10, ..config() });
            run(async {
                for number in life * 100..(life + 1) * 100 {
                    let size = 100 + usize::try_from(below(80_000)).unwrap();
                    while let Err(error) = disk.append(shard(number, 1, size)).await {
                        assert!(matches!(error, Error::Full { .. }), "seed {seed}: {error}");
                        assert!(2_500_000 < stored.values().sum::<usize>(), "seed {seed}: the disk stays full");
                        let victim = *stored.keys().nth(usize::try_from(below(stored.len() as u64)).unwrap()).unwrap();
                        disk.delete(&disk::Permit::issue(), vec![identity(victim)]).await.unwrap();
                        stored.remove(&victim);
                        disk.compact().await.unwrap();
                    }
                    stored.insert(number, size);
                    let usage = disk.usage().await.unwrap();
                    assert!(usage.reserve / 2 <= usage.available, "seed {seed}: {usage:?}");
                }
                for number in 0..(life + 1) * 100 {
                    let expected = stored.get(&number).map(|size| payload(number, 1, *size));
                    assert!(disk.read_all(&identity(number)).await.ok() == expected, "seed {seed}: shard {number}");
                }
            });
            files = files.power_cut(seed);
        }
    }
}
