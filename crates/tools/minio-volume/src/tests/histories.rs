//! Seeded histories on 1, 4, 12 and 2 × 4 drives, with damaged shards in every block.

use std::collections::BTreeMap;

use env::{Entropy, SeededEntropy};
use erasure::Geometry;

use super::writer::{BLOCK_SIZE, Deployment, Put};
use crate::record::uuid_text;
use crate::{Error, Key, Volume};

const SHAPES: [(usize, &str); 4] = [(1, "1+0"), (1, "2+2"), (1, "8+4"), (2, "2+2")];
/// The order of these keys differs from the order of their directories.
const KEYS: [&str; 10] = ["a", "a-b", "a/", "a/b", "a/b/", "a/b.c", "a0", "a__XLDIR__/b", "b/xl.meta/c", "ü"];

struct Random(SeededEntropy);

struct Event {
    put: Put,
    pool: usize,
    is_lost: bool,
}

impl Random {
    fn bytes(&self, size: usize) -> Vec<u8> {
        let mut bytes = vec![0; size];
        self.0.fill(&mut bytes);
        bytes
    }

    fn below(&self, limit: usize) -> usize {
        usize::from(self.bytes(1)[0]) % limit
    }

    /// Returns a write with up to m damaged shards in each block, or with m+1 in one of them.
    fn event(&self, pool_count: usize, geometry: Geometry, time: usize) -> Event {
        let size = || [0, 1, BLOCK_SIZE, BLOCK_SIZE + 1, self.below(200)][self.below(5)];
        let parts = Vec::from_iter((0..[0, 1, 1, 3][self.below(4)]).map(|_| self.bytes(size())));
        let blocks = |part: usize| (0..parts[part].len().div_ceil(BLOCK_SIZE)).map(move |block| [part, block]);
        let blocks = Vec::from_iter((0..parts.len()).flat_map(blocks));
        let lost = blocks.get(self.below(12));
        let mut damage = BTreeMap::new();
        for &[part, block] in &blocks {
            let fatal_count = geometry.parity_count() + 1;
            let total = damage.len() + if lost == Some(&[part, block]) { fatal_count } else { self.below(fatal_count) };
            while damage.len() < total {
                damage.insert([part, block, self.below(geometry.shard_count())], self.below(256));
            }
        }
        let id = if self.below(4) == 0 { 0 } else { u128::from_le_bytes(self.bytes(16).try_into().unwrap()) };
        let is_inline = parts.len() == 1 && self.below(2) == 0;
        let put = Put { id, time, parts, is_inline, damage, ..Put::default() };
        Event { put, pool: self.below(pool_count), is_lost: lost.is_some() }
    }
}

fn check_key(volume: &Volume, mut key: Key, history: &[Event]) {
    assert_eq!(key.versions.len(), history.len());
    let mut kept = Vec::new();
    for Event { put, is_lost, .. } in history {
        let version = key.versions[kept.len()].clone();
        assert_eq!((&version.id, version.modified_nanos), (&uuid_text(put.id), put.time as u64));
        assert!(version.is_marker || version.etag == put.etag());
        match volume.read(&version).into_bytes() {
            Err(Error::Unreadable { reason }) if *is_lost => key.omit(kept.len(), reason),
            body => {
                assert_eq!(body.unwrap(), put.parts.concat());
                kept.push(put.parts.is_empty());
            }
        }
        let mut omissions = key.findings.iter().filter(|finding| finding.kind.is_omission());
        assert_eq!(omissions.any(|finding| finding.detail.contains(&version.id)), *is_lost);
    }
    let is_covered = history.last().unwrap().is_lost && !kept.is_empty();
    kept.extend(is_covered.then_some(true));
    assert_eq!(Vec::from_iter(key.versions.iter().map(|version| version.is_marker)), kept);
}

#[test]
fn a_version_is_exact_with_up_to_m_damaged_shards_in_each_block_and_named_with_more() {
    for (seed, (pool_count, geometry)) in (0..200).zip(SHAPES.into_iter().cycle()) {
        println!("seed {seed}");
        let random = Random(SeededEntropy::new(seed));
        let mut deployment = Deployment::new(pool_count, geometry);
        let geometry = deployment.codec.geometry();
        let mut model = BTreeMap::<_, Vec<Event>>::new();
        for time in 1..=10 {
            let event = random.event(pool_count, geometry, time);
            let history = model.entry(KEYS[random.below(KEYS.len())]).or_default();
            history.retain(|older| older.put.id != event.put.id);
            history.push(event);
        }
        for (key, history) in &model {
            for pool in 0..pool_count {
                let puts = Vec::from_iter(history.iter().filter(|event| event.pool == pool).map(|event| &event.put));
                if !puts.is_empty() {
                    deployment.write(pool * geometry.shard_count()..(pool + 1) * geometry.shard_count(), key, &puts);
                }
            }
        }

        deployment.paths.sort_by_cached_key(|_| random.below(256));
        let volume = deployment.open();
        let keys = Vec::from_iter(volume.keys("bucket").map(Result::unwrap));
        assert_eq!(Vec::from_iter(keys.iter().map(|key| &key.name)), Vec::from_iter(model.keys()));
        keys.into_iter().zip(model.values()).for_each(|(key, history)| check_key(&volume, key, history));
    }
}
