//! Lifecycle rules: computes when versions and uploads expire, and when objects change their storage class.
//!
//! This module is pure. The S3 frontend compiles a client's configuration into [`LifecycleRules`], and `apply`
//! evaluates them. As in Amazon S3, due times are rounded up to the next midnight UTC. Rules with a different day
//! length, which only tests use, are not rounded.

use std::collections::BTreeMap;

use env::UnixMillis;

use serde::{Deserialize, Serialize};

use crate::record::{Hlc, StorageClass, UnknownFields, UploadId, VersionName};

/// The length of a real day, in milliseconds.
pub const DAY_MILLIS: u64 = 24 * 3600 * 1000;

/// The enabled lifecycle rules of a bucket.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LifecycleRules {
    /// The length of a day for these lifecycle rules, in milliseconds.
    pub day_millis: u64,
    /// The lifecycle rules. A version or upload expires as soon as any rule expires it.
    pub rules: Vec<LifecycleRule>,
    /// Unknown fields from a newer release, which are preserved.
    pub unknown: UnknownFields,
}

/// One rule.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LifecycleRule {
    /// The objects that the lifecycle rule applies to.
    pub filter: Filter,
    /// When current versions expire.
    pub expiration: Option<Expiration>,
    /// When noncurrent versions expire.
    pub noncurrent: Option<Noncurrent>,
    /// The number of days after its creation at which an unfinished upload is aborted.
    pub abort_days: Option<u32>,
    /// When current versions move to other storage classes.
    pub transitions: Vec<TransitionRule<TransitionTime>>,
    /// When noncurrent versions move to other storage classes.
    pub noncurrent_transitions: Vec<TransitionRule<Noncurrent>>,
}

/// One transition of a lifecycle rule. It applies only to objects whose class ranks below `class`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TransitionRule<Time> {
    /// When an object moves.
    pub time: Time,
    /// The storage class that it moves to.
    pub class: StorageClass,
    /// The size in bytes below which an object does not move.
    pub size_min: u64,
}

/// When a current version moves to another storage class.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransitionTime {
    /// A version moves this many days after it was written.
    Days(u32),
    /// A version moves at this time, or immediately if it is written later.
    Date(UnixMillis),
}

/// A transition that applies to one version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ScheduledTransition {
    pub(crate) due: UnixMillis,
    /// The number of newer noncurrent objects that must exist first.
    pub(crate) keep: u32,
    pub(crate) class: StorageClass,
}

/// The filter of a lifecycle rule. All conditions must hold.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Filter {
    /// The prefix that a key must have to match the lifecycle rule.
    pub prefix: String,
    /// The tags that an object must have to match the lifecycle rule.
    pub tags: BTreeMap<String, String>,
    /// The size in bytes that an object must exceed to match the lifecycle rule.
    pub size_above: Option<u64>,
    /// The size in bytes that an object must stay below to match the lifecycle rule.
    pub size_below: Option<u64>,
}

/// When a current version expires.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Expiration {
    /// A version expires this many days after it was written. Also applies to a delete marker without other versions.
    Days(u32),
    /// A version expires at this time, or immediately if it is written later.
    Date(UnixMillis),
    /// Objects never expire. A delete marker expires as soon as its key has no other versions.
    Markers,
}

/// When a noncurrent version expires or moves to another storage class.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Noncurrent {
    /// The number of days that a version must have been noncurrent.
    pub days: u32,
    /// The number of newer noncurrent objects that must exist (`NewerNoncurrentVersions`).
    pub keep: u32,
}

/// The version or upload that an entry of the lifecycle index refers to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Subject {
    /// An expiring version, by key and version id.
    Version(String, VersionName),
    /// An expiring multipart upload, by key and upload id.
    Upload(String, UploadId),
    /// A version that moves to another storage class, by key and version id.
    Transition(String, VersionName),
}

