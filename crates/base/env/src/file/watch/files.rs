//! [`WatchedFiles`]: the file system that reports each call on a disk to the watchdog.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;

use super::device::{Call, Device, Handle, Watch};
use super::{Disks, helper};
use crate::file::{DirectoryId, DirectoryStamp, File, FileLock, Files, OpenMode, Space};

pub(super) struct WatchedFiles {
    disks: Arc<Disks>,
    lower: Arc<dyn Files>,
    /// The route of all calls, if this is the result of [`Files::dedicate`].
    dedicated: Option<Route>,
}

/// The way in which calls reach one disk.
#[derive(Clone)]
struct Route {
    device: Arc<Device>,
    /// Whether the calls run on a helper thread.
    has_helper: bool,
    /// The watch whose missed deadline fails all later calls, even after the disk has responded.
    fence: Option<Watch>,
}

struct WatchedFile {
    /// The file, until it is closed.
    lower: Option<Arc<dyn File>>,
    route: Route,
}

struct WatchedLock {
    /// The lock, until it is released.
    lower: Option<Box<dyn FileLock>>,
    route: Route,
}

impl Route {
    /// Makes the call `work` on this thread.
    fn call_here<T>(&self, work: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
        match &self.fence {
            Some(watch) => in_time(watch, watch.begin()?, work),
            None => {
                let watch = self.device.watch();
                in_time(&watch, watch.begin()?, work)
            }
        }
    }

    /// Makes the call `work` on a helper thread.
    fn call_apart<T: Send + 'static>(&self, work: impl FnOnce() -> io::Result<T> + Send + 'static) -> io::Result<T> {
        let watch = self.device.watch();
        let (call, own) = (watch.begin()?, watch.clone());
        helper::run(&watch, move || in_time(&own, call, work)).unwrap_or_else(|| Err(watch.error()))
    }

    /// Drops a handle within the call that was begun for it.
    fn close(&self, closing: Option<(Call, Handle)>) {
        let Some((call, handle)) = closing else { return };
        let close = move || {
            drop(handle);
            drop(call);
        };
        if self.has_helper {
            helper::run(&self.device.watch(), close);
        } else {
            close();
        }
    }
}

/// Runs `work` as `call`. A result after the deadline is an error, so that nobody acknowledges a late write.
fn in_time<T>(watch: &Watch, call: Call, work: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
    let result = work();
    let result = if watch.is_missed() { Err(watch.error()) } else { result };
    drop(call);
    result
}

impl WatchedFiles {
    pub(super) fn new(disks: Arc<Disks>, lower: Arc<dyn Files>) -> Self {
        Self { disks, lower, dedicated: None }
    }

    fn route(&self, path: &Path) -> Option<Route> {
        let shared = || Some(Route { device: self.disks.find(path)?, has_helper: self.disks.has_helpers, fence: None });
        self.dedicated.clone().or_else(shared)
    }

    fn call<T: Send + 'static>(
        &self,
        path: &Path,
        work: impl FnOnce(&dyn Files, &Path) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        match self.route(path) {
            None => work(self.lower.as_ref(), path),
            Some(route) if route.has_helper => {
                let (lower, path) = (self.lower.clone(), path.to_path_buf());
                route.call_apart(move || work(lower.as_ref(), &path))
            }
            Some(route) => route.call_here(|| work(self.lower.as_ref(), path)),
        }
    }

    fn watched(&self, path: &Path, file: Arc<dyn File>) -> Arc<dyn File> {
        match self.route(path) {
            Some(route) => Arc::new(WatchedFile { lower: Some(file), route }),
            None => file,
        }
    }
}

impl Files for WatchedFiles {
    fn watch(&self, directory: &Path) -> Watch {
        self.disks.add(directory).watch()
    }

    fn dedicate(&self, path: &Path) -> Option<(Arc<dyn Files>, Watch)> {
        let device = self.disks.find(path)?;
        let watch = device.watch();
        let dedicated = Some(Route { device, has_helper: false, fence: Some(watch.clone()) });
        Some((Arc::new(Self { disks: self.disks.clone(), lower: self.lower.clone(), dedicated }), watch))
    }

    fn missed_deadlines(&self) -> u64 {
        self.disks.miss_count.load(Ordering::Acquire)
    }

    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>> {
        Ok(self.watched(path, self.call(path, move |files, path| files.open(path, mode))?))
    }

    fn create_directories(&self, path: &Path) -> io::Result<()> {
        self.call(path, |files, path| files.create_directories(path))
    }

    fn sync_directory(&self, path: &Path) -> io::Result<()> {
        self.call(path, |files, path| files.sync_directory(path))
    }

    fn list(&self, path: &Path) -> io::Result<Vec<String>> {
        self.call(path, |files, path| files.list(path))
    }

