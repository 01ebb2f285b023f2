//! The extent log: which extents were created, sealed and retired. See `docs/formats/disk.md`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use env::{File, Files, OpenMode};

use crate::commit::is_full;
use crate::extent::Extent;
use crate::frame::Frame;
use crate::{Error, Result};

const MAGIC: &[u8; 4] = b"SROT";
const VERSION: u8 = 1;
const ENTRY_SIZE: usize = 64;
const NAME: &str = "roots";
const NEW_NAME: &str = "roots.new";
/// Growth increment of the extent log's file. Space is preallocated, because entries must fit on a full disk.
const STEP_BYTES: u64 = 64 * 1024;
/// The extent log's file grows when fewer than this many free entries remain.
const SPARE_ENTRIES: u64 = 256;

/// An event in the life of an extent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Event {
    Created {
        extent: u32,
        nonce: u64,
    },
    Sealed {
        extent: u32,
        nonce: u64,
        end: u64,
    },
    Retired {
        extent: u32,
        nonce: u64,
    },
    /// All extent numbers below `extent` have been used.
    FirstFree {
        extent: u32,
    },
}

/// The logged state of an extent that is not retired.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Known {
    pub(crate) nonce: u64,
    /// Offset at which the extent's records end, if the extent is sealed.
    pub(crate) end: Option<u64>,
}

/// The state of the extents that results from replaying the whole extent log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct History {
    /// Extents that exist.
    pub(crate) extents: BTreeMap<u32, Known>,
    /// The retired extents, whose files may be removed.
    pub(crate) retired: BTreeMap<u32, u64>,
    /// The lowest extent number that has never been used.
    pub(crate) first_free: u32,
    /// Number of damaged entries in the extent log.
    pub(crate) damaged: u64,
}

impl History {
    fn apply(&mut self, event: Event) {
        match event {
            Event::Created { extent, nonce } => {
                self.extents.insert(extent, Known { nonce, end: None });
                self.first_free = self.first_free.max(extent + 1);
            }
            Event::Sealed { extent, nonce, end } => {
                self.extents.insert(extent, Known { nonce, end: Some(end) });
                self.first_free = self.first_free.max(extent + 1);
            }
            Event::Retired { extent, nonce } => {
                self.extents.remove(&extent);
                self.retired.insert(extent, nonce);
                self.first_free = self.first_free.max(extent + 1);
            }
            Event::FirstFree { extent } => self.first_free = self.first_free.max(extent),
        }
    }

    /// Returns the shortest sequence of extent log events that reproduces this state.
    fn events(&self) -> Vec<Event> {
        let mut events = vec![Event::FirstFree { extent: self.first_free }];
        for (&extent, known) in &self.extents {
            events.push(match known.end {
                None => Event::Created { extent, nonce: known.nonce },
                Some(end) => Event::Sealed { extent, nonce: known.nonce, end },
            });
        }
        events.extend(self.retired.iter().map(|(&extent, &nonce)| Event::Retired { extent, nonce }));
        events
    }
}

fn encode(event: Event, disk_id: u128) -> [u8; ENTRY_SIZE] {
    let (kind, extent, nonce, end) = match event {
        Event::Created { extent, nonce } => (1, extent, nonce, 0),
        Event::Sealed { extent, nonce, end } => (2, extent, nonce, end),
        Event::Retired { extent, nonce } => (3, extent, nonce, 0),
        Event::FirstFree { extent } => (4, extent, 0, 0),
    };
    let mut frame = Frame::new(MAGIC);
    frame.put(4, &[VERSION, kind]);
    frame.put(8, &extent.to_le_bytes());
    frame.put(16, &nonce.to_le_bytes());
    frame.put(24, &end.to_le_bytes());
    frame.put(32, &disk_id.to_le_bytes());
    frame.seal()
}

enum Entry {
    Free,
    Event(Event),
    Damaged,
    OtherVersion(u8),
}

