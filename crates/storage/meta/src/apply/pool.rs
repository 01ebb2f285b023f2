//! Storage classes, and the life of pools: open, closed, sealed, dropped.
//!
//! A pool never changes how it stores data. Another profile, disk kind, compression or tier opens a new pool. Pool ids
//! are never used again. The first `SetClass` stores the records of `STANDARD` and of the first pool, which are implied
//! until then.

use env::Bug;
use placement::PoolId;

use super::draft::{Decision, Draft};
use super::transition;
use crate::command::{ClassChange, DropPool, SealPool, SetClass, SetTable};
use crate::error::Result;
use crate::keys;
use crate::level;
use crate::outcome::{Refusal, Reply};
use crate::query::{self, Classes};
use crate::record::{FenceRecord, Medium, POOLS_MAX, PoolRecord, PoolState, StorageClass, UnknownFields};
use crate::view::TreeId;

impl Draft<'_> {
    /// Returns the storage classes. Refuses while some manifests are not yet in the write index, because the write
    /// index then does not show which pool a write is in.
    pub(super) fn require_classes(&self) -> Decision<Classes> {
        if self.state.ungathered.is_some() {
            return Err(Refusal::Preparing.into());
        }
        Ok(query::classes(self.view())?)
    }
}

pub(super) fn set_class(draft: &mut Draft<'_>, command: &SetClass) -> Decision<Reply> {
    let SetClass { class, expected, ref change } = *command;
    let mut classes = draft.require_classes()?;
    if classes.classes.get(&class).map(|record| record.pool) != expected {
        return Err(Refusal::ClassChanged.into());
    }
    let present = expected.and_then(|pool| classes.pools.get_mut(&pool));
    match (change, present) {
        (ClassChange::Amend(medium), Some(present)) if present.medium.stores_like(medium) => {
            present.medium = medium.clone();
        }
        (ClassChange::Remove, Some(present)) if class != StorageClass::Standard => {
            present.state = PoolState::Closed;
            classes.classes.remove(&class);
            draft.remove(TreeId::Internal, keys::class(class));
        }
        (ClassChange::Open { pool, medium, table, former_profiles }, present) => {
            if let Some(present) = present {
                present.state = PoolState::Closed;
            }
            open(draft, &mut classes, (class, *pool), medium, table.as_ref())?;
            let record = classes.classes.entry(class).or_default();
            (record.pool, record.former_profiles) = (*pool, former_profiles.clone());
        }
        (ClassChange::Readdress { former_urls, tier }, _) if level::TIER_ADDRESSES <= draft.view().level() => {
            for record in classes.pools.values_mut() {
                if matches!(&record.medium, Medium::Tier(former) if former_urls.contains(&former.url)) {
                    record.medium = Medium::Tier(tier.clone());
                }
            }
        }
        (ClassChange::Amend(_) | ClassChange::Remove | ClassChange::Readdress { .. }, _) => {
            return Err(Refusal::InvalidClass.into());
        }
    }
    if expected.is_none() {
        transition::request_scan(draft);
    }
    debug_assert!(
        classes
            .classes
            .values()
            .all(|class| classes.pools.get(&class.pool).is_some_and(|pool| pool.state == PoolState::Open)),
        "every storage class has an open pool"
    );
    // All records are written, which stores the implied ones too. There are at most `POOLS_MAX` pools.
    classes.classes.iter().for_each(|(class, record)| draft.put(TreeId::Internal, keys::class(*class), record));
    classes.pools.iter().for_each(|(pool, record)| draft.put(TreeId::Internal, keys::pool(*pool), record));
    Ok(Reply::Done)
}

/// Adds a new open pool to `classes`, and stores its placement table.
fn open(
    draft: &mut Draft<'_>,
    classes: &mut Classes,
    (class, pool): (StorageClass, PoolId),
    medium: &Medium,
    table: Option<&SetTable>,
) -> Decision<()> {
    if pool != classes.next_pool {
        return Err(Refusal::ClassChanged.into());
    }
    if POOLS_MAX <= classes.pools.len() || pool <= draft.state.last_pool {
        return Err(Refusal::InvalidClass.into());
    }
    match (medium, table) {
        (Medium::Disks(_), Some(table)) => {
            let version = query::pool_table(draft.view(), classes.standard_pool())?.map_or(0, |table| table.version);
            if version != table.based_on {
                return Err(Refusal::VersionChanged { version }.into());
            }
            store_table(draft, pool, 0, table)?;
        }
        (Medium::Tier(_), None) if class != StorageClass::Standard => {}
        _ => return Err(Refusal::InvalidClass.into()),
    }
    let record = PoolRecord { class, medium: medium.clone(), ..PoolRecord::default() };
    classes.pools.insert(pool, record);
    draft.state.last_pool = pool;
    Ok(())
}

