//! Extent files: durable creation, a cache of open files, and deletion after retirement.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use env::{File, Files, OpenMode};
use parking_lot::Mutex;

use crate::frame::Frame;
use crate::index::Position;
use crate::record::{BATCH_ALIGNMENT, BATCH_UNIT};
use crate::{Error, Result};

const MAGIC: &[u8; 4] = b"SEXT";
const VERSION: u8 = 1;
const HEADER_SIZE: usize = 64;
const SUFFIX: &str = ".extent";
/// Offset in an extent file at which the first batch of records starts.
pub(crate) const RECORDS_START: u64 = BATCH_ALIGNMENT;

/// The current state of an extent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Extent {
    pub(crate) id: u32,
    pub(crate) nonce: u64,
    /// Offset at which the extent's durable records end, in bytes.
    pub(crate) end: u64,
    pub(crate) is_sealed: bool,
}

/// How an extent is read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Access {
    /// Reading through the page cache. Used for small reads, which are likely to be repeated.
    Cached,
    /// Reading with direct I/O, bypassing the page cache.
    Direct,
}

impl Access {
    /// Minimum size of a direct read. Smaller reads are dominated by seek time, and the page cache can hold many of
    /// them.
    const DIRECT_SIZE_MIN: usize = 128 * 1024;

    /// Returns the access mode for a client read of `size` bytes.
    pub(crate) fn for_size(size: usize) -> Self {
        if size < Self::DIRECT_SIZE_MIN { Self::Cached } else { Self::Direct }
    }
}

/// The extents of a disk.
pub(crate) struct Extents {
    files: Arc<dyn Files>,
    directory: PathBuf,
    open_files_max: usize,
    /// Whether [`Access::Direct`] bypasses the page cache, and new extents are written with direct I/O.
    pub(crate) has_direct_io: bool,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    extents: BTreeMap<u32, Extent>,
    open: BTreeMap<(u32, Access), Opened>,
    uses: u64,
}

struct Opened {
    file: Arc<dyn File>,
    last_use: u64,
}

impl Extents {
    /// Creates an empty set of extents in `directory`, which keeps at most `open_files_max` files open.
    pub(crate) fn new(files: Arc<dyn Files>, directory: PathBuf, open_files_max: usize) -> Self {
        Self { files, directory, open_files_max, has_direct_io: false, state: Mutex::default() }
    }

    pub(crate) fn path(&self, id: u32) -> PathBuf {
        path(&self.directory, id)
    }

    pub(crate) fn insert(&self, extent: Extent) {
        self.state.lock().extents.insert(extent.id, extent);
    }

    /// Adds a new extent whose file is already open in the mode [`Extents::creation_mode`].
    pub(crate) fn insert_open(&self, extent: Extent, file: Arc<dyn File>) {
        let mut state = self.state.lock();
        state.extents.insert(extent.id, extent);
        let access = if self.has_direct_io { Access::Direct } else { Access::Cached };
        state.keep_open((extent.id, access), file, self.open_files_max);
    }

    /// Returns the mode in which new extents are opened.
    pub(crate) fn creation_mode(&self) -> OpenMode {
        if self.has_direct_io { OpenMode::CreateNewDirect } else { OpenMode::CreateNew }
    }

    pub(crate) fn get(&self, id: u32) -> Option<Extent> {
        self.state.lock().extents.get(&id).copied()
    }

    /// Returns the extent with the lowest number at or above `id`.
    pub(crate) fn at_or_after(&self, id: u32) -> Option<Extent> {
        self.state.lock().extents.range(id..).next().map(|(_, extent)| *extent)
    }

    pub(crate) fn all(&self) -> Vec<Extent> {
        self.state.lock().extents.values().copied().collect()
    }

    /// Returns the size of the log after `place`, in bytes.
    pub(crate) fn bytes_after(&self, place: Position) -> u64 {
        let start = |id: u32| if id == place.extent { place.offset } else { RECORDS_START };
        self.state.lock().extents.range(place.extent..).map(|(id, extent)| extent.end.saturating_sub(start(*id))).sum()
    }

    pub(crate) fn count(&self) -> u64 {
        self.state.lock().extents.len() as u64
    }

    pub(crate) fn set_end(&self, id: u32, end: u64) {
        if let Some(extent) = self.state.lock().extents.get_mut(&id) {
            extent.end = end;
        }
    }

    pub(crate) fn set_sealed(&self, id: u32) {
        if let Some(extent) = self.state.lock().extents.get_mut(&id) {
            extent.is_sealed = true;
        }
    }

    /// Returns the file of extent `id`. Open files are kept in an LRU cache.
    pub(crate) fn file(&self, id: u32, access: Access) -> io::Result<Arc<dyn File>> {
        let access = if self.has_direct_io { access } else { Access::Cached };
        if let Some(file) = self.state.lock().used((id, access)) {
            return Ok(file);
        }
        let mode = match access {
            Access::Cached => OpenMode::Read,
            Access::Direct => OpenMode::ReadDirect,
        };
        let file = self.files.open(&self.path(id), mode)?;
        let mut state = self.state.lock();
        if state.extents.contains_key(&id) {
            state.keep_open((id, access), file.clone(), self.open_files_max);
            return Ok(file);
        }
        drop(state);
        // The open may have raced with `remove`. A cached handle would then hold the file's space. If the name is
        // already gone, the file may also be shrinking.
        if self.exists(id)? { Ok(file) } else { Err(io::ErrorKind::NotFound.into()) }
    }

