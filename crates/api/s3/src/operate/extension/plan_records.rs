//! The records of provisioning plans, which a backup saves in the member `plans` of its identities.
//!
//! Without them, a plan would recreate the keys that an operator has deleted, and would no longer revoke the grants
//! that it has made.

use std::collections::BTreeSet;

use identity::{Claim, ProvisionState};
use serde::{Deserialize, Serialize};
use store::Store;
use store::documents::Document;

use crate::error::{Error, ErrorCode, Result};

/// Stands for the nodes of the saved cluster. Their ids may belong to nodes that have never started with the plan.
const FORMER_NODE: u64 = u64::MAX;
/// Maximum number of records that one command adds.
const BATCH_SIZE: usize = 256;

/// The records of all plans of a store.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct PlanRecords {
    startup: Vec<ProvisionState>,
    applied: Vec<Claim>,
}

/// The identities of a backup, without the members that the identity directory reads.
#[derive(Deserialize)]
struct Saved {
    #[serde(default)]
    plans: PlanRecords,
}

impl PlanRecords {
    /// Reads the records. Call this before exporting the identities, so that no record is newer than its entry.
    pub(super) async fn read(store: &Store) -> Result<Self> {
        let mut records = Self::default();
        for Document { name, value, .. } in store.documents().list(ProvisionState::PREFIX.to_owned()).await? {
            let state = ProvisionState::decode(&name, &value)?;
            // The records of rate limits name no entry. A backup lacks the limits, so the plan must set them again.
            if state.entry.is_some() {
                let holders = state.holders.iter().map(|_| FORMER_NODE).collect();
                records.startup.push(ProvisionState { holders, ..state });
            }
        }
        for Document { name, value, .. } in store.documents().list(Claim::PREFIX.to_owned()).await? {
            records.applied.push(Claim::decode(&name, &value)?.restored());
        }
        Ok(records)
    }

    /// Adds the records to `identities`, which is the text of a JSON object with at least one member.
    pub(super) fn attach_to(&self, identities: &str) -> String {
        let plans = serde_json::to_string(self).expect("the records have only string keys");
        identities.replacen('{', &format!(r#"{{"plans":{plans},"#), 1)
    }

    /// Returns the records in the `identities` of a backup. A backup of release 0.8 or without access keys has none.
    pub(super) fn parse(identities: &str) -> Result<Self> {
        let corrupt = |_| {
            Error::with_message(ErrorCode::InvalidRequest, "The identities are corrupt, or come from a newer release")
        };
        Ok(serde_json::from_str::<Saved>(identities).map_err(corrupt)?.plans)
    }

    /// Stores the records of the entries for which the store has none.
    pub(super) async fn add_missing(self, store: &Store) -> Result<()> {
        let mut present = BTreeSet::new();
        for prefix in [ProvisionState::PREFIX, Claim::PREFIX] {
            present.extend(store.documents().list(prefix.to_owned()).await?.into_iter().map(|document| document.name));
        }
        let mut missing = Vec::new();
        for state in &self.startup {
            missing.extend(state.entry.as_deref().map(|entry| (ProvisionState::document_name(entry), state.encode())));
        }
        missing.extend(self.applied.iter().map(|claim| (Claim::document_name(&claim.entry), claim.encode())));
        missing.retain(|(name, _)| present.insert(name.clone()));
        for batch in missing.chunks(BATCH_SIZE) {
            let documents =
                batch.iter().cloned().map(|(name, value)| Document { name, version: 0, value: value.into() });
            store.documents().replace(documents.collect()).await?;
        }
        Ok(())
    }
}