/// Replaces the placement table of a pool. The pool's state is not changed, so a sealed pool stays sealed.
pub(super) fn set_table(draft: &mut Draft<'_>, pool: PoolId, command: &SetTable) -> Decision<Reply> {
    find(draft, pool)?.filter(|record| matches!(record.medium, Medium::Disks(_))).ok_or(Refusal::NoSuchPool)?;
    Ok(Reply::Version(store_table(draft, pool, command.based_on, command)?))
}

/// Stores a placement table and its fences if the present table has the version `based_on`. Returns the new version.
fn store_table(draft: &mut Draft<'_>, pool: PoolId, based_on: u64, command: &SetTable) -> Decision<u64> {
    let mut table = query::pool_table(draft.view(), pool)?.unwrap_or_default();
    if table.version != based_on {
        return Err(Refusal::VersionChanged { version: table.version }.into());
    }
    if command.fences.iter().any(|fence| fence.group.pool() != pool) {
        return Err(Refusal::InvalidClass.into());
    }
    table.version += 1;
    table.modified = draft.now();
    table.value = command.table.clone().into();
    draft.put(TreeId::Internal, keys::pool_table(pool), &table);
    for fence in &command.fences {
        let record =
            FenceRecord { epoch: fence.epoch, accepted_from: fence.accepted_from, unknown: UnknownFields::default() };
        draft.put(TreeId::Internal, keys::fence(fence.group), &record);
    }
    Ok(table.version)
}

pub(super) fn seal(draft: &mut Draft<'_>, command: &SealPool) -> Decision<Reply> {
    let Some(record) = require_opened(draft, command.pool)? else { return Ok(Reply::Done) };
    match record.state {
        PoolState::Open => return Err(Refusal::PoolInUse.into()),
        PoolState::Closed => {
            draft.put(TreeId::Internal, keys::pool(command.pool), &PoolRecord { state: PoolState::Sealed, ..record });
        }
        PoolState::Sealed => {}
    }
    Ok(Reply::Done)
}

pub(super) fn drop(draft: &mut Draft<'_>, command: &DropPool) -> Decision<Reply> {
    let pool = command.pool;
    let Some(record) = require_opened(draft, pool)? else { return Ok(Reply::Done) };
    let has_deletions = !query::deletions(draft.view(), pool, u64::MAX, None, 1)?.is_empty();
    if record.state != PoolState::Sealed || (has_deletions && !Bug::DropBeforeDeletions.is_injected()) {
        return Err(Refusal::PoolInUse.into());
    }
    draft.remove(TreeId::Internal, keys::pool(pool));
    if draft.holds(TreeId::Internal, &keys::pool_table(pool))? {
        draft.remove(TreeId::Internal, keys::pool_table(pool));
    }
    let prefix = keys::fences(pool);
    let mut cursor = draft.view().cursor(TreeId::Internal)?;
    cursor.seek(&prefix)?;
    while let Some((key, _)) = cursor.next()?.filter(|(key, _)| key.starts_with(&prefix)) {
        draft.remove(TreeId::Internal, key);
    }
    Ok(Reply::Done)
}

/// Refuses a commit to a pool that is sealed or dropped.
pub(super) fn check_unsealed(draft: &Draft<'_>, pool: PoolId) -> Decision<()> {
    if !draft.state.has_pools() {
        return Ok(());
    }
    let is_unsealed = Bug::TableChangeUnseals.is_injected()
        && query::pool_table(draft.view(), pool)?.is_some_and(|table| 1 < table.version);
    let accepts = is_unsealed || find(draft, pool)?.is_some_and(|record| record.state != PoolState::Sealed);
    if accepts { Ok(()) } else { Err(Refusal::PoolSealed.into()) }
}

/// Returns a pool, or `None` if it was dropped. Refuses an id that no pool has had yet.
fn require_opened(draft: &Draft<'_>, pool: PoolId) -> Decision<Option<PoolRecord>> {
    if draft.state.last_pool < pool { Err(Refusal::NoSuchPool.into()) } else { Ok(find(draft, pool)?) }
}

/// Returns a pool. The first pool is implied while it is the only one.
fn find(draft: &Draft<'_>, pool: PoolId) -> Result<Option<PoolRecord>> {
    let is_implied = pool == PoolId::FIRST && !draft.state.has_pools();
    Ok(draft.read(TreeId::Internal, &keys::pool(pool))?.or_else(|| is_implied.then(PoolRecord::default)))
}
