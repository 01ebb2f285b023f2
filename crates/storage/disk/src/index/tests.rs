//! Tests of index queries, in memory and in sorted runs.

use std::path::Path;

use env::{Failure, Files, OpenMode, SeededEntropy, SimFiles};

use super::entry::COPIES_MANY;
use super::*;
use crate::extent::Extents;

fn run_directory(files: &SimFiles) -> RunDirectory {
    let directory = Path::new("/extents").to_path_buf();
    RunDirectory { files: Arc::new(files.clone()), entropy: Arc::new(SeededEntropy::new(1)), directory, disk_id: 5 }
}

/// Returns an index that fits in memory.
fn in_memory() -> Index {
    in_memory_on(&SimFiles::new(1))
}

fn in_memory_on(files: &SimFiles) -> Index {
    Index::new(run_directory(files), Limits { bytes_max: usize::MAX, runs_max: 4 })
}

fn identity(number: u128) -> ShardIdentity {
    ShardIdentity { write_id: number, stripe: 0, index: 0 }
}

fn at(extent: u32, offset: u64) -> Position {
    Position { extent, offset }
}

fn put(number: u128, position: Position) -> Change {
    Change::Put { identity: identity(number), position, size: 100, group: 3, intent_epoch: 1 << 33 }
}

fn delete(number: u128, position: Position) -> Change {
    Change::Delete { identity: identity(number), position }
}

#[test]
fn entries_survive_packing() {
    for state in [State::Live, State::Damaged, State::Deleted] {
        for copies in 0..=COPIES_MANY {
            let entry = Entry {
                position: at(u32::MAX, 8 * u64::from(u32::MAX)),
                size: 1 << 26,
                group: 5,
                intent_epoch: u64::MAX - 1,
                state,
                copies,
            };
            let packed = Packed::from_bytes(*entry.pack().bytes()).unwrap();
            assert_eq!(packed.unpack(), entry);
        }
    }
}

#[test]
fn the_highest_place_holds_in_whatever_way_records_are_repeated() {
    let records =
        [put(1, at(1, 4096)), delete(1, at(1, 8192)), put(1, at(2, 4096)), put(2, at(2, 8192)), delete(2, at(3, 0))];
    let index = in_memory();
    index.apply(&records, at(3, 8)).unwrap();
    index.apply(&records, at(3, 8)).unwrap();
    index.apply(&records[1..3], at(3, 8)).unwrap();
    assert_eq!(index.get(&identity(1)).unwrap().unwrap().position, at(2, 4096));
    assert_eq!(index.get(&identity(1)).unwrap().unwrap().copies, 2);
    assert_eq!(index.get(&identity(2)).unwrap().unwrap().state, State::Deleted);
    assert_eq!((index.total().shards(), index.total().records), (1, 2));
    assert_eq!((index.tally(1).records, index.tally(2).records, index.tally(3).records), (0, 1, 1));
    assert_eq!(index.applied(), at(3, 8));
}

#[test]
fn a_tombstone_lives_as_long_as_records_of_its_shard() {
    let index = in_memory();
    index.apply(&[put(1, at(1, 8)), put(1, at(2, 8)), delete(1, at(3, 8))], at(3, 88)).unwrap();
    index.release(&[identity(1)]).unwrap();
    assert_eq!(index.get(&identity(1)).unwrap().unwrap().state, State::Deleted);
    index.release(&[identity(1)]).unwrap();
    assert_eq!(index.get(&identity(1)).unwrap(), None);
    assert_eq!(index.tally(3), Tally::default());
}

#[test]
fn uncountable_copies_keep_the_tombstone() {
    let index = in_memory();
    for extent in 1..=20 {
        index.apply(&[put(1, at(extent, 8))], at(extent, 16)).unwrap();
    }
    index.apply(&[delete(1, at(30, 8))], at(30, 16)).unwrap();
    for _ in 0..30 {
        index.release(&[identity(1)]).unwrap();
    }
    assert_eq!(index.get(&identity(1)).unwrap().unwrap().state, State::Deleted);
}

