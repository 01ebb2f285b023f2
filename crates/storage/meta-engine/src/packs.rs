//! Stores packs as files, with one copy in every mirror.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};

use bytes::Bytes;
use env::{File, OpenMode};
use parking_lot::{Mutex, RwLock};
use prolly::pack::{Damage, PackFile, PackStorage};
use prolly::{PackId, SealedPack};

use crate::error::{Error, Result};
use crate::mirror::{Mirror, Mirrors, change_each};
use crate::read_meter::ReadMeter;
use crate::roots::{ListedPack, PackDigest, PackList};

/// Maximum number of pack files kept open for reading.
const OPEN_FILES_MAX: usize = 256;
/// Bytes of a pack that are copied or verified at a time.
const COPY_STEP: usize = 1 << 20;
/// Reads that do not try the kernel's cache after a miss there. A miss can start disk I/O on the calling thread.
const SKIPPED_READS_PER_MISS: u32 = 32;

/// The packs of all mirrors.
pub(crate) struct MirroredPacks {
    mirrors: Arc<Mirrors>,
    open: RwLock<BTreeMap<(PackId, PathBuf), Arc<dyn File>>>,
    /// Sealed packs that `take_sealed` has not returned yet.
    sealed: Arc<Mutex<PackList>>,
    /// The number of times that data was found damaged in every mirror's copy.
    damage_count: AtomicU64,
    meter: ReadMeter,
    /// The number of reads that still skip the kernel's cache.
    skipped_reads: AtomicU32,
}

impl MirroredPacks {
    pub(crate) fn new(mirrors: Arc<Mirrors>, meter: ReadMeter) -> Self {
        let damaged = mirrors.in_service().iter().any(|mirror| mirror.is_marked_damaged());
        let (open, sealed, skipped_reads) = Default::default();
        Self { mirrors, open, sealed, damage_count: AtomicU64::new(damaged.into()), meter, skipped_reads }
    }

    pub(crate) fn meter(&self) -> &ReadMeter {
        &self.meter
    }

    /// Returns whether some data was found damaged in every copy. The flag survives restarts.
    pub(crate) fn is_damaged(&self) -> bool {
        0 < self.damage_count()
    }

    pub(crate) fn damage_count(&self) -> u64 {
        self.damage_count.load(Ordering::Acquire)
    }

    /// Records that some data is damaged in every copy. Marker files let the next start know without reading the data.
    fn note_damage(&self) {
        if self.damage_count.fetch_add(1, Ordering::AcqRel) == 0 {
            tracing::error!("some metadata is corrupt in every local copy");
            self.mirrors.in_service().iter().for_each(|mirror| mirror.mark_damaged());
        }
    }

    /// Clears the damage flag and its marker files, after the whole state has been replaced or found intact.
    ///
    /// # Errors
    ///
    /// [`Error::Io`].
    pub(crate) fn forget_damage(&self) -> Result<()> {
        self.mirrors.in_service().iter().try_for_each(|mirror| mirror.unmark_damaged())?;
        self.damage_count.store(0, Ordering::Release);
        Ok(())
    }

    /// Returns the lengths and digests of newly sealed packs. Each pack can be taken only once.
    pub(crate) fn take_sealed(&self, packs: &[SealedPack]) -> PackList {
        let mut sealed = self.sealed.lock();
        let take = |pack: &SealedPack| sealed.remove_entry(&pack.id).expect("every sealed pack was written here");
        packs.iter().map(take).collect()
    }

    /// Returns whether any mirror has the pack at its full length.
    pub(crate) fn is_present(&self, id: PackId, pack: &ListedPack) -> bool {
        self.mirrors.all().iter().any(|mirror| has_length(mirror, id, pack.length))
    }

    /// Returns whether `mirror` has the pack at its full length.
    pub(crate) fn is_present_in(&self, mirror: &Mirror, id: PackId, pack: &ListedPack) -> bool {
        has_length(mirror, id, pack.length)
    }

