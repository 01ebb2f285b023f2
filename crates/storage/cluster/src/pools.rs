//! [`Pools`]: the storage classes and the placement table of each pool, as one state of the metadata has them.

use std::collections::BTreeMap;
use std::sync::Arc;

use meta::record::{DiskPool, PoolState, StorageClass};
use meta::{View, query};
use placement::{PoolId, Profile, Table};

use crate::error::{Error, Result};
use crate::topology::stand_ins::uses_stand_ins;

/// A placement table, and the version of the metadata document that holds it.
#[derive(Clone)]
pub(crate) struct StoredTable {
    pub(crate) table: Arc<Table>,
    /// The version is 0 for the first table of a new cluster, until that table is stored.
    pub(crate) version: u64,
}

/// The storage classes, and the placement tables of all pools on disks.
///
/// Invariant: the open pool of the class STANDARD has a table.
#[derive(Clone)]
pub(crate) struct Pools {
    classes: Arc<query::Classes>,
    tables: BTreeMap<PoolId, StoredTable>,
}

impl Pools {
    /// Creates the pools of a new cluster, whose only table has not been stored yet.
    pub(crate) fn first(table: Table) -> Self {
        assert_eq!(table.pool(), PoolId::FIRST, "a new cluster has only the first pool");
        let stored = StoredTable { table: Arc::new(table), version: 0 };
        Self { classes: Arc::default(), tables: BTreeMap::from([(PoolId::FIRST, stored)]) }
    }

    /// Reads the pools from `view`. Returns `None` if the cluster has not stored its first table yet.
    ///
    /// # Errors
    ///
    /// [`Error::Meta`], [`Error::Placement`].
    pub(crate) fn read(view: &dyn View) -> Result<Option<Self>> {
        Self::read_reusing(view, &BTreeMap::new())
    }

    /// Reads the pools from `view`, and decodes only the tables whose version differs from that in `self`. Returns a
    /// copy of `self` if `view` has no table yet.
    ///
    /// # Errors
    ///
    /// As [`Pools::read`].
    pub(crate) fn read_again(&self, view: &dyn View) -> Result<Self> {
        Ok(Self::read_reusing(view, &self.tables)?.unwrap_or_else(|| self.clone()))
    }

    fn read_reusing(view: &dyn View, known: &BTreeMap<PoolId, StoredTable>) -> Result<Option<Self>> {
        let classes = query::classes(view)?;
        let mut tables = BTreeMap::new();
        for (pool, _, _) in classes.disk_pools() {
            let Some(document) = query::pool_table(view, pool)? else { continue };
            let table = match known.get(&pool).filter(|known| known.version == document.version) {
                Some(known) => known.table.clone(),
                None => Arc::new(Table::decode_in(pool, &document.value)?),
            };
            tables.insert(pool, StoredTable { table, version: document.version });
        }
        if tables.contains_key(&classes.standard_pool()) {
            Ok(Some(Self { classes: Arc::new(classes), tables }))
        } else if classes.is_initial() {
            Ok(None)
        } else {
            Err(meta::Error::Inconsistent("the pool of the class STANDARD has no placement table").into())
        }
    }

    /// Returns the storage classes and the records of their pools.
    pub(crate) fn classes(&self) -> &Arc<query::Classes> {
        &self.classes
    }

    /// Returns the table of `pool`, or `None` for a tier and for a pool that does not exist.
    pub(crate) fn stored(&self, pool: PoolId) -> Option<&StoredTable> {
        self.tables.get(&pool)
    }

    /// Returns the table of the open pool of the class STANDARD.
    pub(crate) fn standard(&self) -> &StoredTable {
        &self.tables[&self.classes.standard_pool()]
    }

    /// Returns the tables in the order of their pools.
    pub(crate) fn tables(&self) -> impl Iterator<Item = &Arc<Table>> {
        self.tables.values().map(|stored| &stored.table)
    }

    /// Returns whether the disks of metadata nodes can have shards of some pool.
    pub(crate) fn has_stand_ins(&self) -> bool {
        self.tables().any(|table| uses_stand_ins(table.profile()))
    }

    /// Returns each table with the settings and the state of its pool.
    pub(crate) fn on_disks(&self) -> impl Iterator<Item = (&Arc<Table>, &DiskPool, PoolState)> {
        let pools = self.classes.disk_pools();
        pools.filter_map(|(pool, record, settings)| Some((&self.stored(pool)?.table, settings, record.state)))
    }

    /// Checks the profile that a server was started with. A former profile of the class STANDARD is accepted, so that
    /// the server's command line may stay the same when the class changes.
    ///
    /// # Errors
    ///
    /// [`Error::ProfileChanged`] if STANDARD has never had the profile `wanted`.
    pub(crate) fn check_profile(&self, wanted: Profile) -> Result<()> {
        let existing = self.standard().table.profile();
        let standard = self.classes.classes.get(&StorageClass::Standard);
        let is_former = standard.is_some_and(|class| class.former_profiles.contains(&wanted));
        if wanted == existing || is_former { Ok(()) } else { Err(Error::ProfileChanged { existing, wanted }) }
    }

    /// Replaces the table of an existing pool with `stored`, if that is newer.
    pub(crate) fn advance(&mut self, stored: &StoredTable) {
        if let Some(known) = self.tables.get_mut(&stored.table.pool()).filter(|known| known.version < stored.version) {
            known.clone_from(stored);
        }
    }

    /// Takes over each table of `other` that is newer than the table of the same pool in `self`.
    pub(crate) fn advance_to(&mut self, other: &Self) {
        other.tables.values().for_each(|stored| self.advance(stored));
    }

    /// Returns whether `other` has the same classes and the same versions of all tables.
    pub(crate) fn is_like(&self, other: &Self) -> bool {
        let version = |(pool, stored): (&PoolId, &StoredTable)| (*pool, stored.version);
        self.classes == other.classes && self.tables.iter().map(version).eq(other.tables.iter().map(version))
    }

    /// Combines `classes` with the `tables` of their pools.
    #[cfg(test)]
    pub(crate) fn of(classes: query::Classes, tables: Vec<Table>) -> Self {
        let stored = |table: Table| (table.pool(), StoredTable { table: Arc::new(table), version: 1 });
        Self { classes: Arc::new(classes), tables: tables.into_iter().map(stored).collect() }
    }
}

/// Returns whether a pool with `settings` may use a disk of `kind`.
pub(crate) fn is_of_kind(settings: &DiskPool, kind: Option<&str>) -> bool {
    settings.disk_kind.is_none() || settings.disk_kind.as_deref() == kind
}
