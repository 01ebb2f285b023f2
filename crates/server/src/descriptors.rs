//! Divides the file descriptor limit between the store and network connections.

use http_server::Limits;

/// Maximum number of open metadata files: packs, log segments and temporary files.
const METADATA_FILES: usize = 320;

/// Open files per disk, besides the extents that it reads.
const DISK_FILES: usize = 16;

/// Maximum number of extents that a disk keeps open, given enough descriptors.
const EXTENTS_MAX: usize = 256;

/// The division of the process's file descriptors. The store's share is reserved first, and clients get the rest.
/// Additional connections wait to be accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Descriptors {
    /// Files that each disk may keep open for reading.
    pub(crate) disk_files_max: usize,
    /// Maximum number of client connections per listener.
    pub(crate) connections_max: usize,
}

impl Descriptors {
    /// Divides `limit` among a store with `disk_count` disks, its clients and other nodes.
    pub(crate) fn share(limit: u64, disk_count: usize) -> Self {
        let limit = usize::try_from(limit).unwrap_or(usize::MAX);
        let disk_count = disk_count.max(1);
        let wanted = METADATA_FILES + disk_count * (DISK_FILES + EXTENTS_MAX);
        let store = wanted.min(limit / 2);
        let disk_files_max = (store.saturating_sub(METADATA_FILES.min(store / 2)) / disk_count)
            .saturating_sub(DISK_FILES)
            .clamp(4, EXTENTS_MAX);
        // Half of the remaining file descriptors are left for the other listeners and for connections to other nodes.
        let connections_max = ((limit - store) / 2).clamp(16, Limits::default().connections_max);
        Self { disk_files_max, connections_max }
    }

    /// Returns the limits of a client listener. Half of its connections may be paused.
    pub(crate) fn limits(self) -> Limits {
        Limits { connections_max: self.connections_max, pauses_max: self.connections_max / 2, ..Limits::default() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_store_has_its_share_whatever_clients_do() {
        let plenty = Descriptors::share(524_288, 12);
        assert_eq!(plenty, Descriptors { disk_files_max: 256, connections_max: 4096 });
        for (limit, disks) in [(1024, 1), (1024, 6), (4096, 12), (256, 1)] {
            let Descriptors { disk_files_max, connections_max } = Descriptors::share(limit, disks);
            let store = disks * (disk_files_max + DISK_FILES) + METADATA_FILES.min(usize::try_from(limit).unwrap() / 4);
            assert!(store + connections_max <= usize::try_from(limit).unwrap(), "{limit} {disks}");
            assert!(4 <= disk_files_max && 16 <= connections_max);
        }
    }
}