    /// Copies the pack to `target` from another mirror, preferring a copy with the correct digest. Durable on return.
    ///
    /// # Errors
    ///
    /// [`Error::Corrupt`] when no other mirror has all of it, [`Error::Io`] when `target` cannot be written.
    pub(crate) fn copy_to(&self, id: PackId, pack: &ListedPack, target: &Mirror) -> Result<()> {
        let path = path(target, id);
        let temporary = path.with_added_extension("new");
        let mut found = Copied::Nothing;
        for source in self.mirrors.all() {
            if source.directory() != target.directory() && has_length(&source, id, pack.length) {
                found = copy(&source, id, pack, (target, &temporary))?;
                if found == Copied::Intact {
                    break;
                }
                tracing::error!(pack = %id, source = %source.directory().display(), "metadata pack is corrupt");
            }
        }
        // A damaged copy of the pack is accepted, because each page has its own checksum and the intact pages remain
        // usable.
        if found == Copied::Nothing {
            return Err(Error::Corrupt { what: "pack", path, offset: 0 });
        }
        target.attempt("rename", &path, |files| {
            files.rename(&temporary, &path)?;
            files.sync_directory(&target.pack_directory())
        })?;
        self.close_files();
        Ok(())
    }

    /// Closes the pack files that are open for reading, because some of them were replaced or removed.
    pub(crate) fn close_files(&self) {
        self.open.write().clear();
    }

    fn reader(&self, mirror: &Mirror, id: PackId) -> io::Result<Arc<dyn File>> {
        let key = (id, mirror.directory().to_path_buf());
        if let Some(file) = self.open.read().get(&key) {
            return Ok(file.clone());
        }
        let file = mirror.files().open(&path(mirror, id), OpenMode::Read)?;
        let mut open = self.open.write();
        if OPEN_FILES_MAX <= open.len() {
            open.clear();
        }
        open.insert(key, file.clone());
        Ok(file)
    }
}

impl PackStorage for MirroredPacks {
    fn copies(&self) -> usize {
        self.mirrors.all().len()
    }

    fn first_copy(&self) -> usize {
        // A read from a hung disk would wait for the deadline.
        let is_usable = |mirror: &Arc<Mirror>| mirror.in_service() && mirror.has_packs() && !mirror.is_late();
        self.mirrors.all().iter().position(is_usable).unwrap_or(0)
    }

    fn is_complete(&self, copy: usize) -> bool {
        self.mirrors.all().get(copy).is_some_and(|mirror| mirror.in_service() && mirror.has_packs())
    }

    fn read(&self, pack: PackId, copy: usize, offset: u64, length: usize) -> io::Result<Bytes> {
        let mirror = self.mirrors.all().get(copy).cloned().ok_or(io::ErrorKind::NotFound)?;
        let mut bytes = vec![0; length];
        let file = self.reader(&mirror, pack)?;
        self.meter.measure(length, || file.read_exact_at(&mut bytes, offset))?;
        Ok(bytes.into())
    }

    fn read_cached(&self, pack: PackId, offset: u64, length: usize) -> Option<Bytes> {
        if self.skipped_reads.try_update(Ordering::Relaxed, Ordering::Relaxed, |left| left.checked_sub(1)).is_ok() {
            return None;
        }
        // Opening a file can wait for a disk. So can the holder of the lock, while it closes a deleted file.
        let key = (pack, self.mirrors.all().first().filter(|mirror| mirror.in_service())?.directory().to_path_buf());
        let file = self.open.try_read()?.get(&key).cloned()?;
        let mut bytes = vec![0; length];
        if !file.read_cached_at(&mut bytes, offset) {
            self.skipped_reads.store(SKIPPED_READS_PER_MISS, Ordering::Relaxed);
            return None;
        }
        Some(bytes.into())
    }

