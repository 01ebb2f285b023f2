//! Model-based test that compares the disk with a map under random operations, crashes, I/O errors, bit rot and
//! compaction.

use disk::{Disk, DiskConfig, DiskState, Finding, ScrubCursor, Tuning};
use env::{Env, Failure, SimFiles};
use proptest::prelude::*;

use crate::support::oracle::{Oracle, case_factor};
use crate::support::{config, formatted, path, run, slow, spilling};

#[derive(Clone, Debug)]
enum Step {
    Append {
        number: u64,
        size: usize,
    },
    AppendMany {
        first: u64,
        count: u64,
        size: usize,
    },
    Delete {
        numbers: Vec<u64>,
    },
    Compact,
    Scrub {
        budget: u64,
    },
    Check,
    CleanRestart,
    /// Kills the process after `calls` more file system calls. Also cuts the power if `cuts_power` is set.
    DirtyReboot {
        calls: u64,
        seed: u64,
        cuts_power: bool,
    },
    /// One of the next file system calls fails.
    FailCall {
        calls: u64,
        failure: Failure,
    },
    /// Bits flip in the extent directory: in records, in the extent log and in the runs of the index.
    Rot {
        count: u32,
        seed: u64,
    },
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let number = 0..24u64;
    let size = prop_oneof![4 => 0..5000usize, 1 => 60_000..70_000usize];
    let step = prop_oneof![
        12 => (number.clone(), size.clone()).prop_map(|(number, size)| Step::Append { number, size }),
        4 => (number.clone(), 2..12u64, 0..2000usize)
            .prop_map(|(first, count, size)| Step::AppendMany { first, count, size }),
        6 => prop::collection::vec(number, 1..6).prop_map(|numbers| Step::Delete { numbers }),
        3 => Just(Step::Compact),
        2 => (1..100_000u64).prop_map(|budget| Step::Scrub { budget }),
        2 => Just(Step::Check),
        2 => Just(Step::CleanRestart),
        4 => (0..40u64, any::<u64>(), any::<bool>())
            .prop_map(|(calls, seed, cuts_power)| Step::DirtyReboot { calls, seed, cuts_power }),
        3 => (0..30u64, prop_oneof![Just(Failure::Io), Just(Failure::NoSpace)])
            .prop_map(|(calls, failure)| Step::FailCall { calls, failure }),
        1 => (1..4u32, any::<u64>()).prop_map(|(count, seed)| Step::Rot { count, seed }),
    ];
    prop::collection::vec(step, 1..60)
}

fn env(files: &SimFiles, config: &DiskConfig) -> Env {
    if config.tuning == Tuning::HardDisk { slow::env(files) } else { crate::support::env(files) }
}

/// The state of one test run: the disk and its oracle.
struct Life {
    config: DiskConfig,
    files: SimFiles,
    disk: Disk,
    oracle: Oracle,
    /// Whether bits have been flipped, so that damage is expected.
    has_rot: bool,
    cursor: ScrubCursor,
    /// How often a check found the index damaged beyond repair.
    index_rebuilds: u32,
}

impl Life {
    fn new(config: DiskConfig) -> Self {
        let files = formatted(1);
        let (disk, _) = Disk::open(&env(&files, &config), path(), &config).unwrap();
        Self {
            config,
            files,
            disk,
            oracle: Oracle::default(),
            has_rot: false,
            cursor: ScrubCursor::default(),
            index_rebuilds: 0,
        }
    }

    /// Reopens the disk. If an injected failure prevents that, restarts the process and tries again.
    fn reopen(&mut self) {
        let opened = Disk::open(&env(&self.files, &self.config), path(), &self.config);
        let (disk, recovery) = opened.unwrap_or_else(|_| {
            self.files = self.files.kill();
            Disk::open(&env(&self.files, &self.config), path(), &self.config).unwrap()
        });
        self.disk = disk;
        self.expect_damage(&recovery.findings);
    }

    fn expect_damage(&self, findings: &[Finding]) {
        assert!(self.has_rot || findings.is_empty(), "damage where there was none: {findings:?}");
    }