    pub(crate) fn exists(&self, id: u32) -> io::Result<bool> {
        self.files.exists(&self.path(id))
    }

    /// Unregisters extent `id` and deletes its file, if the file exists. Readers that have it open can continue.
    /// If there is no such reader, the result may be a handle that holds the space until it is truncated or dropped.
    pub(crate) fn remove(&self, id: u32) -> Result<Option<Arc<dyn File>>> {
        {
            let mut state = self.state.lock();
            state.extents.remove(&id);
            state.open.retain(|(open, _), _| *open != id);
        }
        let path = self.path(id);
        match self.files.detach(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            result => result.map_err(|error| Error::io("remove", path, error)),
        }
    }
}

impl State {
    fn used(&mut self, id: (u32, Access)) -> Option<Arc<dyn File>> {
        self.uses += 1;
        let opened = self.open.get_mut(&id)?;
        opened.last_use = self.uses;
        Some(opened.file.clone())
    }

    fn keep_open(&mut self, id: (u32, Access), file: Arc<dyn File>, files_max: usize) {
        self.uses += 1;
        if files_max <= self.open.len() {
            let oldest = self.open.iter().min_by_key(|(_, opened)| opened.last_use).map(|(id, _)| *id);
            oldest.and_then(|id| self.open.remove(&id));
        }
        self.open.insert(id, Opened { file, last_use: self.uses });
    }
}

/// Returns the path of extent `id`.
pub(crate) fn path(directory: &Path, id: u32) -> PathBuf {
    directory.join(format!("{id:08x}{SUFFIX}"))
}

/// Parses the extent number from a file name. Returns `None` for other files.
pub(crate) fn parse_name(name: &str) -> Option<u32> {
    let digits = name.strip_suffix(SUFFIX)?;
    let canonical = digits.len() == 8 && digits.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
    let id = if canonical { u32::from_str_radix(digits, 16).ok()? } else { return None };
    // The highest extent number is never assigned, so that incrementing a number cannot overflow.
    (id != u32::MAX).then_some(id)
}

/// Creates an extent file with space for `allocated` bytes. The file, its header and its directory entry are durable on
/// return.
pub(crate) fn create(
    files: &dyn Files,
    directory: &Path,
    mode: OpenMode,
    header: ExtentHeader,
    allocated: u64,
) -> Result<Arc<dyn File>> {
    let path = path(directory, header.id);
    let file = files.open(&path, mode).map_err(|error| Error::io("create", &path, error))?;
    let filled = allocate(&*file, allocated)
        .and_then(|()| file.write_all_at(&[&header.encode(), &[0; BATCH_UNIT - HEADER_SIZE]], 0))
        .and_then(|()| file.sync_data())
        .and_then(|()| files.sync_directory(directory));
    match filled {
        Ok(()) => Ok(file),
        Err(error) => {
            // Removing the incomplete extent file frees its space. If this fails, recovery removes the empty file.
            let _ = files.remove(&path);
            Err(Error::io("create", path, error))
        }
    }
}

/// Preallocates `size` bytes. Only extends the file if the file system does not support preallocation.
pub(crate) fn allocate(file: &dyn File, size: u64) -> io::Result<()> {
    match file.allocate(size) {
        Err(error) if error.kind() == io::ErrorKind::Unsupported => file.set_size(size),
        result => result,
    }
}

/// The header at the start of an extent file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ExtentHeader {
    pub(crate) id: u32,
    pub(crate) nonce: u64,
    pub(crate) disk_id: u128,
}

impl ExtentHeader {
    fn encode(&self) -> [u8; HEADER_SIZE] {
        let mut frame = Frame::new(MAGIC);
        frame.put(4, &[VERSION]);
        frame.put(8, &self.id.to_le_bytes());
        frame.put(16, &self.nonce.to_le_bytes());
        frame.put(32, &self.disk_id.to_le_bytes());
        frame.seal()
    }

    /// Reads the header of `file`. Returns `None` if it is damaged or has another format version.
    pub(crate) fn read(file: &dyn File) -> io::Result<Option<Self>> {
        let mut bytes = [0; HEADER_SIZE];
        match file.read_exact_at(&mut bytes, 0) {
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(None),
            result => result?,
        }
        let Some(frame) = Frame::<HEADER_SIZE>::check(&bytes, MAGIC) else { return Ok(None) };
        let header = Self { id: frame.u32(8), nonce: frame.u64(16), disk_id: frame.u128(32) };
        Ok((frame.u8(4) == VERSION).then_some(header))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unregistered_extent_is_not_kept_open() {
        let (directory, files) = (tempfile::tempdir().unwrap(), Arc::new(env::RealFiles::default()));
        let extents = Extents::new(files.clone(), directory.path().to_owned(), 8);
        files.open(&extents.path(1), OpenMode::CreateNew).unwrap();
        assert_eq!(Arc::strong_count(&extents.file(1, Access::Cached).unwrap()), 1);
    }

    #[test]
    fn only_our_own_names_are_extents() {
        assert_eq!(parse_name("0000001f.extent"), Some(31));
        for name in [
            "1f.extent",
            "0000001F.extent",
            "+000001f.extent",
            "0000001f",
            "roots",
            "0000001f.extent.new",
            "ffffffff.extent",
        ] {
            assert_eq!(parse_name(name), None, "{name}");
        }
        assert_eq!(parse_name(path(Path::new("/d"), 77).file_name().unwrap().to_str().unwrap()), Some(77));
    }
}