#[test]
fn damage_counts_only_for_the_record_that_holds() {
    let index = in_memory();
    index.apply(&[put(1, at(1, 8))], at(1, 500)).unwrap();
    assert!(!index.mark_damaged(&identity(1), at(1, 16)).unwrap());
    assert!(index.mark_damaged(&identity(1), at(1, 8)).unwrap());
    assert!(!index.mark_damaged(&identity(1), at(1, 8)).unwrap(), "known already");
    assert_eq!(index.tally(1).damaged, 1);
    assert!(index.inventory(None, 9).unwrap()[0].entry.damaged);
    index.apply(&[put(1, at(2, 8))], at(2, 500)).unwrap();
    assert!(!index.inventory(None, 9).unwrap()[0].entry.damaged);
    assert_eq!((index.tally(1), index.tally(2).damaged), (Tally::default(), 0));
}

#[test]
fn inventories_page_in_order() {
    let index = in_memory();
    let changes: Vec<Change> = (0..100u64).map(|number| put(number.into(), at(1, 8 * number + 8))).collect();
    index.apply(&changes, at(1, 1000)).unwrap();
    index.apply(&[delete(50, at(2, 8))], at(2, 16)).unwrap();
    let mut seen = Vec::new();
    loop {
        let page = index.inventory(seen.last().copied(), 7).unwrap();
        if page.is_empty() {
            break;
        }
        seen.extend(page.into_iter().map(|entry| entry.identity));
    }
    let expected: Vec<ShardIdentity> = (0..100).filter(|number| *number != 50).map(identity).collect();
    assert_eq!(seen, expected);
}

/// Returns an index of `count` shards in several runs, and its file system.
fn in_runs(count: u32) -> (SimFiles, Index) {
    let files = SimFiles::new(1);
    files.create_directories(Path::new("/extents")).unwrap();
    let index = Index::new(run_directory(&files), Limits { bytes_max: 68 * 1600, runs_max: 4 });
    let extents = Extents::new(Arc::new(files.clone()), "/extents".into(), 4);
    for number in 0..count {
        // Inserts the shards out of key order.
        let number = u64::from(number.wrapping_mul(0x9e37_79b1));
        let position = at(1, 8 * number);
        index.apply(&[put(u128::from(number) << 96, position)], position).unwrap();
        index.spill_if_due(&extents).unwrap();
        while index.merge_next(&extents).unwrap() {}
    }
    (files, index)
}

fn find_all(index: &Index, count: u32) -> Result<usize> {
    let identities = (0..count).map(|number| identity(u128::from(number.wrapping_mul(0x9e37_79b1)) << 96));
    identities
        .map(|identity| index.get(&identity))
        .try_fold(0, |found, entry| Ok(found + usize::from(entry?.is_some())))
}

/// Returns the path of a base run, and the file offset of its run index.
fn part(index: &Index) -> (std::path::PathBuf, u64) {
    let runs = index.map.read().runs.clone();
    assert!(2 < runs.base.len(), "there are several parts");
    (index.run_directory.run_path(runs.base[1].descriptor.number), runs.base[1].descriptor.index_offset())
}

#[test]
fn an_inventory_does_not_read_the_runs_that_end_before_its_start() {
    let (files, index) = in_runs(6000);
    let all: Vec<ShardIdentity> = index.inventory(None, 6001).unwrap().iter().map(|shard| shard.identity).collect();
    for (number, pair) in all.windows(2).enumerate() {
        // The start is the next shard's own key, which is the last key of a run for some shards.
        let before = ShardIdentity { write_id: pair[1].write_id - 1, stripe: u32::MAX, index: u8::MAX };
        assert_eq!(index.inventory(Some(before), 1).unwrap()[0].identity, pair[1], "shard {number}");
    }
    let calls = files.calls();
    assert!(index.inventory(Some(all[5999]), 1).unwrap().is_empty());
    assert_eq!(files.calls(), calls);
}

