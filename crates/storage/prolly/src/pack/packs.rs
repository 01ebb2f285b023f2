//! The page store over packs: verified reads with failover between copies, a cache, and removal of unreferenced packs.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;

use super::cache::{Cache, Cached};
use super::format::{self, FooterEntry, Frame, Kind};
use super::forwards::Forwards;
use super::storage::{Damage, PackStorage};
use super::writer::PackWriter;
use crate::error::{Error, Result};
use crate::hash::Hash;
use crate::location::{FrameRef, Location, PackId};
use crate::page::Page;
use crate::store::{Caches, PageStore};

/// The largest frame that is read from the kernel's cache. Verifying a larger one would delay other async tasks.
pub(super) const KERNEL_FRAME_SIZE_MAX: u32 = 64 << 10;

/// Settings of [`Packs`].
#[derive(Clone, Copy, Debug)]
pub struct PacksConfig {
    /// Identity of the page store, written into every pack.
    pub lineage_id: [u8; 16],
    /// Memory for decoded pages and blobs, in bytes.
    pub cache_bytes: usize,
    /// Size in bytes at which a writer starts another pack.
    pub pack_bytes_max: u32,
}

/// A durable pack. The root record lists such packs, and unlisted packs may be removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SealedPack {
    /// Its number.
    pub id: PackId,
    /// The length of the pack in bytes.
    pub length: u64,
}

/// The packs of one store: a page store with a bounded cache.
pub struct Packs {
    pub(super) storage: Arc<dyn PackStorage>,
    pub(super) config: PacksConfig,
    pub(super) forwards: Forwards,
    cache: Arc<Cache>,
    writing: Arc<Mutex<Writing>>,
}

/// The pack number allocator, and the packs that writers still own.
struct Writing {
    /// The next pack number, or `None` if the numbers are exhausted.
    next: Option<PackId>,
    open: BTreeSet<PackId>,
}

impl Packs {
    /// Opens the packs in `storage`. `listed` are those that the root record references.
    ///
    /// # Errors
    ///
    /// `ForeignPack`, `Unsupported` or `Corrupt` if the header or tail of a listed pack is invalid; `Io` if it cannot
    /// be read.
    pub fn open(storage: Arc<dyn PackStorage>, config: PacksConfig, listed: &[SealedPack]) -> Result<Arc<Self>> {
        let present = storage.list().map_err(|source| io_error("list", PackId(0), source))?;
        let newest = present.into_iter().chain(listed.iter().map(|pack| pack.id)).max();
        let next = newest.map_or(Some(PackId(1)), |newest| newest.0.checked_add(1).map(PackId));
        let writing = Arc::new(Mutex::new(Writing { next, open: BTreeSet::new() }));
        let cache = Arc::new(Cache::new(config.cache_bytes));
        let packs = Packs { storage, config, forwards: Forwards::default(), cache, writing };
        listed.iter().try_for_each(|pack| packs.check_ends(pack))?;
        Ok(Arc::new(packs))
    }

    /// Returns a page store with the same packs and cache but another forwarding table.
    pub(super) fn with_forwards(&self, forwards: Forwards) -> Arc<Self> {
        let (storage, cache, writing) = (self.storage.clone(), self.cache.clone(), self.writing.clone());
        Arc::new(Self { storage, config: self.config, forwards, cache, writing })
    }

    /// Checks that a pack listed in the root record belongs to this store and was sealed at the listed length.
    fn check_ends(&self, pack: &SealedPack) -> Result<()> {
        let piece = |offset, length| Piece { pack: pack.id, offset, length };
        self.read_checked(piece(0, format::HEADER_SIZE), |header| {
            format::check_header(header, pack.id, &self.config.lineage_id)
        })?;
        let tail_at = pack.length.saturating_sub(format::TAIL_SIZE as u64);
        self.read_checked(piece(tail_at, format::TAIL_SIZE), |tail| match format::footer_size(tail) {
            Some(_) => Ok(()),
            None => Err(corrupt(pack.id, tail_at, "the pack does not end with its footer")),
        })
    }