fn decode(bytes: &[u8], disk_id: u128) -> Entry {
    if bytes.iter().all(|byte| *byte == 0) {
        return Entry::Free;
    }
    let Some(frame) = Frame::<ENTRY_SIZE>::check(bytes, MAGIC) else { return Entry::Damaged };
    if frame.u8(4) != VERSION {
        return Entry::OtherVersion(frame.u8(4));
    }
    let (extent, nonce) = (frame.u32(8), frame.u64(16));
    match frame.u8(5) {
        _ if frame.u128(32) != disk_id => Entry::Damaged,
        1 => Entry::Event(Event::Created { extent, nonce }),
        2 => Entry::Event(Event::Sealed { extent, nonce, end: frame.u64(24) }),
        3 => Entry::Event(Event::Retired { extent, nonce }),
        4 => Entry::Event(Event::FirstFree { extent }),
        _ => Entry::Damaged,
    }
}

/// The extent log, open for appending.
pub(crate) struct ExtentLog {
    file: Arc<dyn File>,
    path: PathBuf,
    disk_id: u128,
    /// Number of extent log entries in use, from the start of the file.
    used: u64,
    /// Number of entries that the extent log's file has space for.
    capacity: u64,
    /// Whether a write or sync of the extent log has failed. All further appends are then rejected.
    poisoned: bool,
}

impl ExtentLog {
    /// Opens the extent log in `directory`, creating it when missing, and reads it.
    pub(crate) fn open(files: &dyn Files, directory: &Path, disk_id: u128) -> Result<(Self, History)> {
        let path = directory.join(NAME);
        let exists = files.exists(&path).map_err(|error| Error::io("stat", &path, error))?;
        if !exists {
            let history = History { first_free: 1, ..History::default() };
            return Ok((Self::create(files, directory, disk_id, &history)?, history));
        }
        let file = files.open(&path, OpenMode::ReadWrite).map_err(|error| Error::io("open", &path, error))?;
        let size = file.size().map_err(|error| Error::io("stat", &path, error))?;
        let mut bytes = vec![0; usize::try_from(size).expect("the extent log fits in memory")];
        file.read_exact_at(&mut bytes, 0).map_err(|error| Error::io("read", &path, error))?;

        let mut history = History { first_free: 1, ..History::default() };
        let mut used = 0usize;
        for (number, entry) in (0..).zip(bytes.as_chunks::<ENTRY_SIZE>().0) {
            match decode(entry, disk_id) {
                Entry::Free => continue,
                Entry::Event(event) => history.apply(event),
                Entry::Damaged => history.damaged += 1,
                Entry::OtherVersion(found) => {
                    return Err(Error::UnknownVersion { path, found: found.into(), supported: VERSION.into() });
                }
            }
            used = number + 1;
        }
        // After a failed sync, the page cache may hold entries that are marked clean but never reached the device.
        // Rewriting them marks them dirty, so that this sync makes them durable before recovery acts on them.
        let read = &bytes[..used * ENTRY_SIZE];
        file.write_all_at(&[read], 0).map_err(|error| Error::io("write", &path, error))?;
        file.sync_data().map_err(|error| Error::io("sync", &path, error))?;
        let capacity = size / ENTRY_SIZE as u64;
        Ok((Self { file, path, disk_id, used: used as u64, capacity, poisoned: false }, history))
    }

    /// Writes a new extent log that reproduces `history`, and atomically replaces any existing log.
    fn create(files: &dyn Files, directory: &Path, disk_id: u128, history: &History) -> Result<Self> {
        let (path, new_path) = (directory.join(NAME), directory.join(NEW_NAME));
        if files.exists(&new_path).map_err(|error| Error::io("stat", &new_path, error))? {
            files.remove(&new_path).map_err(|error| Error::io("remove", &new_path, error))?;
        }
        let file = files.open(&new_path, OpenMode::CreateNew).map_err(|error| Error::io("create", &new_path, error))?;
        let entries: Vec<u8> = history.events().into_iter().flat_map(|event| encode(event, disk_id)).collect();
        let used = (entries.len() / ENTRY_SIZE) as u64;
        let size = (entries.len() as u64 + SPARE_ENTRIES * ENTRY_SIZE as u64).next_multiple_of(STEP_BYTES);
        file.allocate_anyhow(size).map_err(|error| Error::io("allocate", &new_path, error))?;
        file.write_all_at(&[&entries], 0).map_err(|error| Error::io("write", &new_path, error))?;
        file.sync_data().map_err(|error| Error::io("sync", &new_path, error))?;
        files.rename(&new_path, &path).map_err(|error| Error::io("rename", &new_path, error))?;
        files.sync_directory(directory).map_err(|error| Error::io("sync", directory, error))?;
        Ok(Self { file, path, disk_id, used, capacity: size / ENTRY_SIZE as u64, poisoned: false })
    }

