//! [`Notes`]: the provisioning records of entries that follow the protocol in `once`, and their claims.

use std::collections::BTreeSet;
use std::time::Duration;

use env::Env;
use identity::{Claim, ProvisionState};
use meta::command::{DocumentState, SetDocument, SetDocuments};
use meta::{Command, Consensus, query};

use crate::error::{Error, Result};

/// How long to wait for another node that has started to provision the same entry. A live node needs a few milliseconds
/// for each step.
const TIMEOUT: Duration = Duration::from_secs(3);

/// The maximum number of compare-and-swap attempts for one claim.
const ATTEMPTS_MAX: usize = 32;

/// Implements the methods of the same names for each [`Place`](crate::once::Place).
#[derive(Clone, Copy)]
pub(crate) struct Notes<'a> {
    pub(crate) env: &'a Env,
    pub(crate) consensus: &'a dyn Consensus,
}

impl Notes<'_> {
    pub(crate) async fn recall(self, name: String) -> Result<(u64, ProvisionState)> {
        let (wanted, reading) = (name.clone(), self.consensus.read().await?);
        let found = self.env.blocking(move || query::document(reading.view.as_ref(), &wanted)).await?;
        let note = found.as_ref().map(|found| ProvisionState::decode(&name, &found.value)).transpose()?;
        Ok((found.map_or(0, |found| found.version), note.unwrap_or_default()))
    }

    pub(crate) async fn note(self, name: String, version: u64, note: &ProvisionState) -> Result<bool> {
        self.swap(name, version, Some(note.encode())).await
    }

    async fn swap(self, name: String, version: u64, value: Option<Vec<u8>>) -> Result<bool> {
        let expected = if version == 0 { DocumentState::Absent } else { DocumentState::Version(version) };
        let document = SetDocument { name, expected, value };
        // The compare-and-swap fails if another node has updated the provisioning record first.
        let command = Command::SetDocuments(SetDocuments { documents: vec![document] });
        Ok(self.consensus.propose(command).await?.is_ok())
    }

    /// Returns the names of the recorded entries whose removal is not complete.
    pub(crate) async fn entries(self) -> Result<Vec<String>> {
        let view = self.consensus.read().await?.view;
        let list = move || query::documents(view.as_ref(), ProvisionState::PREFIX, None, usize::MAX);
        let mut entries = Vec::new();
        for (name, document) in self.env.blocking(list).await? {
            let state = ProvisionState::decode(&name, &document.value)?;
            if state.latest().is_some() || state.begun.is_some() {
                entries.extend(state.entry);
            }
        }
        Ok(entries)
    }

    /// Returns the version and the content of an entry's claim. The version is 0 if there is none.
    pub(crate) async fn claim(self, entry: &str) -> Result<(u64, Claim)> {
        let name = Claim::document_name(entry);
        let (wanted, view) = (name.clone(), self.consensus.read().await?.view);
        Ok(match self.env.blocking(move || query::document(view.as_ref(), &wanted)).await? {
            Some(found) => (found.version, Claim::decode(&name, &found.value)?),
            None => (0, Claim { entry: entry.to_owned(), ..Claim::default() }),
        })
    }

    /// Edits the claim of `entry`. `edit` is called again after a concurrent change.
    pub(crate) async fn change_claim(self, entry: &str, edit: &(dyn Fn(&mut Claim) + Sync)) -> Result<()> {
        for _ in 0..ATTEMPTS_MAX {
            let (version, stored) = self.claim(entry).await?;
            let mut claim = stored.clone();
            edit(&mut claim);
            let value = (!claim.plans.is_empty()).then(|| claim.encode());
            if claim == stored || self.swap(Claim::document_name(entry), version, value).await? {
                return Ok(());
            }
        }
        Err(Error::Contended)
    }

    /// Returns the entries that the applied plan `plan` claims.
    pub(crate) async fn claimed_by(self, plan: &str) -> Result<BTreeSet<String>> {
        let view = self.consensus.read().await?.view;
        let list = move || query::documents(view.as_ref(), Claim::PREFIX, None, usize::MAX);
        let mut entries = BTreeSet::new();
        for (name, document) in self.env.blocking(list).await? {
            let claim = Claim::decode(&name, &document.value)?;
            entries.extend(claim.plans.contains(plan).then_some(claim.entry));
        }
        Ok(entries)
    }

    pub(crate) async fn wait_for_other_node(self) {
        self.env.clock.sleep(TIMEOUT).await;
    }
}