    /// Removes the packs in storage that are neither in `listed` nor being written, and returns their numbers.
    ///
    /// # Errors
    ///
    /// `Io` at the first failure. Packs removed before it stay removed.
    pub fn discard_unlisted(&self, listed: &[SealedPack]) -> Result<Vec<PackId>> {
        // Packs below `end` that are not open are sealed or abandoned, so the unlisted ones can be removed. Packs
        // started later have higher numbers.
        let (end, open) = {
            let writing = self.writing.lock();
            (writing.next, writing.open.clone())
        };
        let present = self.storage.list().map_err(|source| io_error("list", PackId(0), source))?;
        let keep: BTreeSet<PackId> = listed.iter().map(|pack| pack.id).chain(open).collect();
        let is_garbage = |pack: &PackId| !keep.contains(pack) && end.is_none_or(|end| *pack < end);
        let mut garbage: Vec<PackId> = present.into_iter().filter(is_garbage).collect();
        garbage.sort_unstable();
        for &pack in &garbage {
            self.storage.remove(pack).map_err(|source| io_error("remove", pack, source))?;
        }
        Ok(garbage)
    }

    /// Returns a writer for new packs.
    pub fn writer(self: &Arc<Self>) -> PackWriter {
        PackWriter::new(Arc::clone(self))
    }

    /// Evicts all cached pages to free their memory.
    pub fn clear_cache(&self) {
        self.cache.clear();
    }

    /// Looks up the page or blob with `hash` in the footer of `pack`, and returns its location.
    ///
    /// # Errors
    ///
    /// `Corrupt` or `Io` when neither footer nor frames can be read.
    pub fn find(&self, pack: &SealedPack, hash: &Hash) -> Result<Option<Location>> {
        let wanted = FooterEntry::new(hash, 0);
        let entries = self.footer(pack)?;
        let first = entries.partition_point(|entry| *entry < wanted);
        for entry in entries[first..].iter().take_while(|entry| entry.hash64 == wanted.hash64) {
            let (location, found) = self.frame_at(pack.id, entry.offset)?;
            if found == *hash {
                return Ok(Some(location));
            }
        }
        Ok(None)
    }

    /// Returns the entries of a pack's footer. If no copy of the footer is intact, rebuilds them from the frames.
    pub(super) fn footer(&self, pack: &SealedPack) -> Result<Vec<FooterEntry>> {
        self.read_footer(pack).or_else(|_| self.walk_frames(pack))
    }

    fn read_footer(&self, pack: &SealedPack) -> Result<Vec<FooterEntry>> {
        let tail_at = pack.length.saturating_sub(format::TAIL_SIZE as u64);
        let bad = || corrupt(pack.id, tail_at, "footer verification failed");
        let tail = Piece { pack: pack.id, offset: tail_at, length: format::TAIL_SIZE };
        let length = self.read_checked(tail, |tail| {
            let size = format::footer_size(tail).filter(|&size| size as u64 <= pack.length);
            size.ok_or_else(bad)
        })?;
        let footer = Piece { pack: pack.id, offset: pack.length - length as u64, length };
        self.read_checked(footer, |footer| format::decode_footer(footer).ok_or_else(bad))
    }

    /// Rebuilds footer entries by scanning the frames, up to the first one that fails verification.
    fn walk_frames(&self, pack: &SealedPack) -> Result<Vec<FooterEntry>> {
        let mut entries = Vec::new();
        let mut offset = format::FRAMES_AT;
        let mut frame = self.frame_at(pack.id, offset)?;
        loop {
            let (location, hash) = frame;
            entries.push(FooterEntry::new(&hash, offset));
            offset = offset.saturating_add(location.length);
            frame = match self.frame_at(pack.id, offset) {
                Ok(next) if u64::from(offset) < pack.length => next,
                _ => break,
            };
        }
        entries.sort_unstable();
        Ok(entries)
    }

    /// Reads the frame at `offset`, and returns its location and hash.
    fn frame_at(&self, pack: PackId, offset: u32) -> Result<(Location, Hash)> {
        let piece = |length| Piece { pack, offset: u64::from(offset), length };
        let length = self.read_checked(piece(format::FRAME_HEADER_SIZE), |header| {
            let header = header[..].try_into().ok().and_then(format::frame_length);
            header.ok_or_else(|| corrupt(pack, u64::from(offset), "no frame starts at this offset"))
        })?;
        let frame = self.read_checked(piece(length as usize), |bytes| {
            format::decode_frame(bytes).map_err(|reason| corrupt(pack, u64::from(offset), reason))
        })?;
        Ok((Location { pack, offset, length }, frame.hash))
    }

