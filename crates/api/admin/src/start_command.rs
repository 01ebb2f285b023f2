//! Advises the operator to name all disks of a grown node in its start command, if the node cannot record them.
//!
//! Without a writable state directory, a node finds added disks only through those that its command names. The loss of
//! the named disks then stops the node, although the erasure code may tolerate it. A state directory may also end with
//! its container, so a command that names no disk at all always gets the advice.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use admin_wire::disks::StartCommand;

use crate::api::AdminState;

/// The storage directories that the start command of a node names.
#[derive(Clone, Debug)]
pub struct NamedDirectories {
    /// The directories, without symbolic links.
    pub paths: Arc<[PathBuf]>,
    /// Whether the node records all its disks in a state directory.
    pub is_recorded: bool,
}

/// Returns the advice for this node, if its command omits disks and names no more than may be lost.
pub(crate) fn of_own_node(state: &AdminState) -> Option<StartCommand> {
    after_removal(state, "")
}

/// Returns the advice for this node without the disk that has the full ID `removed`, which may still be open.
pub(crate) fn after_removal(state: &AdminState, removed: &str) -> Option<StartCommand> {
    let NamedDirectories { paths, is_recorded } = &state.named_directories;
    let (node, topology) = (state.cluster.node(), state.cluster.topology());
    let (gone, others): (Vec<_>, Vec<_>) = topology.disks().iter().partition(|(id, _)| id.to_string() == removed);
    let working = others.into_iter().map(|(_, disk)| disk).filter(|disk| disk.node == node && disk.is_responsive());
    let (named, omitted): (Vec<_>, Vec<_>) = working.partition(|disk| paths.contains(&disk.path));
    // A store without parity is usually about to get some.
    let tolerated = usize::from(topology.standard_table().profile().parity()).max(1);
    let is_fragile = !omitted.is_empty() && named.len() <= if *is_recorded { 0 } else { tolerated };
    let mut directories = directories(state, node.0);
    directories.retain(|path| gone.iter().all(|(_, disk)| disk.node != node || disk.path != *path));
    is_fragile.then(|| command(node.0, Some(named.len() as u64), directories))
}

/// Returns the advice for `node` after it has added the directory `added`. Another node is assumed to be set
/// up like this one, but its command is unknown.
pub(crate) fn after_addition(state: &AdminState, node: u64, added: &Path) -> Option<StartCommand> {
    if node == state.cluster.node().0 || state.named_directories.is_recorded {
        return of_own_node(state);
    }
    let mut directories = directories(state, node);
    directories.insert(added.to_path_buf());
    Some(command(node, None, directories))
}

fn directories(state: &AdminState, node: u64) -> BTreeSet<PathBuf> {
    let disks = state.cluster.health().disks.into_iter();
    disks.filter(|disk| disk.node.0 == node).map(|disk| disk.path).collect()
}

fn command(node: u64, named: Option<u64>, directories: BTreeSet<PathBuf>) -> StartCommand {
    StartCommand { node, named, directories: directories.iter().map(|path| path.display().to_string()).collect() }
}
