//! [`ClassChanges`]: counts the effects of storage classes, which shows whether a run has tested them.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::time::Duration;

use meta::query::{self, LiveWrite};
use meta::record::{StorageClass, WriteId};
use placement::PoolId;

use super::ClassWorkload;
use crate::simulation::client::sleep;
use crate::simulation::references::ALL;

/// Interval between two samples of the metadata.
const PERIOD: Duration = Duration::from_millis(100);

/// The effects of storage classes in a run. The metadata is sampled, so short-lived layouts are not counted.
#[derive(Clone, Copy, Debug, Default)]
pub struct ClassChanges {
    /// Number of pools that were opened after the first.
    pub pools: u64,
    /// Number of layouts that the rewriter has switched to.
    pub rewrites: u64,
    /// Number of writes whose class has changed.
    pub transitions: u64,
    /// Number of those rewrites that went to the tier.
    pub tier_writes: u64,
    /// Number of GET requests to the tier.
    pub tier_reads: u64,
}

/// The facts of one cluster that have been counted.
#[derive(Default)]
pub(super) struct Counted {
    last_pool: u16,
    layouts: BTreeSet<WriteId>,
    writes: BTreeSet<WriteId>,
    classes: BTreeSet<(WriteId, StorageClass)>,
    tier_reads: u64,
}

impl std::fmt::Display for ClassChanges {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { pools, rewrites, transitions, tier_writes, tier_reads } = self;
        write!(formatter, "{pools} pools, {rewrites} rewrites, {transitions} transitions, ")?;
        write!(formatter, "{tier_writes} tier writes, {tier_reads} tier reads")
    }
}

impl ClassWorkload {
    /// Samples the metadata periodically, and adds the changes to the history.
    pub(super) async fn count_changes(&self) -> Infallible {
        loop {
            sleep(PERIOD).await;
            let sample = self.visit(|node| async move {
                let view = node.cluster.engine().view();
                Ok((query::classes(view.as_ref())?.next_pool, query::live_writes(view.as_ref(), None, ALL)?.0))
            });
            let Some(Ok((next_pool, writes))) = sample.await else { continue };
            let (mut counted, changes) = (self.counted.lock(), &mut self.history.lock().class_changes);
            counted.add_pools(next_pool, changes);
            counted.add_writes(&writes, changes);
            let reads = self.tier.read_count();
            changes.tier_reads += reads - std::mem::replace(&mut counted.tier_reads, reads);
        }
    }
}

impl Counted {
    fn add_pools(&mut self, next_pool: PoolId, changes: &mut ClassChanges) {
        let last_pool = self.last_pool.max(next_pool.0.saturating_sub(1));
        changes.pools += u64::from(last_pool - self.last_pool);
        self.last_pool = last_pool;
    }

    fn add_writes(&mut self, writes: &[LiveWrite], changes: &mut ClassChanges) {
        for LiveWrite { write_id, class, layout, .. } in writes {
            let is_rewritten = layout.write_id != *write_id && self.layouts.insert(layout.write_id);
            changes.rewrites += u64::from(is_rewritten);
            changes.tier_writes += u64::from(is_rewritten && layout.is_at_tier());
            let (is_new, has_new_class) = (self.writes.insert(*write_id), self.classes.insert((*write_id, *class)));
            changes.transitions += u64::from(has_new_class && !is_new);
        }
    }
}
