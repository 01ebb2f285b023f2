//! Atomic changes of several objects: conditions, replays, and equivalence to separate commands.

use bytes::Bytes;
use env::{Entropy, SeededEntropy};

use super::expiry::set_rules;
use super::fixture::Fixture;
use crate::command::*;
use crate::lifecycle::{Expiration, LifecycleRule, Noncurrent};
use crate::outcome::{InvalidManifest, Outcome, Refusal};
use crate::record::*;
use crate::view::{Edit, TreeId, View};
use crate::{keys, query};

impl Fixture {
    pub(super) fn record(&self) -> BucketRecord {
        query::bucket_by_id(&self.view, self.bucket).unwrap().unwrap()
    }

    /// Builds an unconditional change in the bucket's present epoch.
    pub(super) fn change_of(&mut self, puts: Vec<PutObject>, deletes: &[&str]) -> ChangeObjects {
        let puts = puts.into_iter().map(|PutObject { key, object: record, write_id, intent_epoch, .. }| {
            (key, Some(NewObject { record, write_id, intent_epoch }))
        });
        ChangeObjects {
            bucket: self.bucket,
            epoch: self.record().epoch,
            conditions: Vec::new(),
            objects: puts.chain(deletes.iter().map(|key| ((*key).to_owned(), None))).collect(),
            ends_epoch: false,
            ignores_quota: false,
            write_id: self.write_id(),
            result_count: query::result_count(&self.view).unwrap(),
        }
    }

    pub(super) fn change(&mut self, change: ChangeObjects) -> Outcome {
        self.apply(Command::ChangeObjects(Box::new(change)))
    }

    /// Builds a change that puts a striped object of 100 bytes under each of `puts`.
    pub(super) fn change_keys(&mut self, puts: &[&str], deletes: &[&str]) -> ChangeObjects {
        let puts = puts.iter().map(|key| self.striped(key, 100)).collect();
        self.change_of(puts, deletes)
    }

    pub(super) fn put_keys(&mut self, keys: &[&str]) {
        let change = self.change_keys(keys, &[]);
        self.change(change).unwrap();
    }
}

pub(super) fn set_versioning(fixture: &mut Fixture, versioning: Versioning) {
    fixture.apply(Command::SetBucketVersioning(SetBucketVersioning { bucket: fixture.bucket, versioning })).unwrap();
}

fn set_quota(fixture: &mut Fixture, bytes: u64) {
    let quota = Some(Quota { bytes: Some(bytes), objects: None });
    fixture.apply(Command::SetBucketQuota(SetBucketQuota { bucket: fixture.bucket, quota })).unwrap();
}

#[test]
fn conditions_test_only_current_objects() {
    let mut fixture = Fixture::new();
    set_versioning(&mut fixture, Versioning::Enabled);
    fixture.put_keys(&["a/here", "b/gone"]);
    let [here, gone] = ["a/here", "b/gone"].map(|key| fixture.object(key).unwrap().etag);
    let deletion = fixture.change_keys(&[], &["b/gone"]);
    fixture.change(deletion).unwrap();
    for (condition, holds) in [
        (Condition::Absent("a/here".into()), false),
        (Condition::Absent("b/gone".into()), true),
        (Condition::Present("a/here".into()), true),
        (Condition::Present("b/gone".into()), false),
        (Condition::Etag("a/here".into(), here), true),
        (Condition::Etag("a/here".into(), gone.clone()), false),
        (Condition::Etag("b/gone".into(), gone), false),
        (Condition::EmptyPrefix("a/".into()), false),
        (Condition::EmptyPrefix("b/".into()), true),
        (Condition::Configured(Hlc::ZERO), true),
        (Condition::Configured(Hlc::ZERO.next()), false),
    ] {
        let conditions = vec![Condition::Absent("never".into()), condition.clone()];
        let change = ChangeObjects { conditions, ..fixture.change_keys(&["x", "y"], &[]) };
        assert_eq!(fixture.change(change).err(), (!holds).then_some(Refusal::PreconditionFailed), "{condition:?}");
    }
}

#[test]
fn a_prefix_counts_as_empty_if_the_command_deletes_all_its_keys() {
    let mut fixture = Fixture::new();
    let creation = fixture.change_keys(&["a/1", "a/2", "b"], &[]);
    fixture.change(creation).unwrap();
    for (deletes, holds) in [(["a/1", "b"], false), (["a/1", "a/2"], true)] {
        let conditions = vec![Condition::EmptyPrefix("a/".into())];
        let change = ChangeObjects { conditions, ..fixture.change_keys(&[], &deletes) };
        assert_eq!(fixture.change(change).is_ok(), holds);
    }
}

#[test]
fn a_quota_limits_the_net_growth() {
    let mut fixture = Fixture::new();
    set_quota(&mut fixture, 200);
    fixture.put_keys(&["y", "z"]);
    let [exchange, growth] = [&["a", "b"][..], &["a", "b", "c"]].map(|puts| fixture.change_keys(puts, &["y", "z"]));
    assert_eq!(fixture.change(growth.clone()), Err(Refusal::QuotaExceeded));
    fixture.change(exchange).unwrap();
    fixture.change(ChangeObjects { ignores_quota: true, ..growth }).unwrap();
}