    /// Rewrites the extent log if most of its entries are obsolete. The deletion of all retired extent files must
    /// already be durable.
    pub(crate) fn shorten(&mut self, files: &dyn Files, directory: &Path, history: &mut History) -> Result<()> {
        history.retired.clear();
        let needed = history.events().len() as u64;
        if self.used <= 4 * needed + SPARE_ENTRIES {
            return Ok(());
        }
        match Self::create(files, directory, self.disk_id, history) {
            // A full disk must open. The new file has not replaced the log, and a later attempt removes a leftover.
            Err(Error::Io { path, source, .. }) if is_full(&source) && path.ends_with(NEW_NAME) => {
                drop(files.remove(&path));
            }
            created => *self = created?,
        }
        Ok(())
    }

    /// Rereads the extent log and appends again any lost entries for `extents`. Returns the numbers of the affected
    /// extents.
    pub(crate) fn repair(&mut self, files: &dyn Files, extents: &[Extent]) -> Result<Vec<u32>> {
        let file = files.open(&self.path, OpenMode::Read).map_err(|error| Error::io("open", &self.path, error))?;
        file.drop_cache();
        let mut bytes = vec![0; usize::try_from(self.used).expect("the extent log fits in memory") * ENTRY_SIZE];
        file.read_exact_at(&mut bytes, 0).map_err(|error| Error::io("read", &self.path, error))?;
        let mut history = History::default();
        for entry in bytes.as_chunks::<ENTRY_SIZE>().0 {
            if let Entry::Event(event) = decode(entry, self.disk_id) {
                history.apply(event);
            }
        }
        let mut repaired = Vec::new();
        for &Extent { id: extent, nonce, end, is_sealed } in extents {
            let known = history.extents.get(&extent);
            let is_told = known.is_some_and(|known| known.end.is_some() || !is_sealed);
            if is_told || history.retired.contains_key(&extent) {
                continue;
            }
            let event = if is_sealed { Event::Sealed { extent, nonce, end } } else { Event::Created { extent, nonce } };
            self.append(event)?;
            repaired.push(extent);
        }
        Ok(repaired)
    }

    /// Appends an event to the extent log. Durable on return. After a failed write or sync, all appends fail until the
    /// log is reopened.
    pub(crate) fn append(&mut self, event: Event) -> Result<()> {
        if self.poisoned {
            let error = std::io::Error::other("an earlier write to the extent log failed");
            return Err(Error::io("append", &self.path, error));
        }
        self.grow_ahead()?;
        let bytes = encode(event, self.disk_id);
        let written = self.file.write_all_at(&[&bytes], self.used * ENTRY_SIZE as u64);
        let synced = written.and_then(|()| self.file.sync_data());
        self.poisoned = synced.is_err();
        synced.map_err(|error| Error::io("append", &self.path, error))?;
        self.used += 1;
        Ok(())
    }

    /// Grows the extent log's file before it is full. A failed allocation is ignored while free entries remain.
    fn grow_ahead(&mut self) -> Result<()> {
        if self.used + SPARE_ENTRIES <= self.capacity {
            return Ok(());
        }
        let size = (self.capacity * ENTRY_SIZE as u64 + 1).next_multiple_of(STEP_BYTES);
        match self.file.allocate_anyhow(size) {
            Ok(()) => {
                self.capacity = size / ENTRY_SIZE as u64;
                Ok(())
            }
            Err(_) if self.used < self.capacity => Ok(()),
            Err(error) => Err(Error::io("allocate", &self.path, error)),
        }
    }
}

#[cfg(test)]
mod tests {
    use env::SimFiles;

    use super::*;