/// The attributes of an object that lifecycle filters test.
#[derive(Clone, Copy, Debug)]
pub struct Facts<'a> {
    /// Its key.
    pub key: &'a str,
    /// Its size.
    pub size: u64,
    /// Its tags.
    pub tags: &'a BTreeMap<String, String>,
}

impl Filter {
    /// Returns whether the filter matches an object.
    pub fn matches(&self, object: &Facts<'_>) -> bool {
        object.key.starts_with(&self.prefix)
            && self.tags.iter().all(|(name, value)| object.tags.get(name) == Some(value))
            && self.size_above.is_none_or(|size| size < object.size)
            && self.size_below.is_none_or(|size| object.size < size)
    }

    /// Returns whether the filter matches the delete markers and uploads of a key, which have neither tags nor a size.
    pub fn matches_key(&self, key: &str) -> bool {
        let by_key = self.tags.is_empty() && self.size_above.is_none() && self.size_below.is_none();
        by_key && key.starts_with(&self.prefix)
    }
}

impl<Time> TransitionRule<Time> {
    /// Returns whether the transition moves an object that has the class `present`.
    fn moves(&self, object: &Facts<'_>, present: StorageClass) -> bool {
        self.size_min <= object.size && present.rank() < self.class.rank()
    }
}

impl LifecycleRule {
    /// Returns whether the rule moves objects to other storage classes.
    pub fn has_transitions(&self) -> bool {
        !self.transitions.is_empty() || !self.noncurrent_transitions.is_empty()
    }

    /// Returns when a current object that was committed at `modified` expires under this rule.
    pub fn expires(&self, object: &Facts<'_>, modified: UnixMillis, day_millis: u64) -> Option<UnixMillis> {
        let due = match self.expiration? {
            Expiration::Days(days) => after(modified, days, day_millis),
            Expiration::Date(date) => date.max(modified),
            Expiration::Markers => return None,
        };
        self.filter.matches(object).then_some(due)
    }

    /// Returns when this rule aborts an upload that was created at `initiated`.
    pub fn aborts(&self, key: &str, initiated: UnixMillis, day_millis: u64) -> Option<UnixMillis> {
        let due = after(initiated, self.abort_days?, day_millis);
        self.filter.matches_key(key).then_some(due)
    }

    /// Returns when a delete marker without other versions expires under this rule.
    fn marker_expires(&self, key: &str, modified: UnixMillis, day_millis: u64) -> Option<UnixMillis> {
        let due = match self.expiration? {
            Expiration::Days(days) => after(modified, days, day_millis),
            Expiration::Markers => modified,
            Expiration::Date(_) => return None,
        };
        self.filter.matches_key(key).then_some(due)
    }

    /// Returns when a version that became noncurrent at `since` expires, and how many newer objects the rule retains.
    fn noncurrent(&self, matches: bool, since: UnixMillis, day_millis: u64) -> Option<(UnixMillis, u32)> {
        let Noncurrent { days, keep } = self.noncurrent.filter(|_| matches)?;
        Some((after(since, days, day_millis), keep))
    }
}

impl LifecycleRules {
    /// Returns when a current object that was committed at `modified` expires.
    pub fn expires(&self, object: &Facts<'_>, modified: Hlc) -> Option<UnixMillis> {
        let due = self.rules.iter().filter_map(|rule| rule.expires(object, modified.millis(), self.day_millis));
        due.min()
    }

    /// Returns when a delete marker that is the only version of `key` expires.
    pub fn marker_expires(&self, key: &str, modified: Hlc) -> Option<UnixMillis> {
        let due = self.rules.iter().filter_map(|rule| rule.marker_expires(key, modified.millis(), self.day_millis));
        due.min()
    }

    /// Returns when the rules abort an upload.
    pub fn aborts(&self, key: &str, initiated: Hlc) -> Option<UnixMillis> {
        self.rules.iter().filter_map(|rule| rule.aborts(key, initiated.millis(), self.day_millis)).min()
    }

