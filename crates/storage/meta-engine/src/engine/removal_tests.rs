//! Tests that cursors skip long runs of tombstones without skipping any live record.

use std::ops::Bound;

use meta::testing::MemoryView;
use meta::{BucketId, Edit, TreeId, View};
use proptest::prelude::*;

use super::tests::{config, id};
use super::*;
use crate::sim::{block_on, directories, env_of, new_files};

const TREE: TreeId = TreeId::Objects(BucketId(1));

/// One step of the tombstone test: the edits of one log entry on the keys `0..3000`, or a flush.
#[derive(Clone, Debug)]
enum Step {
    Put(u32, u32),
    /// Removes every key in the range given by the first two numbers that is a multiple of the third.
    Remove(u32, u32, u32),
    Flush,
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        3 => (0..3000u32, 1..60u32).prop_map(|(start, count)| Step::Put(start, count)),
        4 => (0..3000u32, 1..2000u32, prop_oneof![4 => Just(1), 1 => 2..4u32])
            .prop_map(|(start, count, every)| Step::Remove(start, count, every)),
        1 => Just(Step::Flush),
    ]
}

fn key(number: u32) -> Bytes {
    format!("\u{10}key {number:05}").into()
}

fn edits_of(step: &Step) -> Edits {
    let put = |number| Edit::Put { tree: TREE, key: key(number), value: format!("value {number}").into() };
    let remove = |number| Edit::Remove { tree: TREE, key: key(number) };
    match step {
        Step::Put(start, count) => (*start..start + count).map(put).collect(),
        Step::Remove(start, count, every) => {
            (*start..start + count).filter(|number| number.is_multiple_of(*every)).map(remove).collect()
        }
        Step::Flush => Vec::new(),
    }
}

fn apply(engine: &MetaEngine, index: u64, edits: &Edits) {
    block_on(engine.wait_for_space());
    engine.change(id(index), std::slice::from_ref(edits), |_, edits| Ok(((), edits.clone()))).unwrap();
}

fn check_same(view: &dyn View, model: &MemoryView, probes: &[u32]) {
    let mut cursors = (view.cursor(TREE).unwrap(), model.cursor(TREE).unwrap());
    loop {
        let (found, expected) = (cursors.0.next().unwrap(), cursors.1.next().unwrap());
        assert_eq!(found, expected);
        if expected.is_none() {
            break;
        }
    }
    for pair in probes.windows(2) {
        let (low, high) = (key(pair[0].min(pair[1])), key(pair[0].max(pair[1])));
        cursors.0.seek(&low).unwrap();
        cursors.1.seek(&low).unwrap();
        for _ in 0..3 {
            assert_eq!(cursors.0.next().unwrap(), cursors.1.next().unwrap());
        }
        for range in [
            (Bound::Included(&low[..]), Bound::Excluded(&high[..])),
            (Bound::Excluded(&low[..]), Bound::Included(&high[..])),
            (Bound::Unbounded, Bound::Unbounded),
        ] {
            assert_eq!(view.summary(TREE, range).unwrap(), model.summary(TREE, range).unwrap(), "{range:?}");
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn only_what_was_removed_is_leapt_over(
        steps in prop::collection::vec(step(), 1..25),
        probes in prop::collection::vec(0..3100u32, 6),
        has_space in any::<bool>(),
    ) {
        let files = new_files(1, 1);
        // With little memory, flushes start automatically and pages are evicted from the cache.
        let config = if has_space { MetaConfig::default() } else { config() };
        let Opened { engine, .. } = block_on(MetaEngine::open(&env_of(&files, 1), &directories(1), config)).unwrap();
        let mut model = MemoryView::new();
        let fill = edits_of(&Step::Put(0, 3000));
        for (index, step) in std::iter::once(None).chain(steps.iter().map(Some)).enumerate() {
            let edits = step.map_or_else(|| fill.clone(), edits_of);
            apply(&engine, index as u64 + 1, &edits);
            edits.into_iter().for_each(|edit| model.edit(edit));
            if matches!(step, None | Some(Step::Flush)) {
                block_on(engine.flush()).unwrap();
            }
            check_same(engine.view().as_ref(), &model, &probes);
        }
        block_on(engine.close());
    }
}

#[test]
fn what_is_behind_many_removed_records_is_found_at_once() {
    let files = new_files(1, 1);
    let opened = block_on(MetaEngine::open(&env_of(&files, 1), &directories(1), MetaConfig::default())).unwrap();
    let engine = opened.engine;
    apply(&engine, 1, &edits_of(&Step::Put(0, 50_001)));
    block_on(engine.flush()).unwrap();
    // A real command reads a record before removing it, which caches its page.
    let view = engine.view();
    let mut all = view.cursor(TREE).unwrap();
    while all.next().unwrap().is_some() {}
    drop(all);
    apply(&engine, 2, &edits_of(&Step::Remove(0, 50_000, 1)));
    let layers = engine.core.current();
    let mut cursor = layers.cursor(TREE).unwrap();
    assert_eq!(cursor.next().unwrap().unwrap().0, key(50_000));
    assert!(cursor.next().unwrap().is_none());
    let passed = layers.skipped.load(std::sync::atomic::Ordering::Relaxed);
    assert!(passed < 200, "{passed} one by one");
    block_on(engine.close());
}
