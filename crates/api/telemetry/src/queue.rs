//! [`Queue`]: an on-disk queue of JSON lines with one file per batch (`docs/formats/audit-queue.md`). All calls block.

use std::collections::{BTreeSet, VecDeque};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use env::{Files, OpenMode};
use serde::de::IgnoredAny;

use crate::buffer::BATCH_SIZE_MAX;

/// The audit queue's subdirectory in each storage directory.
const FOLDER: &str = "audit";
const SUFFIX: &str = ".ndjson";

/// Upper bound on the size of a valid file of the audit queue, in bytes.
const FILE_SIZE_MAX: usize = 16 << 20;

struct Batch {
    number: u64,
    path: PathBuf,
    size: u64,
}

/// The on-disk queue of audit event batches, oldest first.
pub(crate) struct Queue {
    files: Arc<dyn Files>,
    /// The directories of the audit queue. New files are created in the first one. A directory that fails moves to the
    /// end.
    folders: VecDeque<PathBuf>,
    batches: VecDeque<Batch>,
    /// Whether the newest batch file of the audit queue accepts appends. It is closed by a read, a failed write or a
    /// restart.
    is_open: bool,
    next_number: u64,
    size_max: u64,
}

impl Queue {
    /// Loads the queued batches from all storage `directories`.
    pub(crate) fn open(files: Arc<dyn Files>, directories: &[PathBuf], size_max: u64) -> Self {
        let mut queue = Self {
            files,
            folders: VecDeque::new(),
            batches: VecDeque::new(),
            is_open: false,
            next_number: 0,
            size_max,
        };
        queue.load(directories);
        queue
    }

    /// Continues in the storage `directories`, and moves the batches of other directories there as far as possible.
    pub(crate) fn move_to(&mut self, directories: &[PathBuf]) {
        self.load(directories);
        let Some(folder) = self.folders.front() else { return };
        let mut skipped = Vec::from_iter(self.folders.iter().cloned());
        for batch in &mut self.batches {
            if skipped.iter().any(|other| batch.path.starts_with(other)) {
                continue;
            }
            if let Err(error) = move_batch(self.files.as_ref(), batch, folder) {
                tracing::warn!(path = %batch.path.display(), %error, "cannot move queued audit events to another disk");
                skipped.extend(batch.path.parent().map(Path::to_owned));
            }
        }
    }

    /// Removes the limit on the size of the queue.
    pub(crate) fn lift_limit(&mut self) {
        self.size_max = u64::MAX;
    }

    /// Makes `directories` the places of new batches, and appends their unknown batches to the queue. Queue directories
    /// are created only here, because a storage directory may later be an empty mount point or a new disk that must
    /// stay blank.
    fn load(&mut self, directories: &[PathBuf]) {
        let (known, mut batches) = (std::mem::take(&mut self.folders), Vec::new());
        for directory in directories {
            let folder = directory.join(FOLDER);
            match if known.contains(&folder) { Ok(Vec::new()) } else { find_batches(self.files.as_ref(), directory) } {
                Ok(found) => {
                    batches.extend(found);
                    self.folders.push_back(folder);
                }
                Err(error) => {
                    tracing::warn!(directory = %directory.display(), %error, "cannot store the audit queue on this disk")
                }
            }
        }
        batches.sort_by_key(|batch| batch.number);
        self.next_number = self.next_number.max(batches.last().map_or(0, |batch| batch.number.saturating_add(1)));
        let queued = BTreeSet::from_iter(self.batches.iter().map(|batch| batch.path.clone()));
        self.batches.extend(batches.into_iter().filter(|batch| !queued.contains(&batch.path)));
        self.is_open = false;
    }

    /// Returns the number of bytes in the audit queue.
    pub(crate) fn size(&self) -> u64 {
        self.batches.iter().map(|batch| batch.size).sum()
    }

