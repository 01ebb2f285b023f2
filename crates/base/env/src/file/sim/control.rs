//! Fault injection for tests: power failures, I/O errors, capacity limits and bit rot.

use std::path::{Path, PathBuf};

use super::rng::Rng;
use super::{Failure, SimFiles};

/// A bit that [`SimFiles::flip_bits`] flipped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Flip {
    /// The file.
    pub path: PathBuf,
    /// The offset of the damaged byte in the file.
    pub offset: u64,
    /// The index of the flipped bit in its byte, where 0 is the lowest.
    pub bit: u8,
}

/// The fault injection methods work on any clone, including handles from before a simulated restart.
impl SimFiles {
    /// Simulates a power failure and a reboot. `seed` decides which unsynced bytes and directory entries survive.
    ///
    /// All earlier handles, open files and locks become invalid, and their calls fail.
    #[must_use = "only the returned handle is valid after the restart"]
    pub fn power_cut(&self, seed: u64) -> Self {
        let mut state = self.shared.state.lock();
        state.start += 1;
        state.faults.restart();
        state.names.power_cut(&mut Rng::new(seed));
        self.shared.released.notify_all();
        Self { shared: self.shared.clone(), start: state.start }
    }

    /// Simulates killing and restarting the process. Unsynced bytes and directory entries remain in the kernel's cache,
    /// still unsynced.
    ///
    /// All earlier handles, open files and locks become invalid, and their calls fail.
    #[must_use = "only the returned handle is valid after the restart"]
    pub fn kill(&self) -> Self {
        let mut state = self.shared.state.lock();
        state.start += 1;
        state.faults.restart();
        state.names.unlock_all();
        self.shared.released.notify_all();
        Self { shared: self.shared.clone(), start: state.start }
    }

    /// Returns an independent file system with the current durable state, like a snapshot of the devices.
    #[must_use]
    pub fn image(&self, seed: u64) -> Self {
        let image = Self::new(seed);
        image.shared.state.lock().names = self.shared.state.lock().names.image();
        image
    }

    /// Returns the number of file system calls made so far through all handles.
    pub fn calls(&self) -> u64 {
        self.shared.state.lock().faults.calls()
    }

    /// Makes the file system call numbered `call` fail, counted from 0 as [`SimFiles::calls`] counts.
    pub fn fail_call(&self, call: u64, failure: Failure) {
        self.shared.state.lock().faults.plan(call, failure);
    }

    /// Returns whether a scheduled [`Failure::Crash`] has happened since the last simulated restart.
    pub fn has_crashed(&self) -> bool {
        self.shared.state.lock().faults.has_crashed()
    }

    /// Cancels the pending failures scheduled by [`SimFiles::fail_call`].
    pub fn cancel_failures(&self) {
        self.shared.state.lock().faults.cancel();
    }

    /// Makes every file sync fail until the process ends. Writes still succeed, because they only reach the page cache.
    pub fn fail_syncs(&self) {
        self.shared.state.lock().faults.fail_syncs();
    }

    /// Simulates a dead device: every call on `prefix` and below fails until [`SimFiles::heal_path`], even after a
    /// power failure.
    pub fn fail_path(&self, prefix: &Path, failure: Failure) {
        self.shared.state.lock().faults.fail_path(prefix, failure);
    }

    /// Undoes [`SimFiles::fail_path`].
    pub fn heal_path(&self, prefix: &Path) {
        self.shared.state.lock().faults.heal_path(prefix);
    }

    /// Makes file system calls on the path `prefix` and below hang until [`SimFiles::release`] or a simulated power
    /// failure.
    pub fn hang(&self, prefix: &Path) {
        self.shared.state.lock().faults.hang(prefix);
    }

    /// Calls `hook` with the file's path before each later read. The hook runs on the reading thread and holds no lock,
    /// so it can delay reads and observe their overlap.
    ///
    /// # Panics
    ///
    /// Panics if the file system already has a hook.
    pub fn before_reads(&self, hook: impl Fn(&Path) + Send + Sync + 'static) {
        assert!(self.shared.before_read.set(Box::new(hook)).is_ok(), "a file system has one read hook");
    }