#[test]
fn two_keys_cannot_share_a_write() {
    let mut fixture = Fixture::new();
    let mut change = fixture.change_keys(&["a"], &[]);
    change.objects.insert("b".into(), change.objects["a"].clone());
    assert_eq!(fixture.change(change), Err(Refusal::InvalidManifest(InvalidManifest::WriteId)));
}

#[test]
fn a_replay_succeeds_without_effect_even_if_the_command_found_nothing_to_delete() {
    let mut fixture = Fixture::new();
    let earlier = fixture.change_keys(&["b"], &[]);
    let change = ChangeObjects { ends_epoch: true, ..fixture.change_keys(&[], &["a"]) };
    fixture.change(change.clone()).unwrap();
    fixture.put_keys(&["a"]);
    fixture.change(change).unwrap();
    assert_eq!((fixture.object("a").is_some(), fixture.record().epoch), (true, 1));
    assert_eq!(fixture.change(earlier), Err(Refusal::PreconditionFailed));
}

#[test]
fn a_replay_whose_result_was_evicted_is_neither_applied_nor_finally_refused() {
    let mut fixture = Fixture::new();
    let change = fixture.change_keys(&[], &["a"]);
    fixture.change(change.clone()).unwrap();
    // Skip ahead in the ring, so that the next result takes the slot of the first.
    let (tree, key) = (TreeId::Internal, keys::state());
    let state = StateRecord::decode(&fixture.view.get(tree, &key).unwrap().unwrap()).unwrap();
    let value = StateRecord { write_results: 1 << 16, ..state }.encode();
    fixture.view.edit(Edit::Put { tree, key: key.into(), value });
    fixture.put_keys(&["a"]);
    assert!(fixture.change(change.clone()).unwrap_err().may_be_lifted());
    fixture.apply(Command::RemoveBucket(DeleteBucket { bucket: fixture.bucket })).unwrap();
    assert!(fixture.change(change).unwrap_err().may_be_lifted());
}

/// Returns a bucket with a quota, a feed and lifecycle rules. The seed selects bundles and a default retention.
fn busy_bucket(seed: u64) -> Fixture {
    let mut fixture = Fixture::new();
    let bucket = fixture.bucket;
    set_quota(&mut fixture, 1 << 30);
    fixture.apply(Command::Queue(QueueCommand::OpenFeed(bucket))).unwrap();
    let (expiration, noncurrent) = (Some(Expiration::Days(9)), Some(Noncurrent { days: 1, keep: 1 }));
    set_rules(&mut fixture, vec![LifecycleRule { expiration, noncurrent, ..LifecycleRule::default() }]);
    if seed.is_multiple_of(2) {
        fixture.apply(Command::BeginBundling(BeginBundling { last_position: 2 })).unwrap();
    }
    if seed.is_multiple_of(5) {
        set_versioning(&mut fixture, Versioning::Enabled);
        let default = Some(DefaultRetention { mode: RetentionMode::Compliance, period: RetentionPeriod::Days(1) });
        fixture.apply(Command::SetBucketLock(SetBucketLock { bucket, lock: BucketLock { default } })).unwrap();
    }
    fixture
}

/// Returns the state that must not depend on how writes are grouped into commands.
fn observe(fixture: &Fixture) -> impl PartialEq + std::fmt::Debug {
    let Fixture { view, bucket, .. } = fixture;
    let events = query::events(view, &Queue::Feed(*bucket), Position::default(), 1000).unwrap();
    let mut retired = fixture.retired_writes();
    retired.sort();
    (
        Vec::from_iter(view.records(TreeId::Objects(*bucket))),
        Vec::from_iter(events.into_iter().map(|(_, event)| (event.kind, event.key, event.object))),
        query::due(view, *bucket, fixture.record().lifecycle.unwrap(), 1000).unwrap(),
        view.get(TreeId::Internal, &keys::usage(*bucket)).unwrap(),
        query::bundling(view).unwrap(),
        retired,
    )
}

#[test]
fn a_change_has_the_effects_of_separate_commands() {
    for seed in 0..60 {
        let (mut together, mut apart, entropy) = (busy_bucket(seed), busy_bucket(seed), SeededEntropy::new(seed));
        for step in 0..12 {
            let mut choices = [0; 5];
            entropy.fill(&mut choices);
            for fixture in [&mut together, &mut apart] {
                if choices[4] < 50 && fixture.record().lock.is_none() {
                    set_versioning(fixture, [Versioning::Enabled, Versioning::Suspended][usize::from(choices[4] % 2)]);
                }
                fixture.time += 10;
            }
            let (mut puts, mut deletes) = (Vec::new(), Vec::new());
            for (key, choice) in ["a", "a/b", "b", "c"].into_iter().zip(choices.map(|choice| choice % 6)) {
                if choice < 3 {
                    let mut put = together.striped(key, [3, 300, 100_000][usize::from(choice)]);
                    if choice < 2 {
                        put.object.body = Body::Inline(Bytes::from(vec![step; put.object.size.try_into().unwrap()]));
                    }
                    apart.put(put.clone()).unwrap();
                    puts.push(put);
                } else if choice < 5 && apart.object(key).is_some() {
                    apart.apply(Command::DeleteObject(together.deletion(key))).unwrap();
                    deletes.push(key);
                }
            }
            let change = together.change_of(puts, &deletes);
            together.change(change.clone()).unwrap();
            together.change(change).unwrap();
            assert_eq!(observe(&together), observe(&apart), "seed {seed}, step {step}");
        }
    }
}