    /// Appends complete JSON lines to the audit queue. Durable on return.
    pub(crate) fn append(&mut self, lines: &[u8]) -> io::Result<()> {
        let size = lines.len() as u64;
        if self.size_max < self.size() + size {
            return Err(io::Error::other("the queue is full"));
        }
        if let Some(last) = self.batches.back_mut()
            && self.is_open
            && last.size + size <= BATCH_SIZE_MAX as u64
            && write(self.files.as_ref(), &last.path, last.size, lines).is_ok()
        {
            last.size += size;
            return Ok(());
        }
        self.is_open = false;
        let mut failure = io::Error::other("no disk can store the queue");
        for _ in 0..self.folders.len() {
            let Err(error) = self.begin_batch(lines) else { return Ok(()) };
            failure = error;
            self.folders.rotate_left(1);
        }
        Err(failure)
    }

    fn begin_batch(&mut self, lines: &[u8]) -> io::Result<()> {
        let (folder, number) = (&self.folders[0], self.next_number);
        self.next_number = number.wrapping_add(1);
        let path = folder.join(format!("{number:020}{SUFFIX}"));
        let written = write(self.files.as_ref(), &path, 0, lines).and_then(|()| self.files.sync_directory(folder));
        written.inspect_err(|_| drop(self.files.remove(&path)))?;
        self.batches.push_back(Batch { number, path, size: lines.len() as u64 });
        self.is_open = true;
        Ok(())
    }

    /// Returns the lines of the oldest batch, including newlines. An unreadable file is skipped until the next start.
    pub(crate) fn oldest(&mut self) -> Option<Result<Vec<Vec<u8>>, String>> {
        self.is_open &= 1 < self.batches.len();
        let batch = self.batches.front()?;
        let lines = read(self.files.as_ref(), batch)
            .map_err(|error| format!("cannot read the queued audit events in {}: {error}", batch.path.display()));
        if lines.is_err() {
            self.batches.pop_front();
        }
        Some(lines)
    }

    /// Deletes the batch that [`Queue::oldest`] returned. The deletion is not synced, so a crash may undo it.
    pub(crate) fn remove_oldest(&mut self) {
        if let Some(Batch { path, .. }) = self.batches.pop_front()
            && let Err(error) = self.files.remove(&path)
        {
            tracing::warn!(path = %path.display(), %error, "cannot delete delivered audit events");
        }
    }
}

fn find_batches(files: &dyn Files, directory: &Path) -> io::Result<Vec<Batch>> {
    let folder = directory.join(FOLDER);
    files.create_directories(&folder)?;
    files.sync_directory(directory)?;
    let mut batches = Vec::new();
    for name in files.list(&folder)? {
        let Some(number) = name.strip_suffix(SUFFIX).and_then(|number| number.parse().ok()) else { continue };
        let path = folder.join(name);
        batches.push(Batch { number, size: files.open(&path, OpenMode::Read)?.size()?, path });
    }
    Ok(batches)
}

/// Moves the file of `batch` to `folder`. After a crash, both folders may have it.
fn move_batch(files: &dyn Files, batch: &mut Batch, folder: &Path) -> io::Result<()> {
    let target = folder.join(format!("{:020}{SUFFIX}", batch.number));
    if files.exists(&target)? {
        return Err(io::ErrorKind::AlreadyExists.into());
    }
    let lines = read(files, batch)?.concat();
    let written = write(files, &target, 0, &lines).and_then(|()| files.sync_directory(folder));
    written.inspect_err(|_| drop(files.remove(&target)))?;
    batch.size = lines.len() as u64;
    files.remove(&std::mem::replace(&mut batch.path, target))
}

/// Writes and syncs `lines`. The file is reopened on every call, which detects a removed disk.
fn write(files: &dyn Files, path: &Path, offset: u64, lines: &[u8]) -> io::Result<()> {
    let file = files.open(path, if offset == 0 { OpenMode::CreateNew } else { OpenMode::ReadWrite })?;
    file.write_all_at(&[lines], offset)?;
    file.sync_data()
}

