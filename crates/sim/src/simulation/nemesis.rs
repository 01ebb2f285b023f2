//! The nemesis, which injects power, process, disk and network faults, one of each kind at a time.
//!
//! The kinds are independent of each other: see `power` and `network`. This module injects disk faults. The next disk
//! fault starts only after everything is repaired, because the store cannot survive faults beyond its redundancy.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use env::Failure;
use parking_lot::Mutex;

use super::history::History;
use super::machine::Machine;
use super::network::NetworkNemesis;
use super::power::PowerNemesis;
use super::release::Upgrading;
use crate::rng::Rng;

/// Maximum duration of an injected disk hang. Most hangs exceed the deadline of a call.
const HUNG_MILLIS: u64 = 20_000;

/// The fault injector of a run.
pub(super) struct Nemesis {
    machines: Arc<Vec<Arc<Machine>>>,
    history: Arc<Mutex<History>>,
    rng: Rng,
    power: PowerNemesis,
    harm: Harm,
    network: NetworkNemesis,
    /// Whether disk faults are injected.
    harms_disks: bool,
}

enum Harm {
    /// No disk fault is active. `rotten` is the affected machine if the last fault was bit rot.
    None {
        until: Duration,
        rotten: Option<usize>,
    },
    Done {
        machine: usize,
        path: PathBuf,
        harm: Trouble,
        until: Duration,
    },
}

/// The kinds of disk fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Trouble {
    /// Bits flip.
    Rot,
    /// Every call fails.
    Errors,
    /// All I/O of the disk is slow.
    Slow,
    /// No I/O completes.
    Hung,
    /// The disk has no free space.
    Full,
    /// The disk's directory is gone.
    Missing,
    /// The disk is replaced by an empty one.
    Replaced,
}

impl Nemesis {
    pub(super) fn new(
        machines: Arc<Vec<Arc<Machine>>>,
        history: Arc<Mutex<History>>,
        upgrading: Arc<Upgrading>,
        seed: u64,
    ) -> Self {
        let rng = Rng::new(seed);
        let harms_disks = machines.iter().any(|machine| machine.has_redundancy());
        let power = PowerNemesis::new(machines.clone(), history.clone(), upgrading, rng.below(u64::MAX));
        let harm = Harm::None { until: rng.millis(500, 6000), rotten: None };
        let network = NetworkNemesis::new(machines.clone(), rng.below(u64::MAX));
        Self { machines, history, rng, power, harm, network, harms_disks }
    }

    /// Starts and ends the faults that are due. Call it between simulation steps.
    pub(super) fn act(&mut self, sim: &mut turmoil::Sim<'_>) {
        let now = sim.elapsed();
        let bereft =
            if let Harm::Done { machine, harm: Trouble::Replaced, .. } = self.harm { Some(machine) } else { None };
        self.power.act(sim, &mut self.network, bereft);
        match self.harm {
            Harm::None { until, rotten }
                if self.harms_disks && until <= now && self.bears_harm_since(until, rotten) =>
            {
                self.harm_disk(now)
            }
            Harm::Done { until, .. } if until <= now => self.end_harm(now),
            _ => {}
        }
        if let Some(what) = self.network.act(sim) {
            self.note(now, &what);
        }
    }

    /// Ends all faults.
    pub(super) fn relent(&mut self, sim: &mut turmoil::Sim<'_>) {
        let now = sim.elapsed();
        self.power.relent(sim, &mut self.network);
        self.end_harm(now);
        if let Some(what) = self.network.relent(sim) {
            self.note(now, &what);
        }
        self.note(now, "all faults have ended");
    }

    /// Returns whether another disk fault is tolerable. All machines must be repaired since `time` and have mirrored
    /// metadata. The machine `rotten`, which had bit rot, must also have reread its metadata log since then.
    fn bears_harm_since(&self, time: Duration, rotten: Option<usize>) -> bool {
        self.is_whole_since(time)
            && self.machines.iter().all(|machine| machine.is_mirrored())
            && rotten.is_none_or(|number| self.machines[number].has_reread_since(time))
    }

    /// Returns whether every machine has verified since `time` that it has no damage.
    pub(super) fn is_whole_since(&self, time: Duration) -> bool {
        self.machines.iter().all(|machine| machine.is_whole_since(time))
    }

    fn harm_disk(&mut self, now: Duration) {
        let number = usize::try_from(self.rng.below(self.machines.len() as u64)).expect("an index fits");
        let machine = &self.machines[number];
        let path = machine.pick_disk(&self.rng);
        let harm = self.rng.pick(&[
            Trouble::Rot,
            Trouble::Rot,
            Trouble::Errors,
            Trouble::Slow,
            Trouble::Hung,
            Trouble::Full,
            Trouble::Missing,
            // Never replace a machine's only working disk, because the machine would also lose its identity.
            if machine.has_other_disks() && !self.power.fails_syncs_of(number) {
                Trouble::Replaced
            } else {
                Trouble::Rot
            },
        ]);
        let files = machine.files();
        let until = now + self.rng.millis(200, if harm == Trouble::Hung { HUNG_MILLIS } else { 6000 });
        match harm {
            Trouble::Rot => {
                let count = u32::try_from(20 + self.rng.below(1000)).expect("few");
                // A single-disk machine has only one copy of its metadata, so only its extents are corrupted.
                let part = if machine.has_other_disks() { path.clone() } else { path.join("extents") };
                files.flip_bits(&part, count, self.rng.below(u64::MAX));
            }
            Trouble::Errors => files.fail_path(&path, Failure::Io),
            Trouble::Slow => machine.slow_down(&path, self.rng.millis(50, 3000)),
            Trouble::Hung => machine.hang(&path),
            Trouble::Full => files.set_capacity(&path, files.used(&path) + self.rng.below(1 << 20)),
            Trouble::Missing | Trouble::Replaced => files.vanish(&path),
        }
        self.note(now, &format!("{harm:?} on {} of {}", path.display(), machine.name));
        self.harm = Harm::Done { machine: number, path, harm, until };
    }

    fn end_harm(&mut self, now: Duration) {
        let next = Harm::None { until: now + self.rng.millis(200, 3000), rotten: None };
        let Harm::Done { machine: number, path, harm, .. } = std::mem::replace(&mut self.harm, next) else { return };
        let machine = &self.machines[number];
        let files = machine.files();
        match harm {
            Trouble::Rot => {
                if let Harm::None { rotten, .. } = &mut self.harm {
                    *rotten = Some(number);
                }
            }
            Trouble::Errors => files.heal_path(&path),
            Trouble::Slow => machine.speed_up(),
            Trouble::Hung => machine.end_hang(),
            Trouble::Full => machine.free_disks(),
            Trouble::Missing => files.reattach(&path),
            Trouble::Replaced => files.mount(&path),
        }
        self.note(now, &format!("{harm:?} has ended on {} of {}", path.display(), machine.name));
    }

    fn note(&self, now: Duration, what: &str) {
        self.history.lock().note(now, what);
    }
}
