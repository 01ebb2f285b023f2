//! Round trips and damaged files. `tests/blackbox` reads the files with PyArrow and DuckDB.

use crate::fuzzing::{self, COLUMNS};
use crate::{Damaged, Value, Writer, read};

const TEXTS: [&str; 4] = ["", "a", "größe", "\0\u{10ffff}"];

/// The digits of `number` select the values, so that consecutive rows have all combinations.
fn row(number: usize) -> Vec<Value<'static>> {
    let entries = |count: usize| Value::Map(TEXTS[..count].iter().map(|key| (*key, TEXTS[number % 4])).collect());
    vec![
        Value::Text(TEXTS[number % 4].into()),
        if number % 5 == 4 { Value::Null } else { entries(number % 5) },
        Value::text(TEXTS.get(number % 7).copied()),
        Value::boolean([Some(true), None, Some(false)][number % 3]),
        Value::Long(i64::try_from(number).unwrap() - 3),
        entries(number / 11 % 3),
    ]
}

fn write(count: usize) -> (usize, crate::File) {
    let mut writer = Writer::new(&COLUMNS);
    (0..count).for_each(|number| writer.push(&row(number)));
    (writer.size(), writer.finish())
}

#[test]
fn a_file_has_the_rows_that_were_written() {
    for count in (0..20).chain([5000]) {
        let ((size, file), mut numbers) = (write(count), 0..count);
        let outcome =
            read(&COLUMNS, &file.bytes, 2 * size + 100, &mut |it| assert_eq!(it, row(numbers.next().unwrap())));
        assert_eq!((outcome, numbers.next(), file.row_count), (Ok(()), None, count));
    }
}

#[test]
fn statistics_have_the_bounds_and_the_nulls_of_each_column() {
    let statistics = write(7).1.statistics;
    assert_eq!(statistics[0].bounds, Some([Vec::new(), "größe".into()]));
    assert_eq!((statistics[2].null_count, statistics[3].null_count, &statistics[3].bounds), (3, 2, &None));
    assert_eq!(statistics[4].bounds, Some([-3_i64, 3].map(|bound| bound.to_le_bytes().to_vec())));
}

#[test]
fn a_file_above_the_limit_is_refused() {
    let (size, file) = write(5000);
    assert_eq!(read(&COLUMNS, &file.bytes, size / 2, &mut |_| ()), Err(Damaged));
}

#[test]
fn no_changed_byte_makes_the_reader_or_the_writer_panic() {
    let file = write(24).1.bytes;
    for (place, change) in (0..file.len()).flat_map(|place| [1, 2, 0x10, 0x80, 0xff].map(|change| (place, change))) {
        let mut damaged = file.clone();
        damaged[place] ^= change;
        fuzzing::file(&damaged);
    }
}

#[test]
#[expect(clippy::disallowed_methods, reason = "reads the repository itself, not stored data")]
fn what_was_kept_holds() {
    for entry in std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../fuzz/corpus/parquet_file")).unwrap() {
        fuzzing::file(&std::fs::read(entry.unwrap().path()).unwrap());
    }
}

#[test]
fn a_file_of_the_first_release_stays_readable() {
    let kept = include_bytes!("../../../../fuzz/corpus/parquet_file/seed");
    let mut numbers = 0..24;
    assert_eq!(read(&COLUMNS, kept, 1 << 20, &mut |it| assert_eq!(it, row(numbers.next().unwrap()))), Ok(()));
    assert_eq!(numbers.next(), None);
}
