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
use crate::dice::Dice;

/// I/O calls within which the power goes, if they happen in time.
const CALLS_MAX: [u64; 2] = [40, 400];
/// How long the power waits for that call.
const CALLS_SPAN: Duration = Duration::from_secs(2);
/// Before another leader is elected, in milliseconds.
const SOON_MILLIS: u64 = 300;

/// Stops machines, starts them, and sets their clocks.
pub(super) struct PowerNemesis {
    machines: Arc<Vec<Arc<Machine>>>,
    history: Arc<Mutex<History>>,
    upgrading: Arc<Upgrading>,
    dice: Dice,
    clocks: Clocks,
    state: State,
}

#[derive(Clone, Copy)]
enum State {
    Fine { until: Duration },
    Going { machine: usize, stop: Stop, until: Duration },
    Gone { machine: usize, stop: Stop, until: Duration },
}

/// How a machine stops.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stop {
    /// Its process ends; the kernel keeps what was written.
    Kill,
    /// What was not synced may be lost.
    PowerCut,
    /// Its syncs fail, and then its process ends. The next one reads bytes that no device has, and loses its power
    /// soon after it has built on them.
    FailedSyncs,
}

impl PowerNemesis {
    pub(super) fn new(
        machines: Arc<Vec<Arc<Machine>>>,
        history: Arc<Mutex<History>>,
        upgrading: Arc<Upgrading>,
        seed: u64,
    ) -> Self {
        let dice = Dice::new(seed);
        let state = State::Fine { until: dice.millis(500, 6000) };
        // Dice of their own: what happens otherwise does not depend on them.
        Self { machines, history, upgrading, dice, clocks: Clocks::new(!seed), state }
    }

    /// Whether all syncs of this machine fail now.
    pub(super) fn fails_syncs_of(&self, number: usize) -> bool {
        matches!(self.state, State::Going { machine, stop: Stop::FailedSyncs, .. } if machine == number)
    }

    /// Does what is due. The machine `bereft` has just lost a disk for good: if its others failed too, no copy of its
    /// log would be known to be complete.
    pub(super) fn act(&mut self, sim: &mut turmoil::Sim<'_>, network: &mut NetworkNemesis, bereft: Option<usize>) {
        let now = sim.elapsed();
        match self.state {
            State::Fine { until } if until <= now => self.state = self.plan_stop(now, bereft),
            State::Going { machine, stop, until } if self.machines[machine].files().has_crashed() || until <= now => {
                self.stop(sim, machine, stop);
                let millis_max =
                    if stop == Stop::FailedSyncs { SOON_MILLIS } else { self.dice.pick(&[SOON_MILLIS, 4000]) };
                self.state = State::Gone { machine, stop, until: now + self.dice.millis(0, millis_max) };
            }
            State::Gone { machine, stop, until } if until <= now => {
                self.machines[machine].install(self.upgrading.next());
                self.start(sim, network, machine);
                self.state = if stop == Stop::FailedSyncs {
                    State::Going { machine, stop: Stop::PowerCut, until: now + self.dice.millis(20, 600) }
                } else {
                    State::Fine { until: now + self.dice.millis(200, 4000) }
                };
            }
            _ => {}
        }
        if let Some(what) = self.clocks.act(now, &self.machines) {
            self.note(now, &what);
        }
    }

    /// From now on all machines run, with a release that may, and all clocks are right.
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
                    self.stop(sim, number, self.dice.pick(&[Stop::Kill, Stop::PowerCut]));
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
        let stop = self.dice.pick(&[Stop::Kill, Stop::PowerCut, Stop::PowerCut, worst]);
        let span = if stop == Stop::FailedSyncs {
            files.fail_syncs();
            self.dice.millis(10, 150)
        } else {
            files.fail_call(files.calls() + self.dice.below(self.dice.pick(&CALLS_MAX)), Failure::Crash);
            // Not always at a call: what a disk was asked for last, others have mostly been told.
            self.dice.pick(&[Duration::ZERO, CALLS_SPAN, CALLS_SPAN])
        };
        State::Going { machine, stop, until: now + span }
    }

    /// A machine to stop: every other time one that leads.
    fn pick_machine(&self) -> usize {
        let any = usize::try_from(self.dice.below(self.machines.len() as u64)).expect("below a length");
        let wants_leader = self.dice.below(2) == 0;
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
        self.note(sim.elapsed(), &format!("{} starts, reaching level {}", machine.name, machine.release().highest));
        if 1 < self.machines.len() && self.dice.below(4) == 0 {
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
