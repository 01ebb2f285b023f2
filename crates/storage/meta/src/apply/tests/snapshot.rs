//! Snapshot cases that random histories rarely reach: the last relative, wrong clocks, late schedules, limits and name
//! collisions.

use env::UnixMillis;

use super::fixture::{Fixture, create_bucket};
use crate::command::{
    BindBucket, Command, DeleteBucket, DropReason, DropSnapshot, ForkBucket, LogStamp, PromoteBucket, RestoreBucket,
    SNAPSHOT_COUNT_MAX, SetBucketVersioning, SetSnapshot, SnapshotTerm, TakeSnapshot,
};
use crate::level;
use crate::lifecycle::DAY_MILLIS;
use crate::outcome::{Refusal, Reply};
use crate::query;
use crate::record::{FencingToken, Hlc, SnapshotKind, Versioning};
use crate::view::{BucketId, TreeId};

fn take(fixture: &mut Fixture, command: TakeSnapshot) -> BucketId {
    match fixture.apply(Command::TakeSnapshot(command)) {
        Ok(Reply::BucketCreated(id)) => id,
        other => panic!("{other:?}"),
    }
}

fn dropping(snapshot: BucketId, reason: DropReason) -> Command {
    Command::DropSnapshot(DropSnapshot { snapshot, reason })
}

#[test]
fn a_clock_that_is_ahead_ends_no_lock_and_expires_nothing() {
    let mut fixture = Fixture::new();
    let begin = fixture.time;
    fixture.confirmed = Some(begin);
    let plain = TakeSnapshot::manual(fixture.bucket, "s".to_owned());
    let snapshot = take(&mut fixture, TakeSnapshot { expiry_millis: Some(100), lock_millis: Some(200), ..plain });
    fixture.time += 1_000_000;
    assert_eq!(fixture.refusal(dropping(snapshot, DropReason::Expired)), Refusal::NotDue);
    fixture.confirmed = Some(begin + 199);
    assert_eq!(fixture.refusal(dropping(snapshot, DropReason::Expired)), Refusal::SnapshotLocked);
    assert_eq!(fixture.refusal(dropping(snapshot, DropReason::Requested)), Refusal::SnapshotLocked);
    fixture.confirmed = Some(begin + 200);
    assert_eq!(fixture.apply(dropping(snapshot, DropReason::Expired)), Ok(Reply::Done));
}

#[test]
fn a_schedule_deletes_only_its_own_snapshots_and_only_while_it_is_the_same() {
    let mut fixture = Fixture::new();
    let [own, kept] = ["own", "kept"].map(|name| {
        let plain = TakeSnapshot::manual(fixture.bucket, name.to_owned());
        take(&mut fixture, TakeSnapshot { kind: SnapshotKind::Scheduled, ..plain })
    });
    fixture.apply(Command::SetSnapshot(SetSnapshot { snapshot: kept, term: SnapshotTerm::Expiry(None) })).unwrap();
    let by = |configured| DropReason::Unscheduled { configured };
    assert_eq!(fixture.refusal(dropping(kept, by(Hlc::ZERO))), Refusal::NotDue);
    assert_eq!(fixture.refusal(dropping(own, by(Hlc::from_bits(1)))), Refusal::NotDue);
    assert_eq!(fixture.apply(dropping(own, by(Hlc::ZERO))), Ok(Reply::Done));
}

#[test]
fn no_snapshot_is_hidden_by_an_older_bucket_of_its_name() {
    let mut fixture = Fixture::new();
    fixture.create_bucket("bucket--at-x");
    let command = Command::TakeSnapshot(TakeSnapshot::manual(fixture.bucket, "x".to_owned()));
    assert_eq!(fixture.refusal(command), Refusal::SnapshotExists);
}

#[test]
fn a_bucket_with_as_many_snapshots_as_it_may_have_can_be_restored_but_not_to_those_of_another() {
    let mut fixture = Fixture::new();
    let (bucket, other) = (fixture.bucket, fixture.create_bucket("other"));
    let numbered = |number: u64| TakeSnapshot::manual(bucket, number.to_string());
    let from = take(&mut fixture, numbered(0));
    let stamp = LogStamp { index: 1, time: UnixMillis(fixture.time), confirmed: None };
    for number in 1..SNAPSHOT_COUNT_MAX {
        fixture.view.apply(&Command::TakeSnapshot(numbered(number)), stamp).unwrap().unwrap();
    }
    assert_eq!(fixture.refusal(Command::TakeSnapshot(numbered(SNAPSHOT_COUNT_MAX))), Refusal::TooManySnapshots);
    let restore = |bucket| {
        Command::RestoreBucket(Box::new(RestoreBucket { bucket, from, undo: "undo".to_owned(), lifecycle: None }))
    };
    assert_eq!(fixture.refusal(restore(other)), Refusal::Unrelated);
    assert!(matches!(fixture.apply(restore(bucket)), Ok(Reply::BucketCreated(_))));
}

