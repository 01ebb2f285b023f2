//! Tests the garbage collection of trees whose live frames are too many to list (decision 0014).

use std::collections::BTreeSet;
use std::sync::Arc;

use super::collection::{Recording, mark, mark_within};
use crate::collect::{KeyRange, collect_range};
use crate::mark::{Live, MarkLimits};
use crate::testing::{CONFIG, Habit, Model, Random, World, apply_to_model, cases, random_batch, read_all};
use crate::{Error, Marking, PackId, PacksConfig, RootRef, Tree, collect};

const SAMPLED: MarkLimits = MarkLimits { frames_max: 8, range_bytes: 8 << 10 };
const KEY_SPACE: u64 = 1500;

/// A tree with its snapshots, and the records that each must have.
struct Family {
    world: World,
    random: Random,
    roots: Vec<RootRef>,
    models: Vec<Model>,
}

impl Family {
    fn new(case: u64) -> Self {
        let world = World::with_config(World::new().schema, PacksConfig { pack_bytes_max: 1 << 14, ..CONFIG });
        let roots = vec![*world.empty().root()];
        let mut family = Self { world, random: Random(case), roots, models: vec![Model::new()] };
        family.edit(0, KEY_SPACE);
        (0..12).for_each(|_| family.flush());
        family
    }

    fn tree(&self, number: usize) -> Tree {
        Tree::open(Arc::clone(&self.world.schema), self.world.pages(), self.roots[number]).unwrap()
    }

    fn edit(&mut self, number: usize, size: u64) {
        let habit = if size < KEY_SPACE && self.random.below(2) == 0 { Habit::Clustered } else { Habit::Scattered };
        let batch = random_batch(&mut self.random, habit, KEY_SPACE, size, 30);
        self.roots[number] = *self.world.apply(&self.tree(number), &batch).0.root();
        apply_to_model(&mut self.models[number], &batch);
    }

    /// Edits, copies or drops a random tree.
    fn flush(&mut self) {
        let number = self.random.below(self.roots.len() as u64) as usize;
        match self.random.below(4) {
            0 if self.roots.len() < 5 => {
                self.roots.push(self.roots[number]);
                self.models.push(self.models[number].clone());
            }
            1 if 2 < self.roots.len() => {
                self.roots.remove(number);
                self.models.remove(number);
            }
            _ => self.edit(number, 20),
        }
    }

    fn live(&self) -> Live {
        mark(&*self.world.packs, &self.roots)
    }

    /// Returns about half of the packs that hold live frames.
    fn some_packs(&mut self) -> BTreeSet<PackId> {
        self.live().into_keys().filter(|_| self.random.below(2) == 0).collect()
    }

    /// Empties some packs by forwarding, so that addresses and holders differ.
    fn forward(&mut self) {
        let (victims, live) = (self.some_packs(), self.live());
        let frames = victims.iter().flat_map(|pack| live[pack].clone());
        let (packs, sealed) = self.world.packs.forward(|pack| victims.contains(&pack), frames).unwrap();
        self.world.sealed.lock().extend(sealed);
        self.world.packs = packs;
    }

    fn move_range(&mut self, victims: &BTreeSet<PackId>, range: KeyRange<'_>) {
        self.roots = self.world.write(|writer| collect_range(&*self.world.packs, &self.roots, victims, range, writer));
    }

    /// Marks the present state between flushes, and deletes its packs that were not reached. Returns the bounds.
    fn mark_and_delete(&mut self) -> Vec<Vec<u8>> {
        let (listed, live) = (self.world.sealed.lock().clone(), self.live());
        let mut marking = Marking::new(&self.roots, SAMPLED);
        while !marking.step(&*self.world.packs, 10).unwrap() {
            self.flush();
        }
        let marked = marking.finish();
        assert!(marked.frames.is_none() && marked.sizes.keys().eq(live.keys()));
        let is_dead = |id: PackId| listed.iter().any(|pack| pack.id == id) && !marked.sizes.contains_key(&id);
        self.world.sealed.lock().retain(|pack| !is_dead(pack.id));
        self.world.packs = self.world.packs.without(is_dead);
        self.world.packs.discard_unlisted(&self.world.sealed.lock()).unwrap();
        self.world.packs.clear_cache();
        (0..self.roots.len()).for_each(|number| assert!(read_all(&self.tree(number)) == self.models[number]));
        marked.bounds
    }
}

