//! A five-node scenario in which a log entry commits after it was overwritten on its leader (Ongaro's thesis, §3.6.2).
//!
//! The leader is partitioned together with one follower, the heir, which receives its newest entries. The other three
//! nodes elect a new leader, the usurper. The usurper is then partitioned with the former leader and overwrites its
//! newest entries. Finally the remaining nodes elect the heir, which still has those entries.

use std::sync::Arc;
use std::time::Duration;

use super::machine::Machine;
use crate::rng::Rng;

/// Number of machines that the scenario of an overwritten log entry needs.
pub(super) const MACHINES: usize = 5;
/// Timeout for each leader election of the scenario, after which all network links are repaired.
const TIMEOUT: Duration = Duration::from_secs(6);
/// Time for the second leader (the usurper) to overwrite the first leader's newest log entries. It exceeds the timeout
/// of a lost call.
const HEAD_START: Duration = Duration::from_millis(1300);

/// The state of a running scenario in which a log entry commits after it was overwritten on its leader.
pub(super) struct Usurpation {
    leader: usize,
    /// The machine in the first leader's partition: first the follower with its newest entries (the heir), then the
    /// second leader (the usurper).
    companion: usize,
    has_usurper: bool,
    /// The time until which the follower with the first leader's newest entries (the heir) is isolated.
    heir_waits: Option<Duration>,
    until: Duration,
}

impl Usurpation {
    /// Partitions the leader and one other machine from the rest. Returns `None` if there is no leader.
    pub(super) fn begin(sim: &turmoil::Sim<'_>, machines: &[Arc<Machine>], rng: &Rng) -> Option<Self> {
        let leader = machines.iter().position(|machine| machine.is_leader())?;
        let step = 1 + usize::try_from(rng.below(machines.len() as u64 - 1)).expect("an index fits");
        let heir = (leader + step) % machines.len();
        part(sim, machines, &[leader, heir]);
        Some(Self { leader, companion: heir, has_usurper: false, heir_waits: None, until: sim.elapsed() + TIMEOUT })
    }

    /// Advances the scenario of the overwritten log entry. Returns false once it is over and all network links are
    /// repaired.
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
                (self.companion, self.has_usurper, self.until) = (usurper, true, sim.elapsed() + TIMEOUT);
                true
            }
            None if sim.elapsed() < self.until => true,
            _ => {
                part(sim, machines, &[]);
                false
            }
        }
    }

    /// Describes the current network partition.
    pub(super) fn describe(&self, machines: &[Arc<Machine>]) -> String {
        format!("{} and {} are isolated", machines[self.leader].name, machines[self.companion].name)
    }
}

/// Partitions the machines in `side` from the others. Messages in flight between the partitions are lost.
pub(super) fn part(sim: &turmoil::Sim<'_>, machines: &[Arc<Machine>], side: &[usize]) {
    for (one, other) in (0..machines.len()).flat_map(|one| (0..one).map(move |other| (one, other))) {
        let [this, that] = [one, other].map(|number| machines[number].name.as_str());
        match side.contains(&one) == side.contains(&other) {
            true => sim.repair(this, that),
            false => sim.partition(this, that),
        }
    }
}
