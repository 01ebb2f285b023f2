//! An in-memory file system that simulates power failures, I/O errors and bit rot.
//!
//! Every file has visible and durable bytes, and every directory has visible and durable entries. [`File::sync_data`]
//! and [`Files::sync_directory`] make the visible state durable. [`SimFiles::power_cut`] keeps a random part of the
//! unsynced changes, torn at sector boundaries, and discards the rest. A failed `sync_data` behaves as on Linux: the
//! pages are marked clean, so a second call succeeds without writing them (Rebello et al., USENIX ATC 2020).
//!
//! Clones share one file system: a test keeps one clone and gives another to the code under test. The seeds determine
//! all random choices.

mod contents;
mod control;
mod faults;
mod names;
mod rng;
mod sparse;

pub use control::Flip;
pub use faults::Failure;

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use parking_lot::{Condvar, Mutex, MutexGuard};
use rustix::io::Errno;

use self::contents::Contents;
use self::faults::Faults;
use self::names::{Names, Node};
use self::rng::Rng;
use super::system_files::is_system_file;
use super::{DirectoryId, File, FileLock, Files, OpenMode, Space};

/// Size that [`Files::space`] reports for a path without a capacity limit.
const UNLIMITED_BYTES: u64 = 1 << 50;

/// One machine's view of the simulated file system, from one start of the machine to the next power cut.
#[derive(Clone)]
pub struct SimFiles {
    shared: Arc<Shared>,
    /// The number of the simulated machine start that this handle belongs to. A handle from an earlier start fails
    /// every call.
    start: u64,
}

struct Shared {
    state: Mutex<State>,
    released: Condvar,
    before_read: OnceLock<ReadHook>,
}

/// A function that runs before each read, with the path of the file.
type ReadHook = Box<dyn Fn(&Path) + Send + Sync>;

struct State {
    names: Names,
    faults: Faults,
    rng: Rng,
    start: u64,
    /// The `rotational` flag of the device at each path. Other devices have no flag.
    rotational: BTreeMap<PathBuf, bool>,
}

/// An open simulated file. The lock order is the file system's state first, then a file's contents.
struct SimFile {
    files: SimFiles,
    path: PathBuf,
    mode: OpenMode,
    contents: Arc<Mutex<Contents>>,
}

struct SimFileLock {
    files: SimFiles,
    contents: Arc<Mutex<Contents>>,
}

/// The class of a file system call for fault injection. `Failure::NoSpace` does not affect `Look` calls, which need no
/// space.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Call {
    Look,
    Change,
}

impl SimFiles {
    /// Creates an empty file system. `seed` decides which bytes failed writes and syncs leave behind.
    pub fn new(seed: u64) -> Self {
        let state = State {
            names: Names::new(),
            faults: Faults::default(),
            rng: Rng::new(seed),
            start: 0,
            rotational: BTreeMap::new(),
        };
        let shared = Shared { state: Mutex::new(state), released: Condvar::new(), before_read: OnceLock::new() };
        Self { shared: Arc::new(shared), start: 0 }
    }

    /// Counts a file system call on `path`, blocks while the path hangs, and returns the failure to inject, if any.
    fn arrive(&self, path: &Path) -> io::Result<(MutexGuard<'_, State>, Option<Failure>)> {
        let mut state = self.shared.state.lock();
        let fault = state.faults.count_call(path);
        while state.faults.hangs(path) && state.start == self.start {
            self.shared.released.wait(&mut state);
        }
        if state.start != self.start {
            return Err(Errno::IO.into());
        }
        Ok((state, fault))
    }

    /// Counts a file system call like `arrive`, and returns an injected failure as an error. For calls that have no
    /// effect when they fail.
    fn enter(&self, path: &Path, call: Call) -> io::Result<MutexGuard<'_, State>> {
        match self.arrive(path)? {
            (state, None) => Ok(state),
            (state, Some(Failure::NoSpace)) if call == Call::Look => Ok(state),
            (_, Some(failure)) => Err(failure.into()),
        }
    }

    fn handle(&self, path: &Path, mode: OpenMode, contents: Arc<Mutex<Contents>>) -> Arc<dyn File> {
        Arc::new(SimFile { files: self.clone(), path: path.to_path_buf(), mode, contents })
    }
}

impl State {
    /// Fails with `ENOSPC` if growing `contents` at `path` to `size` bytes would exceed the device's capacity.
    fn reserve(&self, path: &Path, contents: &Contents, size: u64) -> io::Result<()> {
        let Some((prefix, capacity)) = self.faults.capacity(path) else { return Ok(()) };
        let growth = size.saturating_sub(contents.allocated());
        // The device's used space is measured without this file, because the caller holds the file's lock.
        let others = self.names.allocated_below(prefix, Some(contents));
        let fits = growth == 0 || others + contents.allocated() + growth <= capacity;
        if fits { Ok(()) } else { Err(Errno::NOSPC.into()) }
    }
}

impl Files for SimFiles {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>> {
        let creates = matches!(mode, OpenMode::CreateNew | OpenMode::CreateNewDirect | OpenMode::CreateOrOpen);
        let mut state = self.enter(path, if creates { Call::Change } else { Call::Look })?;
        match (state.names.find(path), mode) {
            (Some(Node::Directory), _) => Err(Errno::ISDIR.into()),
            (Some(Node::File(_)), OpenMode::CreateNew | OpenMode::CreateNewDirect) => Err(Errno::EXIST.into()),
            (Some(Node::File(contents)), _) => Ok(self.handle(path, mode, contents)),
            (None, _) if creates => Ok(self.handle(path, mode, state.names.create_file(path)?)),
            (None, _) => Err(Errno::NOENT.into()),
        }
    }

