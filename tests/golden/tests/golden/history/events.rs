//! Generates event commands, and checks that an event consumer converges to the actual state for any history.

use std::collections::{BTreeMap, BTreeSet};

use meta::command::*;
use meta::query::{ListObjects, ObjectEntry};
use meta::record::{Current, Etag, EventKind, NotificationRule, Position, Queue, VersionName};
use meta::testing::MemoryView;
use meta::{BucketId, TreeId, View, query};

use super::writer::{Maker, Writer};
use crate::event_commands::{cause, rule};

/// The weighted generators that apply from feature level 5.
pub(super) const MAKERS: [(u64, Maker); 2] = [(14, Writer::change_queue), (6, Writer::caused)];

const TARGET: &str = "all:webhook";

impl Writer {
    fn change_queue(&mut self, view: &dyn View) -> Option<Command> {
        let bucket = self.bucket(view).id;
        let queue = self.pick([query::feeds(view).unwrap(), query::target_queues(view).unwrap()].concat());
        Some(Command::Queue(match (self.below(8), queue) {
            (0, _) => {
                let some = NotificationRule { kinds: self.below(1 << 18), is_minio: true, ..rule("some", "b:nats") };
                let rules = if self.once_in(4) { Vec::new() } else { vec![rule("all", TARGET), some] };
                QueueCommand::SetRules { bucket, document: b"rules".to_vec(), rules }
            }
            (1, _) => QueueCommand::OpenFeed(bucket),
            (2, Some((Queue::Feed(bucket), head))) => QueueCommand::CloseFeed { bucket, renewed: head.renewed? },
            (2, Some((Queue::Target(target), _))) => QueueCommand::SetError { target, error: "down".to_owned() },
            (3..5, Some((queue, _))) => QueueCommand::Trim { queue, through: query::present(view).unwrap() },
            _ => QueueCommand::ExpandRestore { time: self.pick(query::unexpanded_restores(view).unwrap())?, limit: 9 },
        }))
    }

    fn caused(&mut self, view: &dyn View) -> Option<Command> {
        let make = self.pick(vec![Self::put_object as Maker, Self::delete_object, Self::put_part])?;
        let transfer = self.pick(vec![Transfer::Body, Transfer::Form, Transfer::Copy])?;
        Some(make(self, view)?.caused_by(Some(&cause(transfer))))
    }
}

/// The current objects of a bucket.
type Objects = BTreeMap<String, (VersionName, Etag, u64)>;

fn objects(view: &dyn View, bucket: BucketId) -> Objects {
    let page = query::list_objects(view, bucket, &ListObjects { prefix: "", delimiter: "", after: "", limit: 1000 });
    let entry = |entry: ObjectEntry| {
        let object = query::object_without_body(view, bucket, entry.name()).unwrap().unwrap();
        (entry.name().to_owned(), (object.version.into(), object.etag, object.size))
    };
    page.unwrap().entries.into_iter().map(entry).collect()
}

/// A state, and a consumer that lists each bucket once and then tracks it through events.
struct Model {
    view: MemoryView,
    stamp: LogStamp,
    known: BTreeMap<BucketId, Objects>,
    cursor: Position,
    kinds: BTreeSet<EventKind>,
}

impl Model {
    fn order(&mut self, command: QueueCommand) {
        self.view.apply(&Command::Queue(command), self.stamp).unwrap().unwrap();
    }

    fn subscribe_to_new_buckets(&mut self) {
        for query::Bucket { id, record } in query::list_buckets(&self.view, "", "", 1000).unwrap().buckets {
            // Objects that a shadow copies produce no events.
            if !record.has_consumers && record.name != super::replicas::SHADOWING {
                assert!(self.known.insert(id, objects(&self.view, id)).is_none(), "a bucket has lost its rules");
                let rules = vec![rule(&id.0.to_string(), TARGET), rule("never the first", TARGET)];
                self.order(QueueCommand::SetRules { bucket: id, document: Vec::new(), rules });
            }
        }
    }

    /// Advances the newest restore and the consumer by `limit` steps. Returns whether there was any work.
    fn consume(&mut self, limit: u16) -> bool {
        let restore = query::unexpanded_restores(&self.view).unwrap().pop();
        restore.into_iter().for_each(|time| self.order(QueueCommand::ExpandRestore { time, limit }));
        let (queue, before) = (Queue::Target(TARGET.to_owned()), self.cursor);
        for (position, event) in query::events(&self.view, &queue, before, 10 * usize::from(limit)).unwrap() {
            self.cursor = position;
            self.kinds.insert(event.kind);
            let objects = self.known.get_mut(&BucketId(event.rule.parse().unwrap())).unwrap();
            let object = match event.current {
                Current::Unchanged => continue,
                Current::Absent => None,
                Current::New => Some(event.object),
                Current::Uncovered(object) => Some(*object),
            };
            match object.map(|it| (it.version.unwrap_or(VersionName::Null), it.etag.unwrap(), it.size.unwrap())) {
                Some(object) => objects.insert(event.key, object),
                None => objects.remove(&event.key),
            };
        }
        self.order(QueueCommand::Trim { queue, through: self.cursor });
        restore.is_some() || before < self.cursor
    }

    fn check(&mut self, seed: u64) {
        while self.consume(100) {}
        self.known.retain(|bucket, _| query::bucket_by_id(&self.view, *bucket).unwrap().is_some());
        for (bucket, known) in &self.known {
            assert_eq!(*known, objects(&self.view, *bucket), "seed {seed}, entry {}", self.stamp.index);
        }
        assert_eq!(self.view.records(TreeId::Events).count(), 1, "only the head is left");
    }
}

#[test]
fn events_lead_a_consumer_to_the_state_wherever_it_is_cut() {
    let mut kinds = BTreeSet::from([EventKind::Post]);
    for seed in 0..4 {
        let (mut writer, view) = (Writer::seeded(4, seed), MemoryView::new());
        let stamp = LogStamp { index: 0, time: env::UnixMillis(0), confirmed: None };
        let mut model = Model { view, stamp, known: BTreeMap::new(), cursor: Position::default(), kinds };
        model.view.apply(&Command::RaiseLevel(RaiseLevel { to: 5 }), stamp).unwrap().unwrap();
        for index in 1..2000 {
            let entry = writer.entry(&model.view);
            model.stamp = LogStamp { index, time: entry.time, confirmed: entry.confirmed };
            entry.commands.iter().for_each(|command| drop(model.view.apply(command, model.stamp).unwrap()));
            model.subscribe_to_new_buckets();
            match writer.below(20) {
                0 => model.check(seed),
                1..10 => _ = model.consume(2),
                _ => {}
            }
        }
        kinds = model.kinds;
    }
    assert_eq!(Vec::from_iter(kinds), EventKind::ALL[..18], "all kinds of level 5 occur, but that of forms");
}
