//! [`Plan`]: the changes that make a key's versions in the target equal to those in the migration source.
//!
//! Version IDs may differ between stores, so a version is identified by its timestamp, ETag and size. Versions can only
//! be appended after the newest one.

use std::collections::{BTreeMap, BTreeSet};

use env::UnixMillis;
use s3_client::Object;

/// The differences between the versions of one key in an import's source and target. All lists are sorted oldest first.
#[derive(Debug, Default)]
pub(super) struct Plan<'a> {
    /// The oldest versions in the source, paired with the matching versions in the target.
    pub(super) same: Vec<(&'a Object, &'a Object)>,
    /// The key's versions in the source that follow the matching ones, and are therefore missing from the target.
    pub(super) missing: &'a [Object],
    /// The key's versions in the target that are not matched with a version in the source.
    pub(super) extra: Vec<&'a Object>,
}

/// An index of the versions of one key in the target.
pub(super) struct Matcher<'a> {
    by_id: BTreeMap<(Option<&'a str>, Identity<'a>), usize>,
    by_identity: BTreeSet<(Identity<'a>, usize)>,
}

/// The timestamp, and unless the version is a delete marker, the ETag and the size.
type Identity<'a> = (UnixMillis, Option<(&'a str, u64)>);

impl<'a> Plan<'a> {
    pub(super) fn new(theirs: &'a [Object], ours: &'a [Object]) -> Self {
        let mut plan = Self { missing: theirs, ..Self::default() };
        let matcher = Matcher::new(ours);
        for (at, own) in ours.iter().enumerate() {
            match plan.missing.split_first() {
                Some((next, rest)) if matcher.find(next, at) == Some(at) => {
                    plan.same.push((next, own));
                    plan.missing = rest;
                }
                _ => plan.extra.push(own),
            }
        }
        plan
    }

    /// Changes the plan so that no deletion makes an older version of `ours` current. That version is copied again.
    pub(super) fn avoid_uncovering(&mut self, ours: &'a [Object]) {
        let Some(newest) = ours.last().filter(|_| self.missing.is_empty()) else { return };
        let Some((wanted, covered)) = self.same.pop_if(|(_, own)| !std::ptr::eq(*own, newest)) else { return };
        let newer_count = ours.iter().rev().take_while(|own| !std::ptr::eq(*own, covered)).count();
        self.extra.insert(self.extra.len() - newer_count, covered);
        if identity(wanted) == identity(newest) {
            // An interrupted import has made the copy.
            self.extra.pop();
            self.same.push((wanted, newest));
        } else {
            self.missing = std::slice::from_ref(wanted);
        }
    }

    /// Returns whether the target lacks versions that can be appended to it without hiding a newer version.
    pub(super) fn can_append(&self) -> bool {
        self.missing.first().is_some_and(|first| self.extra.iter().all(|extra| extra.modified < first.modified))
    }

    /// Returns whether an extra version has the ID of a version in the source.
    pub(super) fn has_misplaced_version(&self) -> bool {
        let extra = BTreeSet::from_iter(self.extra.iter().filter_map(|own| own.version_id()));
        let theirs = self.same.iter().map(|(theirs, _)| *theirs).chain(self.missing);
        theirs.filter_map(Object::version_id).any(|id| extra.contains(id))
    }

    /// Returns the number of matching versions whose IDs differ.
    pub(super) fn changed_id_count(&self) -> u64 {
        self.same.iter().filter(|(theirs, own)| theirs.version_id() != own.version_id()).count() as u64
    }

    pub(super) fn is_empty(&self) -> bool {
        self.missing.is_empty() && self.extra.is_empty()
    }
}

impl<'a> Matcher<'a> {
    pub(super) fn new(ours: &'a [Object]) -> Self {
        Self {
            by_id: ours.iter().enumerate().map(|(at, own)| ((own.version_id(), identity(own)), at)).collect(),
            by_identity: ours.iter().enumerate().map(|(at, own)| (identity(own), at)).collect(),
        }
    }

    /// Returns the first position from `start` on that matches a `version` of the source.
    pub(super) fn find(&self, version: &'a Object, start: usize) -> Option<usize> {
        let wanted = identity(version);
        // Among versions that differ only in their IDs, the one with the source's ID is the match.
        let start = self.by_id.get(&(version.version_id(), wanted)).map_or(start, |at| start.max(*at));
        self.by_identity.range((wanted, start)..=(wanted, usize::MAX)).next().map(|(_, at)| *at)
    }
}

fn identity(version: &Object) -> Identity<'_> {
    (version.modified, (!version.is_marker()).then_some((&version.etag, version.size)))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the subset of six versions that `bits` selects.
    fn history(bits: u64) -> Vec<Object> {
        let dates = (0..6).filter(|date| bits & (1 << date) != 0);
        dates.map(|date| Object { modified: UnixMillis(date), ..Object::default() }).collect()
    }

    #[test]
    fn any_two_histories_become_alike_without_uncovering_a_version() {
        for (theirs, mut ours) in (64..64 * 64).map(|bits| (history(bits / 64), history(bits % 64))) {
            for is_resumed in [false, true] {
                let mut plan = Plan::new(&theirs, &ours);
                plan.avoid_uncovering(&ours);
                let is_kept = |own: &&Object| !plan.extra.iter().any(|extra| std::ptr::eq(*extra, *own));
                assert!(ours.iter().filter(is_kept).chain(plan.missing).eq(&theirs));
                assert!(if plan.missing.is_empty() { is_kept(&ours.last().unwrap()) } else { !is_resumed });
                ours = [&ours, plan.missing].concat();
            }
        }
    }

    #[test]
    fn successive_matches_are_those_of_the_plan() {
        for (theirs, ours) in (0..64 * 64).map(|bits| (history(bits / 64), history(bits % 64))) {
            let matcher = Matcher::new(&ours);
            let mut start = 0;
            let matches = theirs.iter().map_while(|version| matcher.find(version, start).inspect(|at| start = at + 1));
            assert_eq!(matches.count(), Plan::new(&theirs, &ours).same.len());
        }
    }

    #[test]
    fn any_two_histories_become_alike_and_nothing_newer_is_hidden() {
        for (theirs, ours) in (0..64 * 64).map(|bits| (history(bits / 64), history(bits % 64))) {
            let plan = Plan::new(&theirs, &ours);
            assert_eq!(plan.is_empty(), theirs == ours);
            let kept = ours.iter().filter(|own| !plan.extra.contains(own));
            assert!(kept.chain(plan.missing).eq(&theirs));
            if plan.can_append() {
                assert!(ours.iter().chain(plan.missing).is_sorted_by(|older, newer| older.modified < newer.modified));
            }
            if theirs.starts_with(&ours) {
                assert!(
                    plan.extra.is_empty() && (plan.is_empty() || plan.can_append()),
                    "an interrupted import can resume"
                );
            }
        }
    }
}
