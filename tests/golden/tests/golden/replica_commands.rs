//! Samples of the commands about replicas and shadows.

use bytes::Bytes;
use meta::BucketId;
use meta::command::*;
use meta::record::{Body, Etag, FencingToken, HistoryPosition, ImportedId, IntentEpoch, ObjectRecord, VersionName};

use crate::values::{TIME, UPLOAD, WRITE};

const BUCKET: BucketId = BucketId(300);

fn replica(write: ReplicaWrite) -> Command {
    let fill = Some(Fill { shadow: TIME, position: HistoryPosition { millis: 400, rank: 2 }, is_last: true });
    write.command(Some(Replica { modified_millis: 500, etag: Some(Etag::Md5([2; 16])), fill, id: None }))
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

const BINDING: FencingToken = FencingToken { source: 7, round: 300 };

pub(crate) fn bind() -> Command {
    let undo = Some("undo".to_owned());
    Command::BindBucket(BindBucket { bucket: BUCKET, expected: None, binding: Some(BINDING), undo })
}

pub(crate) fn receive(received: Received) -> Command {
    let (key, name, place) = ("key".to_owned(), VersionName::Null, Some(TIME));
    let command = ReceiveVersion { bucket: BUCKET, binding: BINDING, key, name, place, received, write_id: WRITE };
    Command::ReceiveVersion(Box::new(command))
}

pub(crate) fn receive_object() -> Command {
    let (record, annotations) =
        (ObjectRecord::plain(1, Etag::Md5([1; 16]), Body::Apart), [("note".to_owned(), None)].into());
    receive(Received::Object(Box::new(ReceivedObject { record, intent_epochs: vec![IntentEpoch(7)], annotations })))
}

pub(crate) fn pair(versioning: PairVersioning) -> Command {
    Command::PairBucket(PairBucket { bucket: BUCKET, expected: None, binding: BINDING, site: 300, versioning })
}

pub(crate) fn swap() -> Command {
    let Command::ReceiveVersion(version) = receive(Received::Nothing) else { unreachable!() };
    Command::SwapVersion(Box::new(SwapVersion { expected: Some(9), version: *version }))
}

pub(crate) fn imported(command: Command) -> Command {
    command.imported_as(ImportedId::parse("other-id"))
}