    /// Returns, for each matching rule, when an object that became noncurrent at `since` expires and how many newer
    /// objects the rule retains.
    pub fn noncurrent(&self, object: &Facts<'_>, since: Hlc) -> Vec<(UnixMillis, u32)> {
        let rules = self.rules.iter();
        rules.filter_map(|rule| rule.noncurrent(rule.filter.matches(object), since.millis(), self.day_millis)).collect()
    }

    /// Returns, for each matching rule, when a noncurrent delete marker expires and how many newer objects the rule
    /// retains.
    pub fn noncurrent_marker(&self, key: &str, since: Hlc) -> Vec<(UnixMillis, u32)> {
        let rules = self.rules.iter();
        rules
            .filter_map(|rule| rule.noncurrent(rule.filter.matches_key(key), since.millis(), self.day_millis))
            .collect()
    }

    /// Returns whether any rule moves objects to other storage classes.
    pub fn has_transitions(&self) -> bool {
        self.rules.iter().any(LifecycleRule::has_transitions)
    }

    /// Returns the transitions that remain for a current object of class `present` that was committed at `modified`.
    pub(crate) fn transitions(
        &self,
        object: &Facts<'_>,
        present: StorageClass,
        modified: Hlc,
    ) -> Vec<ScheduledTransition> {
        let rules = self.rules.iter().filter(|rule| !rule.transitions.is_empty() && rule.filter.matches(object));
        let transitions = rules.flat_map(|rule| &rule.transitions).filter(|it| it.moves(object, present));
        let due = |time| match time {
            TransitionTime::Days(days) => after(modified.millis(), days, self.day_millis),
            TransitionTime::Date(date) => date.max(modified.millis()),
        };
        transitions.map(|it| ScheduledTransition { due: due(it.time), keep: 0, class: it.class }).collect()
    }

    /// Returns the transitions that remain for an object of class `present` that became noncurrent at `since`.
    pub(crate) fn noncurrent_transitions(
        &self,
        object: &Facts<'_>,
        present: StorageClass,
        since: Hlc,
    ) -> Vec<ScheduledTransition> {
        let rules = self.rules.iter().filter(|it| !it.noncurrent_transitions.is_empty() && it.filter.matches(object));
        let transitions = rules.flat_map(|rule| &rule.noncurrent_transitions).filter(|it| it.moves(object, present));
        let due = |days| after(since.millis(), days, self.day_millis);
        transitions
            .map(|it| ScheduledTransition { due: due(it.time.days), keep: it.time.keep, class: it.class })
            .collect()
    }

    /// Returns the largest number of newer noncurrent objects that any expiration or transition waits for.
    pub fn keep_max(&self) -> u32 {
        let expirations = self.rules.iter().filter_map(|rule| rule.noncurrent);
        let transitions = self.rules.iter().flat_map(|rule| &rule.noncurrent_transitions).map(|it| it.time);
        expirations.chain(transitions).map(|noncurrent| noncurrent.keep).max().unwrap_or(0)
    }
}