#[test]
fn a_bucket_counts_as_copied_until_its_last_relative_is_gone() {
    for order in [[0, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]] {
        let mut fixture = Fixture::new();
        let (bucket, put) = (fixture.bucket, fixture.striped("key", 1000));
        fixture.put(put).unwrap();
        let mut from = take(&mut fixture, TakeSnapshot::manual(bucket, "s".to_owned()));
        let mut removals = vec![dropping(from, DropReason::Requested)];
        for name in ["child", "grandchild"] {
            let Command::CreateBucket(fork) = create_bucket(name) else { unreachable!() };
            fixture.apply(Command::ForkBucket(ForkBucket { from, fork })).unwrap();
            from = query::bucket(&fixture.view, name).unwrap().unwrap().id;
            let base = query::snapshots_by_age(&fixture.view, from).unwrap()[0].record.id;
            fixture.apply(dropping(base, DropReason::Requested)).unwrap();
            removals.push(Command::RemoveBucket(DeleteBucket { bucket: from }));
        }
        let is_copied = order.map(|relative| {
            fixture.apply(removals[relative].clone()).unwrap();
            query::bucket_by_id(&fixture.view, bucket).unwrap().unwrap().copied.is_some()
        });
        assert_eq!(is_copied, [true, true, false], "{order:?}");
    }
}

#[test]
fn scheduled_snapshots_outlive_their_bucket_by_a_week_whatever_was_proposed_before() {
    let mut fixture = Fixture::new();
    let (bucket, put) = (fixture.bucket, fixture.striped("late", 1000));
    let plain = TakeSnapshot::manual(bucket, "s".to_owned());
    let snapshot = take(&mut fixture, TakeSnapshot { kind: SnapshotKind::Scheduled, ..plain });
    fixture.apply(Command::DeleteBucket(DeleteBucket { bucket })).unwrap();
    assert_eq!(fixture.put(put).unwrap_err(), Refusal::NoSuchBucket);
    assert_eq!(fixture.refusal(dropping(snapshot, DropReason::Unscheduled { configured: Hlc::ZERO })), Refusal::NotDue);
    fixture.time += 7 * DAY_MILLIS - 1000;
    assert_eq!(fixture.refusal(dropping(snapshot, DropReason::Expired)), Refusal::NotDue);
    fixture.time += 2000;
    fixture.apply(dropping(snapshot, DropReason::Expired)).unwrap();
    assert_eq!(fixture.view.records(TreeId::Catalog).count(), 0);
}

#[test]
fn a_bucket_with_snapshots_stays_while_older_releases_may_apply_its_deletion() {
    let mut fixture = Fixture::at(level::LASTING_SNAPSHOTS - 1);
    let bucket = fixture.bucket;
    take(&mut fixture, TakeSnapshot::manual(bucket, "s".to_owned()));
    assert_eq!(fixture.refusal(Command::DeleteBucket(DeleteBucket { bucket })), Refusal::HasSnapshots);
}

#[test]
fn only_the_undo_snapshot_of_a_replaced_history_lasts() {
    let own = FencingToken { source: 1, round: 5 };
    let operations = ["restore", "promotion", "first source", "other source", "older source", "next round"];
    let versionings = [None, Some(Versioning::Enabled), Some(Versioning::Suspended)];
    for (level, operation) in [8, level::HIGHEST].into_iter().flat_map(|level| operations.map(|it| (level, it))) {
        for (versioning, has_changed) in versionings.into_iter().flat_map(|it| [(it, false), (it, true)]) {
            let mut fixture = Fixture::at(level);
            let (bucket, put) = (fixture.bucket, fixture.inline("key", "old"));
            if let Some(versioning) = versioning {
                fixture.apply(Command::SetBucketVersioning(SetBucketVersioning { bucket, versioning })).unwrap();
            }
            fixture.put(put).unwrap();
            let from = take(&mut fixture, TakeSnapshot::manual(bucket, "old".to_owned()));
            if has_changed {
                let put = fixture.inline("key", "new");
                fixture.put(put).unwrap();
            }
            let bind = |expected, binding, undo: &str| {
                Command::BindBucket(BindBucket {
                    bucket,
                    expected,
                    binding: Some(binding),
                    undo: Some(undo.to_owned()),
                })
            };
            if !matches!(operation, "restore" | "first source") {
                fixture.apply(bind(None, own, "earlier")).unwrap();
            }
            let undo = "undo".to_owned();
            let (command, lasts) = match operation {
                "restore" => {
                    let restore = RestoreBucket { bucket, from, undo, lifecycle: None };
                    (Command::RestoreBucket(Box::new(restore)), has_changed && versioning.is_some())
                }
                "promotion" if !has_changed => continue,
                "promotion" => (Command::PromoteBucket(PromoteBucket { bucket, expected: own, from, undo }), true),
                "first source" => (bind(None, own, &undo), true),
                "other source" => (bind(Some(own), FencingToken { source: 2, ..own }, &undo), true),
                "older source" => (bind(Some(own), FencingToken { round: 4, ..own }, &undo), true),
                _ => (bind(Some(own), FencingToken { round: 6, ..own }, &undo), false),
            };
            fixture.apply(command).unwrap();
            let kept = query::snapshot_by_name(&fixture.view, bucket, "undo").unwrap().unwrap().record;
            let case = format!("{operation} at level {level}, {versioning:?}, changed: {has_changed}");
            assert_eq!(kept.expires.is_none(), lasts && 8 < level, "{case}");
        }
    }
}
