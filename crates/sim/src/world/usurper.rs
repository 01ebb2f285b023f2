//! A five-node scenario in which a log entry commits after it was overwritten on its leader (Ongaro's thesis, §3.6.2).
//!
//! The leader is partitioned together with one follower, the heir, which receives its newest entries. The other three
//! nodes elect a new leader, the usurper. The usurper is then partitioned with the former leader and overwrites its
//! newest entries. Finally the remaining nodes elect the heir, which still has those entries.

use std::sync::Arc;
use std::time::Duration;

use super::machine::Machine;
use crate::dice::Dice;

/// How many machines it takes.
pub(super) const MACHINES: usize = 5;
/// How long an election may take before all links are whole again.
const PATIENCE: Duration = Duration::from_secs(6);
/// How long the usurper has to replace the entries: longer than a call waits that was lost.
const HEAD_START: Duration = Duration::from_millis(1300);

/// An usurpation under way.
pub(super) struct Usurpation {
    leader: usize,
    /// Who shares a side with the leader: first the heir, then the usurper.
    companion: usize,
    has_usurper: bool,
    /// Until when the heir reaches nobody.
    heir_waits: Option<Duration>,
    until: Duration,
}

impl Usurpation {
    /// Leaves the leader of `machines`, if there is one, alone with another machine.
    pub(super) fn begin(sim: &turmoil::Sim<'_>, machines: &[Arc<Machine>], dice: &Dice) -> Option<Self> {
        let leader = machines.iter().position(|machine| machine.is_leader())?;
        let step = 1 + usize::try_from(dice.below(machines.len() as u64 - 1)).expect("below a length");
        let heir = (leader + step) % machines.len();
        part(sim, machines, &[leader, heir]);
        Some(Self { leader, companion: heir, has_usurper: false, heir_waits: None, until: sim.elapsed() + PATIENCE })
    }

    /// Does what is due. False once it is over: then all links are whole.
    pub(super) fn act(&mut self, sim: &turmoil::Sim<'_>, machines: &[Arc<Machine>]) -> bool {
        if self.heir_waits.take_if(|until| *until <= sim.elapsed()).is_some() {
            part(sim, machines, &[self.leader, self.companion]);
        }
        let is_apart = |number: &usize| *number != self.leader && *number != self.companion;
        let elected = (0..machines.len()).filter(is_apart).find(|number| machines[*number].is_leader());
        match elected {
            Some(usurper) if !self.has_usurper => {
                part(sim, machines, &[self.leader, usurper]);
                let heir = machines[self.companion].name.as_str();
                for other in machines.iter().filter(|other| other.name != heir) {
                    sim.partition(heir, other.name.as_str());
                }
                self.heir_waits = Some(sim.elapsed() + HEAD_START);
                (self.companion, self.has_usurper, self.until) = (usurper, true, sim.elapsed() + PATIENCE);
                true
            }
            None if sim.elapsed() < self.until => true,
            _ => {
                part(sim, machines, &[]);
                false
            }
        }
    }

    /// What it looks like.
    pub(super) fn describe(&self, machines: &[Arc<Machine>]) -> String {
        format!("{} and {} are alone", machines[self.leader].name, machines[self.companion].name)
    }
}

/// Cuts those of one `side` off from the others; whatever is under way between them is lost.
pub(super) fn part(sim: &turmoil::Sim<'_>, machines: &[Arc<Machine>], side: &[usize]) {
    for (one, other) in (0..machines.len()).flat_map(|one| (0..one).map(move |other| (one, other))) {
        let [this, that] = [one, other].map(|number| machines[number].name.as_str());
        match side.contains(&one) == side.contains(&other) {
            true => sim.repair(this, that),
            false => sim.partition(this, that),
        }
    }
}
