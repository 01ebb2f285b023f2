//! Commands about table catalogs. They put records into ordinary buckets, so other commands meet the guards.

use std::collections::BTreeMap;

use meta::command::*;
use meta::warehouse::{PREFIX, RECORD_TYPE, WAREHOUSE_KEY, claim_key};
use meta::{View, query};

use super::received::BOUND;
use super::writer::{Maker, Writer};
use crate::values::texts;

/// The weighted generators that apply from feature level 7. `end_scan` would be too rare among so many others.
pub(super) const MAKERS: [(u64, Maker); 3] =
    [(6, Writer::change_objects), (3, Writer::promote_bucket), (2, Writer::end_scan)];

impl Writer {
    fn change_objects(&mut self, view: &dyn View) -> Option<Command> {
        let bucket = if self.once_in(2) { self.plain_bucket(view) } else { self.versioned_bucket(view) };
        let (mut objects, mut conditions) = (BTreeMap::new(), vec![Condition::Configured(bucket.record.configured)]);
        for key in [WAREHOUSE_KEY.to_owned(), claim_key("a/"), self.key(), self.key()] {
            conditions.push(match (query::object_without_body(view, bucket.id, &key).unwrap(), self.once_in(2)) {
                (Some(object), true) => Condition::Etag(key.clone(), object.etag),
                (Some(_), false) => Condition::Present(key.clone()),
                (None, true) => Condition::Absent(key.clone()),
                (None, false) => Condition::EmptyPrefix(key.clone()),
            });
            let (write_id, is_striped) = (self.write_id(), self.once_in(3));
            let mut record = self.new_object(view, write_id, is_striped);
            if key.starts_with(PREFIX) {
                record.headers = texts([("content-type", RECORD_TYPE)]);
            }
            let new = NewObject { record, write_id, intent_epoch: Self::epoch(view) };
            objects.insert(key, (!self.once_in(3)).then_some(new));
        }
        Some(Command::ChangeObjects(Box::new(ChangeObjects {
            bucket: bucket.id,
            epoch: bucket.record.epoch + u64::from(self.once_in(20)),
            conditions,
            objects,
            ends_epoch: self.once_in(4),
            ignores_quota: self.once_in(4),
            write_id: self.write_id(),
            result_count: query::result_count(view).unwrap(),
        })))
    }

    /// Takes or copies a snapshot of the bound bucket, promotes it to that snapshot, or binds it again.
    fn promote_bucket(&mut self, view: &dyn View) -> Option<Command> {
        let query::Bucket { id: bucket, record } = query::bucket(view, BOUND).unwrap()?;
        let undo = format!("undo-{}", self.time);
        Some(match (record.binding, self.pick(query::snapshots(view, bucket, "").unwrap())) {
            (Some(_), Some(from)) if self.once_in(2) => {
                Command::CopySnapshot(CopySnapshot { from: from.id, snapshot: TakeSnapshot::manual(bucket, undo) })
            }
            (Some(expected), Some(from)) => {
                Command::PromoteBucket(PromoteBucket { bucket, expected, from: from.id, undo })
            }
            (Some(_), None) => Command::TakeSnapshot(TakeSnapshot::manual(bucket, undo)),
            (None, _) => {
                let binding = Some(crate::table_commands::BINDING);
                Command::BindBucket(BindBucket { bucket, expected: None, binding, undo: Some(undo) })
            }
        })
    }
}
