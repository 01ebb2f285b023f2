//! [`OverlayFiles`]: a copy-on-write view of a file system, whose changes exist only in memory.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;

use super::{DirectoryId, DirectoryStamp, File, FileLock, Files, OpenMode, Space, parent};

/// The unit in which a changed file is copied to memory, in bytes.
const BLOCK_SIZE: usize = 4096;
const BLOCK: u64 = BLOCK_SIZE as u64;

/// Reads another file system, and keeps all changes in memory. Code that repairs files while it opens them can
/// therefore run without changing a byte.
///
/// Locks are those of the other file system. Directories cannot be renamed. A handle that was opened for reading before
/// the first change of its file does not see the changes.
pub struct OverlayFiles {
    lower: Arc<dyn Files>,
    entries: Mutex<BTreeMap<PathBuf, Entry>>,
}

/// A name that differs from the lower file system.
#[derive(Clone)]
enum Entry {
    File(Arc<OverlayFile>),
    /// A new directory, which hides everything that the lower file system has below its path.
    Directory,
    Removed,
}

#[derive(Default)]
struct OverlayFile {
    lower: Option<Arc<dyn File>>,
    content: Mutex<Content>,
}

#[derive(Default)]
struct Content {
    size: u64,
    /// The length of the prefix of the lower file that no truncation has removed.
    lower_size: u64,
    /// The changed blocks, by their number.
    blocks: BTreeMap<u64, Vec<u8>>,
}

/// The lock of a file that the lower file system lacks. No other process can hold it.
struct Uncontested;

impl FileLock for Uncontested {}

impl OverlayFiles {
    /// Creates a view of `lower` without changes.
    pub fn new(lower: Arc<dyn Files>) -> Self {
        Self { lower, entries: Mutex::default() }
    }

    /// Returns the entry for `path`, or `None` if the lower file system decides.
    fn entry(&self, path: &Path) -> Option<Entry> {
        let entries = self.entries.lock();
        let is_hidden = || path.ancestors().any(|ancestor| entries.contains_key(ancestor));
        entries.get(path).cloned().or_else(|| is_hidden().then_some(Entry::Removed))
    }

    fn set(&self, path: &Path, entry: Entry) {
        self.entries.lock().insert(path.to_path_buf(), entry);
    }

    /// Returns a changeable version of the existing file at `path`. The caller stores it under a name.
    fn changeable(&self, path: &Path) -> io::Result<Arc<OverlayFile>> {
        match self.entry(path) {
            Some(Entry::File(file)) => Ok(file),
            Some(Entry::Directory) => Err(ErrorKind::IsADirectory.into()),
            Some(Entry::Removed) => Err(ErrorKind::NotFound.into()),
            None if self.lower.list(path).is_ok() => Err(ErrorKind::IsADirectory.into()),
            None => {
                let lower = self.lower.open(path, OpenMode::Read)?;
                let size = lower.size()?;
                let content = Mutex::new(Content { size, lower_size: size, blocks: BTreeMap::new() });
                Ok(Arc::new(OverlayFile { lower: Some(lower), content }))
            }
        }
    }

    /// Returns the nearest of `path` and its ancestors that is part of the lower file system.
    fn lower_ancestor<'a>(&self, path: &'a Path) -> io::Result<&'a Path> {
        if matches!(self.entry(path), Some(Entry::Removed)) {
            return Err(ErrorKind::NotFound.into());
        }
        Ok(path.ancestors().find(|ancestor| self.entry(ancestor).is_none()).unwrap_or(path))
    }
}

impl Files for OverlayFiles {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>> {
        let file = match mode {
            OpenMode::Read | OpenMode::ReadDirect if self.entry(path).is_none() => return self.lower.open(path, mode),
            OpenMode::Read | OpenMode::ReadDirect | OpenMode::ReadWrite => self.changeable(path)?,
            OpenMode::CreateOrOpen if self.exists(path)? => self.changeable(path)?,
            _ if self.exists(path)? => return Err(ErrorKind::AlreadyExists.into()),
            _ if self.exists(parent(path))? => Arc::default(),
            _ => return Err(ErrorKind::NotFound.into()),
        };
        self.set(path, Entry::File(file.clone()));
        Ok(file)
    }

    fn create_directories(&self, path: &Path) -> io::Result<()> {
        if !self.exists(path)? {
            self.create_directories(parent(path))?;
            self.set(path, Entry::Directory);
        }
        Ok(())
    }

    fn sync_directory(&self, path: &Path) -> io::Result<()> {
        if self.exists(path)? { Ok(()) } else { Err(ErrorKind::NotFound.into()) }
    }

