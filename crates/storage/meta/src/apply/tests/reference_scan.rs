//! The garbage collection scan reads each record once, and notices records that a faulty view withholds.

use std::ops::{Bound, Range};

use bytes::Bytes;

use super::fixture::Fixture;
use crate::command::{Command, TakeSnapshot};
use crate::error::{Error, Result};
use crate::level::FeatureLevel;
use crate::outcome::Reply;
use crate::query::{self, Reference, ReferenceScan};
use crate::summary::Summary;
use crate::testing::{CountingView, MemoryView, unreferenced_writes};
use crate::view::{BucketId, Cursor, Differences, Edit, TreeId, View};

/// A view whose summaries describe `whole`, but whose cursors and differences read `read`.
struct FaultyView {
    whole: MemoryView,
    read: MemoryView,
}

impl View for FaultyView {
    fn get(&self, tree: TreeId, key: &[u8]) -> Result<Option<Bytes>> {
        self.whole.get(tree, key)
    }

    fn get_in_memory(&self, tree: TreeId, key: &[u8]) -> Result<Option<Bytes>> {
        self.whole.get(tree, key)
    }

    fn cursor(&self, tree: TreeId) -> Result<Box<dyn Cursor + '_>> {
        self.read.cursor(tree)
    }

    fn summary(&self, tree: TreeId, range: (Bound<&[u8]>, Bound<&[u8]>)) -> Result<Summary> {
        self.whole.summary(tree, range)
    }

    fn diff(&self, before: TreeId, after: TreeId, keys: Range<Vec<u8>>) -> Result<Differences<'_>> {
        self.read.diff(before, after, keys)
    }

    fn level(&self) -> FeatureLevel {
        self.whole.level()
    }
}

fn put(fixture: &mut Fixture, key: &str, size: u64) {
    let put = fixture.striped(key, size);
    fixture.put(put).unwrap();
}

fn with_objects(count: usize) -> Fixture {
    let mut fixture = Fixture::new();
    (0..count).for_each(|number| put(&mut fixture, &format!("key-{number}"), 100_000));
    fixture
}

fn take_snapshot(fixture: &mut Fixture) -> BucketId {
    match fixture.apply(Command::TakeSnapshot(TakeSnapshot::manual(fixture.bucket, "snapshot".to_owned()))) {
        Ok(Reply::BucketCreated(id)) => id,
        other => panic!("{other:?}"),
    }
}

fn check_miscounted(view: &FaultyView, expected: TreeId) {
    for step_size in [1, 1000] {
        assert_eq!(unreferenced_writes(&view.whole, step_size).unwrap().1, []);
        let result = unreferenced_writes(view, step_size);
        assert!(matches!(result, Err(Error::Miscounted { tree }) if tree == expected), "{result:?}");
    }
}

#[test]
fn a_record_that_a_cursor_skips_ends_the_scan() {
    let mut fixture = with_objects(3);
    let upload = fixture.create_upload("large");
    fixture.put_parts("large", upload, &[(1, 100_000)]);
    for tree in [TreeId::Objects(fixture.bucket), TreeId::Uploads(fixture.bucket)] {
        for (key, _) in fixture.view.records(tree) {
            let mut read = fixture.view.clone();
            read.edit(Edit::Remove { tree, key: key.clone() });
            check_miscounted(&FaultyView { whole: fixture.view.clone(), read }, tree);
        }
    }
}

#[test]
fn a_difference_that_is_skipped_ends_the_scan() {
    let changes: [fn(&mut Fixture); 3] = [
        |fixture| put(fixture, "key-1", 200_000),
        |fixture| put(fixture, "new", 100_000),
        |fixture| {
            let deletion = fixture.deletion("key-1");
            fixture.apply(Command::DeleteObject(deletion)).unwrap();
        },
    ];
    for change in changes {
        let mut fixture = with_objects(3);
        let snapshot = TreeId::Objects(take_snapshot(&mut fixture));
        change(&mut fixture);
        let mut read = fixture.view.clone();
        read.edit(Edit::CopyTree { from: TreeId::Objects(fixture.bucket), to: snapshot });
        check_miscounted(&FaultyView { whole: fixture.view, read }, snapshot);
    }
}

#[test]
fn cursor_moves_grow_linearly_with_the_objects() {
    let moves = |count| {
        let view = CountingView::new(with_objects(count).view);
        assert_eq!(unreferenced_writes(&view, 10).unwrap().1, []);
        view.steps()
    };
    let (few, many) = (moves(20), moves(200));
    assert!(many <= 10 * few && many < 3 * 200, "{few} moves, then {many}");
}

#[test]
fn a_step_ends_once_it_has_enough_references() {
    let mut fixture = Fixture::new();
    for key in ["first", "second"] {
        let upload = fixture.create_upload(key);
        let parts = fixture.put_parts(key, upload, &[(1, 5 << 20), (2, 5 << 20), (3, 5 << 20)]);
        fixture.complete(fixture.completion(key, upload, parts)).unwrap();
    }
    let (mut scan, mut found) = (ReferenceScan::begin(&fixture.view).unwrap(), Vec::new());
    assert!(scan.step(&fixture.view, 2, &mut found).unwrap());
    assert_eq!(found.len(), 3);
}

#[test]
fn candidates_resume_at_any_of_them() {
    let view = with_objects(5).view;
    let from = |start| query::candidates(&view, start).unwrap().map(Result::unwrap).collect::<Vec<_>>();
    let all = from(Reference::MIN);
    assert!(all.len() == 5 && all.is_sorted());
    (0..all.len()).for_each(|position| assert_eq!(from(all[position]), all[position..]));
}
