//! Helpers of the test fixture that open pools, store objects in them, and copy writes between them.

use placement::{Epoch, GroupId, PoolId};

use super::fixture::{Fixture, GROUP_COUNT, segment};
use crate::command::{ClassChange, Command, FreeLayouts, SetClass, SetTable, SwitchLayout};
use crate::query::{self, Classes};
use crate::record::{Coding, DeletionId, GroupFence, Medium, Segment, StorageClass, TierLayout, TierPool, WriteId};

/// Returns the settings of a tier.
pub(super) fn tier() -> Medium {
    Medium::Tier(TierPool { url: "https://tier.example.com/cold".to_owned(), sealed_secret: vec![1] })
}

/// Builds a placement table whose groups in `pool` accept commits at epoch 1.
pub(super) fn table(pool: PoolId, based_on: u64) -> SetTable {
    let group = |index| GroupId::new(pool, u16::try_from(index).unwrap());
    let fence = |index| GroupFence { group: group(index), epoch: Epoch(1), accepted_from: Epoch(1) };
    SetTable { based_on, table: b"table".to_vec(), fences: (0..GROUP_COUNT).map(fence).collect() }
}

/// Builds a segment as [`segment`] does, in `pool`.
pub(super) fn segment_in(pool: PoolId, write_id: WriteId, size: u64) -> Segment {
    let mut segment = segment(write_id, size);
    segment.slots.iter_mut().for_each(|slot| slot.group = GroupId::new(pool, slot.group.index()));
    segment
}

impl Fixture {
    pub(super) fn classes(&self) -> Classes {
        query::classes(&self.view).unwrap()
    }

    /// Stores a striped object of `class`, and returns its write.
    pub(super) fn put_in_class(&mut self, key: &str, size: u64, class: StorageClass) -> WriteId {
        let mut put = self.striped(key, size);
        put.object.set_class(class);
        let write_id = put.write_id;
        self.put(put).unwrap();
        write_id
    }

    /// Builds the command that changes a class from its present state.
    pub(super) fn class_change(&self, class: StorageClass, change: ClassChange) -> Command {
        let expected = self.classes().classes.get(&class).map(|record| record.pool);
        Command::SetClass(Box::new(SetClass { class, expected, change }))
    }

    /// Builds the change that opens the next pool.
    pub(super) fn opening(&self, medium: Medium) -> ClassChange {
        let classes = self.classes();
        let based_on = query::pool_table(&self.view, classes.standard_pool()).unwrap().unwrap().version;
        let table = matches!(medium, Medium::Disks(_)).then(|| table(classes.next_pool, based_on));
        ClassChange::Open { pool: classes.next_pool, medium, table, former_profiles: Vec::new() }
    }

    pub(super) fn open_pool(&mut self, class: StorageClass, medium: Medium) -> PoolId {
        self.apply(self.class_change(class, self.opening(medium))).unwrap();
        self.classes().open_pool(class)
    }

    /// Builds the switch of a write to a new layout in its home pool.
    pub(super) fn copy_home(&mut self, write_id: WriteId) -> SwitchLayout {
        let write = query::live_write(&self.view, write_id).unwrap().unwrap();
        let (classes, intent_epoch) = (self.classes(), self.epoch());
        let pool = classes.home(write.class, write.restored_until, self.now());
        let mut layout = segment_in(pool, self.write_id(), write.layout.size);
        if classes.tier(pool).is_some() {
            let coding = Coding::Tier(TierLayout { pool, intent_epoch, wrapped_key: vec![2] });
            layout = Segment { coding, data: 1, parity: 0, slots: Vec::new(), ..layout };
        }
        SwitchLayout { write_id, old_layout: write.layout.write_id, layout, intent_epoch }
    }

    /// Switches a write to a new layout in its home pool, and returns the id of that layout.
    pub(super) fn rewrite(&mut self, write_id: WriteId) -> WriteId {
        let switch = self.copy_home(write_id);
        let layout = switch.layout.write_id;
        self.apply(Command::SwitchLayout(Box::new(switch))).unwrap();
        layout
    }

    pub(super) fn deletions(&self, pool: PoolId) -> Vec<DeletionId> {
        let listed = query::deletions(&self.view, pool, u64::MAX, None, usize::MAX).unwrap();
        listed.into_iter().map(|(id, _)| id).collect()
    }

    /// Empties the deletion lists of all pools.
    pub(super) fn free_layouts(&mut self) {
        let layouts = self.classes().pools.into_keys().flat_map(|pool| self.deletions(pool)).collect();
        self.apply(Command::FreeLayouts(FreeLayouts { layouts })).unwrap();
    }
}
