//! Injects network faults between machines, one at a time.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use super::machine::Machine;
use super::usurper::{self, Usurpation, part};
use crate::rng::Rng;

/// The kinds of fault on the links between one machine and others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Trouble {
    /// The machine's messages are lost in both directions.
    Isolated,
    /// The machine's outgoing messages are lost.
    Mute,
    /// The machine's incoming messages are lost.
    Deaf,
    /// Messages are held back and delivered when the fault ends.
    Held,
    /// Messages sent during the fault arrive long after later messages.
    Late,
}

/// Maximum latency of delayed messages.
const LATENESS_MILLIS: u64 = 4000;
/// Range of the duration of a delay fault. It is short, so that later messages overtake the delayed ones.
const LATE_MILLIS: (u64, u64) = (50, 600);
/// Range of the network latency without a fault.
const LATENCY: [Duration; 2] = [Duration::from_millis(1), Duration::from_millis(10)];

enum State {
    Fine {
        until: Duration,
    },
    Troubled {
        machine: usize,
        /// The machines at the other end of the faulty links.
        others: BTreeSet<usize>,
        trouble: Trouble,
        until: Duration,
    },
    Usurped(Usurpation),
}

/// The network fault injector.
pub(super) struct NetworkNemesis {
    machines: Arc<Vec<Arc<Machine>>>,
    rng: Rng,
    state: State,
}

impl NetworkNemesis {
    pub(super) fn new(machines: Arc<Vec<Arc<Machine>>>, seed: u64) -> Self {
        let rng = Rng::new(seed);
        let until = if machines.len() == usurper::MACHINES { rng.millis(200, 1500) } else { rng.millis(500, 8000) };
        Self { machines, rng, state: State::Fine { until } }
    }

    /// Starts or ends a network fault if that is due, and returns a description of the event.
    pub(super) fn act(&mut self, sim: &turmoil::Sim<'_>) -> Option<String> {
        let now = sim.elapsed();
        match &mut self.state {
            State::Fine { until }
                if self.machines.len() == usurper::MACHINES && *until <= now && self.rng.below(4) != 0 =>
            {
                let usurpation = Usurpation::begin(sim, &self.machines, &self.rng)?;
                let what = usurpation.describe(&self.machines);
                self.state = State::Usurped(usurpation);
                Some(what)
            }
            State::Usurped(usurpation) => {
                let before = usurpation.describe(&self.machines);
                if !usurpation.act(sim, &self.machines) {
                    return self.relent(sim);
                }
                Some(usurpation.describe(&self.machines)).filter(|after| *after != before)
            }
            State::Fine { until } if 1 < self.machines.len() && *until <= now => {
                let machine = self.pick();
                let mut others: BTreeSet<usize> = (0..self.machines.len()).filter(|other| *other != machine).collect();
                // Sometimes spare one link, so that every machine stays reachable from some other machine.
                if self.rng.below(4) == 0 {
                    let spared = self.pick();
                    others.retain(|other| *other != spared);
                }
                let trouble = self.rng.pick(&[
                    Trouble::Isolated,
                    Trouble::Isolated,
                    Trouble::Mute,
                    Trouble::Deaf,
                    Trouble::Held,
                    Trouble::Late,
                    Trouble::Late,
                ]);
                let (shortest, longest) = if trouble == Trouble::Late { LATE_MILLIS } else { (300, 8000) };
                others.iter().for_each(|other| self.begin(sim, trouble, machine, *other));
                let what = format!("{} is {trouble:?} for {}", self.machines[machine].name, self.names(&others));
                self.state =
                    State::Troubled { machine, others, trouble, until: now + self.rng.millis(shortest, longest) };
                Some(what)
            }
            State::Troubled { until, .. } if *until <= now => self.relent(sim),
            _ => None,
        }
    }

    /// Handles the start of machine `started` during a network fault. Half of the time, repairs only its link to the
    /// affected machine. A node that has lost contact with the majority then reaches a node that has just started.
    /// Returns a description of the event.
    pub(super) fn greet(&mut self, sim: &turmoil::Sim<'_>, started: usize) -> Option<String> {
        let is_lucky = self.rng.below(2) == 0;
        let State::Troubled { machine, others, trouble, .. } = &mut self.state else { return None };
        let (machine, trouble) = (*machine, *trouble);
        if !is_lucky || !others.remove(&started) {
            return None;
        }
        self.end(sim, trouble, machine, started);
        Some(format!("{} is no longer {trouble:?} for {}", self.machines[machine].name, self.machines[started].name))
    }

    /// Ends the current network fault, and returns a description of the event.
    pub(super) fn relent(&mut self, sim: &turmoil::Sim<'_>) -> Option<String> {
        let fine = State::Fine { until: sim.elapsed() + self.rng.millis(300, 6000) };
        match std::mem::replace(&mut self.state, fine) {
            State::Troubled { machine, others, trouble, .. } => {
                others.iter().for_each(|other| self.end(sim, trouble, machine, *other));
                Some(format!("{} is no longer {trouble:?}", self.machines[machine].name))
            }
            State::Usurped(_) => {
                part(sim, &self.machines, &[]);
                Some("the network partition has ended".to_owned())
            }
            State::Fine { .. } => None,
        }
    }

    fn begin(&self, sim: &turmoil::Sim<'_>, trouble: Trouble, machine: usize, other: usize) {
        let [this, other] = [machine, other].map(|number| self.machines[number].name.as_str());
        match trouble {
            Trouble::Isolated => sim.partition(this, other),
            Trouble::Mute => sim.partition_oneway(this, other),
            Trouble::Deaf => sim.partition_oneway(other, this),
            Trouble::Held => sim.hold(this, other),
            Trouble::Late => sim.set_link_latency(this, other, self.rng.millis(500, LATENESS_MILLIS)),
        }
    }

    fn end(&self, sim: &turmoil::Sim<'_>, trouble: Trouble, machine: usize, other: usize) {
        let [this, other] = [machine, other].map(|number| self.machines[number].name.as_str());
        match trouble {
            Trouble::Isolated => sim.repair(this, other),
            Trouble::Mute => sim.repair_oneway(this, other),
            Trouble::Deaf => sim.repair_oneway(other, this),
            Trouble::Held => sim.release(this, other),
            Trouble::Late => {
                sim.set_link_latency(this, other, LATENCY[0]);
                sim.set_link_max_message_latency(this, other, LATENCY[1]);
            }
        }
    }

    fn pick(&self) -> usize {
        usize::try_from(self.rng.below(self.machines.len() as u64)).expect("an index fits")
    }

    fn names(&self, machines: &BTreeSet<usize>) -> String {
        machines.iter().map(|machine| self.machines[*machine].name.as_str()).collect::<Vec<_>>().join(", ")
    }
}
