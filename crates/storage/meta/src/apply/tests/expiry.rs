//! Lifecycle rules and retentions do not act before their time.
//!
//! The time is explicit here. An end-to-end test can check only that they act eventually, because a slow client
//! would miss the deadline.

use std::collections::BTreeMap;

use env::UnixMillis;

use super::fixture::Fixture;
use crate::command::*;
use crate::lifecycle::{Expiration, Filter, LifecycleRule, LifecycleRules, Noncurrent};
use crate::outcome::{Outcome, Refusal};
use crate::query;
use crate::record::{BucketLock, Governance, Retention, RetentionMode, UnknownFields, VersionName, Versioning};

const KEY: &str = "key";
/// The shortened length of a lifecycle day in these tests, in milliseconds. A fixture starts at midnight.
pub(super) const DAY: u64 = 20_000;

/// Replaces the lifecycle rules of the fixture's bucket, and indexes its objects.
pub(super) fn set_rules(fixture: &mut Fixture, rules: Vec<LifecycleRule>) {
    let rules = LifecycleRules { day_millis: DAY, rules, unknown: UnknownFields::default() };
    let (bucket, lifecycle) = (fixture.bucket, Some(Lifecycle { document: b"document".to_vec(), rules }));
    fixture.apply(Command::SetLifecycle(Box::new(SetLifecycle { bucket, lifecycle }))).unwrap();
    for state in query::lifecycles(&fixture.view).unwrap() {
        fixture
            .apply(Command::StepLifecycle(StepLifecycle { bucket, generation: state.generation, limit: 100 }))
            .unwrap();
    }
}

/// Lets `millis` pass, and expires the lifecycle index entries that are due then.
pub(super) fn expire_after(fixture: &mut Fixture, millis: u64) {
    fixture.time += millis;
    let bucket = fixture.bucket;
    for state in query::lifecycles(&fixture.view).unwrap() {
        for entry in query::due(&fixture.view, bucket, state.generation, 1000).unwrap() {
            let command =
                Expire { bucket, generation: state.generation, due_millis: entry.due.0, subject: entry.subject };
            assert!(matches!(fixture.apply(Command::Expire(command)), Ok(_) | Err(Refusal::NotDue)));
        }
    }
}

fn after_days(days: u32) -> LifecycleRule {
    LifecycleRule { expiration: Some(Expiration::Days(days)), ..LifecycleRule::default() }
}

fn put(fixture: &mut Fixture) -> VersionName {
    let put = fixture.inline(KEY, "content");
    fixture.put(put).unwrap();
    fixture.object(KEY).unwrap().version.into()
}

fn set_detail(fixture: &mut Fixture, detail: ObjectDetail) {
    let command = SetObjectDetail { bucket: fixture.bucket, key: KEY.to_owned(), version: None, detail };
    fixture.apply(Command::SetObjectDetail(command)).unwrap();
}

/// Returns a bucket with object lock, and a version in it that is retained for `millis`.
fn retained_for(millis: u64) -> (Fixture, VersionName) {
    let mut fixture = Fixture::new();
    let bucket = fixture.bucket;
    let versioning = SetBucketVersioning { bucket, versioning: Versioning::Enabled };
    fixture.apply(Command::SetBucketVersioning(versioning)).unwrap();
    fixture.apply(Command::SetBucketLock(SetBucketLock { bucket, lock: BucketLock { default: None } })).unwrap();
    let version = put(&mut fixture);
    let retention = Some(Retention { mode: RetentionMode::Compliance, until: UnixMillis(fixture.time + millis) });
    set_detail(&mut fixture, ObjectDetail::Retention { retention, governance: Governance::Observed });
    (fixture, version)
}

fn delete(fixture: &mut Fixture, version: VersionName) -> Outcome {
    let DeleteObject { bucket, key, precondition, write_id } = fixture.deletion(KEY);
    let governance = Governance::Observed;
    fixture.apply(Command::DeleteVersion(DeleteVersion { bucket, key, version, precondition, governance, write_id }))
}

#[test]
fn an_overwrite_restarts_the_days_of_a_rule() {
    let mut fixture = Fixture::new();
    set_rules(&mut fixture, vec![after_days(3)]);
    for _ in 0..4 {
        put(&mut fixture);
        expire_after(&mut fixture, 2 * DAY);
        assert!(fixture.object(KEY).is_some());
    }
    expire_after(&mut fixture, DAY - 1);
    assert!(fixture.object(KEY).is_some());
    expire_after(&mut fixture, 1);
    assert!(fixture.object(KEY).is_none());
}

#[test]
fn an_object_expires_only_if_it_still_has_the_tag_of_the_rule() {
    let tags = BTreeMap::from([("end".to_owned(), "yes".to_owned())]);
    for (later_tags, survives) in [(tags.clone(), false), (BTreeMap::new(), true)] {
        let mut fixture = Fixture::new();
        let filter = Filter { tags: tags.clone(), ..Filter::default() };
        set_rules(&mut fixture, vec![LifecycleRule { filter, ..after_days(1) }]);
        put(&mut fixture);
        set_detail(&mut fixture, ObjectDetail::Tags(tags.clone()));
        expire_after(&mut fixture, DAY - 1);
        set_detail(&mut fixture, ObjectDetail::Tags(later_tags));
        expire_after(&mut fixture, 10 * DAY);
        assert_eq!(fixture.object(KEY).is_some(), survives);
    }
}

#[test]
fn a_rule_that_is_removed_before_it_is_due_expires_nothing() {
    let mut fixture = Fixture::new();
    put(&mut fixture);
    set_rules(&mut fixture, vec![after_days(2)]);
    expire_after(&mut fixture, 2 * DAY - 1);
    let removal = SetLifecycle { bucket: fixture.bucket, lifecycle: None };
    fixture.apply(Command::SetLifecycle(Box::new(removal))).unwrap();
    expire_after(&mut fixture, 10 * DAY);
    assert!(fixture.object(KEY).is_some());
}

#[test]
fn a_rule_waits_for_the_end_of_a_retention() {
    let (mut fixture, version) = retained_for(5 * DAY);
    put(&mut fixture);
    let noncurrent = Some(Noncurrent { days: 1, keep: 0 });
    set_rules(&mut fixture, vec![LifecycleRule { noncurrent, ..LifecycleRule::default() }]);
    let exists = |fixture: &Fixture| query::version(&fixture.view, fixture.bucket, KEY, version).unwrap().is_some();
    expire_after(&mut fixture, 5 * DAY - 1);
    assert!(exists(&fixture));
    expire_after(&mut fixture, 1);
    assert!(!exists(&fixture));
}

#[test]
fn a_version_can_be_deleted_from_the_end_of_its_retention() {
    let (mut fixture, version) = retained_for(3000);
    fixture.time += 2999;
    assert_eq!(delete(&mut fixture, version), Err(Refusal::Locked));
    fixture.time += 1;
    delete(&mut fixture, version).unwrap();
    assert!(fixture.object(KEY).is_none());
}
