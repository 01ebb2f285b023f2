//! A disk that hangs: its pending operations fail, and its late writes do no harm.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use disk::{Disk, DiskState, Error};
use env::{Env, SimFiles, Watchdog};

use crate::support::{env, formatted, identity, path, payload, run, shard, spilling};

const DEADLINE_TICKS: u64 = 3;
const SIZE: usize = 9000;

/// A process whose watchdog ticks only when the test says so.
struct Process {
    files: SimFiles,
    watchdog: Watchdog,
    env: Env,
}

impl Process {
    fn new(files: &SimFiles) -> Self {
        let watchdog = Watchdog::new(Duration::from_secs(DEADLINE_TICKS));
        let env = Env { files: watchdog.files(Arc::new(files.clone())), ..env(files) };
        Self { files: files.clone(), watchdog, env }
    }

    fn open(&self) -> disk::Result<Disk> {
        Disk::open(&self.env, path(), &spilling()).map(|(disk, _)| disk)
    }

    /// Awaits `work`. After `calls` more calls to the file system, the disk hangs and misses its deadline.
    fn hang_during<T>(&self, calls: u64, work: impl Future<Output = T>) -> T {
        let (first, watch) = (self.files.calls(), self.env.files.watch(path()));
        let hang = async {
            while !watch.is_missed() {
                if first + calls <= self.files.calls() {
                    self.files.hang(path());
                    self.watchdog.tick();
                }
                tokio::task::yield_now().await;
            }
        };
        run(async { tokio::join!(hang, work).1 })
    }

    fn release(&self) {
        self.files.release(path());
        while self.env.files.watch(path()).is_missed() {
            std::thread::yield_now();
        }
    }
}

#[test]
fn pending_operations_and_the_close_end_at_the_deadline() {
    let process = Process::new(&formatted(1));
    let disk = process.open().unwrap();
    run(disk.append(shard(1, 0, SIZE))).unwrap();
    let first = identity(1);
    process.files.hang(path());
    let pending = async { tokio::join!(disk.append(shard(2, 0, SIZE)), disk.read_all(&first), disk.close()) };
    let (appended, read, closed) = process.hang_during(0, pending);
    for error in [appended.unwrap_err(), read.unwrap_err(), closed.unwrap_err()] {
        assert!(error.to_string().ends_with("has not responded for 3 seconds"), "{error}");
    }
    assert!(matches!(disk.state(), DiskState::Failed { .. }));
    assert!(matches!(process.open(), Err(Error::Io { .. })));
    process.release();
    assert!(run(process.open().unwrap().read_all(&first)).unwrap() == payload(1, 0, SIZE));
}

#[test]
fn a_late_disk_reports_its_previous_usage_and_stays_in_service() {
    let process = Process::new(&formatted(2));
    let disk = process.open().unwrap();
    let previous = run(disk.usage()).unwrap();
    let call = process.env.files.watch(path()).begin().unwrap();
    process.files.hang(path());
    (0..DEADLINE_TICKS).for_each(|_| process.watchdog.tick());
    assert_eq!(run(disk.usage()).unwrap().total, previous.total);
    process.release();
    drop(call);
    process.watchdog.tick();
    assert_eq!(run(disk.check()), DiskState::InService);
}

/// Overwrites and compacts until an operation fails. `versions` has the acknowledged version of each shard.
async fn overwrite(disk: &Disk, versions: &mut BTreeMap<u64, u64>, next: &mut u64) -> disk::Result<()> {
    loop {
        *next += 1;
        disk.append(shard(*next % 13, *next, SIZE)).await?;
        versions.insert(*next % 13, *next);
        if next.is_multiple_of(5) {
            disk.compact().await?;
        }
    }
}

#[test]
fn late_calls_of_the_previous_workers_harm_no_acknowledged_shard() {
    let process = Process::new(&formatted(3));
    let (mut versions, mut next) = (BTreeMap::new(), 0);
    let mut disk = process.open().unwrap();
    for calls in (0..120).step_by(3) {
        process.hang_during(calls, overwrite(&disk, &mut versions, &mut next)).unwrap_err();
        run(disk.close()).unwrap_err();
        process.release();
        // The previous workers may still be running.
        disk = process.open().unwrap();
        for (&number, version) in &mut versions {
            let found = run(disk.read_all(&identity(number))).unwrap();
            if number == next % 13 && found == payload(number, next, SIZE) {
                *version = next;
            }
            assert!(found == payload(number, *version, SIZE), "shard {number} after a hang at call {calls}");
        }
        assert_eq!(disk.damaged(), 0);
    }
}
