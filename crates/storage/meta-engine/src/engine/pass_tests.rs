//! Tests the cost and the space of a garbage collection whose live frames are too many to list (decision 0014).

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use env::SimFiles;
use meta::{BucketId, Edit, TreeId};
use prolly::SealedPack;

use super::base::{Base, roots_of};
use super::collector::Collector;
use super::tests::{config, id};
use super::{MetaConfig, MetaEngine, Opened};
use crate::sim::{block_on, directories, env_of, new_files};

const TREE: TreeId = TreeId::Objects(BucketId(1));

/// A closed store in which about half of the packs' bytes are garbage.
fn sparse_store(record_count: u64) -> SimFiles {
    let files = new_files(1, 1);
    // Fewer than 64 packs are written, so no collection starts.
    let pack_bytes_max = u32::try_from(record_count * 16).unwrap();
    let config =
        MetaConfig { collect_bytes_min: 1 << 40, pack_bytes_max, log_segment_bytes: 4096, ..MetaConfig::default() };
    let opened = block_on(MetaEngine::open(&env_of(&files, 1), &directories(1), config)).unwrap();
    for (index, step) in [(1, 1), (2, 8)] {
        let put = |number: u64| {
            let value = (number + index).to_le_bytes().repeat(if number % 50 == 1 { 150 } else { 12 });
            Edit::Put { tree: TREE, key: Bytes::from(format!("\u{10}key {number:08}")), value: value.into() }
        };
        let edits: Vec<Edit> = (0..record_count).step_by(step).map(put).collect();
        opened.engine.change(id(index), &[edits], |_, edits| Ok(((), edits.clone()))).unwrap();
        block_on(opened.engine.flush()).unwrap();
    }
    block_on(opened.engine.close());
    files
}

/// Reads every record from the packs.
fn records_of(base: &Base) -> Vec<(Vec<u8>, Vec<u8>)> {
    base.ground().packs.clear_cache();
    let mut records = Vec::new();
    for (id, _) in roots_of(base.forest()).unwrap() {
        let tree = base.tree(id).unwrap();
        let mut cursor = tree.cursor();
        while let Some(record) = cursor.next().unwrap() {
            records.push((record.key.to_vec(), record.value().unwrap().to_vec()));
        }
    }
    records
}

/// The course of one collection.
struct Course {
    /// The size of the packs in bytes, at the start and after each change.
    sizes: Vec<u64>,
    file_calls: u64,
}

/// Runs a collection on `files` with the free space `space`, in percent of the packs, and checks the records.
fn collect(files: &SimFiles, space: u64) -> Course {
    let config = MetaConfig { collect_frames_max: 400, collect_bytes_min: 0, ..config() };
    // The engine's own collector stays idle, because nothing is flushed.
    let Opened { engine, .. } = block_on(MetaEngine::open(&env_of(files, 2), &directories(1), config)).unwrap();
    let mut base = engine.core.current().base.clone();
    let disk = Path::new("/disk0");
    files.set_capacity(disk, files.used(disk) + base.stored_bytes() * space / 100);
    let records = records_of(&base);
    let (mut collector, mut sizes, calls) = (Collector::default(), vec![base.stored_bytes()], files.calls());
    loop {
        if let Some(collected) = collector.step(&engine.core, &base).unwrap() {
            base = Arc::new(collected);
            sizes.push(base.stored_bytes());
            let listed: Vec<_> =
                base.packs().iter().map(|(id, pack)| SealedPack { id: *id, length: pack.length }).collect();
            base.ground().packs.discard_unlisted(&listed).unwrap();
        }
        if !collector.is_under_way() {
            break;
        }
    }
    let file_calls = files.calls() - calls;
    assert!(records_of(&base) == records);
    block_on(engine.close());
    Course { sizes, file_calls }
}

impl Course {
    /// Returns the largest and the final size of the packs, in percent of their size at the start.
    fn peak_and_end(&self) -> (u64, u64) {
        let percent = |size: &u64| size * 100 / self.sizes[0];
        (self.sizes.iter().map(percent).max().unwrap(), self.sizes.last().map(percent).unwrap())
    }

    /// Returns the number of steps that freed space.
    fn release_count(&self) -> usize {
        self.sizes.windows(2).filter(|pair| pair[1] < pair[0]).count()
    }
}

#[test]
fn ten_times_the_records_take_at_most_twelve_times_the_file_operations() {
    let [few, many] = [6000, 60_000].map(|count| collect(&sparse_store(count), 200));
    assert!(many.file_calls <= 12 * few.file_calls, "{} and {}", few.file_calls, many.file_calls);
    for course in [few, many] {
        // Each of the two markings removes packs once. The leaves of moved blobs remain as garbage.
        assert!(course.peak_and_end().1 < 80 && course.release_count() <= 2, "{:?}", course.sizes);
    }
}

#[test]
fn little_space_leads_to_several_passes_within_half_of_it() {
    let course = collect(&sparse_store(20_000), 35);
    let (peak, end) = course.peak_and_end();
    assert!(100 < peak && peak <= 117 && end < 75 && 1 < course.release_count(), "{:?}", course.sizes);
}

#[test]
fn a_disk_without_space_for_a_pass_gains_space_in_each_step() {
    let course = collect(&sparse_store(20_000), 12);
    assert!(course.release_count() == course.sizes.len() - 1 && course.peak_and_end().1 < 75, "{:?}", course.sizes);
}

#[test]
fn a_pack_whose_live_pages_do_not_fit_is_left_alone() {
    let course = collect(&sparse_store(20_000), 1);
    assert!(course.peak_and_end().0 == 100, "{:?}", course.sizes);
}
