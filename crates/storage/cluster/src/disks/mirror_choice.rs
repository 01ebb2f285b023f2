//! Chooses the disks of a node that hold its metadata mirrors. Performs no I/O.

use std::cmp::Reverse;
use std::path::PathBuf;

/// A disk that holds a mirror, or could hold one.
#[derive(Clone, Debug)]
pub(super) struct Candidate {
    pub(super) directory: PathBuf,
    pub(super) is_mirror: bool,
    pub(super) is_draining: bool,
    /// Whether the disk is an SSD that either holds a mirror or accepts new data.
    pub(super) is_preferred: bool,
    /// The device number of the disk's file system, if it is known.
    pub(super) device: Option<u64>,
    /// The number that the disk shares with the disks on the same drive, if it is known.
    pub(super) drive: Option<u64>,
    /// The space on the disk's file system, if it is known.
    pub(super) space: Option<CandidateSpace>,
}

/// The space on a file system, in bytes.
#[derive(Clone, Copy, Debug)]
pub(super) struct CandidateSpace {
    pub(super) free: u64,
    /// The free space that a mirror needs for its log and its reserve.
    pub(super) floor: u64,
    /// The space that the creation of a mirror would take.
    pub(super) growth: u64,
}

/// The suitability of a disk's free space for a mirror, from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Room {
    /// An existing mirror has the free space that it needs, or a new one would have twice as much.
    Ample,
    /// An existing mirror lacks free space.
    Short,
    /// A new mirror would fit, but is no reason for a move.
    Modest,
    /// A new mirror would not fit.
    Insufficient,
}

/// Returns the free space that the garbage collection of `stored_bytes` of packs needs.
pub(super) fn collection_space(stored_bytes: u64) -> u64 {
    stored_bytes / 2
}

impl Candidate {
    /// Returns whether a new mirror on the disk would not be full at once.
    pub(super) fn fits(&self) -> bool {
        self.space.is_none_or(|space| space.growth + space.floor <= space.free)
    }

    /// Rates the free space for metadata of `stored_bytes`, after `taken` bytes have gone to other new mirrors.
    fn room(&self, stored_bytes: u64, taken: u64) -> Room {
        let Some(CandidateSpace { free, floor, growth }) = self.space else {
            return if self.is_mirror { Room::Ample } else { Room::Modest };
        };
        let needed = floor + collection_space(stored_bytes);
        if self.is_mirror {
            return if needed <= free { Room::Ample } else { Room::Short };
        }
        match free.checked_sub(growth + taken) {
            Some(left) if 2 * needed <= left => Room::Ample,
            Some(left) if floor <= left => Room::Modest,
            _ => Room::Insufficient,
        }
    }
}

/// Splits `candidates` into the `count` that should hold a mirror of `stored_bytes`, and the others.
///
/// Draining disks come last, because they are about to be removed, and before them the disks that are too full. A
/// separate drive matters most otherwise, because directories on one drive fail together. Ample space comes next, and
/// then an SSD. Among equals, an existing mirror stays, and a new one goes to the most free space.
pub(super) fn choose(
    mut candidates: Vec<Candidate>,
    count: usize,
    stored_bytes: u64,
) -> (Vec<Candidate>, Vec<Candidate>) {
    let mut chosen: Vec<Candidate> = Vec::new();
    while chosen.len() < count {
        let cost = |candidate: &Candidate| {
            let sharing = chosen.iter().filter(|other| other.device.is_some() && other.device == candidate.device);
            let taken = stored_bytes * sharing.filter(|other| !other.is_mirror).count() as u64;
            let on_drive =
                chosen.iter().filter(|other| other.drive.is_some() && other.drive == candidate.drive).count();
            let room = candidate.room(stored_bytes, taken);
            let free = Reverse(candidate.space.map(|space| space.free));
            let (is_draining, is_too_full) = (candidate.is_draining, room == Room::Insufficient);
            (is_draining, is_too_full, on_drive, room, !candidate.is_preferred, !candidate.is_mirror, free)
        };
        let Some(best) = (0..candidates.len()).min_by_key(|index| cost(&candidates[*index])) else { break };
        chosen.push(candidates.remove(best));
    }
    (chosen, candidates)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the disks that are chosen for metadata of 20 bytes, which needs 15 free bytes. Each word of `disks` is a
    /// device number, then `s` for an SSD, `m` for a mirror and `d` for a draining disk, and the free bytes after `:`.
    /// The devices with a `p` are partitions of one drive.
    fn chosen(disks: &str, count: usize) -> String {
        let candidate = |(index, word): (usize, &str)| Candidate {
            directory: index.to_string().into(),
            is_mirror: word.contains('m'),
            is_draining: word.contains('d'),
            is_preferred: word.contains('s'),
            device: word[..1].parse().ok(),
            drive: if word.contains('p') { Some(0) } else { word[..1].parse().ok() },
            space: Some(CandidateSpace {
                free: word.split_once(':').map_or(1000, |(_, free)| free.parse().unwrap()),
                floor: 5,
                growth: 20,
            }),
        };
        let (chosen, _) = choose(disks.split(' ').enumerate().map(candidate).collect(), count, 20);
        let mut names: Vec<String> = chosen.iter().map(|disk| disk.directory.display().to_string()).collect();
        names.sort();
        names.concat()
    }

    #[test]
    fn separate_devices_come_first_then_ssds_then_existing_mirrors() {
        let cases = [
            ("1 2m 3m 4m", 3, "123"),
            ("1 1m 1m 1m", 3, "123"),
            ("1m 2m 3m 4s 5s", 3, "034"),
            ("1m 2m 3m 4s 4s 4s", 3, "013"),
            ("1m 1m 1m 2 3", 3, "034"),
            ("?m ?m ?m ?", 3, "012"),
            ("1m 2", 3, "01"),
            ("1pm 2pm 3pm 4 5", 3, "034"),
            ("1smd 2m 3m 3", 3, "123"),
            ("1d 2md 3md 4md 5", 3, "124"),
        ];
        for (disks, count, expected) in cases {
            assert_eq!(chosen(disks, count), expected, "{disks}");
        }
    }

    #[test]
    fn a_mirror_moves_only_from_too_little_space_to_twice_enough() {
        let cases = [
            ("a new one takes the most space", "1m 2m 3:60 4:90 5:70", "013"),
            ("of the preferred kind", "1m 2m 3s:60 4:90", "012"),
            ("enough space", "1m:15 2m 3m 4", "012"),
            ("too little space", "1m:14 2m 3m 4:50", "123"),
            ("the other disk is hardly better", "1m:0 2m 3m 4:49", "012"),
            ("a full SSD is left", "1sm:14 2m 3m 4", "123"),
            ("and not used again", "1s:34 2m 3m 4m", "123"),
            ("the devices stay separate", "1m:0 2m 3m 3", "012"),
            ("a separate device is too small", "1m 1m 1m 2:24", "012"),
            ("new mirrors share the space of their device", "1m:0 1m:0 1m:0 2:60 2:60", "013"),
        ];
        for (name, disks, expected) in cases {
            assert_eq!(chosen(disks, 3), expected, "{name}");
        }
    }
}
