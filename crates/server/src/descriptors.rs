//! Divides the file descriptor limit between the store and network connections.

use s3::Limits;

/// What the metadata has open at most: packs, log segments and what is written for a moment.
const METADATA_FILES: usize = 320;

/// What a disk has open besides the extents that it reads.
const DISK_FILES: usize = 16;

/// Extents that a disk keeps open where there are enough descriptors.
const EXTENTS_MAX: usize = 256;

/// The shares of the descriptors that the process may have. Those of the store are kept back: clients get what is left,
/// and more of them wait to be accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Descriptors {
    /// Files that each disk may keep open for reading.
    pub(crate) disk_files_max: usize,
    /// Connections of clients to one address.
    pub(crate) connections_max: usize,
}

impl Descriptors {
    /// Shares `limit` among the store, on so many disks, its clients, and other nodes.
    pub(crate) fn share(limit: u64, disk_count: usize) -> Self {
        let limit = usize::try_from(limit).unwrap_or(usize::MAX);
        let disk_count = disk_count.max(1);
        let wanted = METADATA_FILES + disk_count * (DISK_FILES + EXTENTS_MAX);
        let store = wanted.min(limit / 2);
        let disk_files_max = (store.saturating_sub(METADATA_FILES.min(store / 2)) / disk_count)
            .saturating_sub(DISK_FILES)
            .clamp(4, EXTENTS_MAX);
        // As many go to the other listeners, and to connections to other nodes.
        let connections_max = ((limit - store) / 2).clamp(16, Limits::default().connections_max);
        Self { disk_files_max, connections_max }
    }

    /// The limits of a listener for clients. Half of them may pause.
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