    fn create(&self, pack: PackId) -> io::Result<Box<dyn PackFile>> {
        let mirrors = self.mirrors.in_service().into_iter().map(|mirror| (mirror, ()));
        let copies = change_each(mirrors, |mirror, ()| mirror.open(&path(mirror, pack), OpenMode::CreateNew));
        let copies = copies.map_err(into_io)?;
        let sealed = self.sealed.clone();
        Ok(Box::new(NewPack { id: pack, copies, length: 0, hasher: blake3::Hasher::new(), sealed }))
    }

    fn remove(&self, pack: PackId) -> io::Result<()> {
        self.open.write().retain(|(id, _), _| *id != pack);
        self.sealed.lock().remove(&pack);
        for mirror in self.mirrors.in_service() {
            if let Err(error) = mirror.remove(&path(&mirror, pack)) {
                mirror.retire(&error);
            }
        }
        Ok(())
    }

    fn list(&self) -> io::Result<Vec<PackId>> {
        let mut found = Vec::new();
        for mirror in self.mirrors.in_service() {
            match mirror.list(&mirror.pack_directory()) {
                Ok(names) => found.extend(names.iter().filter_map(|name| parse(name))),
                Err(error) => mirror.retire(&error),
            }
        }
        found.sort_unstable();
        found.dedup();
        Ok(found)
    }

    fn damaged(&self, damage: Damage<'_>) {
        let Some(mirror) = self.mirrors.all().get(damage.copy).cloned() else { return };
        let Damage { pack, offset, intact, .. } = damage;
        let path = path(&mirror, pack);
        // A retired mirror lacks the newer packs, which is no damage.
        if intact.is_some() && !mirror.in_service() {
            return;
        }
        let Some(bytes) = intact else {
            tracing::warn!(path = %path.display(), offset, "copy of metadata is corrupt or unreadable");
            // An I/O error may be transient, so only readable bytes are recorded as damaged.
            // A disk that has missed a deadline may have become readable only now.
            if !mirror.has_missed_deadline() && self.read(pack, damage.copy, offset, 1).is_ok() {
                self.note_damage();
            }
            return;
        };
        // This repair is the only write to a sealed pack, and it restores the original bytes.
        let repaired = mirror.attempt("repair", &path, |files| {
            let file = match files.open(&path, OpenMode::ReadWrite) {
                // A missing pack file is not repaired: the mirror is being filled, or its directory has vanished.
                Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(false),
                file => file?,
            };
            file.write_all_at(&[bytes], offset)?;
            file.sync_data()?;
            Ok(true)
        });
        match repaired {
            Ok(true) => tracing::warn!(path = %path.display(), offset, "repaired a corrupt copy of metadata"),
            Ok(false) => {}
            Err(error) => mirror.retire(&error),
        }
    }
}

/// A pack being written to all mirrors in service. A mirror that fails drops out.
struct NewPack {
    id: PackId,
    copies: Vec<(Arc<Mirror>, Arc<dyn File>)>,
    length: u64,
    hasher: blake3::Hasher,
    sealed: Arc<Mutex<PackList>>,
}

impl NewPack {
    /// Runs `call` on every mirror's copy of the new pack.
    fn on_each(
        &mut self,
        operation: &'static str,
        call: impl Fn(&Mirror, &dyn File) -> io::Result<()>,
    ) -> io::Result<()> {
        let id = self.id;
        let changed = change_each(std::mem::take(&mut self.copies), |mirror, file| {
            mirror.attempt(operation, &path(mirror, id), |_| call(mirror, file.as_ref()))?;
            Ok(file)
        });
        self.copies = changed.map_err(into_io)?;
        Ok(())
    }
}

/// Converts to the I/O error that `prolly` expects, preserving an operating system error.
fn into_io(error: Error) -> io::Error {
    match error {
        Error::Io { source, .. } => source,
        error => io::Error::other(error),
    }
}

