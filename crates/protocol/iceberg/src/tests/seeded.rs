//! Random histories against a model, and mutations of the fuzz corpus.

use std::collections::{BTreeMap, BTreeSet};

use super::*;
use crate::fuzzing;

/// Knuth's linear congruential generator for MMIX.
struct Random(u64);

impl Random {
    fn below(&mut self, bound: usize) -> usize {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) as usize % bound
    }
}

#[test]
fn snapshots_and_branches_follow_a_model() {
    for seed in 0..20 {
        println!("seed {seed}");
        let (mut random, mut base) = (Random(seed), table(3));
        let (mut snapshots, mut branches) = (BTreeSet::new(), BTreeMap::new());
        for step in 1..40 {
            let (name, old) = (["main", "a", "b"][random.below(3)], step - random.below(6) as i64);
            let updates = match random.below(4) {
                0 => {
                    branches.remove(name);
                    vec![json!({"action": "remove-snapshot-ref", "ref-name": name})]
                }
                1 if branches.values().any(|id| *id == old) => {
                    assert_conflict(commit(&base, &[], &[remove_snapshot(old)]), "references it");
                    continue;
                }
                1 => {
                    snapshots.remove(&old);
                    vec![remove_snapshot(old)]
                }
                _ => {
                    snapshots.insert(step);
                    branches.insert(name, step);
                    vec![add_snapshot(step, json!({})), set_ref("branch", name, step)]
                }
            };
            base = commit(&base, &[], &updates).unwrap().unwrap_or(base);
            assert_eq!(commit(&base, &[], &updates), Ok(None));
            assert_eq!(column(&base, "snapshots", "snapshot-id"), Vec::from_iter(snapshots.clone()));
            assert_eq!(document(&base)["current-snapshot-id"], json!(branches.get("main")));
        }
        base.retain_referenced_snapshots();
        assert_eq!(BTreeSet::from_iter(column(&base, "snapshots", "snapshot-id")), branches.into_values().collect());
    }
}

#[test]
fn each_line_of_a_seed_changes_the_metadata() {
    for input in corpus("table_metadata", "seed-") {
        let text = str::from_utf8(&input).unwrap();
        assert!(text.lines().count() <= fuzzing::states(&input).len(), "{text}");
    }
}

#[test]
fn what_was_kept_holds_also_with_bytes_changed() {
    for (target, check) in [("table_metadata", fuzzing::metadata as fn(&[u8])), ("table_manifest", fuzzing::manifest)] {
        for input in corpus(target, "") {
            check(&input);
            let mut random = Random(input.len() as u64);
            for _ in 0..50 {
                let mut changed = input.clone();
                changed[random.below(input.len())] = input[random.below(input.len())];
                check(&changed);
            }
        }
    }
}