/// Returns the time `days` after `from`, rounded up to midnight UTC if days have their real length.
pub(crate) fn after(from: UnixMillis, days: u32, day_millis: u64) -> UnixMillis {
    let due = from.0.saturating_add(u64::from(days).saturating_mul(day_millis));
    let is_real = day_millis == DAY_MILLIS;
    UnixMillis(if is_real { due.checked_next_multiple_of(DAY_MILLIS).unwrap_or(u64::MAX) } else { due })
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOON: UnixMillis = UnixMillis(10 * DAY_MILLIS + DAY_MILLIS / 2);

    fn tags(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
        pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    }

    fn rules(rules: &[LifecycleRule]) -> LifecycleRules {
        LifecycleRules { day_millis: DAY_MILLIS, rules: rules.to_vec(), unknown: UnknownFields::default() }
    }

    #[test]
    fn filters_want_all_that_they_name() {
        let object_tags = tags(&[("color", "red"), ("size", "small")]);
        let object = Facts { key: "logs/a", size: 10, tags: &object_tags };
        let all = Filter::default();
        for (filter, object_matches, key_matches) in [
            (all.clone(), true, true),
            (Filter { prefix: "logs/".to_owned(), ..all.clone() }, true, true),
            (Filter { prefix: "log/".to_owned(), ..all.clone() }, false, false),
            (Filter { tags: tags(&[("color", "red")]), ..all.clone() }, true, false),
            (Filter { tags: tags(&[("color", "red"), ("size", "large")]), ..all.clone() }, false, false),
            (Filter { size_above: Some(9), size_below: Some(11), ..all.clone() }, true, false),
            (Filter { size_above: Some(10), ..all.clone() }, false, false),
            (Filter { size_below: Some(10), ..all.clone() }, false, false),
        ] {
            assert_eq!(filter.matches(&object), object_matches, "{filter:?}");
            assert_eq!(filter.matches_key("logs/a"), key_matches, "{filter:?}");
        }
    }

    #[test]
    fn current_versions_end_at_midnight() {
        let none = BTreeMap::new();
        let object = Facts { key: "key", size: 0, tags: &none };
        let (day, modified) = (DAY_MILLIS, Hlc::from_millis(NOON));
        let midnight = UnixMillis(11 * DAY_MILLIS);
        let at = |expiration| LifecycleRule { expiration: Some(expiration), ..LifecycleRule::default() };
        for (rule, object_ends, marker_ends) in [
            (LifecycleRule::default(), None, None),
            (at(Expiration::Days(3)), Some(UnixMillis(14 * day)), Some(UnixMillis(14 * day))),
            (at(Expiration::Date(midnight)), Some(midnight), None),
            (at(Expiration::Date(UnixMillis(0))), Some(NOON), None),
            (at(Expiration::Markers), None, Some(NOON)),
        ] {
            let both = rules(&[rule.clone(), LifecycleRule::default()]);
            assert_eq!(both.expires(&object, modified), object_ends, "{rule:?}");
            assert_eq!(both.marker_expires("key", modified), marker_ends, "{rule:?}");
        }
        let exactly = rules(&[at(Expiration::Days(1))]).expires(&object, Hlc::from_millis(midnight));
        assert_eq!(exactly, Some(UnixMillis(12 * day)));
        let first = rules(&[at(Expiration::Days(9)), at(Expiration::Days(2))]).expires(&object, modified);
        assert_eq!(first, Some(UnixMillis(13 * day)));
        let short = LifecycleRules { day_millis: 10_000, ..rules(&[at(Expiration::Days(2))]) };
        assert_eq!(short.expires(&object, modified), Some(UnixMillis(NOON.0 + 20_000)));
    }

    #[test]
    fn other_versions_and_uploads_end_by_their_own_terms() {
        let none = BTreeMap::new();
        let object = Facts { key: "key", size: 0, tags: &none };
        let since = Hlc::from_millis(NOON);
        let noncurrent =
            |days, keep| LifecycleRule { noncurrent: Some(Noncurrent { days, keep }), ..LifecycleRule::default() };
        let both = rules(&[noncurrent(1, 5), noncurrent(3, 0)]);
        let expected = [(UnixMillis(12 * DAY_MILLIS), 5), (UnixMillis(14 * DAY_MILLIS), 0)];
        assert_eq!(both.noncurrent(&object, since), expected);
        assert_eq!(both.noncurrent_marker("key", since), expected);
        assert_eq!((both.keep_max(), both.expires(&object, since), both.aborts("key", since)), (5, None, None));
        let aborts = rules(&[LifecycleRule { abort_days: Some(2), ..LifecycleRule::default() }]);
        assert_eq!(aborts.aborts("key", since), Some(UnixMillis(13 * DAY_MILLIS)));
    }
}