impl PackFile for NewPack {
    fn append(&mut self, bytes: &[u8]) -> io::Result<()> {
        let offset = self.length;
        self.hasher.update(bytes);
        self.length += bytes.len() as u64;
        self.on_each("write", |_, file| file.write_all_at(&[bytes], offset))
    }

    fn seal(mut self: Box<Self>) -> io::Result<()> {
        self.on_each("sync", |mirror, file| {
            file.sync_data()?;
            mirror.files().sync_directory(&mirror.pack_directory())
        })?;
        let digest = digest_of(&self.hasher);
        self.sealed.lock().insert(self.id, ListedPack { length: self.length, digest });
        Ok(())
    }
}

fn path(mirror: &Mirror, id: PackId) -> PathBuf {
    mirror.pack_directory().join(format!("{:08x}.pack", id.0))
}

fn parse(name: &str) -> Option<PackId> {
    let digits = name.strip_suffix(".pack").filter(|digits| digits.len() == 8)?;
    u32::from_str_radix(digits, 16).ok().map(PackId)
}

fn has_length(mirror: &Mirror, id: PackId, length: u64) -> bool {
    let size = mirror.files().open(&path(mirror, id), OpenMode::Read).and_then(|file| file.size());
    size.is_ok_and(|size| length <= size)
}

/// The result of copying a pack.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Copied {
    Nothing,
    Damaged,
    Intact,
}

/// Copies a pack to `file` on the target mirror and syncs it. Only failures of the target are returned as errors.
fn copy(source: &Mirror, id: PackId, pack: &ListedPack, (target, file): (&Mirror, &Path)) -> Result<Copied> {
    let Ok(input) = source.files().open(&path(source, id), OpenMode::Read) else { return Ok(Copied::Nothing) };
    let mut hasher = blake3::Hasher::new();
    let output = target.open(file, OpenMode::CreateOrOpen)?;
    target.attempt("cut", file, |_| output.set_size(0))?;
    let mut buffer = vec![0; COPY_STEP];
    let mut offset = 0;
    while offset < pack.length {
        let step = usize::try_from(pack.length - offset).map_or(COPY_STEP, |rest| rest.min(COPY_STEP));
        if input.read_exact_at(&mut buffer[..step], offset).is_err() {
            return Ok(Copied::Nothing);
        }
        hasher.update(&buffer[..step]);
        target.attempt("write", file, |_| output.write_all_at(&[&buffer[..step]], offset))?;
        offset += step as u64;
    }
    target.attempt("sync", file, |_| output.sync_data())?;
    Ok(if digest_of(&hasher) == pack.digest { Copied::Intact } else { Copied::Damaged })
}

fn digest_of(hasher: &blake3::Hasher) -> PackDigest {
    let hash = hasher.finalize();
    std::array::from_fn(|i| hash.as_bytes()[i])
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn the_kernels_cache_is_read_through_open_files_and_not_soon_after_a_miss() {
        let (env, directory, id) = (env::Env::real(), tempfile::tempdir().unwrap(), PackId(1));
        let mirrors = Arc::new(Mirrors::open(&env, &[directory.path().to_owned()], 1, None).unwrap());
        let packs = MirroredPacks::new(mirrors.clone(), ReadMeter::new(env.clock.clone(), Duration::ZERO));
        packs.create(id).unwrap().append(b"hello world").unwrap();
        assert_eq!(packs.read_cached(id, 6, 5), None);

        let is_supported = packs.reader(&mirrors.all()[0], id).unwrap().read_cached_at(&mut [0], 0);
        let hit = is_supported.then(|| Bytes::from_static(b"world"));
        assert_eq!(packs.read_cached(id, 6, 5), hit);
        assert_eq!(packs.read_cached(id, 7, 5), None);
        assert!((0..SKIPPED_READS_PER_MISS).all(|_| packs.read_cached(id, 6, 5).is_none()));
        assert_eq!(packs.read_cached(id, 6, 5), hit);
        mirrors.all()[0].withdraw();
        assert_eq!(packs.read_cached(id, 6, 5), None);
    }
}
