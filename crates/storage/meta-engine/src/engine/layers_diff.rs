//! Computes the differences between two trees of one state, without reading the pages that they share.
//!
//! A key can differ only where the durable trees do, or where an overlay has changed it on either side.

use std::ops::Range;

use bytes::Bytes;
use meta::{Difference, TreeId};
use prolly::Tree;
use prolly::diff::Diff;

use super::layers::{Changes, Layers};
use crate::error::Result;

/// An iterator over the differences between two metadata trees, including their in-memory changes, in key order.
pub(super) struct LayersDiff {
    before: Side,
    after: Side,
    durable: Diff,
    /// The next key that differs between the two stored metadata trees, read ahead to merge it with the in-memory
    /// changes.
    pending: Option<Difference>,
    end: Vec<u8>,
}

/// One of the two metadata trees being compared, with its in-memory changes.
struct Side {
    changes: Changes,
    durable: Tree,
}

impl LayersDiff {
    pub(super) fn new(layers: &Layers, before: TreeId, after: TreeId, keys: Range<Vec<u8>>) -> Result<Self> {
        let (before, after) = (Side::new(layers, before, &keys.start)?, Side::new(layers, after, &keys.start)?);
        let mut durable = before.durable.diff_from(&after.durable, &keys.start)?;
        let pending = durable.next().transpose()?;
        Ok(Self { before, after, durable, pending, end: keys.end })
    }

    pub(super) fn next(&mut self) -> Result<Option<Difference>> {
        loop {
            let pending = self.pending.as_ref().map(|pending| &pending.key);
            let heads = [self.before.changes.peek_key(), self.after.changes.peek_key(), pending];
            let Some(key) = heads.into_iter().flatten().min().filter(|key| key[..] < self.end[..]).cloned() else {
                return Ok(None);
            };
            let durable = self.pending.take_if(|pending| pending.key == key);
            if durable.is_some() {
                self.pending = self.durable.next().transpose()?;
            }
            let (before, after) = durable.map(|durable| (durable.before, durable.after)).unzip();
            let (before, after) = (self.before.take(&key, before)?, self.after.take(&key, after)?);
            if before != after {
                return Ok(Some(Difference { key, before, after }));
            }
        }
    }
}

impl Side {
    fn new(layers: &Layers, tree: TreeId, start: &[u8]) -> Result<Self> {
        let (overlays, durable) = layers.of_tree(tree)?;
        let mut changes = Changes::new(&overlays);
        changes.seek(start);
        Ok(Self { changes, durable: durable.unwrap_or_else(|| layers.base.ground().empty_tree()) })
    }

    /// Returns the value of `key` in one of the compared trees, and consumes its in-memory change, if any. All earlier
    /// changes must have been consumed. `durable` is the value in the durable tree, if already known.
    fn take(&mut self, key: &Bytes, durable: Option<Option<Bytes>>) -> Result<Option<Bytes>> {
        if self.changes.peek_key() == Some(key) {
            return Ok(self.changes.next().and_then(|(_, value)| value));
        }
        durable.map_or_else(|| Ok(self.durable.get(key)?), Ok)
    }
}
