//! Samples of the commands about replicas and shadows.

use bytes::Bytes;
use meta::BucketId;
use meta::command::*;
use meta::record::{Body, Etag, HistoryPosition, IntentEpoch, ObjectRecord};

use crate::values::{TIME, UPLOAD, WRITE};

const BUCKET: BucketId = BucketId(300);

fn replica(write: ReplicaWrite) -> Command {
    let fill = Some(Fill { shadow: TIME, position: HistoryPosition { millis: 400, rank: 2 }, is_last: true });
    write.command(Some(Replica { modified_millis: 500, etag: Some(Etag::Md5([2; 16])), fill }))
}

pub(crate) fn put() -> Command {
    let object = ObjectRecord::plain(0, Etag::Md5([1; 16]), Body::Inline(Bytes::new()));
    let (key, precondition, intent_epoch) = ("key".to_owned(), Precondition::absent(), IntentEpoch(7));
    let put = PutObject { bucket: BUCKET, key, object, precondition, write_id: WRITE, intent_epoch };
    replica(ReplicaWrite::Put(Box::new(put)))
}

pub(crate) fn complete() -> Command {
    let (key, precondition, parts, etag) = ("key".to_owned(), Precondition::absent(), Vec::new(), Etag::Md5([1; 16]));
    let complete = CompleteUpload { bucket: BUCKET, key, upload: UPLOAD, parts, etag, checksum: None, precondition };
    replica(ReplicaWrite::Complete(Box::new(complete)))
}

pub(crate) fn delete() -> Command {
    let (key, precondition) = ("key".to_owned(), Precondition::default());
    replica(ReplicaWrite::Delete(DeleteObject { bucket: BUCKET, key, precondition, write_id: WRITE }))
}

pub(crate) fn set_shadow() -> Command {
    let (source, progress) = (Some(b"source".to_vec()), Some(b"progress".to_vec()));
    Command::SetShadow(Box::new(SetShadow { bucket: BUCKET, shadow: Some(TIME), source, progress, ends: true }))
}
