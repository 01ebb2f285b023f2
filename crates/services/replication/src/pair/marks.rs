//! [`Mark`]: the record of a merge base that does not fit into the stored state of a pair (decision 0033).
//!
//! A mark is the receipt of the removal of a version that cannot exist. Like every receipt, it lasts until the next
//! pass writes to its bucket.

use replication_wire::{Name, Record};

use super::Side;
use super::buckets::Buckets;
use crate::error::Result;

/// The feature level from which every leader reads marks.
pub(super) const LEVEL: u16 = 8;

/// The merge base of a version that a pass has not written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Mark {
    /// The base is in the snapshot of the pass.
    Snapshot,
    /// Both sides have changed the version. It is merged with an empty base, which deletes nothing.
    Unknown,
}

impl Mark {
    /// Returns the mark for `base`, given the version in the snapshots of a return pass and of the pass before it.
    /// A base in the latter needs no mark.
    pub(super) fn of(base: Option<&Record>, own: Option<&Record>, earlier: Option<&Record>) -> Option<Self> {
        // The position of a null version is ignored, because the merge does not count a move as a write.
        let is_base = |other: Option<&Record>| {
            base.map(|it| (it.modified, &it.object)) == other.map(|it| (it.modified, &it.object))
        };
        if is_base(own) { Some(Self::Snapshot) } else { (!is_base(earlier)).then_some(Self::Unknown) }
    }

    /// Returns the name that has the receipt. Its timestamp is beyond the highest one that a cluster accepts.
    pub(super) fn name(self, version: &Name) -> Name {
        let (time, site) = version.id.unwrap_or_default();
        let high_bits: u64 = match self {
            Self::Snapshot => 0b10,
            Self::Unknown => 0b11,
        };
        Name { key: version.key.clone(), id: Some((time ^ (high_bits << 62), site)) }
    }
}

/// Returns the mark that each of the versions has at `side`.
pub(super) async fn read(buckets: &Buckets<'_>, side: Side, versions: &[Name]) -> Result<Vec<Option<Mark>>> {
    let mut marks = vec![None; versions.len()];
    for mark in [Mark::Snapshot, Mark::Unknown] {
        let names = Vec::from_iter(versions.iter().map(|version| mark.name(version)));
        for (slot, found) in marks.iter_mut().zip(buckets.look_up(side, None, &names).await?) {
            if found.has_receipt {
                *slot = Some(mark);
            }
        }
    }
    Ok(marks)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::samples::record;

    #[test]
    fn a_base_is_unknown_only_if_both_sides_have_written() {
        let [base, one, other] = [1, 2, 3].map(|modified| record("key", modified));
        let moved = Record { place: Some(9), ..base.clone() };
        assert_eq!(Mark::of(Some(&base), Some(&moved), None), Some(Mark::Snapshot));
        assert_eq!(Mark::of(None, None, Some(&one)), Some(Mark::Snapshot));
        assert_eq!(Mark::of(Some(&base), None, Some(&moved)), None);
        assert_eq!(Mark::of(Some(&base), None, Some(&one)), Some(Mark::Unknown));
        assert_eq!(Mark::of(None, Some(&one), Some(&other)), Some(Mark::Unknown));
    }
}
