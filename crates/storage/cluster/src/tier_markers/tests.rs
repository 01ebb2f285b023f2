//! The rule of the markers, in seeded histories of stores that were cloned or restored from each other.

use env::{Entropy, SeededEntropy};

use super::*;

const URL: &str = "https://tier.invalid/cold";
const WEEK: u64 = 14;
const DAY: u64 = 2;
/// The time from which only the newest store runs, and the end of a history.
const ALONE: u64 = 70;
const END: u64 = 120;

/// A mistake in the use of the record.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Planted {
    SilentStart,
    SameName,
    BlindDeletion,
}

#[derive(Clone, Default)]
struct Store {
    markers: TierMarkers,
    epoch: u64,
    index: u64,
    name: u128,
    objects: BTreeSet<u128>,
    /// The deletion list, by log index.
    listed: BTreeMap<u64, u128>,
    runs: bool,
    /// The last time at which the store ran, or its image was taken.
    seen_at: u64,
}

impl Store {
    fn exchange(&mut self, bucket: &mut BTreeSet<u128>, keeps_markers: bool) {
        bucket.insert(self.name);
        let own = self.markers.note_listing(URL, bucket, self.epoch);
        bucket.retain(|name| keeps_markers || *name == self.name || !own.contains(name));
    }

    fn take_due(&mut self) -> Vec<u128> {
        let due = self
            .markers
            .aged_index(self.epoch, WEEK)
            .filter(|_| self.markers.shared_for(URL, self.epoch, WEEK).is_none());
        self.listed.extract_if(.., |index, _| Some(*index) <= due).map(|(_, object)| object).collect()
    }
}

fn run(seed: u64, planted: Option<Planted>) -> std::result::Result<(), &'static str> {
    let entropy = SeededEntropy::new(seed);
    let random = || {
        let mut bytes = [0; 16];
        entropy.fill(&mut bytes);
        u128::from_le_bytes(bytes)
    };
    let (mut stores, mut image) = (vec![Store::default()], None::<Store>);
    let (mut bucket, keeps_markers) = (BTreeSet::new(), seed.is_multiple_of(4));
    for now in 0..END {
        for number in 0..stores.len() {
            let (is_newest, is_busy) = (number + 1 == stores.len(), now < ALONE);
            let store = &mut stores[number];
            let has_run = store.runs;
            store.runs = if is_busy { has_run != (random() % 10 == 0) } else { is_newest };
            if !store.runs {
                continue;
            }
            (store.epoch, store.index, store.seen_at) = (store.epoch + 1, store.index + 1, now);
            let is_renewed = store.epoch.is_multiple_of(DAY);
            if is_renewed || (!has_run && planted != Some(Planted::SilentStart)) {
                store.name = if has_run && planted == Some(Planted::SameName) { store.name } else { random() };
                store.markers.renew(store.name, (store.epoch, store.index - 1), WEEK);
                store.exchange(&mut bucket, keeps_markers);
            }
            if is_busy && random() % 2 == 0 {
                store.objects.insert(random());
            }
            if is_busy && random() % 3 == 0 {
                store.listed.extend(store.objects.pop_first().map(|object| (store.index, object)));
            }
            if planted != Some(Planted::BlindDeletion) && !store.clone().take_due().is_empty() {
                store.exchange(&mut bucket, keeps_markers);
            }
            let deleted = store.take_due();
            let mut recent = stores.iter().chain(&image).filter(|other| now - other.seen_at < WEEK - DAY);
            if recent.any(|other| deleted.iter().any(|object| other.objects.contains(object))) {
                return Err("a store deletes what another needs");
            }
            if is_busy && random() % 20 == 0 {
                image = Some(Store { runs: false, ..stores[number].clone() });
            }
        }
        if now < ALONE && stores.len() < 3 && random() % 10 == 0 {
            stores.extend(image.take());
        }
    }
    let last = stores.last().unwrap();
    assert!(last.markers.indexes.len() as u64 <= WEEK + 2, "old indexes are forgotten");
    if last.listed.is_empty() { Ok(()) } else { Err("the last store never deletes again") }
}

#[test]
fn no_store_deletes_what_a_recent_one_needs_and_the_last_one_deletes_again() {
    for seed in 0..400 {
        assert_eq!(run(seed, None), Ok(()), "seed {seed}");
    }
}

#[test]
fn the_histories_find_each_planted_mistake() {
    for planted in [Planted::SilentStart, Planted::SameName, Planted::BlindDeletion] {
        assert!((0..20_000).any(|seed| run(seed, Some(planted)).is_err()), "{planted:?}");
    }
}

#[test]
fn a_new_address_or_an_old_copy_of_the_bucket_shows_no_new_store() {
    const FORMER: &str = "https://former.invalid/cold";
    let mut markers = TierMarkers::default();
    for name in 1..=1000 {
        markers.renew(name, (5, 0), WEEK);
        markers.note_listing(FORMER, &[1, name, 5000].into(), 5);
    }
    assert!(markers.own.len() <= OWN_COUNT_MIN + 2);
    assert_eq!(markers.note_listing(URL, &[1, 900, 5000].into(), 10), [1, 900]);
    assert_eq!([10, 19, 20].map(|epoch| markers.shared_for(URL, epoch, WEEK)), [Some(10), Some(1), None]);
}

#[test]
fn golden_tier_markers() {
    let mut markers = TierMarkers::default();
    markers.renew(1 << 100, (300, 301), WEEK);
    markers.note_listing(URL, &[1 << 100, 302].into(), 303);
    assert_eq!(TierMarkers::decode(&Document::encode(&markers)).unwrap(), markers);
    let mut samples = golden::Samples::new("document-tier-markers");
    samples.add(9, TIER_MARKERS, Document::encode(&markers));
    samples.check();
}