#[test]
fn damaged_blocks_are_made_again_and_lost_ones_are_no_answer() {
    let (files, index) = in_runs(6000);
    assert_eq!(find_all(&index, 6000).unwrap(), 6000);
    let file = files.open(&part(&index).0, OpenMode::ReadWrite).unwrap();
    file.write_all_at(&[&[7; 4096]], 4096).unwrap();
    assert_eq!(find_all(&index, 6000).unwrap(), 6000);
    assert_eq!(index.select(|_| true).unwrap().len(), 6000);
    file.write_all_at(&[&[7; 4096]], 2 * 4096).unwrap();
    assert!(is_damage(&find_all(&index, 6000).unwrap_err()));
    assert!(is_damage(&index.select(|_| true).unwrap_err()));
}

#[test]
fn runs_that_were_given_up_are_never_listed_again() {
    let (files, index) = in_runs(6000);
    assert!(index.listed_place().is_some());
    index.abandon();
    index.apply(&[put(9000, at(9, 8))], at(9, 8 + 100)).unwrap();
    let extents = Extents::new(Arc::new(files), "/extents".into(), 4);
    index.spill(&extents).unwrap_err();
    assert!(index.listed_place().is_none(), "a write that was under way lists the damaged runs again");
    assert!(index.get(&identity(9000)).unwrap().is_some(), "what was not written stays in memory");
}

#[test]
fn a_device_that_does_not_answer_is_no_damage() {
    let (files, index) = in_runs(6000);
    files.fail_path(Path::new("/extents"), Failure::Io);
    assert!(!is_damage(&find_all(&index, 6000).unwrap_err()));
    files.heal_path(Path::new("/extents"));
    assert_eq!(find_all(&index, 6000).unwrap(), 6000);
}

#[test]
fn a_damaged_run_index_is_made_again() {
    let (files, index) = in_runs(6000);
    let (path, run_index) = part(&index);
    let file = files.open(&path, OpenMode::ReadWrite).unwrap();
    file.write_all_at(&[&[7; 64]], run_index + 20).unwrap();
    let again = Index::new(run_directory(&files), index.limits);
    again.open_runs().unwrap();
    let known = find_all(&again, 6000).unwrap();
    assert!(5800 < known && known <= 6000, "{known} shards but for those that were in memory");
}

#[test]
fn a_long_run_heals_as_many_blocks_in_a_row_as_it_has_parity() {
    let files = SimFiles::new(1);
    files.create_directories(Path::new("/extents")).unwrap();
    let index = in_memory_on(&files);
    let key = |number: u32| identity(u128::from(number) << 90).encode();
    let entry = |number: u32| Entry {
        position: at(number, 8),
        size: 5,
        group: 1,
        intent_epoch: 1,
        state: State::Live,
        copies: 1,
    };
    let entries = (0..200_000).map(|number| Ok((key(number), entry(number).pack())));
    let writer = index.create_run(&mut index.spilled.lock(), run_index::RunIndex::new(200_000, 8)).unwrap();
    let run = writer.write_all(entries).unwrap();
    let file = files.open(&index.run_directory.run_path(run.descriptor.number), OpenMode::ReadWrite).unwrap();
    let burst = run::parity_blocks(run.descriptor.blocks) as usize;
    assert!(64 <= burst);
    file.write_all_at(&[&vec![0; burst * 4096]], 700 * 4096).unwrap();
    for number in (0..200_000).step_by(997) {
        assert_eq!(run.find(&key(number)).unwrap().unwrap().unpack(), entry(number));
    }
    file.write_all_at(&[&[0; 4096]], (700 + burst as u64) * 4096).unwrap();
    assert_eq!(run.find(&key(700 * 90)).unwrap_err().kind(), io::ErrorKind::InvalidData);
}
