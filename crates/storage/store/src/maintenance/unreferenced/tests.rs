//! Compares runs with a set in memory, while their scratch file is damaged, cut short or cannot be written.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use env::{Failure, Files, Flip, OpenMode, SimFiles};
use meta::query::Reference;
use meta::record::WriteId;
use proptest::prelude::*;

use super::runs::{Merge, Runs};
use super::scratch::{DamagedRun, ScratchFile, ScratchSpace};

const MIRROR: &str = "/disk/meta";

fn disk() -> SimFiles {
    let files = SimFiles::new(1);
    files.create_directories(Path::new(MIRROR)).unwrap();
    files
}

/// Returns a scratch space whose room is the free space of its disk.
fn space(files: &SimFiles) -> ScratchSpace {
    let measured = files.clone();
    let room = Arc::new(move |directory: &Path| measured.space(directory).map_or(0, |space| space.available));
    ScratchSpace { files: Arc::new(files.clone()), directories: vec![MIRROR.into()], room, id: 7 }
}

fn scratch_path(files: &SimFiles) -> Option<PathBuf> {
    files.list(Path::new(MIRROR)).unwrap().pop().map(|name| Path::new(MIRROR).join(name))
}

fn write(id: u128) -> Reference {
    Reference::Write(WriteId(id))
}

/// Returns the even numbers below `2 * count`, in a scattered order.
fn scattered(count: u128) -> Vec<u128> {
    (0..count).map(|number| number * 1_000_003 % count * 2).collect()
}

fn collect(files: &SimFiles, from: u128, run_length: usize, ids: &[u128]) -> Runs {
    let mut runs = Runs::new(write(from), run_length * Reference::ENCODED_SIZE, space(files));
    ids.iter().for_each(|id| runs.insert(write(*id)));
    runs
}

/// Looks up all numbers from `from` to the end of the merge's range, or to just above `ids`. Returns where the next
/// pass starts. Panics at the first wrong answer.
fn check_merge(merge: &mut Merge, from: u128, ids: &[u128]) -> Result<Option<u128>, DamagedRun> {
    let expected: BTreeSet<u128> = ids.iter().copied().collect();
    for id in from..expected.last().map_or(0, |last| last + 2) {
        if merge.until() == Some(write(id)) {
            assert!(from < id, "a pass must advance");
            return Ok(Some(id));
        }
        assert_eq!(merge.contains(write(id))?, expected.contains(&id), "reference {id}");
    }
    Ok(None)
}

/// Checks passes until they have covered `ids`, and returns their number.
fn check_passes(files: &SimFiles, run_length: usize, ids: &[u128]) -> Result<usize, DamagedRun> {
    let (mut next, mut count) = (Some(0), 0);
    while let Some(from) = next {
        next = check_merge(&mut collect(files, from, run_length, ids).finish(), from, ids)?;
        count += 1;
    }
    Ok(count)
}

proptest! {
    #[test]
    fn passes_answer_as_a_set_does_on_a_disk_of_any_size(
        ids in prop::collection::vec(0..400_u128, 0..300),
        run_length in prop_oneof![0..8_usize, 60..140_usize],
        capacity in prop::option::of(0..12_000_u64),
    ) {
        let files = disk();
        capacity.into_iter().for_each(|bytes| files.set_capacity(Path::new("/disk"), bytes));
        let passes = check_passes(&files, run_length, &ids).unwrap();
        prop_assert!(capacity.is_some() || passes == 1);
        prop_assert_eq!(scratch_path(&files), None);
    }
}

#[test]
fn a_single_run_stays_in_memory_however_often_its_references_repeat() {
    let files = disk();
    let calls = files.calls();
    assert_eq!(check_passes(&files, 100, &scattered(100)).unwrap(), 1);
    assert_eq!(check_passes(&files, 100, &scattered(70).repeat(20)).unwrap(), 1);
    assert_eq!(files.calls(), calls);
}

#[test]
fn hundreds_of_runs_are_merged_in_the_memory_of_one() {
    const RUN_LENGTH: usize = 20_000;
    let files = disk();
    // Runs of ascending references are cheap to sort, and interleaved runs are all read at the same time.
    let mut runs = collect(&files, 0, RUN_LENGTH, &[]);
    for run in 0..200 {
        (0..RUN_LENGTH as u128).for_each(|number| runs.insert(write(number * 400 + run)));
    }
    let mut merge = runs.finish();
    assert_eq!(merge.until(), None);
    for id in (0..100_000).step_by(7) {
        assert_eq!(merge.contains(write(id)).unwrap(), id % 400 < 200);
        assert!(merge.held() <= RUN_LENGTH);
    }
}