    fn list(&self, path: &Path) -> io::Result<Vec<String>> {
        let mut names: BTreeSet<String> = match self.entry(path) {
            None => self.lower.list(path)?.into_iter().collect(),
            Some(Entry::Directory) => BTreeSet::new(),
            Some(Entry::File(_)) => return Err(ErrorKind::NotADirectory.into()),
            Some(Entry::Removed) => return Err(ErrorKind::NotFound.into()),
        };
        for (child, entry) in self.entries.lock().iter().filter(|(child, _)| child.parent() == Some(path)) {
            let name = child.file_name().unwrap_or_default().to_string_lossy().into_owned();
            match entry {
                Entry::Removed => names.remove(&name),
                Entry::File(_) | Entry::Directory => names.insert(name),
            };
        }
        Ok(names.into_iter().collect())
    }

    fn rename(&self, source: &Path, target: &Path) -> io::Result<()> {
        let file = self.changeable(source)?;
        self.sync_directory(parent(target))?;
        self.set(source, Entry::Removed);
        self.set(target, Entry::File(file));
        Ok(())
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.changeable(path)?;
        self.set(path, Entry::Removed);
        Ok(())
    }

    fn remove_directory(&self, path: &Path) -> io::Result<()> {
        if !self.list(path)?.is_empty() {
            return Err(ErrorKind::DirectoryNotEmpty.into());
        }
        self.set(path, Entry::Removed);
        Ok(())
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        self.entry(path).map_or_else(|| self.lower.exists(path), |entry| Ok(!matches!(entry, Entry::Removed)))
    }

    fn space(&self, path: &Path) -> io::Result<Space> {
        self.lower.space(self.lower_ancestor(path)?)
    }

    fn directory_id(&self, path: &Path) -> io::Result<DirectoryId> {
        let ancestor = self.lower_ancestor(path)?;
        let mut id = self.lower.directory_id(ancestor)?;
        id.is_mount_point &= ancestor == path;
        Ok(id)
    }

    fn directory_stamp(&self, path: &Path) -> Option<DirectoryStamp> {
        self.lower.directory_stamp(path)
    }

    fn is_rotational(&self, path: &Path) -> Option<bool> {
        self.lower.is_rotational(self.lower_ancestor(path).ok()?)
    }

    fn drives(&self, path: &Path) -> Vec<String> {
        self.lower.drives(path)
    }

    fn mount_depth(&self, path: &Path) -> usize {
        self.lower.mount_depth(path)
    }

    fn canonical(&self, path: &Path) -> io::Result<PathBuf> {
        let ancestor = self.lower_ancestor(path)?;
        let mut canonical = self.lower.canonical(ancestor)?;
        canonical.extend(path.strip_prefix(ancestor).into_iter().flatten());
        Ok(canonical)
    }

    fn try_lock(&self, path: &Path) -> io::Result<Option<Box<dyn FileLock>>> {
        if self.lower.exists(path)? { self.lower.try_lock(path) } else { Ok(Some(Box::new(Uncontested))) }
    }

    fn watch(&self, directory: &Path) -> super::Watch {
        self.lower.watch(directory)
    }

    fn missed_deadlines(&self) -> u64 {
        self.lower.missed_deadlines()
    }
}

/// Splits the `size` bytes from `offset` on into the number of each block, and the range of the block that they cover.
fn pieces(offset: u64, size: usize) -> impl Iterator<Item = (u64, std::ops::Range<usize>)> {
    let end = offset + size as u64;
    let within = |bytes: u64| usize::try_from(bytes.min(BLOCK)).expect("at most one block");
    (offset / BLOCK..end.div_ceil(BLOCK))
        .map(move |number| (number, within(offset.saturating_sub(number * BLOCK))..within(end - number * BLOCK)))
}

impl OverlayFile {
    /// Fills `buffer` with the unchanged bytes from `offset` on. Bytes past the lower file are zeros.
    fn read_lower(&self, content: &Content, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        let left = usize::try_from(content.lower_size.saturating_sub(offset)).unwrap_or(usize::MAX);
        let (stored, zeros) = buffer.split_at_mut(left.min(buffer.len()));
        zeros.fill(0);
        self.lower.as_ref().filter(|_| !stored.is_empty()).map_or(Ok(()), |lower| lower.read_exact_at(stored, offset))
    }
}