    /// Reads a frame of any kind.
    pub(super) fn frame(&self, wanted: FrameRef) -> Result<Frame> {
        self.read_frame(wanted.address, |frame| FrameRef::new(&frame.hash, wanted.address) == wanted, Ok)
    }

    /// Reads and decodes the frame at `location`. Fails unless `is_wanted` accepts the frame.
    fn read_frame<T>(
        &self,
        location: Location,
        is_wanted: impl Fn(&Frame) -> bool,
        decode: impl Fn(Frame) -> Result<T>,
    ) -> Result<T> {
        let Location { pack, offset, length } = self.forwards.resolve(location);
        let piece = Piece { pack, offset: u64::from(offset), length: length as usize };
        self.read_checked(piece, |bytes| {
            let bad = |reason| corrupt(pack, piece.offset, reason);
            let frame = format::decode_frame(bytes).map_err(bad)?;
            if !is_wanted(&frame) {
                return Err(bad("a different frame is stored at this offset"));
            }
            decode(frame).map_err(|error| match error {
                Error::Malformed { reason, .. } => bad(reason),
                error => error,
            })
        })
    }

    /// Reads a frame from the kernel's cache, if `caches` allows it. A blocking read reports any damage.
    fn frame_from_kernel(&self, location: Location, caches: Caches) -> Option<Frame> {
        if caches == Caches::Own || KERNEL_FRAME_SIZE_MAX < location.length {
            return None;
        }
        let Location { pack, offset, length } = self.forwards.resolve(location);
        format::decode_frame(&self.storage.read_cached(pack, u64::from(offset), length as usize)?).ok()
    }

    /// Caches the blob in `frame`, and returns it.
    fn keep_blob(&self, location: Location, frame: Frame) -> Bytes {
        self.cache.insert(location, Cached::Blob(Arc::new(frame.body.clone())));
        frame.body
    }

    fn read_page(&self, hash: &Hash, location: Location) -> Result<Arc<Page>> {
        self.read_frame(location, holds(Kind::Page, hash), |frame| Page::decode(*hash, frame.body)).map(Arc::new)
    }

    /// Reads a byte range of a pack from the first copy that `check` accepts, and reports the rejected copies to the
    /// storage.
    pub(super) fn read_checked<T>(&self, piece: Piece, check: impl Fn(&Bytes) -> Result<T>) -> Result<T> {
        let Piece { pack, offset, length } = piece;
        let mut failure: Option<Error> = None;
        let mut bad = Vec::new();
        let first = self.storage.first_copy();
        let copy_count = self.storage.copies();
        for copy in (first..copy_count).chain(0..first) {
            let read = self.storage.read(pack, copy, offset, length);
            match read.map_err(|source| io_error("read", pack, source)).and_then(|bytes| Ok((check(&bytes)?, bytes))) {
                Ok((value, bytes)) => {
                    self.report(piece, &bad, Some(&bytes));
                    return Ok(value);
                }
                Err(error) => {
                    bad.push(copy);
                    // A verification error is more informative than an I/O error on another copy.
                    let says_more = !matches!(error, Error::Io { .. });
                    if failure.is_none() || says_more {
                        failure = Some(error);
                    }
                }
            }
        }
        // The removal of a copy renumbers the others, so the loop may have skipped an intact one.
        if self.storage.copies() < copy_count {
            return self.read_checked(piece, check);
        }
        self.report(piece, &bad, None);
        Err(failure.unwrap_or_else(|| io_error("read", pack, io::ErrorKind::NotFound.into())))
    }