    fn create_directories(&self, path: &Path) -> io::Result<()> {
        self.enter(path, Call::Change)?.names.create_directories(path)
    }

    fn sync_directory(&self, path: &Path) -> io::Result<()> {
        self.enter(path, Call::Change)?.names.sync_directory(path)
    }

    fn list(&self, path: &Path) -> io::Result<Vec<String>> {
        let mut names = self.enter(path, Call::Look)?.names.list(path)?;
        names.retain(|name| !is_system_file(name));
        Ok(names)
    }

    fn rename(&self, source: &Path, target: &Path) -> io::Result<()> {
        self.enter(source, Call::Change)?.names.rename(source, target)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        // Removing a file needs no space, so an injected `ENOSPC` does not affect it.
        self.enter(path, Call::Look)?.names.remove(path)
    }

    fn remove_directory(&self, path: &Path) -> io::Result<()> {
        self.enter(path, Call::Look)?.names.remove_directory(path)
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        Ok(self.enter(path, Call::Look)?.names.find(path).is_some())
    }

    fn space(&self, path: &Path) -> io::Result<Space> {
        let state = self.enter(path, Call::Look)?;
        if state.names.find(path).is_none() {
            return Err(Errno::NOENT.into());
        }
        let Some((prefix, total)) = state.faults.capacity(path) else {
            return Ok(Space { total: UNLIMITED_BYTES, available: UNLIMITED_BYTES });
        };
        let used = state.names.allocated_below(prefix, None);
        Ok(Space { total, available: total.saturating_sub(used) })
    }

    fn directory_id(&self, path: &Path) -> io::Result<DirectoryId> {
        self.enter(path, Call::Look)?.names.directory_id(path)
    }

    fn is_rotational(&self, path: &Path) -> Option<bool> {
        let state = self.shared.state.lock();
        path.ancestors().find_map(|prefix| state.rotational.get(prefix).copied())
    }

    fn canonical(&self, path: &Path) -> io::Result<PathBuf> {
        let state = self.enter(path, Call::Look)?;
        match state.names.find(path) {
            Some(_) => Ok(names::normal(path)),
            None => Err(Errno::NOENT.into()),
        }
    }

    fn try_lock(&self, path: &Path) -> io::Result<Option<Box<dyn FileLock>>> {
        let mut state = self.enter(path, Call::Change)?;
        let contents = match state.names.find(path) {
            Some(Node::File(contents)) => contents,
            Some(Node::Directory) => return Err(Errno::ISDIR.into()),
            None => state.names.create_file(path)?,
        };
        let free = contents.lock().lock_for(self.start);
        Ok(free.then(|| -> Box<dyn FileLock> { Box::new(SimFileLock { files: self.clone(), contents }) }))
    }
}

impl FileLock for SimFileLock {}

impl Drop for SimFileLock {
    fn drop(&mut self) {
        self.contents.lock().unlock_for(self.files.start);
    }
}

impl SimFile {
    /// Fails if the file is open for direct I/O, and the file system refuses that.
    fn check_mode(&self, state: &State) -> io::Result<()> {
        let is_direct = matches!(self.mode, OpenMode::ReadDirect | OpenMode::CreateNewDirect);
        if is_direct && state.faults.refuses_direct_io { Err(Errno::INVAL.into()) } else { Ok(()) }
    }
}

impl File for SimFile {
    fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        if let Some(hook) = self.files.shared.before_read.get() {
            hook(&self.path);
        }
        let state = self.files.enter(&self.path, Call::Look)?;
        self.check_mode(&state)?;
        self.contents.lock().read(buffer, offset)
    }

    fn write_all_at(&self, buffers: &[&[u8]], offset: u64) -> io::Result<()> {
        let mut bytes = buffers.concat();
        if self.mode == OpenMode::CreateNewDirect {
            super::assert_direct(offset, bytes.len());
        }
        let (mut state, fault) = self.files.arrive(&self.path)?;
        self.check_mode(&state)?;
        let mut contents = self.contents.lock();
        match fault {
            None => {
                state.reserve(&self.path, &contents, offset + bytes.len() as u64)?;
                contents.write(offset, bytes);
                Ok(())
            }
            Some(Failure::Crash) => Err(Failure::Crash.into()),
            Some(failure) => {
                // A failed write leaves a random prefix of its bytes in the file.
                let kept = state.rng.below(bytes.len() as u64 + 1);
                bytes.truncate(usize::try_from(kept).expect("at most the length"));
                contents.write(offset, bytes);
                Err(failure.into())
            }
        }
    }

    fn sync_data(&self) -> io::Result<()> {
        let (mut state, fault) = self.files.arrive(&self.path)?;
        let mut contents = self.contents.lock();
        match fault.or(state.faults.of_sync()) {
            None => {
                contents.sync();
                Ok(())
            }
            Some(Failure::Crash) => Err(Failure::Crash.into()),
            Some(failure) => {
                contents.fail_sync(&mut state.rng);
                Err(failure.into())
            }
        }
    }

    fn size(&self) -> io::Result<u64> {
        let _state = self.files.enter(&self.path, Call::Look)?;
        Ok(self.contents.lock().size())
    }

    fn set_size(&self, size: u64) -> io::Result<()> {
        let _state = self.files.enter(&self.path, Call::Look)?;
        self.contents.lock().set_size(size);
        Ok(())
    }

    fn allocate(&self, size: u64) -> io::Result<()> {
        let state = self.files.enter(&self.path, Call::Change)?;
        if state.faults.reserves_nothing(&self.path) {
            return Err(Errno::OPNOTSUPP.into());
        }
        let mut contents = self.contents.lock();
        state.reserve(&self.path, &contents, size)?;
        contents.allocate(size);
        Ok(())
    }

    fn drop_cache(&self) {}
}
