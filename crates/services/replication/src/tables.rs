//! The restrictions on replicating a bucket with a table catalog, whose replica must have all of it or nothing.

use bucket_config::ReplicationRule;
use store::Store;
use store::bucket::Bucket;

use crate::error::{Error, Result};
use crate::site::Sites;

const INEXACT: &str = "a bucket cannot have both a table catalog and a replication rule that has a prefix, or that \
                       omits deletions or delete markers";
pub(crate) const PAIRED: &str = "a bucket cannot have both a table catalog and two-way replication";

impl Sites {
    /// Checks that the replication of a bucket allows it to get a table catalog.
    ///
    /// # Errors
    ///
    /// [`Error::Invalid`], [`Error::Store`].
    pub async fn check_allows_catalog(&self, bucket: &Bucket) -> Result<()> {
        if self.store.warehouses().has_catalog(bucket).await? {
            return Ok(());
        }
        if self.pair_of(bucket).await?.is_some() {
            return Err(Error::Invalid(PAIRED));
        }
        let is_allowed = self.rules(bucket).await?.is_none_or(|all| all.rules.iter().all(suits_tables));
        if is_allowed { Ok(()) } else { Err(Error::Invalid(INEXACT)) }
    }

    /// Refuses `rules` if they would replicate a part of the catalog of a bucket or snapshot.
    pub(crate) async fn check_rules_suit(&self, bucket: &Bucket, rules: &[ReplicationRule]) -> Result<()> {
        let is_allowed = rules.iter().all(suits_tables) || !self.store.warehouses().has_catalog(bucket).await?;
        if is_allowed { Ok(()) } else { Err(Error::Invalid(INEXACT)) }
    }
}

/// Refuses a source that is still receiving its first copy of a catalog. Its own replica would serve torn tables.
pub(crate) async fn check_tables_are_complete(store: &Store, bucket: &Bucket) -> Result<()> {
    if store.warehouses().has_catalog(bucket).await? {
        store.warehouses().readable(bucket).await?;
    }
    Ok(())
}

/// A rule with a prefix separates records from files. A rule without deletions keeps dropped and renamed tables.
fn suits_tables(rule: &ReplicationRule) -> bool {
    !rule.is_enabled || (rule.prefix.is_empty() && rule.sends_markers && rule.removes)
}
