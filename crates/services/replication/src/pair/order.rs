//! Places a null version below the later versions that the other side has written (decision 0033).
//!
//! A null version has no id. Its side places it just below the version that displaced it, which may be far above its
//! own date. Versions of the other side from that interval would count as older, and lifecycle rules would delete them
//! first.

use std::collections::VecDeque;

use replication_wire::{Name, Page, Record, Span};

use super::Side;
use super::buckets::Buckets;
use crate::error::Result;

/// The site number in the version ids of delete markers that lifecycle rules create. Their position in the version
/// order does not follow from their date.
const EXPIRY_SITE: u16 = u16::MAX;

/// A null version that is about to move up in the target's version order.
pub(super) struct Rise<'a> {
    null: &'a mut Record,
    /// The null version's current position in the target's version order; 0 if it is new there.
    floor: u64,
}

/// Searches the versions of one key, oldest id first, for the first one that is later than the null version.
struct Search {
    date: u64,
    ceiling: Option<u64>,
    /// The timestamp of the last version id that the search has visited.
    last: u64,
    /// The highest timestamp up to `last` that no visited version id has.
    free: u64,
}

/// Reads the current versions of a bucket in ascending ranges of names. Adjacent ranges share a request.
struct Cursor<'a> {
    buckets: &'a Buckets<'a>,
    side: Side,
    end: Name,
    read: VecDeque<Record>,
    /// The name after which the listing continues; `None` at the end of the listing.
    next: Option<Name>,
}

impl<'a> Rise<'a> {
    /// Returns the move of a null version up the version order, if writing `record` over `had` causes one. An existing
    /// null version without a position is skipped: the metadata state machine assigns one.
    pub(super) fn of(record: &'a mut Record, had: Option<&Record>) -> Option<Self> {
        let floor = had.filter(|had| had.has_same_body(record)).map_or(Some(0), |had| had.place)?;
        (floor < record.place?).then_some(Self { null: record, floor })
    }

    /// Returns the range of version names that the null version would move past: exclusive start, inclusive end.
    fn range(&self) -> (Name, Name) {
        let name = |time| Name { key: self.null.name.key.clone(), id: Some((time, u16::MAX)) };
        (name(self.floor), name(self.null.place.unwrap_or(self.floor)))
    }
}

impl Search {
    fn new(null: &Record, floor: u64) -> Self {
        Self { date: null.modified, ceiling: null.place, last: floor, free: floor }
    }

    /// Returns the new position of the null version if `version` must sort above it but does not.
    fn visit(&mut self, version: &Record) -> Option<u64> {
        let (time, site) = version.name.id.filter(|(time, _)| self.ceiling.is_none_or(|ceiling| *time <= ceiling))?;
        if self.last.saturating_add(1) < time {
            self.free = time - 1;
        }
        self.last = time;
        (site != EXPIRY_SITE && self.date < version.modified).then_some(self.free)
    }
}

impl Cursor<'_> {
    /// Returns the next version above `after`, up to and including `until`.
    async fn next(&mut self, after: &Name, until: &Name) -> Result<Option<Record>> {
        loop {
            match self.read.front() {
                Some(record) if record.name <= *after => drop(self.read.pop_front()),
                Some(record) if *until < record.name => return Ok(None),
                Some(_) => return Ok(self.read.pop_front()),
                None => {
                    let Some(from) = self.next.take_if(|next| *next < *until) else { return Ok(None) };
                    let (after, until) = (Some(from.max(after.clone())), Some(self.end.clone()));
                    let Page { changes, next } =
                        self.buckets.changes(self.side, Span { after, until, ..Span::default() }).await?;
                    (self.read, self.next) = (changes.into_iter().filter_map(|change| change.after).collect(), next);
                }
            }
        }
    }
}

/// Limits how far each null version moves up the version order at `target`: it stays below the first later version.
/// `rises` are sorted by key.
pub(super) async fn limit(buckets: &Buckets<'_>, target: Side, rises: Vec<Rise<'_>>) -> Result<()> {
    let Some((first, last)) = rises.first().zip(rises.last()) else { return Ok(()) };
    let (next, end) = (Some(first.range().0), last.range().1);
    let mut cursor = Cursor { buckets, side: target, end, read: VecDeque::new(), next };
    for rise in rises {
        let ((after, until), mut search) = (rise.range(), Search::new(rise.null, rise.floor));
        while let Some(version) = cursor.next(&after, &until).await? {
            if let Some(place) = search.visit(&version) {
                rise.null.place = Some(place);
                break;
            }
        }
    }
    Ok(())
}

/// Returns the target's `null` version with a lower position if it would otherwise sort above a later version in
/// `arriving`. `arriving` is sorted by id.
pub(super) fn lowered(null: &Record, arriving: &[&Record]) -> Option<Record> {
    let mut search = Search::new(null, 0);
    let place = arriving.iter().find_map(|version| search.visit(version))?;
    Some(Record { place: Some(place), ..null.clone() })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::samples::record;

    /// Returns the new position of a null version with the date 50 and the position 100. Each arriving version is
    /// given as the time of its id, its site number and its date.
    fn position(arriving: &[(u64, u16, u64)]) -> Option<u64> {
        let version = |&(time, site, modified): &(u64, u16, u64)| Record {
            name: Name { key: "key".to_owned(), id: Some((time, site)) },
            ..record("key", modified)
        };
        let versions = Vec::from_iter(arriving.iter().map(version));
        lowered(&Record { place: Some(100), ..record("key", 50) }, &Vec::from_iter(&versions))?.place
    }

    #[test]
    fn a_null_version_moves_below_the_first_later_version() {
        assert_eq!(position(&[(40, 2, 40), (60, 2, 60), (70, 2, 70)]), Some(59));
        assert_eq!(position(&[(58, 2, 50), (59, 2, 50), (60, 2, 60)]), Some(57), "58 and 59 are taken");
    }

    #[test]
    fn a_null_version_stays_if_it_hides_no_later_write() {
        assert_eq!(position(&[(40, 2, 40)]), None);
        assert_eq!(position(&[(101, 2, 101)]), None);
        assert_eq!(position(&[(60, EXPIRY_SITE, 60)]), None);
    }
}
