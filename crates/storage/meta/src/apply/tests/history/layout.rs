//! Steps of the random histories that change the pool of `STANDARD` and rewrite writes, checked against the model.

use std::collections::BTreeMap;

use placement::PoolId;
use proptest::prelude::*;

use super::{History, Step};
use crate::command::{Command, DropPool, SealPool, SwitchLayout};
use crate::outcome::{Refusal, Reply};
use crate::query;
use crate::record::{Medium, PoolState, StorageClass, WriteId};
use crate::view::TreeId;

/// A step of the operator or of a rewriter.
#[derive(Clone, Debug)]
pub(super) enum LayoutStep {
    OpenPool,
    /// Copies a write. The switch is proposed at once, or is kept for `SwitchLate`.
    Rewrite {
        write: usize,
        is_late: bool,
    },
    SwitchLate(usize),
    FreeLayouts,
    RetirePools,
}

/// The model of the layouts.
#[derive(Default)]
pub(super) struct ModelLayouts {
    /// The present layout of each rewritten write.
    present: BTreeMap<WriteId, WriteId>,
    late: Vec<SwitchLayout>,
}

impl ModelLayouts {
    pub(super) fn of(&self, write_id: WriteId) -> WriteId {
        self.present.get(&write_id).copied().unwrap_or(write_id)
    }
}

pub(super) fn layout_step() -> impl Strategy<Value = Step> {
    let step = prop_oneof![
        2 => Just(LayoutStep::OpenPool),
        10 => (0_usize..1000, prop::bool::weighted(0.3)).prop_map(|(write, is_late)| LayoutStep::Rewrite { write, is_late }),
        3 => (0_usize..1000).prop_map(LayoutStep::SwitchLate),
        2 => Just(LayoutStep::FreeLayouts),
        1 => Just(LayoutStep::RetirePools),
    ];
    step.prop_map(Step::Layout)
}

impl History {
    pub(super) fn layout_step(&mut self, step: LayoutStep) {
        match step {
            LayoutStep::OpenPool if self.fixture.classes().pools.len() < 4 => {
                self.fixture.open_pool(StorageClass::Standard, Medium::default());
            }
            LayoutStep::OpenPool => {}
            LayoutStep::Rewrite { write, is_late } => {
                let misplaced = self.misplaced();
                let Some(index) = write.checked_rem(misplaced.len()) else { return };
                let switch = self.fixture.copy_home(misplaced[index]);
                self.layouts.late.push(switch.clone());
                if !is_late {
                    self.switch(switch);
                }
            }
            LayoutStep::SwitchLate(index) => {
                let Some(index) = index.checked_rem(self.layouts.late.len()) else { return };
                self.switch(self.layouts.late[index].clone());
            }
            LayoutStep::FreeLayouts => self.fixture.free_layouts(),
            LayoutStep::RetirePools => self.retire_pools(),
        }
    }

    /// Returns the live writes that have data outside the open pool.
    fn misplaced(&self) -> Vec<WriteId> {
        let home = self.fixture.classes().standard_pool();
        let (writes, _) = query::live_writes(&self.fixture.view, None, usize::MAX).unwrap();
        assert!(writes.iter().all(|write| write.layout.write_id == self.layouts.of(write.write_id)));
        let misplaced = writes.into_iter().filter(|write| write.layout.pool().is_some_and(|pool| pool != home));
        misplaced.map(|write| write.write_id).collect()
    }

    fn switch(&mut self, switch: SwitchLayout) {
        let SwitchLayout { write_id, old_layout, ref layout, intent_epoch } = switch;
        let before = self.fixture.view.clone();
        let (_, minimum) = query::intent_epochs(&before).unwrap();
        let present = self.layouts.of(write_id);
        let expected = if query::live_write(&before, write_id).unwrap().is_none() {
            Err(Refusal::NoSuchWrite)
        } else if present == layout.write_id {
            Ok(Reply::Done)
        } else if present != old_layout {
            Err(Refusal::LayoutChanged)
        } else if layout.pool() != Some(self.fixture.classes().standard_pool()) {
            Err(Refusal::NotHome)
        } else if intent_epoch < minimum {
            Err(Refusal::IntentEpochPassed { minimum })
        } else {
            self.layouts.present.insert(write_id, layout.write_id);
            Ok(Reply::Done)
        };
        assert_eq!(self.fixture.apply(Command::SwitchLayout(Box::new(switch))), expected);
        for (bucket, _) in self.buckets.iter().flatten() {
            let mut trees = [TreeId::Objects(*bucket), TreeId::Uploads(*bucket)].into_iter();
            assert!(trees.all(|tree| before.records(tree).eq(self.fixture.view.records(tree))), "a record changed");
        }
    }

    /// Seals the closed pools, and proposes to drop those without live layouts.
    fn retire_pools(&mut self) {
        for (pool, record) in self.fixture.classes().pools {
            let sealed = self.fixture.apply(Command::SealPool(SealPool { pool }));
            assert_eq!(sealed.is_ok(), record.state != PoolState::Open);
            let (writes, _) = query::live_writes(&self.fixture.view, None, usize::MAX).unwrap();
            if sealed.is_ok() && writes.iter().all(|write| write.layout.pool() != Some(pool)) {
                let is_empty = self.fixture.deletions(pool).is_empty();
                assert_eq!(self.fixture.apply(Command::DropPool(DropPool { pool })).is_ok(), is_empty);
            }
        }
    }

    /// Rewrites everything, and checks that only the open pool remains.
    pub(super) fn finish_rewrite(&mut self) {
        for write_id in self.misplaced() {
            let switch = self.fixture.copy_home(write_id);
            self.switch(switch);
        }
        self.fixture.free_layouts();
        self.retire_pools();
        let classes = self.fixture.classes();
        assert_eq!(classes.pools.keys().copied().collect::<Vec<PoolId>>(), [classes.standard_pool()]);
    }
}
