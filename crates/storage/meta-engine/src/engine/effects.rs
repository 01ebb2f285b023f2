//! The effects hash: a running hash of all edits ever applied.

use meta::{Edit, TreeId};

use crate::log::LogId;

const CONTEXT: &str = "stonecrop 2026 meta effects v1";

/// The hasher receives pieces of this size, in bytes. BLAKE3 hashes 16 chunks at once only if they are aligned.
const STEP_SIZE: usize = 16 << 10;

/// A hash chain over the edits of all entries. After one differing edit, two replicas never have equal hashes again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct EffectsHash(pub(super) [u8; 32]);

impl EffectsHash {
    /// The effects hash before the first log entry.
    pub(super) const EMPTY: EffectsHash = EffectsHash([0; 32]);
}

/// Adds the edits of one log entry to the effects hash chain.
pub(super) struct EntryEffects {
    hasher: blake3::Hasher,
    /// The input that the hasher has not received yet.
    pending: Vec<u8>,
}

impl EntryEffects {
    pub(super) fn new(before: EffectsHash, id: LogId) -> Self {
        let mut pending = Vec::with_capacity(STEP_SIZE);
        pending.extend_from_slice(&before.0);
        for number in [id.term, id.node, id.index] {
            pending.extend_from_slice(&number.to_le_bytes());
        }
        Self { hasher: blake3::Hasher::new_derive_key(CONTEXT), pending }
    }

    pub(super) fn add(&mut self, edit: &Edit) {
        let source;
        let (kind, tree, key, value): (u8, TreeId, &[u8], &[u8]) = match edit {
            Edit::Put { tree, key, value } => (1, *tree, key, value),
            Edit::Remove { tree, key } => (2, *tree, key, &[]),
            Edit::DropTree { tree } => (3, *tree, &[], &[]),
            Edit::CopyTree { from, to } => {
                source = from.encode();
                (4, *to, &source, &[])
            }
        };
        self.update(&[kind]);
        self.update(&tree.encode());
        self.update(&(key.len() as u64).to_le_bytes());
        self.update(key);
        self.update(&(value.len() as u64).to_le_bytes());
        self.update(value);
    }

    fn update(&mut self, mut bytes: &[u8]) {
        while let Some((head, rest)) = bytes.split_at_checked(STEP_SIZE - self.pending.len()) {
            self.pending.extend_from_slice(head);
            self.hasher.update(&self.pending);
            self.pending.clear();
            bytes = rest;
        }
        self.pending.extend_from_slice(bytes);
    }

    pub(super) fn finish(mut self) -> EffectsHash {
        self.hasher.update(&self.pending);
        EffectsHash(*self.hasher.finalize().as_bytes())
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use meta::BucketId;

    /// Nodes of different releases compare their effects hashes, so the hash of given edits must never change.
    #[test]
    fn golden_effects() {
        let (tree, key) = (TreeId::Objects(BucketId(300)), Bytes::from_static(b"key"));
        let edits = [
            Edit::Put { tree, key: key.clone(), value: Bytes::from_static(b"value") },
            Edit::Remove { tree: TreeId::Internal, key },
            Edit::DropTree { tree },
        ];
        let mut effects = EntryEffects::new(EffectsHash::EMPTY, LogId { term: 3, node: 1, index: 300 });
        edits.iter().for_each(|edit| effects.add(edit));
        let mut samples = golden::Samples::new("effects");
        samples.add(1, "effects", effects.finish().0);
        let mut effects = EntryEffects::new(EffectsHash::EMPTY, LogId { term: 3, node: 1, index: 300 });
        effects.add(&Edit::CopyTree { from: tree, to: TreeId::Objects(BucketId(301)) });
        samples.add(3, "copy", effects.finish().0);
        samples.check();
    }

    #[test]
    fn steps_do_not_change_the_hash() {
        let mut effects = EntryEffects::new(EffectsHash::EMPTY, LogId { term: 3, node: 1, index: 300 });
        let mut input = effects.pending.clone();
        for size in [STEP_SIZE - input.len(), 0, 1, 3 * STEP_SIZE, 4096] {
            let bytes: Vec<u8> = (0..251).cycle().take(size).collect();
            effects.update(&bytes);
            input.extend(bytes);
        }
        assert_eq!(effects.finish().0, blake3::derive_key(CONTEXT, &input));
    }
}