fn read(files: &dyn Files, batch: &Batch) -> io::Result<Vec<Vec<u8>>> {
    let size = usize::try_from(batch.size).ok().filter(|size| *size <= FILE_SIZE_MAX);
    let bytes = files.open(&batch.path, OpenMode::Read)?.read_at(0, size.ok_or(io::ErrorKind::FileTooLarge)?)?;
    let is_intact = |line: &Vec<u8>| line.ends_with(b"\n") && serde_json::from_slice::<IgnoredAny>(line).is_ok();
    let lines = bytes.split_inclusive(|byte| *byte == b'\n').map(<[u8]>::to_vec);
    let (intact, torn): (Vec<_>, Vec<_>) = lines.partition(is_intact);
    if !torn.is_empty() {
        tracing::warn!(path = %batch.path.display(), count = torn.len(), "corrupt audit events were dropped");
        crate::audit::count("dropped", torn.len());
    }
    Ok(intact)
}

#[cfg(test)]
mod tests {
    use env::Env;
    use tempfile::{TempDir, tempdir};

    use super::*;

    fn open(disks: &[&TempDir], size_max: u64) -> Queue {
        let directories: Vec<_> = disks.iter().map(|disk| disk.path().to_owned()).collect();
        Queue::open(Env::real().files, &directories, size_max)
    }

    fn drain(queue: &mut Queue) -> Vec<String> {
        let next = || Some(queue.oldest()?.inspect(|_| queue.remove_oldest()));
        std::iter::from_fn(next).flatten().map(|lines| String::from_utf8(lines.concat()).unwrap()).collect()
    }

    #[test]
    fn lines_survive_a_restart_in_order_but_for_a_torn_one() {
        let (first, second) = (tempdir().unwrap(), tempdir().unwrap());
        let mut queue = open(&[&first, &second], 100);
        queue.append(b"1\n").unwrap();
        queue.append(b"2\n{\"to").unwrap();
        open(&[&second, &first], 100).append(b"3\n").unwrap();
        assert_eq!(drain(&mut open(&[&second, &first], 100)), ["1\n2\n", "3\n"]);
        assert_eq!(open(&[&first, &second], 100).size(), 0);
    }

    #[test]
    fn a_batch_that_is_being_sent_does_not_grow_and_a_full_queue_refuses() {
        let disk = tempdir().unwrap();
        let mut queue = open(&[&disk], 4);
        queue.append(b"1\n").unwrap();
        assert_eq!(queue.oldest().unwrap().unwrap(), [b"1\n"]);
        queue.append(b"2\n").unwrap();
        assert!(queue.append(b"3\n").is_err());
        queue.remove_oldest();
        queue.append(b"4\n").unwrap();
        assert_eq!(drain(&mut queue), ["2\n4\n"]);
    }

    #[test]
    fn the_queue_leaves_a_disk_with_its_lines_also_during_a_delivery() {
        let (old, new) = (tempdir().unwrap(), tempdir().unwrap());
        let mut queue = open(&[&old], 100);
        queue.append(b"1\n").unwrap();
        assert_eq!(queue.oldest().unwrap().unwrap(), [b"1\n"]);
        queue.append(b"2\n").unwrap();
        queue.move_to(&[new.path().to_owned()]);
        queue.remove_oldest();
        queue.append(b"3\n").unwrap();
        assert_eq!(open(&[&old], 100).size(), 0);
        assert_eq!(drain(&mut open(&[&new], 100)), ["2\n", "3\n"]);
    }

    #[test]
    fn another_disk_takes_over_and_the_lost_one_is_left_alone() {
        let (first, second) = (tempdir().unwrap(), tempdir().unwrap());
        let mut queue = open(&[&first, &second], 100);
        queue.append(b"1\n").unwrap();
        let lost = first.path().to_owned();
        drop(first);
        queue.append(b"2\n").unwrap();
        assert_eq!(drain(&mut queue), ["2\n"]);
        assert!(!lost.exists());
    }
}
