//! Samples of the commands for table catalogs.

use golden::variants;
use meta::BucketId;
use meta::command::*;
use meta::record::{Etag, FencingToken, IntentEpoch};

use crate::values::*;

pub(crate) const BINDING: FencingToken = FencingToken { source: 7, round: 300 };

pub(crate) fn change(ignores_quota: bool) -> Command {
    let conditions = variants!(Condition {
        Absent: [Condition::Absent("absent".to_owned())],
        Present: [Condition::Present("present".to_owned())],
        Etag: [Condition::Etag("key".to_owned(), Etag::Md5([1; 16]))],
        EmptyPrefix: [Condition::EmptyPrefix("empty/".to_owned())],
        Configured: [Condition::Configured(TIME)],
    });
    let new = NewObject { record: object(), write_id: WRITE, intent_epoch: IntentEpoch(7) };
    Command::ChangeObjects(Box::new(ChangeObjects {
        bucket: BucketId(300),
        epoch: 301,
        conditions: conditions.into_iter().map(|(_, condition)| condition).collect(),
        objects: [("key".to_owned(), Some(new)), ("present".to_owned(), None)].into(),
        ends_epoch: true,
        ignores_quota,
        write_id: WRITE,
        result_count: 302,
    }))
}

pub(crate) fn promote() -> Command {
    let undo = "undo".to_owned();
    Command::PromoteBucket(PromoteBucket { bucket: BucketId(300), expected: BINDING, from: BucketId(301), undo })
}

pub(crate) fn copy_snapshot() -> Command {
    Command::CopySnapshot(CopySnapshot {
        from: BucketId(301),
        snapshot: TakeSnapshot::manual(BucketId(300), "copy".to_owned()),
    })
}
