//! Moves the shards of an uncommitted write off disks that no longer have a slot.
//!
//! Such a disk can be removed at any time, and the removal checks only committed manifests (decision 0039).

use cluster::Topology;
use erasure::FramedShard;
use meta::record::{IntentEpoch, Segment};

use crate::layout::Layout;
use crate::shards::{Shards, Stripe};

impl Shards {
    /// Copies each shard of `segment` whose disk has no placement slot any more to the disk of the shard's own slot. A
    /// shard that cannot be copied is marked as missing, and the commit decides whether enough are left.
    pub(crate) async fn relocate(&self, segment: &mut Segment, topology: &Topology, intent_epoch: IntentEpoch) {
        let mut stranded: Vec<(u32, u8)> = Vec::new();
        for (&number, exception) in &segment.exceptions {
            let overrides = exception.overrides.iter().filter(|(_, disk)| !topology.keeps_handoffs(**disk));
            stranded.extend(overrides.map(|(index, _)| (number, *index)));
        }
        for (number, index) in stranded {
            let (stripe, size) = (Stripe::of(segment, number), Layout::of(segment).shard_size(number));
            let is_copied = self.copy_to_slot(&stripe, index, size, intent_epoch).await;
            let exception = segment.exceptions.entry(number).or_default();
            exception.overrides.remove(&index);
            if !is_copied {
                exception.missing.insert(index);
            }
        }
        segment.exceptions.retain(|_, exception| !(exception.missing.is_empty() && exception.overrides.is_empty()));
    }

    async fn copy_to_slot(&self, stripe: &Stripe, index: u8, size: usize, intent_epoch: IntentEpoch) -> bool {
        let Ok(payload) = self.read(stripe, index, 0..size).await else { return false };
        let (hash, identity) = (self.block_hash(), stripe.identity(index));
        let framed = self.env().blocking(move || FramedShard::new(hash, identity, payload)).await;
        self.place(stripe, framed, intent_epoch).await.is_ok()
    }
}
