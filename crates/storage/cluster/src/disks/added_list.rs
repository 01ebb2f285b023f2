//! The file on each disk that lists the disks that were added at run time (`docs/formats/node-document.md`).
//!
//! The roster lists them too, but it is part of the metadata, and the newest mirrors may be on the added disks. A start
//! must therefore find those disks before it opens the metadata. The file is only a hint: a listed directory is used
//! only if it contains the listed disk.

use std::ffi::OsStr;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use disk::DiskIdentity;
use env::Env;
use placement::DiskId;

use super::marker::newest_start;
use super::monitor::Monitor;
use super::{Found, Roster, Site, look, small_file};
use crate::topology::Topology;

const NAME: &str = "added-disks";
const VERSION: u8 = 1;

/// The ID and the directory of each added disk.
type List = Vec<(DiskId, Vec<u8>)>;

/// Returns the content of the file for `roster`. It is empty if no disk was added.
fn encode(roster: &Roster) -> Vec<u8> {
    let added = roster.disks.iter().filter(|(_, entry)| entry.is_added && !entry.state.is_removed());
    let list: List = added.map(|(id, entry)| (*id, entry.path.as_os_str().as_bytes().to_vec())).collect();
    if list.is_empty() {
        Vec::new()
    } else {
        postcard::to_stdvec(&(VERSION, list)).expect("plain values can be encoded")
    }
}

/// Returns the list on `disk`. A file that is unreadable or has another version counts as empty. Blocks.
fn read(env: &Env, disk: &Path) -> List {
    let bytes = small_file::read(env, disk, NAME).ok().flatten().unwrap_or_default();
    match postcard::from_bytes::<(u8, List)>(&bytes) {
        Ok((VERSION, list)) => list,
        Ok(_) | Err(_) => List::new(),
    }
}

/// Makes `bytes` the content of the file on `disk`. A missing file counts as empty. Durable on return. Blocks.
fn write(env: &Env, disk: &Path, bytes: &[u8]) -> io::Result<()> {
    let is_current = small_file::read(env, disk, NAME).is_ok_and(|old| old.unwrap_or_default() == bytes);
    if is_current { Ok(()) } else { small_file::replace(env, disk, NAME, bytes) }
}

/// Returns `sites`, followed by the added disks of the cluster `cluster_id` that they list. The lists of those disks
/// are followed too, because a disk that is out of service has an old list. Blocks.
pub(crate) fn with_added_disks(env: &Env, mut sites: Vec<Site>, cluster_id: u128) -> Vec<Site> {
    let mut next = 0;
    while let Some(site) = sites.get(next) {
        let listed = if matches!(site.found, Found::Disk(_)) { read(env, &site.path) } else { List::new() };
        for (id, path) in &listed {
            let path = Path::new(OsStr::from_bytes(path));
            let expected = DiskIdentity { cluster_id, disk_id: id.0 };
            let has_disk = |site: &Site| matches!(site.found, Found::Disk(found) if found == expected);
            if !sites.iter().any(|site| site.path == path || has_disk(site)) {
                let known: Vec<PathBuf> = sites.iter().map(|site| site.path.clone()).collect();
                // Any problem with the directory is reported later, when the roster's disks are opened.
                sites.extend(look(env, path, newest_start(env, &known)).ok().filter(has_disk));
            }
        }
        next += 1;
    }
    sites
}

impl Monitor {
    /// Writes the list of added disks to each open disk that does not have its current version.
    pub(super) async fn list_added_disks(&mut self, topology: &Topology) {
        let bytes = encode(self.disks.roster());
        let open = || topology.disks().iter().filter(|(_, disk)| disk.local().is_some());
        self.added_lists.retain(|id, written| *written == bytes && open().any(|(other, _)| other == id));
        for (id, disk) in open() {
            if self.added_lists.contains_key(id) {
                continue;
            }
            let (env, path, content) = (self.env.clone(), disk.path.clone(), bytes.clone());
            match self.probes.run(&disk.path, move || write(&env, &path, &content)).await {
                Some(Ok(())) => drop(self.added_lists.insert(*id, bytes.clone())),
                failed => tracing::warn!(path = %disk.path.display(), ?failed, "cannot write the list of added disks"),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disks::Entry;

    #[test]
    fn golden_list_of_added_disks() {
        let entry = |path: &str, is_added| Entry { path: path.into(), is_added, ..Entry::default() };
        let roster =
            Roster { disks: [(DiskId(1), entry("/named", false)), (DiskId(300), entry("/added", true))].into() };
        let mut samples = golden::Samples::new("file-added-disks");
        samples.add(7, "added-disks", encode(&roster));
        samples.check();
    }
}
