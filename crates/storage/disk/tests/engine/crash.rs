//! Injects a crash or an error at every file system call.
//!
//! A mixed workload runs on a simulated disk, once for each of its calls. The machine stops at that call, or the call
//! fails, and then the power is cut. Acknowledged shards must be intact (I12), and deleted shards must stay deleted.

use disk::{Disk, DiskConfig};
use env::{Failure, Files, OpenMode, SimFiles};

use crate::support::oracle::{Oracle, case_factor};
use crate::support::{config, env, extents, formatted, open_as, path, run, spilling};

/// Runs the test workload: appends, overwrites, deletes and compacts over a few extents, with a restart in between.
async fn work(files: &SimFiles, config: &DiskConfig, oracle: &mut Oracle) -> disk::Result<()> {
    let (disk, _) = Disk::open(&env(files), path(), config)?;
    let mut failed = Ok(());
    let mut note = |result: disk::Result<()>| {
        if let Err(error) = result {
            failed = Err(error);
        }
    };
    for number in 0..6 {
        note(oracle.append(&disk, number, 3000 + 900 * usize::try_from(number).unwrap()).await);
    }
    note(oracle.append_all(&disk, &[10, 11, 12, 13], 70).await);
    note(oracle.delete(&disk, &[1, 3, 11]).await);
    note(oracle.append(&disk, 20, 40_000).await);
    note(oracle.append(&disk, 2, 5000).await);
    note(oracle.append(&disk, 1, 100).await);
    note(oracle.append_all(&disk, &[30, 31, 32], 12_000).await);
    note(oracle.delete(&disk, &[20, 30, 0]).await);
    note(disk.compact().await.map(drop));
    note(oracle.append(&disk, 3, 66_000).await);
    note(oracle.delete(&disk, &[1]).await);
    note(disk.close().await);
    failed?;
    let (disk, _) = Disk::open(&env(files), path(), config)?;
    oracle.append(&disk, 5, 20_000).await?;
    oracle.delete(&disk, &[2, 13]).await?;
    oracle.append_all(&disk, &[40, 41], 9000).await?;
    disk.compact().await?;
    oracle.append(&disk, 42, 10).await
}

/// Returns the number of file system calls that the workload makes after formatting.
fn count_calls(config: &DiskConfig) -> u64 {
    let files = formatted(1);
    let before = files.calls();
    run(work(&files, config, &mut Oracle::default())).unwrap();
    files.calls() - before
}

/// Checks that a release which knows only version 1 either refuses the disk or finds no record of version 2.
fn check_records_are_announced(files: &SimFiles, context: &str) {
    if Disk::inspect(&env(files), path()).unwrap().version == 1 {
        for extent in extents(files) {
            let file = files.open(&extent, OpenMode::Read).unwrap();
            let bytes = file.read_at(0, file.size().unwrap().try_into().unwrap()).unwrap();
            assert!(!bytes.chunks(8).any(|unit| unit.starts_with(b"SREC\x02")), "{context}: {extent:?}");
        }
    }
}

/// Opens the disk after a crash, verifies its contents, and checks that it still accepts writes.
async fn check_survivors(files: &SimFiles, config: &DiskConfig, oracle: &mut Oracle, context: &str) {
    check_records_are_announced(files, context);
    let (disk, recovery) = open_as(files, config);
    assert_eq!(recovery.findings, [], "{context}: damage where there was none");
    oracle.check(&disk, context).await;
    oracle.append(&disk, 99, 5000).await.unwrap();
    oracle.delete(&disk, &[4]).await.unwrap();
    disk.compact().await.unwrap();
    oracle.check(&disk, context).await;
    disk.close().await.unwrap();
}

#[test]
fn acknowledged_records_survive_a_crash_at_any_io_call() {
    let cuts: u64 = [config(), spilling()].iter().map(crash_at_each_call).sum();
    assert!(1000 <= cuts, "{cuts} cuts are too few to mean much");
}

