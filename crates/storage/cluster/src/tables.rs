//! Stores the placement table of each pool as a metadata document, and applies plans to the tables one at a time.

use std::collections::BTreeSet;
use std::sync::Arc;

use env::Env;
use meta::command::{SetPoolTable, SetTable};
use meta::record::GroupFence;
use meta::{Command, Consensus, Refusal, Reply, View, query};
use placement::{DiskId, DiskSpec, DiskState, Epoch, GroupId, Plan, PoolId, Profile, Table};
use tokio::sync::Mutex;

use crate::error::{Error, Result};
use crate::pools::{Pools, StoredTable};
use crate::topology::Publisher;

/// Maximum number of compare-and-swap attempts to change a placement table. Many nodes may mark slots as filled at the
/// same time.
const ATTEMPTS_MAX: usize = 32;

/// The description of a placement table in error messages.
const WHAT: &str = "placement table";

/// The outcome of one compare-and-swap of a placement table.
enum Swap {
    Stored,
    /// Another change came first.
    Outdated,
    /// The pool no longer exists.
    Dropped,
}

/// Changes the placement tables.
pub(crate) struct TableKeeper {
    env: Env,
    consensus: Arc<dyn Consensus>,
    publisher: Arc<Publisher>,
    /// The lock is held while a change is planned and committed, so that this node's changes do not conflict.
    changing: Mutex<()>,
}

impl TableKeeper {
    pub(crate) fn new(env: Env, consensus: Arc<dyn Consensus>, publisher: Arc<Publisher>) -> Self {
        Self { env, consensus, publisher, changing: Mutex::new(()) }
    }

    /// Returns the newest committed state and its pools. The published topology is then at least as new.
    ///
    /// # Errors
    ///
    /// [`Error::Meta`], [`Error::Placement`].
    pub(crate) async fn read(&self) -> Result<(Arc<dyn View>, Pools)> {
        let view = self.consensus.read().await?.view;
        self.publisher.refresh(self.consensus.as_ref())?;
        let pools = self.publisher.current().pools().read_again(view.as_ref())?;
        Ok((view, pools))
    }

    /// Applies the change that `plan` returns for the current table of `pool`, and publishes the result. Durable on
    /// return.
    ///
    /// Returns the number of slots that changed, which is 0 for a dropped pool. `plan` also receives the state that
    /// contains the table, and is called again after a concurrent change. It runs off the reactor, because planning a
    /// large cluster takes a second.
    ///
    /// # Errors
    ///
    /// [`Error::Placement`] when the plan is illegal, [`Error::Meta`], [`Error::Refused`], [`Error::Contended`], and
    /// the errors of `plan`.
    pub(crate) async fn change<P>(&self, pool: PoolId, plan: P) -> Result<usize>
    where
        P: Fn(&dyn View, &Table) -> Result<Plan> + Clone + Send + 'static,
    {
        let _changing = self.changing.lock().await;
        for _ in 0..ATTEMPTS_MAX {
            let (view, pools) = self.read().await?;
            let Some(stored) = pools.stored(pool) else { return Ok(0) };
            let (state, table, plan) = (view.clone(), stored.table.clone(), plan.clone());
            let plan = self.env.blocking(move || plan(state.as_ref(), &table)).await?;
            if plan.is_empty() {
                return Ok(0);
            }
            let mut next = stored.table.as_ref().clone();
            next.apply(&plan)?;
            let fences = fences(view.as_ref(), &stored.table, &next)?;
            match self.swap(stored.version, next, fences).await? {
                Swap::Stored => return Ok(plan.moves.len()),
                Swap::Dropped => return Ok(0),
                Swap::Outdated => {}
            }
        }
        Err(Error::Contended { what: WHAT })
    }

    /// Stores the vacant first table of a cluster that has no disk for shards yet, so that other nodes can start.
    ///
    /// # Errors
    ///
    /// [`Error::Meta`], [`Error::Placement`], [`Error::Refused`].
    pub(crate) async fn store_vacant(&self) -> Result<()> {
        let _changing = self.changing.lock().await;
        let (_, pools) = self.read().await?;
        let StoredTable { table, version: 0 } = pools.standard() else { return Ok(()) };
        self.swap(0, table.as_ref().clone(), Vec::new()).await.map(drop)
    }