    /// Undoes [`SimFiles::hang`].
    pub fn release(&self, prefix: &Path) {
        self.shared.state.lock().faults.release(prefix);
        self.shared.released.notify_all();
    }

    /// Limits the files below the path `prefix` to a capacity of `bytes`. Existing files remain, even if they exceed
    /// it.
    pub fn set_capacity(&self, prefix: &Path, bytes: u64) {
        self.shared.state.lock().faults.set_capacity(prefix, bytes);
    }

    /// Makes the device at the path `prefix` report that it is a hard disk.
    pub fn set_rotational(&self, prefix: &Path) {
        self.shared.state.lock().rotational.insert(prefix.to_path_buf(), true);
    }

    /// Makes the device at the path `prefix` report that it is an SSD.
    pub fn set_solid_state(&self, prefix: &Path) {
        self.shared.state.lock().rotational.insert(prefix.to_path_buf(), false);
    }

    /// Makes `prefix` a file system that cannot preallocate, like ramfs, 9p and old versions of NFS.
    pub fn reserve_nothing(&self, prefix: &Path) {
        self.shared.state.lock().faults.reserve_nothing(prefix);
    }

    /// Makes each read and write of a file that is open for direct I/O fail with `EINVAL`, as on mergerfs.
    pub fn refuse_direct_io(&self) {
        self.shared.state.lock().faults.refuses_direct_io = true;
    }

    /// Returns the bytes allocated to the files below `prefix`.
    pub fn used(&self, prefix: &Path) -> u64 {
        self.shared.state.lock().names.allocated_below(prefix, None)
    }

    /// Removes `path` and everything below it, like `rm -rf`. Open files remain usable.
    pub fn vanish(&self, path: &Path) {
        self.shared.state.lock().names.hide(path);
    }

    /// Restores the subtree removed by [`SimFiles::vanish`], replacing anything created there since.
    pub fn reattach(&self, path: &Path) {
        self.shared.state.lock().names.reattach(path);
    }

    /// Makes directory `path` the root of a separate file system, creating it if necessary.
    pub fn mount(&self, path: &Path) {
        let mut state = self.shared.state.lock();
        state.names.add_durable_directory(path);
        state.names.mount(path);
    }

    /// Unmounts the file system at `path`, leaving its empty mount point.
    pub fn unmount(&self, path: &Path) {
        let mut state = self.shared.state.lock();
        state.names.hide(path);
        state.names.unmount(path);
        state.names.add_durable_directory(path);
    }

    /// Undoes [`SimFiles::unmount`].
    pub fn remount(&self, path: &Path) {
        let mut state = self.shared.state.lock();
        state.names.reattach(path);
        state.names.mount(path);
    }

    /// Flips bit `flip.bit` of one byte, on the medium and in the page cache. Nothing happens past the file's end.
    pub fn flip_bit(&self, flip: &Flip) {
        let state = self.shared.state.lock();
        for (_, contents) in state.names.files_below(&flip.path) {
            contents.lock().flip(flip.offset, flip.bit);
        }
    }

    /// Flips `count` durable bits, chosen by `seed`, in the files below `prefix`. Returns their positions.
    pub fn flip_bits(&self, prefix: &Path, count: u32, seed: u64) -> Vec<Flip> {
        let mut rng = Rng::new(seed);
        let files = self.shared.state.lock().names.files_below(prefix);
        let sizes: Vec<(PathBuf, u64)> =
            files.iter().map(|(path, contents)| (path.clone(), contents.lock().durable_size())).collect();
        let total: u64 = sizes.iter().map(|(_, size)| size).sum();
        let mut flips = Vec::new();
        for _ in 0..if total == 0 { 0 } else { count } {
            let mut position = rng.below(total);
            let holder = sizes.iter().find(|(_, size)| {
                let found = position < *size;
                position -= if found { 0 } else { *size };
                found
            });
            let (path, _) = holder.expect("the position is below the sum of the sizes");
            let bit = u8::try_from(rng.below(8)).expect("below 8");
            flips.push(Flip { path: path.clone(), offset: position, bit });
        }
        for flip in &flips {
            self.flip_bit(flip);
        }
        flips
    }
}
