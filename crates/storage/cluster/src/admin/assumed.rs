//! [`Assumed`]: the disks and nodes after a command that has not run, for its plan and its preview.

use std::collections::BTreeSet;
use std::path::Path;

use meta::{Consensus, level};
use placement::{DiskId, NodeId};

use super::class::FileSystemSpace;
use super::disks::{DiskCommand, find_disk};
use super::drain::Drain;
use super::refusal::SafetyChecks;
use crate::cluster::Cluster;
use crate::disks::candidate::Candidate;
use crate::disks::{Entry, check_disk_kind};
use crate::error::Result;
use crate::membership::fleet::Fleet;

/// The ID of a disk that has not been added.
pub(crate) const NEW_DISK: DiskId = DiskId(u128::MAX);

/// A command that changes the disks or the nodes. A disk is named by the first hexadecimal digits of its ID.
#[derive(Clone, Copy, Debug)]
pub enum HardwareCommand<'a> {
    /// Adds a directory to a node, optionally with a kind.
    Add(u64, &'a Path, Option<&'a str>),
    /// Sets the kind of a disk.
    Label(&'a str, &'a str),
    /// Drains a disk or a node.
    Drain(Drain<'a>),
    /// Removes a disk.
    Remove(&'a str),
}

/// The difference between the present hardware and that after a command. The default is none.
#[derive(Clone, Debug, Default)]
pub struct Assumed {
    /// The disks that are drained, removed or replaced.
    pub leaving: BTreeSet<DiskId>,
    pub(super) removed: Option<NodeId>,
    label: Option<(DiskId, String)>,
    pub(crate) added: Option<(NodeId, Candidate)>,
}

impl Assumed {
    /// Returns the hardware without the `leaving` disks.
    fn without(leaving: BTreeSet<DiskId>) -> Self {
        Self { leaving, ..Self::default() }
    }

    /// Returns `fleet` after the command.
    pub(crate) fn fleet(&self, mut fleet: Fleet) -> Fleet {
        for (id, entry) in fleet.rosters.values_mut().flat_map(|roster| &mut roster.disks) {
            if self.leaving.contains(id) {
                entry.state = entry.state.after(DiskCommand::Drain);
            } else if let Some((_, kind)) = self.label.as_ref().filter(|(labelled, _)| labelled == id) {
                entry.kind = Some(kind.clone());
            }
        }
        if let Some(record) = self.removed.and_then(|node| fleet.nodes.members.get_mut(&node.0)) {
            record.leaving = true;
        }
        if let Some((node, Candidate { weight, kind, .. })) = &self.added {
            let entry = Entry { weight: *weight, kind: kind.clone(), ..Entry::default() };
            fleet.rosters.entry(*node).or_default().disks.insert(NEW_DISK, entry);
        }
        fleet
    }

    /// Returns the present `file_systems` with the added disk.
    pub fn file_systems(&self, mut file_systems: Vec<FileSystemSpace>) -> Vec<FileSystemSpace> {
        let Some((node, Candidate { free, file_system_of, .. })) = self.added else { return file_systems };
        match file_systems.iter_mut().find(|space| file_system_of.is_some_and(|disk| space.disks.contains(&disk))) {
            Some(shared) => shared.disks.extend([NEW_DISK]),
            None => file_systems.push(FileSystemSpace { node, disks: [NEW_DISK].into(), live: 0, free }),
        }
        file_systems
    }
}

impl Cluster {
    /// Returns the hardware after `command`, and changes nothing.
    ///
    /// # Errors
    ///
    /// The refusals of the command, except those of [`Cluster::check_drain`]. A removal may still have to wait for a
    /// mirror or for handoff shards.
    pub async fn assume(&self, command: HardwareCommand<'_>) -> Result<Assumed> {
        let view = self.consensus.read().await?.view;
        let fleet = Fleet::read(view.as_ref())?;
        if let HardwareCommand::Add(_, _, Some(kind)) | HardwareCommand::Label(_, kind) = command {
            level::require(view.as_ref(), level::CLASSES)?;
            check_disk_kind(kind)?;
        }
        drop(view);
        let checks = SafetyChecks { cluster: self, fleet: &fleet, is_recoded: false };
        Ok(match command {
            HardwareCommand::Add(node, path, kind) => {
                self.check_node(&fleet.nodes, node, false)?;
                let found = self.inspect_directory(NodeId(node), path).await?;
                let replaced = fleet.all_disks().find(|(_, id, _)| Some(*id) == found.replaces);
                let kind = kind.map(str::to_owned).or_else(|| replaced?.2.kind.clone()).or_else(|| found.kind.clone());
                let leaving = BTreeSet::from_iter(found.replaces);
                Assumed { added: Some((NodeId(node), Candidate { kind, ..found })), ..Assumed::without(leaving) }
            }
            HardwareCommand::Label(digits, kind) => {
                let (_, disk) = find_disk(self, digits).await?;
                checks.refuse_label(disk, Some(kind)).await?;
                Assumed { label: Some((disk, kind.to_owned())), ..Assumed::default() }
            }
            HardwareCommand::Drain(drain) => {
                let removed = if let Drain::Removal(node) = drain { Some(NodeId(node)) } else { None };
                let taken = self.taken_by(&fleet, drain).await?;
                let leaving = fleet.all_disks().filter(|(node, id, _)| taken.includes(*node, *id));
                Assumed { removed, ..Assumed::without(leaving.map(|(_, id, _)| id).collect()) }
            }
            HardwareCommand::Remove(digits) => {
                let (node, disk) = find_disk(self, digits).await?;
                checks.refuse_undrained(node, disk).await?;
                Assumed::without([disk].into())
            }
        })
    }
}