    /// Makes the metadata refuse every commit that was prepared under an earlier placement table of any pool. Its
    /// writer then prepares the commit again. Durable on return.
    ///
    /// A pool that is opened during the call needs no fence, because its writers have a topology from after the start
    /// of the call. A first table that was planned before the call is refused once the table of STANDARD has changed
    /// (see [`first_table`]). If it is stored before that, [`TableKeeper::slots_of`] counts its slots afterwards.
    ///
    /// # Errors
    ///
    /// [`Error::Meta`], [`Error::Placement`], [`Error::Refused`], [`Error::Contended`].
    pub(crate) async fn fence_all(&self) -> Result<()> {
        let _changing = self.changing.lock().await;
        let (_, pools) = self.read().await?;
        for table in pools.tables() {
            self.fence(table.pool()).await?;
        }
        Ok(())
    }

    async fn fence(&self, pool: PoolId) -> Result<()> {
        for _ in 0..ATTEMPTS_MAX {
            let (_, pools) = self.read().await?;
            let Some(stored) = pools.stored(pool) else { return Ok(()) };
            let mut next = stored.table.as_ref().clone();
            next.raise_epochs();
            let epoch = next.version();
            let fences = next.groups().map(|(group, _)| GroupFence { group, epoch, accepted_from: epoch }).collect();
            match self.swap(stored.version, next, fences).await? {
                Swap::Stored | Swap::Dropped => return Ok(()),
                Swap::Outdated => {}
            }
        }
        Err(Error::Contended { what: WHAT })
    }

    /// Returns the number of slots of all pools that reference any of `disks`.
    ///
    /// # Errors
    ///
    /// [`Error::Meta`], [`Error::Placement`].
    pub(crate) async fn slots_of(&self, disks: &BTreeSet<DiskId>) -> Result<usize> {
        let (_, pools) = self.read().await?;
        let slots = pools.tables().flat_map(|table| table.slots());
        Ok(slots.filter(|slot| slot.read_sources().any(|disk| disks.contains(&disk))).count())
    }

    /// Stores and publishes the table `next`, if the document of its pool still has the version `based_on`.
    async fn swap(&self, based_on: u64, next: Table, fences: Vec<GroupFence>) -> Result<Swap> {
        debug_assert!(
            fences.iter().all(|fence| fence.accepted_from <= fence.epoch),
            "a group accepts commits of its present epoch"
        );
        let (pool, table) = (next.pool(), SetTable { based_on, table: next.encode(), fences });
        let command = match pool {
            PoolId::FIRST => Command::SetTable(table),
            _ => Command::SetPoolTable(SetPoolTable { pool, table }),
        };
        match self.consensus.propose(command).await? {
            Ok(Reply::Version(version)) => {
                debug_assert_eq!(version, based_on + 1, "a table replaces the one from which it was planned");
                self.publisher.set_table(&StoredTable { table: Arc::new(next), version });
                Ok(Swap::Stored)
            }
            Ok(_) => Err(Error::Meta(meta::Error::Inconsistent("a placement table update returned no version"))),
            Err(Refusal::VersionChanged { .. }) => Ok(Swap::Outdated),
            Err(Refusal::NoSuchPool) => Ok(Swap::Dropped),
            Err(refusal) => Err(Error::Refused { what: WHAT, refusal }),
        }
    }
}

/// Plans the first table of the new `pool`, and returns it with the part of `SetClass` that stores it. Disks that are
/// unavailable or draining get no slots. Planning a large cluster blocks for a second.
///
/// The command is based on the version of the table of STANDARD in `view`. The removal of a disk changes that table
/// ([`TableKeeper::fence_all`]), so a plan that uses the removed disk is refused (decision 0039).
///
/// # Errors
///
/// [`Error::Meta`], [`Error::Placement`].
pub(crate) fn first_table(
    view: &dyn View,
    specs: &[DiskSpec],
    pool: PoolId,
    profile: Profile,
) -> Result<(Table, SetTable)> {
    let disks = specs.iter().filter(|spec| spec.state != DiskState::Draining).count();
    let vacant = Table::vacant_in(pool, profile, disks);
    let mut table = vacant.clone();
    table.apply(&placement::plan(&vacant, specs))?;
    let standard = query::pool_table(view, query::classes(view)?.standard_pool())?;
    let based_on = standard.map_or(0, |document| document.version);
    let command = SetTable { based_on, table: table.encode(), fences: fences(view, &vacant, &table)? };
    Ok((table, command))
}

