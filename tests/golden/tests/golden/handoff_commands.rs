//! Golden samples of the handoff index, the replay limit and guards.

use golden::Samples;
use meta::command::{DeleteBucket, DeleteObject, Precondition, ReadSet, ResultCounts, Transfer};
use meta::record::{HandoffRecord, Record, StateRecord, StripeException, UnknownFields};
use meta::{BucketId, Command, TreeId};
use placement::{DiskId, Epoch};

use crate::event_commands::cause;
use crate::values::{TIME, WRITE};

const COUNTS: ResultCounts = ResultCounts { writes: 300, uploads: 301 };

pub(crate) fn counted_deletion() -> Command {
    deletion().counted_from(COUNTS)
}

pub(crate) fn guarded_deletion() -> Command {
    let mut reads = ReadSet::default();
    assert!(reads.add(TreeId::Catalog, b"present", Some(b"value")));
    for tree in [TreeId::Objects, TreeId::Uploads, TreeId::Receipts].map(|tree| tree(BucketId(300))) {
        assert!(reads.add(tree, b"absent", None));
    }
    assert!(reads.add(TreeId::Internal, b"empty", Some(b"")) && reads.add(TreeId::Events, b"absent", None));
    deletion().guarded_by(reads.into_guard()).counted_from(COUNTS)
}

fn deletion() -> Command {
    let (bucket, key, precondition) = (BucketId(300), "key".to_owned(), Precondition::default());
    Command::DeleteObject(DeleteObject { bucket, key, precondition, write_id: WRITE })
}

#[test]
fn the_records_of_the_handoff_index_are_written_as_ever() {
    let mut samples = Samples::new("handoff-records");
    samples.add(8, "state", StateRecord { unindexed: Some(WRITE), ..StateRecord::default() }.encode());
    let exception = StripeException { missing: [2].into(), since: TIME, overrides: [(5, DiskId(9))].into() };
    let record = HandoffRecord { epoch: Epoch(300), exception, unknown: UnknownFields::default() };
    assert_eq!(HandoffRecord::decode(&record.encode()).unwrap(), record);
    samples.add(8, "handoff", record.encode());
    samples.check();
}

/// Apply unwraps the command before it reads a property, so only the properties that proposers read are compared.
#[test]
fn counted_commands_are_written_as_ever_and_keep_their_properties() {
    let mut samples = Samples::new("counted-commands");
    for (name, mut plain) in crate::commands::commands() {
        let mut counted @ Command::Counted(_) = plain.clone().counted_from(COUNTS) else { continue };
        let decoded: Command = postcard::from_bytes(&postcard::to_vec(&counted).unwrap()).unwrap();
        assert_eq!(decoded, counted, "{name}");
        assert_eq!(counted.clone().counted_from(COUNTS), counted, "{name} is counted twice");
        assert_eq!(counted.clone().caused_by(Some(&cause(Transfer::Body))), counted, "{name}");
        assert_eq!((counted.level(), counted.adds(), counted.is_replayable()), (8, plain.adds(), true), "{name}");
        assert_eq!(counted.segments_mut(), plain.segments_mut(), "{name}");
        samples.add_postcard(8, &name, &counted);
    }
    samples.check();
}

#[test]
fn guarded_deletions_of_buckets_are_written_as_ever() {
    let mut samples = Samples::new("guarded-bucket-deletions");
    let deletion = || DeleteBucket { bucket: BucketId(300) };
    for (name, plain) in [("delete", Command::DeleteBucket(deletion())), ("remove", Command::RemoveBucket(deletion()))]
    {
        let guarded = plain.guarded_by(ReadSet::default().into_guard());
        assert_eq!(postcard::from_bytes::<Command>(&postcard::to_vec(&guarded).unwrap()).unwrap(), guarded);
        assert_eq!((guarded.level(), guarded.is_replayable()), (9, false), "{name}");
        samples.add_postcard(9, name, &guarded);
    }
    samples.check();
}
