//! End-to-end tests of queries on objects in memory.

#![expect(clippy::disallowed_methods, reason = "reads the repository itself, not stored data")]

mod formats;
mod parquet;
mod sql;

use env::{Entropy, SeededEntropy};

use crate::Query;
use crate::fuzzing::{self, ALL, CSV, JSON, LINES, NAMED_CSV, PARQUET, query, request};
use crate::query::ScanRange;

/// Returns the records of a query, or its error code.
fn select_text(query: &Query, object: impl AsRef<[u8]>) -> String {
    fuzzing::run(query, object.as_ref(), 1000).unwrap_or_else(|error| error.code().as_str().to_owned())
}

/// Returns the query results for the two scan ranges that meet at byte offset `cut`.
fn halves(format: &str, object: &[u8], cut: usize) -> [String; 2] {
    let ranges = [(Some(0), Some(cut as u64 - 1)), (Some(cut as u64), None)];
    ranges.map(|(start, end)| {
        select_text(&Query { scan_range: ScanRange { start, end }, ..query(ALL, format, JSON) }, object)
    })
}

/// Runs the fuzz target on `count` mutations of `input`.
fn fuzz(input: &[u8], count: u64) {
    for seed in 0..count {
        let (entropy, mut changed) = (SeededEntropy::new(seed), input.to_vec());
        for _ in 0..=seed % 3 {
            let mut rng = [0; 6];
            entropy.fill(&mut rng);
            let [at, other] =
                [0, 2].map(|die| usize::from(u16::from_le_bytes([rng[die], rng[die + 1]])) % changed.len());
            match rng[4] % 8 {
                0 => changed.insert(at, changed[other]),
                1 | 2 => changed[at] = changed[other],
                3 | 4 => changed[at] = rng[5],
                5 => changed[at..].iter_mut().take(usize::from(rng[5] % 10)).for_each(|byte| *byte = 0xFF),
                _ => changed[at] ^= 1 << (rng[5] % 8),
            }
        }
        assert!(std::panic::catch_unwind(|| fuzzing::select(&changed)).is_ok(), "seed {seed}");
    }
}

#[test]
fn what_was_kept_holds_also_with_bytes_changed() {
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../fuzz/corpus/select");
    for entry in std::fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        println!("{}", path.display());
        let input = std::fs::read(path).unwrap();
        fuzzing::select(&input);
        fuzz(&input, 100);
    }
}