/// Returns the epoch fence of each placement group that differs between two placement tables.
fn fences(view: &dyn View, before: &Table, after: &Table) -> Result<Vec<GroupFence>> {
    assert!(before.version() < after.version(), "every change of a placement table raises its version");
    assert!(before.profile() == after.profile(), "the number and the roles of the positions in a group never change");
    assert!(before.groups().len() <= after.groups().len(), "a placement group is never removed");
    debug_assert!(
        after.groups().all(|(group, row)| row.epoch == after.version() || before.group(group) == Some(row)),
        "every group that changes gets a new epoch, and so a new fence"
    );
    let mut fences = Vec::new();
    for (group, row) in after.groups().filter(|(_, row)| row.epoch == after.version()) {
        let accepted_before = query::group_fence(view, group)?.map(|fence| fence.accepted_from);
        let accepted_from = accepted_from(before, after, group, accepted_before);
        fences.push(GroupFence { group, epoch: row.epoch, accepted_from });
    }
    Ok(fences)
}

/// Returns the oldest epoch from which commits to `group` are accepted after the table has changed.
///
/// A group keeps accepting its earlier epochs unless one of its slots has a new write target. The copy or rebuild of
/// that slot would miss a shard that was written to the old target. A split also ends all earlier epochs: half of their
/// stripes now belong to another group, whose fence those commits would bypass.
fn accepted_from(before: &Table, after: &Table, group: GroupId, accepted_before: Option<Epoch>) -> Epoch {
    let is_split = before.groups().len() != after.groups().len();
    let slots = |table: &Table| table.group(group).map(|row| row.slots.clone()).unwrap_or_default();
    let retargeted = slots(before)
        .iter()
        .zip(&slots(after))
        .any(|(old, new)| old.write_target().is_some() && old.write_target() != new.write_target());
    let keeps = !is_split && !retargeted && before.version() != Epoch(0);
    accepted_before.filter(|_| keeps).unwrap_or(after.version())
}

#[cfg(test)]
mod tests {
    use placement::{Move, Slot};

    use super::*;
    use crate::testing::placed_table;

    #[test]
    fn older_epochs_are_accepted_until_a_target_changes_or_the_groups_split() {
        let before = placed_table((1, 1), 2);
        let slot = before.group(GroupId(0)).expect("group 0").slots[0];
        let Slot::Stable(from) = slot else { panic!("a first plan leaves stable slots") };
        let moving = Slot::Moving { from, to: DiskId(9) };
        let step = |before, after| Move { group: GroupId(0), index: 0, before, after };
        let changed = |table: &Table, splits, moves: &[Move]| {
            let mut next = table.clone();
            next.apply(&Plan { based_on: table.version(), splits, moves: moves.to_vec() }).expect("the plan is legal");
            next
        };
        let moves = changed(&before, 0, &[step(slot, moving)]);
        assert_eq!(accepted_from(&before, &moves, GroupId(0), Some(Epoch(1))), Epoch(2), "another target");
        let settled = changed(&moves, 0, &[step(moving, Slot::Stable(DiskId(9)))]);
        assert_eq!(accepted_from(&moves, &settled, GroupId(0), Some(Epoch(2))), Epoch(2), "the same target");
        let split = changed(&settled, 1, &[]);
        for group in [0, 255, 256, 511] {
            assert_eq!(accepted_from(&settled, &split, GroupId(group), Some(Epoch(2))), Epoch(4), "group {group}");
        }
        assert_eq!(
            accepted_from(&Table::vacant(before.profile(), 2), &before, GroupId(0), None),
            Epoch(1),
            "the first"
        );
    }
}