/// Cuts the power at each call of the workload. Returns the number of power cuts.
fn crash_at_each_call(config: &DiskConfig) -> u64 {
    let calls = count_calls(config);
    let seeds = 3 * case_factor();
    let mut cuts = 0;
    for crash_at in 0..calls {
        for seed in 0..seeds {
            let context = format!("crash at call {crash_at}, seed {seed}");
            let files = formatted(seed);
            let mut oracle = Oracle::default();
            files.fail_call(files.calls() + crash_at, Failure::Crash);
            run(async {
                // Batching varies between runs, so the workload may finish before the injected crash.
                let _ = work(&files, config, &mut oracle).await;
                let files = files.power_cut(seed);
                check_survivors(&files, config, &mut oracle, &context).await;
            });
            cuts += 1;
        }
    }
    println!("{cuts} power cuts, one at each of {calls} calls with {seeds} seeds");
    cuts
}

#[test]
fn a_crash_during_recovery_loses_nothing_either() {
    [config(), spilling()].iter().for_each(crash_during_recovery);
}

fn crash_during_recovery(config: &DiskConfig) {
    let calls = count_calls(config);
    for crash_at in (0..calls).step_by(5) {
        for seed in 0..2 * case_factor() {
            let files = formatted(seed);
            let mut oracle = Oracle::default();
            files.fail_call(files.calls() + crash_at, Failure::Crash);
            run(async {
                let _ = work(&files, config, &mut oracle).await;
                let mut files = files.power_cut(seed);
                for calls_later in [3, 9, 17, 29, 44] {
                    files.fail_call(files.calls() + calls_later, Failure::Crash);
                    // Opening the disk fails, unless recovery finishes before the injected crash.
                    drop(Disk::open(&env(&files), path(), config));
                    files = files.power_cut(seed + calls_later);
                }
                check_survivors(&files, config, &mut oracle, &format!("crash at call {crash_at}, seed {seed}")).await;
            });
        }
    }
}

/// Runs the workload once for each of its file system calls, and fails that call.
fn fail_each_call(config: &DiskConfig, failure: Failure) {
    let calls = count_calls(config);
    for fail_at in 0..calls {
        let context = format!("{failure:?} at call {fail_at}");
        let files = formatted(fail_at);
        let mut oracle = Oracle::default();
        files.fail_call(files.calls() + fail_at, failure);
        run(async {
            // A failed file system call does not always fail a disk operation. Failed hints are ignored, and some reads
            // are retried.
            let _ = work(&files, config, &mut oracle).await;
            let files = files.power_cut(fail_at);
            check_survivors(&files, config, &mut oracle, &context).await;
        });
    }
}

#[test]
fn an_error_of_any_io_call_loses_nothing_acknowledged() {
    [config(), spilling()].iter().for_each(|config| fail_each_call(config, Failure::Io));
}

#[test]
fn a_full_disk_at_any_io_call_loses_nothing_acknowledged() {
    [config(), spilling()].iter().for_each(|config| fail_each_call(config, Failure::NoSpace));
}

#[test]
fn a_killed_process_loses_nothing_although_nothing_was_synced_since() {
    [config(), spilling()].iter().for_each(kill_at_each_call);
}

fn kill_at_each_call(config: &DiskConfig) {
    let calls = count_calls(config);
    for crash_at in 0..calls {
        let files = formatted(crash_at);
        let mut oracle = Oracle::default();
        files.fail_call(files.calls() + crash_at, Failure::Crash);
        run(async {
            let _ = work(&files, config, &mut oracle).await;
            // The page cache keeps unsynced bytes after a kill. Only a later power cut loses them.
            let files = files.kill();
            let (disk, _) = open_as(&files, config);
            oracle.check(&disk, &format!("killed at call {crash_at}")).await;
            let files = files.power_cut(crash_at);
            check_survivors(&files, config, &mut oracle, &format!("killed at call {crash_at}, then cut")).await;
        });
    }
}
