//! The warnings about findings that stop deletions until an operator acts.

use cluster::{CopyCheck, Doubt, Doubts};

use crate::error::{Error, Result};
use crate::maintenance::Maintenance;
use crate::maintenance::rewrite::has_tier;
use crate::tier::COPIED;

impl Maintenance {
    /// Returns a warning for each open doubt about the metadata, and one for a copied store that has a tier.
    ///
    /// # Errors
    ///
    /// `Unavailable` when the metadata cannot be read.
    pub async fn deletion_warnings(&self) -> Result<Vec<String>> {
        let store = &self.shared.store;
        let view = store.metadata().read().await?.view;
        let doubts = Doubts::read(view.as_ref()).map_err(Error::of_document)?;
        let mut warnings: Vec<String> = doubts.open.values().map(warning).collect();
        let is_copy = CopyCheck::is_marked(view.as_ref()).map_err(Error::of_document)?;
        warnings.extend((is_copy && has_tier(store.cluster().topology().classes())).then(|| COPIED.to_owned()));
        Ok(warnings)
    }
}

fn warning(Doubt { reason, holds_collection }: &Doubt) -> String {
    let effect = if *holds_collection { "may be outdated, so no space is freed" } else { "awaits a confirmation" };
    format!("the metadata {effect} ({reason}; check the data, and run `stonecrop admin metadata confirm`)")
}
