//! The warnings about findings that stop deletions.

use std::collections::BTreeSet;

use cluster::{Cluster, CopyCheck, Doubt, DoubtId, Doubts};

use crate::error::{Error, Result};
use crate::maintenance::Maintenance;
use crate::maintenance::rewrite::has_tier;
use crate::tier::COPIED;

/// The prefix of the documents that describe replication sites.
const SITES: &str = "sites/site/";

impl Maintenance {
    /// Returns a warning for each open doubt about the metadata, for missing copies of the metadata, for each tier that
    /// another store uses, and for a copied store with a tier or a site.
    ///
    /// # Errors
    ///
    /// `Unavailable` when the metadata cannot be read.
    pub async fn deletion_warnings(&self) -> Result<Vec<String>> {
        let store = &self.shared.store;
        let view = store.metadata().read().await?.view;
        let doubts = Doubts::read(view.as_ref()).map_err(Error::of_document)?;
        let mut warnings: Vec<String> = doubts.open.iter().map(|(id, doubt)| warning(*id, doubt)).collect();
        warnings.extend(Cluster::copy_warning(view.as_ref()).map_err(Error::of_document)?);
        let is_copy = CopyCheck::is_marked(view.as_ref()).map_err(Error::of_document)?;
        let classes = store.cluster().topology().classes().clone();
        if is_copy && (has_tier(&classes) || store.documents().knows_any(SITES).await?) {
            warnings.push(COPIED.to_owned());
        }
        for url in BTreeSet::from_iter(classes.pools.keys().filter_map(|pool| Some(&classes.tier(*pool)?.url))) {
            warnings.extend(store.tiers().sharing(url).await?);
        }
        Ok(warnings)
    }
}

fn warning(id: DoubtId, Doubt { reason, holds_collection }: &Doubt) -> String {
    if id.is_about_dates() {
        return format!(
            "{reason} (copy those objects onto themselves or change the rules, and then run `stonecrop admin metadata \
             confirm`)"
        );
    }
    let effect = if *holds_collection { "may be outdated, so no space is freed" } else { "awaits a confirmation" };
    format!("the metadata {effect} ({reason}; check the data, and run `stonecrop admin metadata confirm`)")
}