    fn rename(&self, source: &Path, target: &Path) -> io::Result<()> {
        let target = target.to_path_buf();
        self.call(source, move |files, source| files.rename(source, &target))
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.call(path, |files, path| files.remove(path))
    }

    fn remove_directory(&self, path: &Path) -> io::Result<()> {
        self.call(path, |files, path| files.remove_directory(path))
    }

    fn detach(&self, path: &Path) -> io::Result<Option<Arc<dyn File>>> {
        Ok(self.call(path, |files, path| files.detach(path))?.map(|file| self.watched(path, file)))
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        self.call(path, |files, path| files.exists(path))
    }

    fn space(&self, path: &Path) -> io::Result<Space> {
        self.call(path, |files, path| files.space(path))
    }

    fn directory_id(&self, path: &Path) -> io::Result<DirectoryId> {
        self.call(path, |files, path| files.directory_id(path))
    }

    fn directory_stamp(&self, path: &Path) -> Option<DirectoryStamp> {
        self.call(path, |files, path| Ok(files.directory_stamp(path))).unwrap_or_default()
    }

    fn is_rotational(&self, path: &Path) -> Option<bool> {
        self.call(path, |files, path| Ok(files.is_rotational(path))).unwrap_or_default()
    }

    fn drives(&self, path: &Path) -> Vec<String> {
        self.call(path, |files, path| Ok(files.drives(path))).unwrap_or_default()
    }

    fn mount_depth(&self, path: &Path) -> usize {
        self.call(path, |files, path| Ok(files.mount_depth(path))).unwrap_or_default()
    }

    fn canonical(&self, path: &Path) -> io::Result<PathBuf> {
        let canonical = self.call(path, |files, path| files.canonical(path))?;
        self.disks.add_alias(path, &canonical);
        Ok(canonical)
    }

    fn try_lock(&self, path: &Path) -> io::Result<Option<Box<dyn FileLock>>> {
        Ok(match (self.call(path, |files, path| files.try_lock(path))?, self.route(path)) {
            (lower @ Some(_), Some(route)) => Some(Box::new(WatchedLock { lower, route })),
            (lock, _) => lock,
        })
    }
}

impl FileLock for WatchedLock {}

impl Drop for WatchedLock {
    fn drop(&mut self) {
        self.route.close(self.route.device.close_lock(Box::new(self.lower.take())));
    }
}

impl Drop for WatchedFile {
    fn drop(&mut self) {
        self.route.close(self.route.device.close_file(Box::new(self.lower.take())));
    }
}

impl WatchedFile {
    fn lower(&self) -> &Arc<dyn File> {
        self.lower.as_ref().expect("only a dropped file is closed")
    }

    fn call<T: Send + 'static>(&self, work: impl FnOnce(&dyn File) -> io::Result<T> + Send + 'static) -> io::Result<T> {
        if self.route.has_helper {
            let lower = self.lower().clone();
            self.route.call_apart(move || work(lower.as_ref()))
        } else {
            self.route.call_here(|| work(self.lower().as_ref()))
        }
    }
}

/// A helper can outlive its caller's buffers, so it gets its own.
impl File for WatchedFile {
    fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        if !self.route.has_helper {
            return self.route.call_here(|| self.lower().read_exact_at(buffer, offset));
        }
        if !self.read_cached_at(buffer, offset) {
            buffer.copy_from_slice(&self.read_at(offset, buffer.len())?);
        }
        Ok(())
    }

    fn read_at(&self, offset: u64, size: usize) -> io::Result<Bytes> {
        self.call(move |file| file.read_at(offset, size))
    }

    fn read_cached_at(&self, buffer: &mut [u8], offset: u64) -> bool {
        self.route.call_here(|| Ok(self.lower().read_cached_at(buffer, offset))).unwrap_or(false)
    }

    fn write_all_at(&self, buffers: &[&[u8]], offset: u64) -> io::Result<()> {
        if !self.route.has_helper {
            return self.route.call_here(|| self.lower().write_all_at(buffers, offset));
        }
        let bytes = buffers.concat();
        self.call(move |file| file.write_all_at(&[&bytes], offset))
    }

    fn sync_data(&self) -> io::Result<()> {
        self.call(|file| file.sync_data())
    }

    fn size(&self) -> io::Result<u64> {
        self.call(|file| file.size())
    }

    fn set_size(&self, size: u64) -> io::Result<()> {
        self.call(move |file| file.set_size(size))
    }

    fn allocate(&self, size: u64) -> io::Result<()> {
        self.call(move |file| file.allocate(size))
    }

    fn drop_cache(&self) {
        let advise = |file: &dyn File| {
            file.drop_cache();
            Ok(())
        };
        // The advice is optional, so a missed deadline is ignored.
        let _ = self.call(advise);
    }
}
