//! Tests with many concurrent callers, while compaction, checkpoints and scrubbing run in the background.

use std::path::Path;
use std::sync::Arc;

use disk::{Disk, DiskConfig, Error, Maintenance, ScrubCursor};
use env::{Env, RealFiles};
use tokio::runtime::Runtime;

use crate::support::{CLUSTER, IDENTITY, config, env, formatted, identity, payload, shard, spilling};

const WRITERS: u64 = 8;
const KEYS_PER_WRITER: u64 = 12;

/// Runs one caller, which appends, overwrites, reads and deletes its own set of shards.
async fn live(disk: Arc<Disk>, writer: u64, rounds: u64) -> Vec<Option<(u64, usize)>> {
    let mut held = vec![None; usize::try_from(KEYS_PER_WRITER).unwrap()];
    for round in 0..rounds {
        let slot = (round * 7 + writer) % KEYS_PER_WRITER;
        let number = writer * KEYS_PER_WRITER + slot;
        let held = &mut held[usize::try_from(slot).unwrap()];
        match *held {
            Some((version, size)) => {
                assert_eq!(disk.read_all(&identity(number)).await.unwrap(), payload(number, version, size));
            }
            None => {
                let missing = disk.read_all(&identity(number)).await;
                assert!(matches!(missing, Err(Error::NotFound { .. })), "{missing:?}");
            }
        }
        if round % 3 == 2 {
            disk.delete(&disk::Permit::issue(), vec![identity(number)]).await.unwrap();
            *held = None;
        } else {
            let size = usize::try_from(500 + round * 37 % 9000).unwrap();
            disk.append(shard(number, round, size)).await.unwrap();
            *held = Some((round, size));
        }
    }
    held
}

/// Returns one configuration with an in-memory index and a hard disk with an on-disk index.
fn busy_configs() -> [DiskConfig; 2] {
    [config(), DiskConfig { tuning: disk::Tuning::HardDisk, ..spilling() }].map(|config| DiskConfig {
        maintenance: Maintenance::Background,
        checkpoint_records_min: 40,
        reader_count: 3,
        ..config
    })
}

/// Runs all callers on the disk at `path`. Returns the disk and the expected final state of each shard.
fn work(
    runtime: &Runtime,
    env: &Env,
    path: &Path,
    config: &DiskConfig,
    rounds: u64,
) -> (Arc<Disk>, Vec<Option<(u64, usize)>>) {
    let (disk, _) = Disk::open(env, path, config).unwrap();
    let disk = Arc::new(disk);
    let held = runtime.block_on(async {
        let scrubbing = async {
            let mut cursor = ScrubCursor::default();
            for _ in 0..rounds {
                let step = disk.scrub_next(cursor, 50_000).await.unwrap();
                assert_eq!(step.findings, []);
                cursor = step.next.unwrap_or_default();
            }
        };
        let lives: Vec<_> = (0..WRITERS)
            .map(|writer| {
                let (disk, (done, held)) = (disk.clone(), tokio::sync::oneshot::channel());
                let life = async move { drop(done.send(live(disk, writer, rounds).await)) };
                (env.spawn.task("writer", Box::pin(life)), held)
            })
            .collect();
        scrubbing.await;
        let mut held = Vec::new();
        for (task, result) in lives {
            task.join().await.unwrap();
            held.extend(result.await.unwrap());
        }
        held
    });
    let stats = disk.stats();
    assert!(0 < stats.compacted_extents, "{stats:?}");
    assert!(stats.syncs < stats.appends + stats.deletes, "nobody shared a sync: {stats:?}");
    (disk, held)
}

/// Reopens the disk and verifies every shard.
fn check(runtime: &Runtime, env: &Env, path: &Path, config: &DiskConfig, held: &[Option<(u64, usize)>]) {
    let (disk, recovery) = Disk::open(env, path, config).unwrap();
    assert!(recovery.findings.is_empty() && recovery.used_checkpoint, "{recovery:?}");
    runtime.block_on(async {
        for (number, held) in (0..).zip(held) {
            let found = disk.read_all(&identity(number)).await;
            match *held {
                Some((version, size)) => assert_eq!(found.unwrap(), payload(number, version, size)),
                None => assert!(matches!(found, Err(Error::NotFound { .. }))),
            }
        }
        disk.close().await.unwrap();
    });
}

fn runtime() -> Runtime {
    tokio::runtime::Builder::new_multi_thread().worker_threads(2).build().unwrap()
}

#[test]
fn callers_do_not_disturb_each_other() {
    for config in busy_configs() {
        let (files, runtime) = (formatted(1), runtime());
        let (disk, held) = work(&runtime, &env(&files), crate::support::path(), &config, 300);
        runtime.block_on(disk.close()).unwrap();
        check(&runtime, &env(&files), crate::support::path(), &config, &held);
    }
}

/// Tests recovery when a checkpoint is written during concurrent writes, compaction continues, and then the power
/// fails.
#[test]
fn a_checkpoint_of_a_busy_disk_and_the_records_after_it_are_all_there_is() {
    for (seed, config) in (0..8).zip(busy_configs().iter().cycle()) {
        let (files, runtime) = (formatted(seed), runtime());
        let (disk, held) = work(&runtime, &env(&files), crate::support::path(), config, 120);
        let files = files.power_cut(seed);
        drop(disk);
        check(&runtime, &env(&files), crate::support::path(), config, &held);
    }
}

/// Returns the real file system with the native calls, and with the portable ones.
fn real_systems() -> [Env; 2] {
    [Env::real(), Env { files: Arc::new(RealFiles::portable()), ..Env::real() }]
}

#[test]
fn the_same_holds_on_the_machines_own_file_system() {
    for env in real_systems() {
        for config in busy_configs() {
            let (directory, runtime) = (tempfile::tempdir().unwrap(), runtime());
            let path = directory.path().join("disk");
            Disk::format(&env, &path, IDENTITY).unwrap();
            let (disk, held) = work(&runtime, &env, &path, &config, 40);
            runtime.block_on(disk.close()).unwrap();
            check(&runtime, &env, &path, &config, &held);
        }
    }
}

#[test]
fn a_real_directory_removed_under_the_disk_is_noticed() {
    for env in real_systems() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("disk");
        Disk::format(&env, &path, IDENTITY).unwrap();
        let runtime = runtime();
        let (disk, _) = Disk::open(&env, &path, &DiskConfig::new(CLUSTER)).unwrap();
        runtime.block_on(async {
            disk.append(shard(1, 1, 100_000)).await.unwrap();
            directory.close().unwrap();
            assert!(matches!(disk.read_all(&identity(1)).await, Err(Error::Failed { .. })));
            assert!(matches!(disk.append(shard(2, 1, 10)).await, Err(Error::Failed { .. })));
            assert!(matches!(disk.close().await, Err(Error::Failed { .. })));
        });
    }
}
