//! The disk space that the metadata occupies, and the space that it still has.

use std::path::Path;
use std::sync::atomic::Ordering;

use super::MetaEngine;
use super::core::SHORT_SEGMENTS;
use super::worker::Job;
use crate::mirror::reserve_of;

/// The size of a node's metadata, and the space for its growth.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MetaSpace {
    /// The size of the packs on each mirror, in bytes.
    pub stored_bytes: u64,
    /// The bytes that commands may still add on the fullest mirror. The reserve, the next flush and the next log
    /// segment are excluded. `None` if no mirror in service has been measured.
    pub spare_bytes: Option<u64>,
}

/// The division of the files of each complete mirror, in bytes. The open segment of the log is in neither part.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MirrorUsage {
    /// The packs, without the garbage that the last marking has found.
    pub live: u64,
    /// That garbage, the packs that await their removal, and the closed segments of the log.
    pub reclaimable: u64,
}

impl MetaEngine {
    /// Returns the live and the reclaimable bytes of each mirror. The call never waits for a disk.
    pub fn mirror_usage(&self) -> MirrorUsage {
        let (stored, compaction) = (self.core.current().base.stored_bytes(), &self.core.compaction);
        let dead = compaction.dead_bytes.load(Ordering::Relaxed).min(stored);
        let unreleased = compaction.unreleased_bytes.load(Ordering::Relaxed);
        MirrorUsage { live: stored - dead, reclaimable: dead + unreleased + self.core.log.closed_bytes() }
    }

    /// Returns the free bytes below which a mirror on a file system of `total` bytes refuses commands that add data.
    pub fn refusal_floor(&self, total: u64) -> u64 {
        if self.core.flush_lacked_space.load(Ordering::Relaxed) {
            return total;
        }
        reserve_of(total) + self.core.unfolded_bytes() + self.core.config.log_segment_bytes
    }

    /// Returns the size of the metadata and its free space, as last measured. The call never waits for a disk.
    pub fn space(&self) -> MetaSpace {
        MetaSpace { stored_bytes: self.core.current().base.stored_bytes(), spare_bytes: self.spare_bytes() }
    }

    /// Returns whether the disks have space for commands that add data. If not, requests a flush, because flushing and
    /// garbage collection may free space.
    pub fn has_space(&self) -> bool {
        if self.spare_bytes() != Some(0) {
            return true;
        }
        let mut applier = self.core.lock();
        if !applier.flush_requested {
            self.request_flush(&mut applier);
        }
        false
    }

    /// Requests that the space of deleted records is freed, because others on the same file system need it. This costs
    /// a marking of all trees if they have changed.
    pub fn reclaim_space(&self) {
        // The request is dropped if the job queue is full. The caller repeats it while it lacks space.
        let _ = self.jobs.try_send(Job::Reclaim);
    }

    /// Returns the free bytes below which a mirror on a file system of `total` bytes is short of space.
    pub fn space_floor(&self, total: u64) -> u64 {
        reserve_of(total) + SHORT_SEGMENTS * self.core.config.log_segment_bytes
    }

    /// Returns the bytes that the log takes on a new mirror, including the segment that starts when it joins.
    pub fn log_copy_bytes(&self) -> u64 {
        (self.core.log.segment_count() as u64 + 1) * self.core.config.log_segment_bytes
    }

    /// Measures the bytes that other files may take beside the mirror in `directory` before it is short of space.
    /// Returns 0 if no mirror is in service there. Blocks.
    pub fn measure_room(&self, directory: &Path) -> u64 {
        let mirrors = self.core.mirrors.in_service();
        let Some(mirror) = mirrors.iter().find(|mirror| mirror.directory() == directory) else { return 0 };
        mirror.measure_space();
        if self.core.flush_lacked_space.load(Ordering::Relaxed) {
            return 0;
        }
        let needed = self.core.unfolded_bytes() + SHORT_SEGMENTS * self.core.config.log_segment_bytes;
        mirror.space().saturating_sub(needed)
    }

    /// Returns the bytes that the file system of the mirror in `directory` may lose before commands that add data are
    /// refused, as last measured. Returns `None` if no mirror is in service there.
    pub fn spare_bytes_beside(&self, directory: &Path) -> Option<u64> {
        let mirror = self.core.mirrors.in_service().into_iter().find(|mirror| mirror.directory() == directory)?;
        Some(mirror.space().saturating_sub(self.core.unfolded_bytes() + self.core.config.log_segment_bytes))
    }

    fn spare_bytes(&self) -> Option<u64> {
        // A flush of scattered changes can need much more space than their log entries.
        if self.core.flush_lacked_space.load(Ordering::Relaxed) {
            return Some(0);
        }
        let needed = self.core.unfolded_bytes() + self.core.config.log_segment_bytes;
        self.core.mirrors.least_space().map(|space| space.saturating_sub(needed))
    }
}
