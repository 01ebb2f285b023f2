//! Metadata tables: a bucket's changes and objects as Iceberg tables, as in Amazon S3 Metadata (decision 0067).
//!
//! A request stores a `configuration` and creates the tables in the account's warehouse. On the leader, `schedule`
//! then updates the `journal` from the change feed and the `inventory` from snapshots. Both encode `rows`, and commit
//! to their `table` as a `client` of the catalog.

mod client;
mod configuration;
mod inventory;
mod journal;
mod rows;
mod schedule;
mod table;

use std::sync::Arc;

use futures_util::future::BoxFuture;
use iceberg::Identifier;
use jobs::Group;
use store::bucket::Bucket;

pub use self::configuration::{MetadataConfiguration, TableEncryption, TableState, TableStatus};
pub use self::schedule::Pacing;
use crate::caller::Resource;
use crate::catalog::Catalog;
use crate::error::Result;

const NAMESPACE_PREFIX: &str = "b_";

/// One of the two metadata tables of a bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MetadataTable {
    /// One row for each change.
    Journal,
    /// One row for each version.
    Inventory,
}

impl MetadataTable {
    /// Returns the name of the table.
    pub fn name(self) -> &'static str {
        match self {
            Self::Journal => "journal",
            Self::Inventory => "inventory",
        }
    }

    /// Returns the name of the bucket that holds the metadata tables of an account.
    pub fn warehouse(account_id: &str) -> String {
        format!("tables-{account_id}")
    }

    /// Returns the namespace of a bucket's tables. Bucket names have no underscores, so each has its own.
    pub fn namespace(bucket: &str) -> String {
        format!("{NAMESPACE_PREFIX}{}", bucket.replace('.', "_"))
    }

    /// Returns whether a name in [`MetadataTable::warehouse`] is reserved for a metadata table.
    pub fn is_reserved(Resource { namespace, name, .. }: &Resource) -> bool {
        namespace.as_ref().is_some_and(|levels| levels.starts_with(NAMESPACE_PREFIX) && !levels.contains('.'))
            && [Self::Journal, Self::Inventory].iter().any(|table| Some(table.name()) == name.as_deref())
    }

    fn identifier(self, source: &Bucket) -> Identifier {
        Identifier { namespace: vec![Self::namespace(&source.name)], name: self.name().to_owned() }
    }
}

impl Catalog {
    /// Returns the metadata configuration of a bucket.
    ///
    /// # Errors
    ///
    /// Fails if it cannot be read.
    pub async fn metadata_configuration(&self, source: &Bucket) -> Result<Option<MetadataConfiguration>> {
        MetadataConfiguration::read(self, source).await
    }

    /// Creates a metadata table of `source` in `warehouse`, or adopts the one that an earlier configuration has left.
    ///
    /// # Errors
    ///
    /// `Invalid` if another table or the journal of a deleted bucket has the name, and the errors of a commit.
    pub fn prepare_metadata_table<'a>(
        &'a self,
        [source, warehouse]: [&'a Bucket; 2],
        table: MetadataTable,
        encryption: Option<TableEncryption>,
    ) -> BoxFuture<'a, Result<TableState>> {
        Box::pin(async move {
            let uuid = table::create(self, [source, warehouse], table).await?;
            let status = if table == MetadataTable::Journal { TableStatus::Active } else { TableStatus::Backfilling };
            Ok(TableState { uuid, warehouse: warehouse.name.clone(), encryption, status })
        })
    }

    /// Stores a first configuration. The journal gets all changes that follow the call.
    ///
    /// # Errors
    ///
    /// `AlreadyExists` if the bucket has a configuration.
    pub async fn create_metadata_configuration(
        &self,
        source: &Bucket,
        (journal, expiration_days): (TableState, Option<u32>),
        inventory: Option<TableState>,
    ) -> Result<()> {
        let start = journal::present_position(self, source).await?;
        let wanted = MetadataConfiguration::new(start, journal, expiration_days, inventory);
        wanted.create(self, source).await?;
        self.inventory_requests.notify_one();
        Ok(())
    }

    /// Stores the configuration of a backup or of a replica's source. It creates no table, because their warehouse may
    /// be restored or promoted later. The updates fail until then.
    ///
    /// # Errors
    ///
    /// Fails if the configuration cannot be changed.
    pub async fn inherit_metadata_configuration(&self, source: &Bucket, mut copy: MetadataConfiguration) -> Result<()> {
        copy.start = journal::present_position(self, source).await?.to_string();
        copy.replace(self, source).await
    }

    /// Sets the number of days for which the journal keeps its rows. Returns `false` if there is no configuration.
    ///
    /// # Errors
    ///
    /// Fails if the configuration cannot be changed.
    pub async fn set_journal_expiration(&self, source: &Bucket, days: Option<u32>) -> Result<bool> {
        MetadataConfiguration::change(self, source, &|configuration| configuration.expiration_days = days).await
    }

    /// Records that the replica `source` is about to be promoted. A journal that returns from another site continues
    /// with the changes that follow.
    ///
    /// # Errors
    ///
    /// Fails if the configuration cannot be changed.
    pub async fn note_promotion(&self, source: &Bucket) -> Result<()> {
        let has_level = self.store.require_level(meta::level::JOURNAL_CLUSTERS).is_ok();
        if !has_level || MetadataConfiguration::read(self, source).await?.is_none() {
            return Ok(());
        }
        let position = journal::present_position(self, source).await?.to_string();
        let set = |configuration: &mut MetadataConfiguration| configuration.promoted = Some(position.clone());
        MetadataConfiguration::change(self, source, &set).await.map(drop)
    }

    /// Enables or disables the inventory table. Returns `false` if there is no configuration.
    ///
    /// # Errors
    ///
    /// Fails if the configuration cannot be changed.
    pub async fn set_inventory_table(&self, source: &Bucket, wanted: Option<TableState>) -> Result<bool> {
        let set = |configuration: &mut MetadataConfiguration| {
            let both = configuration.inventory.as_ref().zip(wanted.as_ref());
            if !both.is_some_and(|(present, wanted)| present.has_settings_of(wanted)) {
                configuration.inventory.clone_from(&wanted);
            }
        };
        let exists = MetadataConfiguration::change(self, source, &set).await?;
        match wanted {
            Some(_) => self.inventory_requests.notify_one(),
            None => inventory::release_snapshots(self, source, None).await?,
        }
        Ok(exists)
    }

    /// Stops the updates of a bucket's metadata tables. The tables remain.
    ///
    /// # Errors
    ///
    /// Fails if the configuration cannot be changed.
    pub async fn delete_metadata_configuration(&self, source: &Bucket) -> Result<()> {
        MetadataConfiguration::delete(self, source).await?;
        inventory::release_snapshots(self, source, None).await
    }

    /// Starts the jobs that update metadata tables on the leader.
    pub fn start_metadata_tables(self: &Arc<Self>, group: &Group, pacing: Pacing) {
        // A long update of an inventory must not delay the journals.
        for table in [MetadataTable::Journal, MetadataTable::Inventory] {
            schedule::start(group, self.clone(), table, pacing);
        }
    }
}
