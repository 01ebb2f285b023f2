//! The temporary impairments that precede a promise, and the permanent failures that test it.

use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;

use env::Failure as FileFailure;

use super::wait_until;
use crate::rng::Rng;
use crate::simulation::machine::Machine;

/// A temporary fault. Writes during it leave missing shards or handoff shards behind.
#[derive(Clone)]
pub(super) enum Impairment {
    /// Nothing is wrong.
    None,
    /// All calls to a disk fail.
    Disk(Arc<Machine>, PathBuf),
    /// These metadata directories of a machine fail, which leaves it two mirrors. Its shards are not affected.
    Mirrors(Arc<Machine>, Vec<PathBuf>),
    /// A machine is off.
    Stopped(Arc<Machine>),
    /// A machine runs, but reaches no other.
    Isolated(Arc<Machine>),
    /// All machines lose power, and this one stays off.
    LeftOff(Arc<Machine>),
}

impl Impairment {
    pub(super) fn pick(machines: &[Arc<Machine>], rng: &Rng) -> Self {
        let machine = rng.pick(&Vec::from_iter(machines)).clone();
        match rng.below(if machines.len() < 3 { 4 } else { 9 }) {
            0 => Self::None,
            1 | 2 => Self::Disk(machine.clone(), machine.pick_disk(rng)),
            3 => Self::Mirrors(machine.clone(), all_but_two_mirrors(&machine)),
            4 | 5 => Self::Stopped(machine),
            6 => Self::Isolated(machine),
            _ => Self::LeftOff(machine),
        }
    }

    /// Returns whether the other machines cannot reach `machine`.
    pub(super) fn cuts_off(&self, machine: &Machine) -> bool {
        matches!(self, Self::Stopped(it) | Self::Isolated(it) | Self::LeftOff(it) if it.name == machine.name)
    }

    pub(super) fn begin(&self, sim: &mut turmoil::Sim<'_>, machines: &[Arc<Machine>]) {
        let others = machines.iter().filter(|machine| !self.cuts_off(machine));
        match self {
            Self::None => {}
            Self::Disk(machine, path) => machine.files().fail_path(path, FileFailure::Io),
            Self::Mirrors(machine, paths) => paths.iter().for_each(|it| machine.files().fail_path(it, FileFailure::Io)),
            Self::Stopped(machine) => stop(sim, machine),
            Self::Isolated(machine) => {
                others.for_each(|other| sim.partition(machine.name.as_str(), other.name.as_str()))
            }
            Self::LeftOff(_) => {
                machines.iter().for_each(|machine| stop(sim, machine));
                others.for_each(|other| sim.bounce(other.name.as_str()));
            }
        }
    }

    /// Waits until the node on `asked` runs and can know of the impairment. It can find out by itself that another node
    /// does not respond, but it learns of a failed disk only from that disk's node.
    pub(super) async fn await_effect(self, asked: Arc<Machine>) {
        let can_know = || {
            let Some(node) = asked.node() else { return false };
            if let Self::Mirrors(machine, paths) = &self {
                return working_mirrors(machine).iter().all(|mirror| !paths.contains(mirror));
            }
            let Self::Disk(machine, path) = &self else { return true };
            let (owner, topology) = (machine.node().map(|owner| owner.cluster.node()), node.cluster.topology());
            let mut disks = topology.disks().values().filter(|disk| disk.is_responsive() && disk.path == *path);
            owner.is_some_and(|owner| disks.all(|disk| disk.node != owner))
        };
        wait_until(can_know).await;
    }

    pub(super) fn end(&self, sim: &mut turmoil::Sim<'_>, machines: &[Arc<Machine>]) {
        let others = machines.iter().filter(|machine| !self.cuts_off(machine));
        match self {
            Self::None => {}
            Self::Disk(machine, path) => machine.files().heal_path(path),
            Self::Mirrors(machine, paths) => paths.iter().for_each(|path| machine.files().heal_path(path)),
            Self::Stopped(machine) | Self::LeftOff(machine) => sim.bounce(machine.name.as_str()),
            Self::Isolated(machine) => others.for_each(|other| sim.repair(machine.name.as_str(), other.name.as_str())),
        }
    }
}

/// Returns the directories of the complete mirrors of a running machine.
fn working_mirrors(machine: &Machine) -> Vec<PathBuf> {
    let mirrors = machine.node().into_iter().flat_map(|node| node.cluster.health().mirrors);
    mirrors.filter(|mirror| mirror.in_service && mirror.complete).map(|mirror| mirror.directory).collect()
}

/// Returns the metadata directories of all open disks of a machine, except two that hold complete mirrors.
fn all_but_two_mirrors(machine: &Machine) -> Vec<PathBuf> {
    let mirrors = working_mirrors(machine);
    let (Some(node), [first, second, ..]) = (machine.node(), mirrors.as_slice()) else { return Vec::new() };
    let topology = node.cluster.topology();
    let directories = topology.local_disks().map(|disk| disk.path().join("meta"));
    directories.filter(|directory| directory != first && directory != second).collect()
}

impl fmt::Display for Impairment {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::None => write!(out, "nothing is impaired"),
            Self::Disk(machine, path) => write!(out, "{} of {} fails", path.display(), machine.name),
            Self::Mirrors(machine, paths) => write!(out, "{paths:?} of {} fail", machine.name),
            Self::Stopped(machine) => write!(out, "{} stops", machine.name),
            Self::Isolated(machine) => write!(out, "{} is isolated", machine.name),
            Self::LeftOff(machine) => write!(out, "all machines restart except {}", machine.name),
        }
    }
}

/// The permanent loss of one disk of a machine, or of the whole machine.
#[derive(Clone)]
pub(super) struct Failure {
    pub(super) machine: Arc<Machine>,
    pub(super) disk: Option<PathBuf>,
}

impl Failure {
    pub(super) fn cause(&self, sim: &mut turmoil::Sim<'_>) {
        match &self.disk {
            Some(path) => self.machine.files().fail_path(path, FileFailure::Io),
            None => stop(sim, &self.machine),
        }
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.disk {
            Some(path) => write!(out, "{} of {}", path.display(), self.machine.name),
            None => write!(out, "{}", self.machine.name),
        }
    }
}

/// Cuts the power of a machine.
pub(in crate::simulation) fn stop(sim: &mut turmoil::Sim<'_>, machine: &Machine) {
    sim.crash(machine.name.as_str());
    machine.lose_process(false);
}
