//! [`GroupSelection`]: the placement groups to which a maintenance query is limited.

use std::collections::BTreeMap;
use std::sync::Arc;

use env::Bug;
use placement::{Group, GroupId, PoolId, StripeId, Table};
use serde::{Deserialize, Serialize};

use crate::record::{Segment, StripeSlot};

/// A [`GroupSelection`] without its tables, as it is sent to another node: whether each group of a pool is selected.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupMarks(BTreeMap<PoolId, Vec<bool>>);

/// A set of placement groups, with the tables that assign stripes to them.
///
/// A stripe of a pool or a group that these tables lack counts as selected, so outdated tables hide no stripe.
#[derive(Clone, Default)]
pub struct GroupSelection {
    /// Each table, and whether each of its groups is selected.
    pools: BTreeMap<PoolId, (Arc<Table>, Vec<bool>)>,
}

impl GroupSelection {
    /// Returns the selection of all manifests on disks, including those without a stripe.
    pub fn all() -> Self {
        Self::default()
    }

    /// Selects the groups of `tables` that pass `is_selected`.
    pub fn new<'a>(
        tables: impl IntoIterator<Item = &'a Arc<Table>>,
        mut is_selected: impl FnMut(GroupId, &Group) -> bool,
    ) -> Self {
        let pool = |table: &Arc<Table>| {
            (table.pool(), (table.clone(), table.groups().map(|(group, row)| is_selected(group, row)).collect()))
        };
        Self { pools: tables.into_iter().map(pool).collect() }
    }

    /// Returns whether the selection has tables, and none of their groups.
    pub fn is_empty(&self) -> bool {
        !self.pools.is_empty() && self.pools.values().all(|(_, selected)| !selected.contains(&true))
    }

    /// Returns the selection without its tables.
    pub fn marks(&self) -> GroupMarks {
        GroupMarks(self.pools.iter().map(|(pool, (_, selected))| (*pool, selected.clone())).collect())
    }

    /// Combines the `marks` of another node with `tables`. A pool whose groups were split in between is selected whole.
    pub fn of_marks<'a>(mut marks: GroupMarks, tables: impl IntoIterator<Item = &'a Arc<Table>>) -> Self {
        let pool = |table: &Arc<Table>| {
            let selected = marks.0.remove(&table.pool())?;
            (selected.len() == table.groups().len()).then(|| (table.pool(), (table.clone(), selected)))
        };
        Self { pools: tables.into_iter().filter_map(pool).collect() }
    }

    /// Returns whether a stripe of `manifest` is in a selected group.
    pub fn includes(&self, manifest: &Segment) -> bool {
        let mut stripes = manifest.slots.iter().zip(0..);
        if manifest.slots.is_empty() {
            return self.pools.is_empty();
        }
        stripes.any(|(slot, number)| self.includes_stripe(manifest.stripe_id(number), *slot))
    }

    /// Returns whether the stripe `id`, which was written to `slot`, is in a selected group.
    pub fn includes_stripe(&self, id: StripeId, slot: StripeSlot) -> bool {
        let Some((table, selected)) = self.pools.get(&slot.group.pool()) else { return true };
        let epoch = if Bug::FilterIgnoresSplit.is_injected() { table.version() } else { slot.epoch };
        let group = table.resolve(id, slot.group, epoch);
        selected.get(usize::from(group.index())).is_none_or(|is_selected| *is_selected)
    }
}

#[cfg(test)]
mod tests {
    use placement::{Epoch, Profile};

    use super::*;

    #[test]
    fn marks_from_before_a_split_select_every_group() {
        let [before, after] = [2, 200].map(|disks| Arc::new(Table::vacant(Profile::new(1, 1).unwrap(), disks)));
        assert!(before.groups().len() < after.groups().len());
        let marks = || GroupSelection::new([&before], |_, _| false).marks();
        let (id, slot) = (StripeId { write_id: 1, number: 0 }, StripeSlot { group: GroupId(0), epoch: Epoch(0) });
        assert!(!GroupSelection::of_marks(marks(), [&before]).includes_stripe(id, slot));
        assert!(GroupSelection::of_marks(marks(), [&after]).includes_stripe(id, slot));
    }
}