impl File for OverlayFile {
    fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        let content = self.content.lock();
        if content.size < offset.saturating_add(buffer.len() as u64) {
            return Err(ErrorKind::UnexpectedEof.into());
        }
        self.read_lower(&content, buffer, offset)?;
        let mut done = 0;
        for (number, range) in pieces(offset, buffer.len()) {
            if let Some(block) = content.blocks.get(&number) {
                buffer[done..done + range.len()].copy_from_slice(&block[range.clone()]);
            }
            done += range.len();
        }
        Ok(())
    }

    fn write_all_at(&self, buffers: &[&[u8]], offset: u64) -> io::Result<()> {
        let (bytes, mut content) = (buffers.concat(), self.content.lock());
        let mut done = 0;
        for (number, range) in pieces(offset, bytes.len()) {
            if !content.blocks.contains_key(&number) {
                let mut block = vec![0; BLOCK_SIZE];
                self.read_lower(&content, &mut block, number * BLOCK)?;
                content.blocks.insert(number, block);
            }
            let block = content.blocks.get_mut(&number).expect("inserted above");
            block[range.clone()].copy_from_slice(&bytes[done..done + range.len()]);
            done += range.len();
        }
        if !bytes.is_empty() {
            content.size = content.size.max(offset + bytes.len() as u64);
        }
        Ok(())
    }

    fn sync_data(&self) -> io::Result<()> {
        Ok(())
    }

    fn size(&self) -> io::Result<u64> {
        Ok(self.content.lock().size)
    }

    fn set_size(&self, size: u64) -> io::Result<()> {
        let mut content = self.content.lock();
        content.blocks.split_off(&size.div_ceil(BLOCK));
        if let Some(last) = content.blocks.get_mut(&(size / BLOCK)) {
            last[usize::try_from(size % BLOCK).expect("less than a block")..].fill(0);
        }
        (content.size, content.lower_size) = (size, content.lower_size.min(size));
        Ok(())
    }

    fn allocate(&self, size: u64) -> io::Result<()> {
        let mut content = self.content.lock();
        content.size = content.size.max(size);
        Ok(())
    }

    fn drop_cache(&self) {}
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Entropy, SeededEntropy, SimFiles};

    fn read(files: &dyn Files, path: &str) -> Option<Vec<u8>> {
        let file = files.open(Path::new(path), OpenMode::Read).ok()?;
        Some(file.read_at(0, usize::try_from(file.size().unwrap()).unwrap()).unwrap().to_vec())
    }

    fn snapshot(files: &dyn Files) -> Vec<(String, Option<Vec<u8>>)> {
        let names = files.list(Path::new("/")).unwrap().into_iter();
        names.map(|name| (name.clone(), read(files, &format!("/{name}")))).collect()
    }

    fn filled() -> SimFiles {
        let files = SimFiles::new(1);
        for (name, size) in [("/0", 10_000), ("/1", 4096), ("/2", 1)] {
            files.open(Path::new(name), OpenMode::CreateNew).unwrap().write_all_at(&[&vec![9; size]], 0).unwrap();
        }
        files
    }

    #[test]
    fn random_changes_have_their_usual_effects_and_never_reach_the_lower_files() {
        for seed in 0..20 {
            let (lower, model, entropy) = (filled(), filled(), SeededEntropy::new(seed));
            let overlay = OverlayFiles::new(Arc::new(lower.clone()));
            for value in 0..40_u8 {
                let mut random = [0; 5];
                entropy.fill(&mut random);
                let [path, other] = [random[1], random[2]].map(|byte| PathBuf::from(format!("/{}", byte % 4)));
                let (offset, size) = (u64::from(random[3]) * 50, usize::from(random[4]) * 33 + 1);
                let change = |files: &dyn Files| match random[0] % 8 {
                    0 => files.remove(&path),
                    1 => files.rename(&path, &other),
                    2 => files.open(&path, OpenMode::ReadWrite)?.set_size(offset),
                    3 => files.open(&path, OpenMode::CreateNew)?.allocate(offset + 1),
                    _ => files.open(&path, OpenMode::CreateOrOpen)?.write_all_at(&[&vec![value; size]], offset),
                };
                let kind = |files: &dyn Files| change(files).map_err(|error| error.kind());
                assert_eq!(kind(&overlay), kind(&model), "seed {seed}, step {value}");
                assert!(snapshot(&overlay) == snapshot(&model), "seed {seed}, step {value}");
            }
            assert!(snapshot(&lower) == snapshot(&filled()), "seed {seed}");
        }
    }

    #[test]
    fn directories_stay_in_memory_and_locks_are_those_of_the_lower_files() {
        let lower = filled();
        let overlay = OverlayFiles::new(Arc::new(lower.clone()));
        overlay.create_directories(Path::new("/a/b")).unwrap();
        overlay.open(Path::new("/a/b/c"), OpenMode::CreateNew).unwrap();
        assert_eq!(overlay.list(Path::new("/a/b")).unwrap(), ["c"]);
        assert!(overlay.try_lock(Path::new("/lock")).unwrap().is_some());
        let _held = overlay.try_lock(Path::new("/0")).unwrap().unwrap();
        assert!(lower.try_lock(Path::new("/0")).unwrap().is_none());
        assert_eq!(lower.list(Path::new("/")).unwrap(), ["0", "1", "2"]);
    }
}
