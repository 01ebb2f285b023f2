//! Sample values for tests. The golden files depend on [`link`] and [`pair`].

use replication_client::Failures;
use replication_wire::protocol::{FencingToken, SnapshotPin};
use replication_wire::{Local, Name, Object, Record, Retention, SetDigest, SseC};
use store::bucket::BucketId;

use crate::link::{Base, Existing, Link};
use crate::pair::{BySide, Conflict, Conflicts, Ended, Overwrites, Pair, Progress, Side, Undelivered};

pub(crate) fn link() -> Link {
    let (here, there) = (SnapshotPin { holder: 2, tag: 3 }, Some(SnapshotPin { holder: 4, tag: 5 }));
    Link {
        bucket_id: BucketId(300),
        bucket: "bucket".into(),
        site: "site".into(),
        target: "target".into(),
        configuration: Some("rules".into()),
        existing: Existing::Overwrite,
        holder: 2,
        binding: FencingToken { source: 6, round: 8 },
        has_acquired: true,
        kept_under: None,
        base: Some(Base { here, there, round: 7, taken: 400, checked: 500, set_digest: SetDigest::default() }),
        error: Some("error".into()),
        failures: Failures { count: 9, named: vec![("key".into(), "reason".into())] },
        follows_acls: false,
    }
}

pub(crate) fn pair() -> Pair {
    let (snapshot, name) = (SnapshotPin { holder: 2, tag: 3 }, Name { key: "key".into(), id: Some((600, 2)) });
    let failed = vec![Undelivered { name: name.clone(), base: None, reason: "reason".into() }];
    let last =
        BySide::new(None, Some(Ended { snapshot, taken: 400, ended: 500, set_digest: SetDigest::default(), failed }));
    let keeping = BySide::new(Some((snapshot, 900)), None);
    let progress =
        Progress { turn: Side::Here, open: Some((snapshot, 700)), keeping, last, earlier: None, site_round: 8 };
    let conflict =
        Conflict { name, stamp: [9; 16], modified: 300, size: 10, side: Side::There, snapshot, noticed: 800 };
    Pair {
        bucket_id: BucketId(300),
        bucket: "bucket".into(),
        site: "site".into(),
        target: "target".into(),
        source: 6,
        overwrites: Overwrites::LastWriterWins,
        starts: 1,
        is_made: true,
        progress,
        conflicts: Conflicts { count: 11, listed: [conflict].into(), holders: [(Side::There, 2)].into() },
        error: Some("error".into()),
        sse_c: SseC::Omitted,
        follows_acls: BySide::default(),
    }
}

/// Returns an object with a null version id. Records with different dates have different bodies.
pub(crate) fn record(key: &str, modified: u64) -> Record {
    let name = Name { key: key.to_owned(), id: None };
    Record { name, place: None, modified, object: Some(Object::default()), local: Local::default() }
}

/// Returns `record` with this retention.
pub(crate) fn retained(record: Record, retention: Option<Retention>) -> Record {
    Record { object: Some(Object { retention, ..Object::default() }), ..record }
}
