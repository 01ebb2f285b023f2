//! Injects crashes and power cuts, and restarts the machines, one at a time.

use std::sync::Arc;
use std::time::Duration;

use env::Failure;
use parking_lot::Mutex;

use super::clocks::Clocks;
use super::history::History;
use super::machine::Machine;
use super::network::NetworkNemesis;
use super::release::{Release, Upgrading};
use crate::rng::Rng;

/// Upper bounds for the random number of I/O calls after which an injected crash stops the machine.
const CALLS_MAX: [u64; 2] = [40, 400];
/// Maximum time to wait for the I/O call at which the machine is to crash.
const CALLS_SPAN: Duration = Duration::from_secs(2);
/// A downtime too short for a leader election, in milliseconds.
const SOON_MILLIS: u64 = 300;

/// The fault injector that stops machines, starts them, and sets their clocks.
pub(super) struct PowerNemesis {
    machines: Arc<Vec<Arc<Machine>>>,
    history: Arc<Mutex<History>>,
    upgrading: Arc<Upgrading>,
    rng: Rng,
    clocks: Clocks,
    state: State,
}

#[derive(Clone, Copy)]
enum State {
    Fine { until: Duration },
    Going { machine: usize, stop: Stop, until: Duration },
    Gone { machine: usize, stop: Stop, until: Duration },
}

/// The fault with which a simulated machine stops.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stop {
    /// The process is killed. The kernel keeps its unsynced writes.
    Kill,
    /// Power is lost, and unsynced writes may be lost with it.
    PowerCut,
    /// Syncs fail, and then the process is killed. The next process reads data that never reached the device, and loses
    /// power soon after it has relied on that data.
    FailedSyncs,
}

impl PowerNemesis {
    pub(super) fn new(
        machines: Arc<Vec<Arc<Machine>>>,
        history: Arc<Mutex<History>>,
        upgrading: Arc<Upgrading>,
        seed: u64,
    ) -> Self {
        let rng = Rng::new(seed);
        let state = State::Fine { until: rng.millis(500, 6000) };
        // The clocks have their own RNG, so that they do not affect the other random choices.
        Self { machines, history, upgrading, rng, clocks: Clocks::new(!seed), state }
    }

    /// Returns whether all syncs of this machine currently fail.
    pub(super) fn fails_syncs_of(&self, number: usize) -> bool {
        matches!(self.state, State::Going { machine, stop: Stop::FailedSyncs, .. } if machine == number)
    }

    /// Stops or starts a machine if that is due. The machine `bereft` has just lost a disk permanently. Its syncs must
    /// not fail too, or no copy of its metadata log would be known to be complete.
    pub(super) fn act(&mut self, sim: &mut turmoil::Sim<'_>, network: &mut NetworkNemesis, bereft: Option<usize>) {
        let now = sim.elapsed();
        match self.state {
            State::Fine { until } if until <= now => self.state = self.plan_stop(now, bereft),
            State::Going { machine, stop, until } if self.machines[machine].files().has_crashed() || until <= now => {
                self.stop(sim, machine, stop);
                let millis_max =
                    if stop == Stop::FailedSyncs { SOON_MILLIS } else { self.rng.pick(&[SOON_MILLIS, 4000]) };
                self.state = State::Gone { machine, stop, until: now + self.rng.millis(0, millis_max) };
            }
            State::Gone { machine, stop, until } if until <= now => {
                self.machines[machine].install(self.upgrading.next());
                self.start(sim, network, machine);
                self.state = if stop == Stop::FailedSyncs {
                    State::Going { machine, stop: Stop::PowerCut, until: now + self.rng.millis(20, 600) }
                } else {
                    State::Fine { until: now + self.rng.millis(200, 4000) }
                };
            }
            _ => {}
        }
        if let Some(what) = self.clocks.act(now, &self.machines) {
            self.note(now, &what);
        }
    }

    /// Ends all faults: every machine runs a compatible release, and all clocks are correct.
    pub(super) fn relent(&mut self, sim: &mut turmoil::Sim<'_>, network: &mut NetworkNemesis) {
        let gone = match self.state {
            State::Fine { .. } => None,
            State::Going { machine, stop, .. } => {
                self.stop(sim, machine, stop);
                Some(machine)
            }
            State::Gone { machine, .. } => Some(machine),
        };
        for number in 0..self.machines.len() {
            if self.machines[number].release().is_late() {
                self.machines[number].install(Release::NEWEST);
                if gone != Some(number) {
                    self.stop(sim, number, self.rng.pick(&[Stop::Kill, Stop::PowerCut]));
                    self.start(sim, network, number);
                }
            }
        }
        if let Some(machine) = gone {
            self.start(sim, network, machine);
        }
        self.clocks.relent(&self.machines);
    }

    fn plan_stop(&self, now: Duration, bereft: Option<usize>) -> State {
        let machine = self.pick_machine();
        let files = self.machines[machine].files();
        let worst = if bereft == Some(machine) { Stop::Kill } else { Stop::FailedSyncs };
        let stop = self.rng.pick(&[Stop::Kill, Stop::PowerCut, Stop::PowerCut, worst]);
        let span = if stop == Stop::FailedSyncs {
            files.fail_syncs();
            self.rng.millis(10, 150)
        } else {
            files.fail_call(files.calls() + self.rng.below(self.rng.pick(&CALLS_MAX)), Failure::Crash);
            // Sometimes stop the machine at once instead of at an I/O call. By that call, other nodes have usually
            // learned of the previous write.
            self.rng.pick(&[Duration::ZERO, CALLS_SPAN, CALLS_SPAN])
        };
        State::Going { machine, stop, until: now + span }
    }

    /// Picks a machine to stop, preferring the leader half of the time.
    fn pick_machine(&self) -> usize {
        let any = usize::try_from(self.rng.below(self.machines.len() as u64)).expect("an index fits");
        let wants_leader = self.rng.below(2) == 0;
        let leader = self.machines.iter().position(|machine| machine.is_leader());
        leader.filter(|_| wants_leader).unwrap_or(any)
    }

    fn stop(&mut self, sim: &mut turmoil::Sim<'_>, number: usize, stop: Stop) {
        let has_power = stop != Stop::PowerCut;
        let machine = &self.machines[number];
        self.note(sim.elapsed(), &format!("{} stops: {stop:?}", machine.name));
        sim.crash(machine.name.as_str());
        machine.lose_process(has_power);
        if !has_power && let Some(what) = self.clocks.boot(number, machine) {
            self.note(sim.elapsed(), &what);
        }
    }

    fn start(&self, sim: &mut turmoil::Sim<'_>, network: &mut NetworkNemesis, number: usize) {
        let machine = &self.machines[number];
        self.note(
            sim.elapsed(),
            &format!("{} starts, supporting feature level {}", machine.name, machine.release().highest),
        );
        if 1 < self.machines.len() && self.rng.below(4) == 0 {
            machine.move_away(&self.machines);
            self.note(sim.elapsed(), &format!("{} is at {}", machine.name, machine.address()));
        }
        sim.bounce(machine.name.as_str());
        if let Some(what) = network.greet(sim, number) {
            self.note(sim.elapsed(), &what);
        }
    }

    fn note(&self, now: Duration, what: &str) {
        self.history.lock().note(now, what);
    }
}