    /// Reads a byte range of a pack from every copy. Returns the number of bad copies, and whether any copy passed
    /// `check`.
    pub(super) fn check_copies(&self, piece: Piece, check: impl Fn(&Bytes) -> bool) -> (usize, bool) {
        let Piece { pack, offset, length } = piece;
        let mut intact = None;
        let mut bad = Vec::new();
        for copy in 0..self.storage.copies() {
            match self.storage.read(pack, copy, offset, length) {
                Ok(bytes) if check(&bytes) => intact = Some(bytes),
                _ => bad.push(copy),
            }
        }
        self.report(piece, &bad, intact.as_deref());
        (bad.iter().filter(|copy| self.storage.is_complete(**copy)).count(), intact.is_some())
    }

    fn report(&self, piece: Piece, copies: &[usize], intact: Option<&[u8]>) {
        for &copy in copies {
            self.storage.damaged(Damage { pack: piece.pack, copy, offset: piece.offset, intact });
        }
    }

    /// Allocates a pack number. It is never reused, even if the pack is abandoned.
    pub(super) fn begin(&self) -> Result<PackId> {
        let mut writing = self.writing.lock();
        let id = writing.next.ok_or(Error::PackNumbersUsedUp)?;
        writing.next = id.0.checked_add(1).map(PackId);
        writing.open.insert(id);
        Ok(id)
    }

    /// Marks packs as no longer being written, because they are sealed or abandoned.
    pub(super) fn end(&self, packs: impl IntoIterator<Item = PackId>) {
        let mut writing = self.writing.lock();
        packs.into_iter().for_each(|pack| {
            writing.open.remove(&pack);
        });
    }

    #[cfg(test)]
    pub(super) fn cached_bytes(&self) -> usize {
        self.cache.bytes()
    }

    /// Caches a newly written page.
    pub(super) fn remember(&self, location: Location, page: &Arc<Page>) {
        self.cache.insert(location, Cached::Page(Arc::clone(page)));
    }
}

/// A byte range of a pack.
#[derive(Clone, Copy)]
pub(super) struct Piece {
    pub(super) pack: PackId,
    pub(super) offset: u64,
    pub(super) length: usize,
}

fn holds(kind: Kind, hash: &Hash) -> impl Fn(&Frame) -> bool {
    move |frame| frame.kind == kind && frame.hash == *hash
}

fn corrupt(pack: PackId, offset: u64, reason: &'static str) -> Error {
    Error::Corrupt { pack, offset: u32::try_from(offset).unwrap_or(u32::MAX), reason }
}

pub(super) fn io_error(operation: &'static str, pack: PackId, source: io::Error) -> Error {
    Error::Io { operation, pack, source }
}

impl PageStore for Packs {
    fn page(&self, hash: &Hash, location: Location) -> Result<Arc<Page>> {
        let read = || self.read_page(hash, location).inspect(|page| self.remember(location, page));
        self.cached_page(hash, location, Caches::Own).map_or_else(read, Ok)
    }

    fn page_once(&self, hash: &Hash, location: Location) -> Result<Arc<Page>> {
        self.cached_page(hash, location, Caches::Own).map_or_else(|| self.read_page(hash, location), Ok)
    }

    fn blob(&self, hash: &Hash, location: Location) -> Result<Bytes> {
        let read = || self.read_frame(location, holds(Kind::Blob, hash), |frame| Ok(self.keep_blob(location, frame)));
        self.cached_blob(hash, location, Caches::Own).map_or_else(read, Ok)
    }

    fn cached_page(&self, hash: &Hash, location: Location, caches: Caches) -> Option<Arc<Page>> {
        if let Some(Cached::Page(page)) = self.cache.get(location)
            && page.hash() == hash
        {
            page.touch();
            return Some(page);
        }
        let frame = self.frame_from_kernel(location, caches).filter(holds(Kind::Page, hash))?;
        Page::decode(*hash, frame.body).ok().map(Arc::new).inspect(|page| self.remember(location, page))
    }

    fn cached_blob(&self, hash: &Hash, location: Location, caches: Caches) -> Option<Bytes> {
        if let Some(Cached::Blob(blob)) = self.cache.get(location) {
            return Some(Bytes::clone(&blob));
        }
        let frame = self.frame_from_kernel(location, caches).filter(holds(Kind::Blob, hash))?;
        Some(self.keep_blob(location, frame))
    }

    fn holder(&self, location: Location) -> PackId {
        self.forwards.resolve(location).pack
    }
}
