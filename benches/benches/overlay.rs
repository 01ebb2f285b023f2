//! Compares the overlay's map with `imbl::OrdMap` at the sizes that an overlay reaches before a flush.
//!
//! A flush is due after 40 000 commands, which change a few records each, or when the overlay reaches 32 MiB. 10 000
//! records represent a half-full overlay and 100 000 a full one. Keys are 50 bytes long. The output is the minimum
//! thread CPU time over several rounds, in nanoseconds per record. Decision 0014 has the conclusions.

use std::fmt::Write as _;
use std::hint::black_box;

use bytes::Bytes;
use rustix::time::{ClockId, clock_gettime};

#[path = "../../crates/storage/meta-engine/src/overlay/map.rs"]
#[expect(dead_code, unused_imports, reason = "its tests, sums and positions belong to the engine")]
mod map;

use map::{PersistentMap, Weigh, Weight};

const SIZES: [usize; 2] = [10_000, 100_000];
const ROUNDS: usize = 7;
/// Records per listing page.
const PAGE: usize = 1000;
/// Operations per round in the benchmarks of repeated operations.
const STEPS: usize = 10_000;

/// A value of the same size as an overlay change.
#[derive(Clone, Default)]
struct Change {
    value: Option<Bytes>,
    below: u8,
}

impl Weigh for Change {
    fn weight(&self) -> Weight {
        Weight { entries: 1, removing: usize::from(self.value.is_none()), others: usize::from(self.below) }
    }
}

/// The map operations that the engine uses.
trait Map: Clone + Default {
    const NAME: &str;

    fn put(&mut self, key: Bytes, change: Change);

    fn find(&self, key: &[u8]) -> Option<&Change>;

    /// Returns the total value size of the page that starts at `key`.
    fn page(&self, key: &[u8]) -> usize;
}

impl Map for PersistentMap<Bytes, Change> {
    const NAME: &str = "ours";

    fn put(&mut self, key: Bytes, change: Change) {
        self.update(key, |found| *found = change);
    }

    fn find(&self, key: &[u8]) -> Option<&Change> {
        self.get(key)
    }

    fn page(&self, key: &[u8]) -> usize {
        let (mut cursor, mut sum) = (self.cursor(), 0);
        cursor.seek(key);
        for _ in 0..PAGE {
            let Some((_, change)) = cursor.peek() else { break };
            sum += change.value.as_ref().map_or(0, Bytes::len);
            cursor.advance();
        }
        sum
    }
}

impl Map for imbl::OrdMap<Bytes, Change> {
    const NAME: &str = "imbl";

    fn put(&mut self, key: Bytes, change: Change) {
        self.insert(key, change);
    }

    fn find(&self, key: &[u8]) -> Option<&Change> {
        self.get(key)
    }

    fn page(&self, key: &[u8]) -> usize {
        let page = self.range::<_, [u8]>((std::ops::Bound::Included(key), std::ops::Bound::Unbounded)).take(PAGE);
        page.map(|(_, change)| change.value.as_ref().map_or(0, Bytes::len)).sum()
    }
}

/// The key of record `number`; neighbours in number are far apart in order.
fn key(number: usize) -> Bytes {
    let spread = (number as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    format!("\u{10}warehouse/tenant-{:03}/2026/object-{spread:016x}.bin", spread >> 57).into()
}

fn change() -> Change {
    Change { value: Some(vec![7; 300].into()), below: 0 }
}

/// Returns the minimum CPU time over all rounds, in nanoseconds, divided by `count`. Drops results untimed.
fn least<T>(count: usize, mut round: impl FnMut() -> T) -> f64 {
    let now = || clock_gettime(ClockId::ThreadCPUTime);
    let times = (0..ROUNDS).map(|_| {
        let before = now();
        let made = black_box(round());
        let after = now();
        drop(made);
        (after.tv_sec - before.tv_sec) as f64 * 1e9 + (after.tv_nsec - before.tv_nsec) as f64
    });
    times.fold(f64::INFINITY, f64::min) / count as f64
}

fn measure<M: Map>(size: usize) -> String {
    let records: Vec<(Bytes, Change)> = (0..size + STEPS).map(|number| (key(number), change())).collect();
    let build = || {
        let mut map = M::default();
        records[..size].iter().cloned().for_each(|(key, change)| map.put(key, change));
        map
    };
    let full = build();
    let some = || (0..STEPS).map(|step| &records[step * 7919 % size].0);
    let mut figures = vec![least(size, build)];
    // Mimic applying log entries: readers hold the state from before each entry.
    figures.push(least(STEPS, || {
        let mut map = full.clone();
        let mut published = map.clone();
        for (key, change) in records[size..].iter().cloned() {
            map.put(key, change);
            published = map.clone();
        }
        (map, published)
    }));
    figures.push(least(STEPS, || some().filter(|key| full.find(key).is_some()).count()));
    figures.push(least(STEPS, || some().take(STEPS / PAGE).map(|key| full.page(key)).sum::<usize>()));
    figures.push(least(STEPS, || (0..STEPS).for_each(|_| drop(black_box(full.clone())))));
    let mut row = format!("| {size} | {} |", M::NAME);
    figures.iter().for_each(|figure| write!(row, " {figure:.0} |").expect("memory takes text"));
    row
}

fn main() {
    println!("| records | map | insert | insert after a copy | read | scan | copy |");
    println!("|---|---|---|---|---|---|---|");
    for size in SIZES {
        println!("{}", measure::<PersistentMap<Bytes, Change>>(size));
        println!("{}", measure::<imbl::OrdMap<Bytes, Change>>(size));
    }
}
