//! Commands about replicas and shadows.

use meta::command::*;
use meta::record::{HistoryPosition, ImportedId};
use meta::{View, level, query};

use super::writer::{Maker, Writer};
use crate::snapshot_commands::new_bucket;

/// The weighted generators that apply from feature level 4.
pub(super) const MAKERS: [(u64, Maker); 3] =
    [(8, Writer::put_replica), (3, Writer::set_shadow), (2, Writer::drain_shadow)];

pub(super) const SHADOWING: &str = "shadowing";

impl Writer {
    fn put_replica(&mut self, view: &dyn View) -> Option<Command> {
        let make = self.pick(vec![Self::put_object as Maker, Self::delete_object, Self::complete_upload])?;
        let (bucket, write) = match make(self, view)? {
            Command::PutObject(put) => (put.bucket, ReplicaWrite::Put(put)),
            Command::CompleteUpload(complete) => (complete.bucket, ReplicaWrite::Complete(complete)),
            Command::DeleteObject(delete) => (delete.bucket, ReplicaWrite::Delete(delete)),
            _ => return None,
        };
        let position = HistoryPosition { millis: self.time - self.below(1 << 28), rank: self.below(2) };
        let shadow = query::bucket_by_id(view, bucket).unwrap()?.shadow;
        let fill = shadow.map(|shadow| Fill { shadow, position, is_last: self.once_in(2) });
        let etag = self.once_in(2).then(|| Self::etag(self.write_id()));
        let ids = if level::IMPORTED_IDS <= view.level() { &["null", "first", "second"][..] } else { &[] };
        let id = ids.get(usize::try_from(position.millis % 5).unwrap()).and_then(|id| ImportedId::parse(id));
        Some(write.command(Some(Replica { modified_millis: position.millis, etag, fill, id })))
    }

    /// Creates a bucket, gives it a shadow for a while, and deletes it.
    fn set_shadow(&mut self, view: &dyn View) -> Option<Command> {
        let Some(query::Bucket { id: bucket, record }) = query::bucket(view, SHADOWING).unwrap() else {
            return Some(Command::CreateBucket(new_bucket(SHADOWING.to_owned())));
        };
        if record.shadow.is_none() && 0 < query::bucket_usage(view, bucket).unwrap().objects {
            return Some(match query::snapshots(view, bucket, "").unwrap().pop() {
                Some(last) => Command::DropSnapshot(DropSnapshot { snapshot: last.id, reason: DropReason::Requested }),
                None => Command::RemoveBucket(DeleteBucket { bucket }),
            });
        }
        let (shadow, ends) = (record.shadow, record.shadow.is_some() && self.once_in(10));
        let (source, progress) = (shadow.is_none().then(|| b"source".to_vec()), Some(self.key().into_bytes()));
        Some(Command::SetShadow(Box::new(SetShadow { bucket, shadow, source, progress, ends })))
    }

    fn drain_shadow(&mut self, view: &dyn View) -> Option<Command> {
        let (bucket, shadow) = self.pick(query::shadows(view).unwrap())?;
        Some(Command::DrainShadow(DrainShadow { bucket, shadow, limit: 1 }))
    }
}
