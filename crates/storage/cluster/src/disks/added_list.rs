//! The file on each disk that lists the disks that were added at run time (`docs/formats/node-document.md`).
//!
//! The roster lists them too, but it is part of the metadata, and the newest mirrors may be on the added disks.
//! Releases without epochs therefore find those disks through this file. It is only a hint: a listed directory is used
//! only if it contains the listed disk.

use std::ffi::OsStr;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use env::{Env, Files};
use placement::DiskId;

use super::monitor::Monitor;
use super::{Roster, small_file};
use crate::topology::Topology;

const NAME: &str = "added-disks";
const VERSION: u8 = 1;

/// The ID and the directory of each added disk.
type List = Vec<(DiskId, Vec<u8>)>;

/// Returns the content of the file for `roster`. It is empty if no disk was added.
fn encode(roster: &Roster) -> Vec<u8> {
    let added = roster.disks.iter().filter(|(_, entry)| entry.is_added && !entry.state.is_removed());
    let list: List = added.map(|(id, entry)| (*id, entry.path.as_os_str().as_bytes().to_vec())).collect();
    if list.is_empty() { Vec::new() } else { postcard::to_vec(&(VERSION, list)).expect("plain values can be encoded") }
}

/// Returns the list on `disk`. A file that is unreadable or has another version counts as empty. Blocks.
pub(crate) fn read(files: &dyn Files, disk: &Path) -> Vec<(DiskId, PathBuf)> {
    let bytes = small_file::read_from(files, disk, NAME).ok().flatten().unwrap_or_default();
    match postcard::from_bytes::<(u8, List)>(&bytes) {
        Ok((VERSION, list)) => list.into_iter().map(|(id, path)| (id, OsStr::from_bytes(&path).into())).collect(),
        Ok(_) | Err(_) => Vec::new(),
    }
}

/// Makes `bytes` the content of the file on `disk`. A missing file counts as empty. Durable on return. Blocks.
fn write(env: &Env, disk: &Path, bytes: &[u8]) -> io::Result<()> {
    let is_current = small_file::read(env, disk, NAME).is_ok_and(|old| old.unwrap_or_default() == bytes);
    if is_current { Ok(()) } else { small_file::replace(env, disk, NAME, bytes) }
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
                failed => {
                    let error = failed.and_then(Result::err);
                    self.note_mirror_error(&disk.path, "cannot write the list of added disks", error);
                }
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
