//! Tests the repair of unreadable versions, on a bucket in memory.
//!
//! The reconciler needs a real replica, so its tests are in `crates/server/tests/front_door/reconciler.rs`.

#![allow(clippy::unwrap_used, reason = "a panic fails the test")]

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;

use env::{Env, ManualClock, UnixMillis};
use futures_util::FutureExt;
use parking_lot::Mutex;
use replication_client::{Failed, ReadabilityStatus, Remedy, Repair, Repaired, repair};
use replication_wire::protocol::Write;
use replication_wire::readability::{Cause, Depth, Inspection, Position, Readability};
use replication_wire::{Encryption, Local, Name, Object, Record, Retention};

const NOW: u64 = 1_000_000;

/// A mock bucket that lists one unreadable version on each page of a readability inspection.
#[derive(Default)]
struct Bucket {
    unreadable: Mutex<BTreeMap<Name, Cause>>,
    /// For each version, the damaged bucket's record and that of the intact copy.
    records: BTreeMap<Name, (Record, Record)>,
    /// Whether repair writes succeed without making their versions readable.
    loses_writes: bool,
    is_older_release: bool,
    writes: Mutex<Vec<Write>>,
}

impl Bucket {
    fn with(mut self, cause: Cause, had: Record, good: Option<Record>) -> Self {
        self.unreadable.get_mut().insert(had.name.clone(), cause);
        self.records.extend(good.map(|good| (had.name.clone(), (had, good))));
        self
    }

    fn repair(&self, remedy: Remedy) -> Repaired {
        let env = Env { clock: Arc::new(ManualClock::new(UnixMillis(NOW))), ..Env::real() };
        repair(&env, self, Depth::Index, remedy).now_or_never().unwrap().unwrap()
    }
}

impl Repair for Bucket {
    type Error = Infallible;

    async fn inspect(&self, position: &Position, _depth: Depth) -> Result<Option<Inspection>, Infallible> {
        let first = self.unreadable.lock().clone().into_iter().find(|(name, _)| position.after.as_ref() < Some(name));
        let next = first.as_ref().map(|(name, _)| Position { after: Some(name.clone()), partial: None });
        Ok((!self.is_older_release).then(|| Inspection { unreadable: Vec::from_iter(first), next }))
    }

    async fn find_both(&self, names: &[Name]) -> Result<Vec<Option<(Record, Record)>>, Infallible> {
        Ok(names.iter().map(|name| self.records.get(name).cloned()).collect())
    }

    async fn rewrite(&self, writes: Vec<Write>) -> Result<Failed, Infallible> {
        self.unreadable.lock().retain(|name, _| self.loses_writes || writes.iter().all(|write| write.name() != name));
        self.writes.lock().extend(writes);
        Ok(Failed::new())
    }
}

fn record(key: &str) -> Record {
    let name = Name { key: key.to_owned(), id: None };
    Record { name, place: None, modified: 1, object: Some(Object::default()), local: Local::default() }
}

fn retained(key: &str, retention: Retention) -> Record {
    Record { object: Some(Object { retention: Some(retention), ..Object::default() }), ..record(key) }
}

fn unreadable_keys(readability: ReadabilityStatus) -> Vec<String> {
    readability.into_failures().named.into_iter().map(|(key, _)| key).collect()
}

#[test]
fn a_repair_takes_only_the_bytes_of_the_good_copy() {
    let [lost, keyless] = ["a", "b"].map(|key| retained(key, Retention { is_compliance: false, until: NOW + 1 }));
    let bucket = Bucket::default().with(Cause::ShardsLost, lost.clone(), Some(record("a")));
    let bucket = bucket.with(Cause::KeyMissing, keyless.clone(), Some(record("b")));
    let repaired = bucket.repair(Remedy::ShardsAndReplacements);
    assert_eq!((repaired.count, repaired.readability), (2, ReadabilityStatus::Readable));
    let writes = bucket.writes.into_inner();
    let [Write::Repair(first, _), Write::Put(second, _)] = &writes[..] else { panic!("{writes:?}") };
    assert_eq!((&**first, &**second), (&lost, &keyless));
}

#[test]
fn a_version_without_an_intact_copy_of_the_same_body_is_reported_and_not_written() {
    let sse_c = Record { local: Local { encryption: Encryption::Customer, ..Local::default() }, ..record("a") };
    for cause in [Cause::ShardsLost, Cause::KeyMissing] {
        for good in [None, Some(Record { modified: 2, ..record("a") }), Some(sse_c.clone())] {
            let bucket = Bucket::default().with(cause, record("a"), good.clone()).with(cause, record("b"), None);
            assert_eq!(unreadable_keys(bucket.repair(Remedy::ShardsAndReplacements).readability), ["a", "b"]);
            assert!(bucket.writes.lock().is_empty(), "{cause:?} {good:?}");
        }
    }
}

#[test]
fn a_version_is_readable_only_if_a_second_inspection_confirms_it() {
    let bucket = Bucket { loses_writes: true, ..Bucket::default() };
    let bucket = bucket.with(Cause::ShardsLost, record("a"), Some(record("a")));
    assert_eq!(unreadable_keys(bucket.repair(Remedy::Shards).readability), ["a"]);
    assert_eq!(bucket.writes.lock().len(), 1);
}

#[test]
fn a_version_on_unavailable_disks_is_reported_and_not_written() {
    let bucket = Bucket::default().with(Cause::Unavailable, record("a"), Some(record("a")));
    assert_eq!(unreadable_keys(bucket.repair(Remedy::ShardsAndReplacements).readability), ["a"]);
    assert!(bucket.writes.lock().is_empty());
}

#[test]
fn a_replacement_requires_a_binding() {
    let bucket = Bucket::default().with(Cause::KeyMissing, record("a"), Some(record("a")));
    let repaired = bucket.repair(Remedy::Shards);
    assert!(repaired.needs_binding && bucket.writes.lock().is_empty());
    assert_eq!(unreadable_keys(repaired.readability), ["a"]);
}

#[test]
fn a_compliance_retention_prevents_a_replacement_until_it_ends() {
    for (cause, until, count) in
        [(Cause::KeyMissing, NOW + 1, 0), (Cause::KeyMissing, NOW, 1), (Cause::ShardsLost, NOW + 1, 1)]
    {
        let had = retained("a", Retention { is_compliance: true, until });
        let repaired = Bucket::default().with(cause, had, Some(record("a"))).repair(Remedy::ShardsAndReplacements);
        assert_eq!(
            (repaired.count, repaired.readability == ReadabilityStatus::Readable),
            (count, count == 1),
            "{cause:?} {until}"
        );
    }
}

#[test]
fn an_older_release_or_an_unfinished_inspection_is_not_called_readable() {
    let older = Bucket { is_older_release: true, ..Bucket::default() };
    assert_eq!(older.repair(Remedy::Shards).readability, ReadabilityStatus::Unknown);
    let endless = ReadabilityStatus::settled(|| async { Ok::<_, Infallible>(Some(Readability::Inspecting)) });
    assert_eq!(endless.now_or_never(), Some(Ok(ReadabilityStatus::Inspecting)));
}