#[test]
fn file_calls_grow_linearly_with_the_references() {
    let calls = |count| {
        let files = disk();
        assert_eq!(check_passes(&files, 64, &scattered(count)).unwrap(), 1);
        files.calls()
    };
    let (few, many) = (calls(640), calls(6400));
    assert!(10 < few && many <= 10 * few, "{few} calls, then {many}");
}

#[test]
fn more_runs_than_a_merge_can_hold_take_further_passes() {
    assert_eq!(check_passes(&disk(), 3, &Vec::from_iter(0..4000)).unwrap(), 2);
}

#[test]
fn without_space_each_pass_covers_three_quarters_of_a_run() {
    let files = disk();
    files.fail_path(Path::new("/disk"), Failure::NoSpace);
    let passes = check_passes(&files, 40, &scattered(600)).unwrap();
    assert!((15..=20).contains(&passes), "{passes} passes");
}

#[test]
fn a_scratch_file_leaves_half_of_the_room_and_notices_when_that_is_gone() {
    let files = disk();
    files.set_capacity(Path::new("/disk"), 100_000);
    let runs = collect(&files, 0, 100, &scattered(10_000));
    let used = files.used(Path::new("/disk"));
    assert!((40_000..=50_000).contains(&used), "{used} bytes");
    assert!(!runs.crowds_mirror());
    files.set_capacity(Path::new("/disk"), used);
    assert!(runs.crowds_mirror());
    drop(runs);
    assert_eq!(scratch_path(&files), None);
}

#[test]
fn the_mirror_with_the_most_room_gets_the_scratch_file() {
    let files = disk();
    let directories = ["/small", MIRROR, "/tiny"].map(PathBuf::from);
    for (directory, bytes) in directories.iter().zip([2000, 3000, 1000]) {
        files.create_directories(directory).unwrap();
        files.set_capacity(directory, bytes);
    }
    let _file = ScratchFile::create(ScratchSpace { directories: directories.into(), ..space(&files) }).unwrap();
    assert!(scratch_path(&files).is_some());
}

#[test]
fn a_failure_of_any_file_call_gives_no_wrong_answer() {
    let ids = scattered(300);
    let healthy = disk();
    let first = healthy.calls();
    check_passes(&healthy, 70, &ids).unwrap();
    let (mut narrowed, mut ended) = (0, 0);
    for call in first..healthy.calls() {
        for failure in [Failure::Io, Failure::NoSpace] {
            let files = disk();
            files.fail_call(call, failure);
            match check_passes(&files, 70, &ids) {
                Ok(passes) => narrowed += usize::from(1 < passes),
                Err(_) => ended += 1,
            }
        }
    }
    assert!(0 < narrowed && 0 < ended, "{narrowed} scans were narrowed, and {ended} ended early");
}

/// Applies `damage` at many offsets of a scratch file. Each merge must fail, and give no wrong answer before that.
fn check_damage(damage: impl Fn(&SimFiles, &Path, u64)) {
    let ids = scattered(300);
    // Two runs of 150 references have two full blocks and a short one each.
    let (block, run) = (64 * 17 + 16, 150 * 17 + 3 * 16);
    for offset in (0..2 * run).step_by(61).chain([block, 2 * block, run, run + block, 2 * run - 1]) {
        let files = disk();
        let mut merge = collect(&files, 0, 150, &ids).finish();
        damage(&files, &scratch_path(&files).unwrap(), offset);
        assert!(check_merge(&mut merge, 0, &ids).is_err(), "damage at byte {offset}");
    }
}

#[test]
fn a_flipped_bit_ends_the_merge() {
    check_damage(|files, path, offset| files.flip_bit(&Flip { path: path.to_owned(), offset, bit: 0 }));
}

#[test]
fn a_truncated_file_ends_the_merge() {
    check_damage(|files, path, offset| files.open(path, OpenMode::ReadWrite).unwrap().set_size(offset).unwrap());
}

#[test]
fn a_valid_block_in_another_place_ends_the_merge() {
    let (files, ids) = (disk(), scattered(256));
    let mut merge = collect(&files, 0, 128, &ids).finish();
    let file = files.open(&scratch_path(&files).unwrap(), OpenMode::ReadWrite).unwrap();
    let block_size = 64 * 17 + 16;
    file.write_all_at(&[&file.read_at(block_size as u64, block_size).unwrap()], 0).unwrap();
    assert!(check_merge(&mut merge, 0, &ids).is_err());
}