    fn directory() -> &'static Path {
        Path::new("/extents")
    }

    fn prepared() -> SimFiles {
        let files = SimFiles::new(1);
        files.create_directories(directory()).unwrap();
        files.sync_directory(Path::new("/")).unwrap();
        files
    }

    #[test]
    fn the_log_remembers_what_exists() {
        let files = prepared();
        let (mut extent_log, history) = ExtentLog::open(&files, directory(), 5).unwrap();
        assert_eq!(history.first_free, 1);
        for event in [
            Event::Created { extent: 1, nonce: 11 },
            Event::Sealed { extent: 1, nonce: 11, end: 8192 },
            Event::Created { extent: 2, nonce: 22 },
            Event::Created { extent: 3, nonce: 33 },
            Event::Retired { extent: 2, nonce: 22 },
        ] {
            extent_log.append(event).unwrap();
        }
        let files = files.power_cut(9);
        let (_, history) = ExtentLog::open(&files, directory(), 5).unwrap();
        let expected = [(1, Known { nonce: 11, end: Some(8192) }), (3, Known { nonce: 33, end: None })];
        assert_eq!(history.extents, BTreeMap::from(expected));
        assert_eq!(history.retired, BTreeMap::from([(2, 22)]));
        assert_eq!(history.first_free, 4);
    }

    #[test]
    fn a_damaged_entry_is_skipped_and_never_overwritten() {
        let files = prepared();
        let (mut extent_log, _) = ExtentLog::open(&files, directory(), 5).unwrap();
        extent_log.append(Event::Created { extent: 1, nonce: 11 }).unwrap();
        extent_log.append(Event::Created { extent: 2, nonce: 22 }).unwrap();
        // Entry 0 of the extent log records the first free extent number, so entry 2, which is damaged here, is the
        // last entry.
        files.flip_bit(&env::Flip { path: directory().join(NAME), offset: 2 * 64 + 20, bit: 3 });
        let (mut extent_log, history) = ExtentLog::open(&files, directory(), 5).unwrap();
        assert_eq!((history.damaged, history.extents.len(), extent_log.used), (1, 1, 3));
        extent_log.append(Event::Created { extent: 3, nonce: 33 }).unwrap();
        assert_eq!(ExtentLog::open(&files, directory(), 5).unwrap().1.extents.len(), 2);
    }

    /// After a failed sync, the next process may read an extent log entry that never reached the device. Once read,
    /// that entry must survive power loss.
    #[test]
    fn what_was_read_once_is_read_again() {
        for seed in 0..40 {
            let files = SimFiles::new(seed);
            files.create_directories(directory()).unwrap();
            files.sync_directory(Path::new("/")).unwrap();
            let (mut extent_log, _) = ExtentLog::open(&files, directory(), 5).unwrap();
            extent_log.append(Event::Created { extent: 1, nonce: 11 }).unwrap();
            files.fail_call(files.calls() + 1, env::Failure::Io);
            extent_log.append(Event::Retired { extent: 1, nonce: 11 }).unwrap_err();
            extent_log.append(Event::Created { extent: 2, nonce: 22 }).unwrap_err();
            let files = files.kill();
            let (_, seen) = ExtentLog::open(&files, directory(), 5).unwrap();
            let (_, again) = ExtentLog::open(&files.power_cut(seed), directory(), 5).unwrap();
            assert_eq!(seen, again, "seed {seed}");
        }
    }

    #[test]
    fn a_log_of_history_is_shortened() {
        let files = prepared();
        let (mut extent_log, _) = ExtentLog::open(&files, directory(), 5).unwrap();
        for extent in 1..1500 {
            extent_log.append(Event::Created { extent, nonce: 1 }).unwrap();
            extent_log.append(Event::Retired { extent, nonce: 1 }).unwrap();
        }
        let (mut extent_log, mut history) = ExtentLog::open(&files, directory(), 5).unwrap();
        assert_eq!(extent_log.used, 2999);
        extent_log.shorten(&files, directory(), &mut history).unwrap();
        assert_eq!(extent_log.used, 1);
        extent_log.append(Event::Created { extent: 1500, nonce: 2 }).unwrap();
        let (_, history) = ExtentLog::open(&files.power_cut(4), directory(), 5).unwrap();
        assert_eq!((history.first_free, history.extents.len()), (1501, 1));
    }

    #[test]
    fn entries_fit_on_a_full_disk() {
        let files = prepared();
        let (mut extent_log, _) = ExtentLog::open(&files, directory(), 5).unwrap();
        files.set_capacity(directory(), files.used(directory()));
        for extent in 1..=200 {
            extent_log.append(Event::Created { extent, nonce: 1 }).unwrap();
        }
    }
}