fn frame_count(live: &Live) -> usize {
    live.values().map(Vec::len).sum()
}

#[test]
fn a_pass_between_flushes_empties_its_victims_and_keeps_pages_shared() {
    for case in 0..cases(8) {
        let mut family = Family::new(case);
        for _ in 0..3 {
            if case % 2 == 1 {
                family.forward();
            }
            let bounds = family.mark_and_delete();
            assert!(1 < bounds.len() && bounds.is_sorted_by(|left, right| right < left), "case {case}");
            let (victims, mut last) = (family.some_packs(), None);
            for after in bounds.iter().map(|key| Some(key.as_slice())).chain([None]) {
                let before = frame_count(&family.live());
                family.move_range(&victims, KeyRange { after, last });
                assert_eq!(frame_count(&family.live()), before, "case {case}");
                family.flush();
                last = after;
            }
            family.mark_and_delete();
            assert!(family.world.sealed.lock().iter().all(|pack| !victims.contains(&pack.id)), "case {case}");
        }
    }
}

#[test]
fn a_corrupt_leaf_keeps_only_its_own_pack_and_fails_a_whole_copy() {
    let world = World::with_config(World::new().schema, PacksConfig { pack_bytes_max: 1 << 14, ..CONFIG });
    let roots = [*world.build(&numbered(2000, 40)).root()];
    let live = mark(&*world.packs, &roots);
    let (victims, leaf) = (live.keys().copied().collect(), live.values().next().unwrap()[0].address);
    (0..world.storage.copies.len()).for_each(|copy| world.storage.flip(leaf.pack, copy, leaf.offset as usize + 50));
    world.packs.clear_cache();
    let whole = collect(&*world.packs, &roots, &victims, &mut world.packs.writer());
    assert!(matches!(whole, Err(Error::Corrupt { .. })), "{whole:?}");
    let all = KeyRange { after: None, last: None };
    let roots = world.write(|writer| collect_range(&*world.packs, &roots, &victims, all, writer));
    let reached: BTreeSet<PackId> = mark_within(&*world.packs, &roots, SAMPLED).sizes.into_keys().collect();
    assert_eq!(&reached & &victims, [leaf.pack].into());
}

fn numbered(count: u32, value_size: usize) -> Model {
    (0..count).map(|number| (number.to_be_bytes().to_vec(), number.to_be_bytes().repeat(value_size / 4))).collect()
}

#[test]
fn a_marking_reads_shared_pages_once_and_holds_few_of_them() {
    let (world, mut random) = (World::new(), Random(1));
    // Every leaf has blobs, so every page needs a visit.
    let mut tree = world.build(&numbered(12_000, 1100));
    let mut roots = Vec::new();
    for _ in 0..10 {
        let key = (random.below(12_000) as u32).to_be_bytes().to_vec();
        tree = world.apply(&tree, &[(key, Some(random.bytes(1100)))].into()).0;
        roots.push(*tree.root());
    }
    let recording = Recording::new(world.pages());
    let (mut marking, mut visits, mut held) = (Marking::new(&roots, SAMPLED), 1, 0);
    while !marking.step(&recording, 1).unwrap() {
        (visits, held) = (visits + 1, held.max(marking.pending_count()));
    }
    assert_eq!(visits, recording.seen.lock().len());
    assert!(held * 4 < visits, "{held} of {visits} pages");
}