    async fn step(&mut self, step: &Step) {
        let (disk, oracle) = (&self.disk, &mut self.oracle);
        // Injected failures may occur. The oracle updates its expectations from each operation's result.
        match step {
            Step::Append { number, size } => drop(oracle.append(disk, *number, *size).await),
            Step::AppendMany { first, count, size } => {
                let numbers: Vec<u64> = (*first..first + count).collect();
                drop(oracle.append_all(disk, &numbers, *size).await);
            }
            Step::Delete { numbers } => drop(oracle.delete(disk, numbers).await),
            Step::Compact => drop(disk.compact().await),
            Step::Scrub { budget } => {
                if let Ok(step) = disk.scrub_next(self.cursor, *budget).await {
                    self.cursor = step.next.unwrap_or_default();
                    self.expect_damage(&step.findings);
                }
            }
            Step::Check => self.check().await,
            Step::CleanRestart => {
                drop(disk.close().await);
                self.restart();
            }
            Step::DirtyReboot { calls, seed, cuts_power } => {
                self.files.fail_call(self.files.calls() + calls, Failure::Crash);
                for number in 0..4 {
                    drop(oracle.append(disk, 20 + number, 3000).await);
                    drop(oracle.delete(disk, &[number]).await);
                }
                drop(disk.compact().await);
                self.files = if *cuts_power { self.files.power_cut(*seed) } else { self.files.kill() };
                self.reopen();
            }
            Step::FailCall { calls, failure } => {
                // Only one failure is pending at a time, so that a retry succeeds and the error is not taken for
                // damage.
                self.files.cancel_failures();
                self.files.fail_call(self.files.calls() + calls, *failure);
            }
            Step::Rot { count, seed } => {
                self.has_rot = true;
                self.files.flip_bits(&path().join("extents"), *count, *seed);
                oracle.expect_rot();
            }
        }
    }

    fn restart(&mut self) {
        self.files = self.files.kill();
        self.reopen();
    }

    /// Compares all shards with the oracle, after restarting the disk if it is not in service.
    async fn check(&mut self) {
        // A pending injected failure would disturb the check.
        self.files.cancel_failures();
        if self.disk.state() != DiskState::InService {
            self.restart();
        }
        // Bit rot in a block of a sorted run and in its parity block is beyond repair. The first read of that block
        // takes the disk out of service, and the next open rebuilds the index. That can also happen after a full scan.
        let checked = async {
            self.disk.inventory(None, usize::MAX).await?;
            self.oracle.try_check(&self.disk, "model").await
        };
        if let Err(error) = checked.await {
            assert!(self.has_rot && self.disk.state() != DiskState::InService, "the check failed: {error}");
            self.index_rebuilds += 1;
            self.restart();
            self.oracle.check(&self.disk, "model").await;
        }
    }

    /// Runs `steps`, then checks the disk before and after a restart.
    async fn play(&mut self, steps: &[Step]) {
        for step in steps {
            self.step(step).await;
        }
        self.check().await;
        self.restart();
        self.check().await;
    }
}

#[test]
fn an_index_that_rots_beyond_repair_is_rebuilt_by_a_restart() {
    let index_rebuilds = (0..10).map(|seed| {
        run(async {
            let mut life = Life::new(spilling());
            life.play(&[
                Step::AppendMany { first: 0, count: 24, size: 10 },
                Step::Check,
                Step::Rot { count: 60, seed },
            ])
            .await;
            life.index_rebuilds
        })
    });
    assert!(0 < index_rebuilds.sum::<u32>(), "no seed damaged the index beyond repair");
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(u32::try_from(150 * case_factor()).unwrap()))]

    #[test]
    fn a_disk_is_a_map_whatever_happens_to_it(steps in steps(), spills in any::<bool>()) {
        run(async { Life::new(if spills { spilling() } else { config() }).play(&steps).await });
    }

    #[test]
    fn a_hard_disk_is_a_map_too(steps in steps(), spills in any::<bool>()) {
        let config = DiskConfig { tuning: Tuning::HardDisk, ..if spills { spilling() } else { config() } };
        run(async { Life::new(config).play(&steps).await });
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(u32::try_from(12 * case_factor()).unwrap()))]

    #[test]
    fn a_disk_is_a_map_also_with_padding_inside_its_batches(mut steps in steps()) {
        for step in &mut steps {
            if let Step::AppendMany { count, size, .. } = step {
                // Records of this size are aligned.
                (*count, *size) = (4.min(*count), 256 << 10);
            }
        }
        run(async { Life::new(DiskConfig { extent_size_max: 4 << 20, ..config() }).play(&steps).await });
    }
}
