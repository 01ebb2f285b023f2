//! Copies from a migration source, writes and replays in random order, against a model of one key.

use env::{Entropy, SeededEntropy};

use super::fixture::Fixture;
use crate::command::{
    Command, DeleteBucket, DrainShadow, Fill, Replica, ReplicaWrite, SetBucketVersioning, SetShadow, TakeSnapshot,
};
use crate::outcome::{Refusal, Reply};
use crate::query::{self, ListVersions};
use crate::record::{Etag, HistoryPosition, Hlc, Versioning};

/// The number of versions that the key has in the migration source.
const OLD_COUNT: u8 = 4;

fn set(fixture: &Fixture, shadow: Option<Hlc>) -> Command {
    let (bucket, ends) = (fixture.bucket, shadow.is_some());
    Command::SetShadow(Box::new(SetShadow { bucket, shadow, source: Some(vec![1]), progress: None, ends }))
}

fn begin(fixture: &mut Fixture) -> Hlc {
    fixture.apply(set(fixture, None)).unwrap();
    query::shadows(&fixture.view).unwrap()[0].1
}

/// Builds a write of the test key: a put with this ETag, or a deletion if `etag` is `None`.
fn write(fixture: &mut Fixture, etag: Option<&Etag>) -> ReplicaWrite {
    let Some(etag) = etag else { return ReplicaWrite::Delete(fixture.deletion("key")) };
    let mut put = fixture.striped("key", 100);
    put.object.etag = etag.clone();
    ReplicaWrite::Put(Box::new(put))
}

fn copy_of(shadow: Hlc, rank: u8) -> Replica {
    let position = HistoryPosition { millis: 5, rank: rank.into() };
    Replica {
        modified_millis: 5,
        etag: None,
        id: None,
        fill: Some(Fill { shadow, position, is_last: rank + 1 == OLD_COUNT }),
    }
}

#[test]
fn no_copy_or_replay_undoes_a_write_or_is_made_twice() {
    for seed in 0..200 {
        let (mut fixture, mut choices, is_versioned) = (Fixture::new(), [0; 12], seed % 2 == 0);
        SeededEntropy::new(seed).fill(&mut choices);
        let (bucket, versioning) = (fixture.bucket, Versioning::Enabled);
        if is_versioned {
            fixture.apply(Command::SetBucketVersioning(SetBucketVersioning { bucket, versioning })).unwrap();
        }
        let shadow = begin(&mut fixture);
        let (mut versions, mut copied, mut is_written, mut responses) = (Vec::new(), 0, false, Vec::new());
        for (step, choice) in (0..).zip(choices) {
            let etag = (choice % 3 != 0).then_some(Etag::Md5([step; 16]));
            let rank = (choice % 5 != 0).then_some(copied.min(choice % OLD_COUNT));
            let command = write(&mut fixture, etag.as_ref()).command(rank.map(|rank| copy_of(shadow, rank)));
            let outcome = fixture.apply(command.clone());
            assert_eq!(outcome.is_ok(), rank.is_none_or(|rank| rank == copied && !is_written), "seed {seed}");
            if outcome.is_ok() {
                versions.push(etag);
                copied += u8::from(rank.is_some());
                is_written |= rank.is_none();
            }
            responses.push((command, outcome));
            let (replayed, first) = responses[usize::from(choice) % responses.len()].clone();
            assert_eq!(fixture.apply(replayed), first, "seed {seed}");
            assert_eq!(fixture.object("key").map(|object| object.etag), versions.last().cloned().flatten());
            let mark = query::shadow_mark(&fixture.view, bucket, "key").unwrap().unwrap();
            assert_eq!(mark.is_settled(), is_written || copied == OLD_COUNT, "seed {seed}");
        }
        let listed = query::list_versions(&fixture.view, bucket, &ListVersions { limit: 99, ..Default::default() });
        assert!(!is_versioned || listed.unwrap().entries.len() == versions.len(), "seed {seed}");
    }
}

#[test]
fn a_bucket_counts_as_complete_and_loses_its_marks_only_after_the_end() {
    let mut fixture = Fixture::new();
    let (shadow, bucket) = (begin(&mut fixture), fixture.bucket);
    let drain = Command::DrainShadow(DrainShadow { bucket, shadow, limit: 10 });
    let snapshot = Command::TakeSnapshot(TakeSnapshot::manual(bucket, "name".to_owned()));
    for command in [drain.clone(), snapshot, Command::DeleteBucket(DeleteBucket { bucket })] {
        assert_eq!(fixture.refusal(command), Refusal::Shadowing);
    }
    let [first, late] =
        [0, 1].map(|rank| write(&mut fixture, Some(&Etag::Md5([1; 16]))).command(Some(copy_of(shadow, rank))));
    fixture.apply(first).unwrap();
    fixture.apply(set(&fixture, Some(shadow))).unwrap();
    assert_eq!(fixture.apply(drain), Ok(Reply::Drained { finished: true }));
    assert_eq!(query::shadows(&fixture.view).unwrap(), []);
    assert_eq!(fixture.refusal(late), Refusal::Superseded);
    assert_eq!(fixture.refusal(set(&fixture, None)), Refusal::BucketNotEmpty);
}
