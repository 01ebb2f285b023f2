//! A workload that appends numbered changes to one document. A change reported as failed must never appear in it.
//!
//! Unlike object commands, these commands must not be proposed twice.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use meta::command::{DocumentState, SetDocument};
use meta::{Command, Reply, query};
use parking_lot::Mutex;

use super::history::History;
use super::machine::Machine;
use crate::oracle::Violation;
use crate::rng::Rng;

const NAME: &str = "simulation/ledger";
/// Maximum interval between two changes to the ledger, the metadata document that this workload appends to.
const INTERVAL_MILLIS: u64 = 20;
/// Interval between attempts to read the ledger.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The workload that appends numbered changes to one metadata document, the ledger. It is the ledger's only writer.
pub(super) struct Ledger {
    pub(super) machines: Arc<Vec<Arc<Machine>>>,
    pub(super) history: Arc<Mutex<History>>,
    pub(super) rng: Rng,
    pub(super) reported: Mutex<Reported>,
}

/// The outcomes that the cluster reported for changes to the ledger document, by change number.
#[derive(Default)]
pub(super) struct Reported {
    made: BTreeSet<u32>,
    refused: BTreeSet<u32>,
}

/// The version and content of the ledger document.
type Page = (u64, Vec<u32>);

impl Ledger {
    /// Appends changes to the ledger document until virtual time `until`.
    ///
    /// # Errors
    ///
    /// Fails if the ledger contradicts the reported outcomes.
    #[expect(clippy::disallowed_methods, reason = "tokio's time is simulated here")]
    pub(super) async fn work(&self, until: Duration) -> Result<(), Violation> {
        let mut known = None;
        let mut number = 0;
        while turmoil::elapsed() < until {
            tokio::time::sleep(self.rng.millis(0, INTERVAL_MILLIS)).await;
            let Some((version, mut numbers)) = known.take() else {
                known = self.read().await?;
                continue;
            };
            number += 1;
            numbers.push(number);
            let set = self.set(version, &numbers).await;
            self.history.lock().note(turmoil::elapsed(), &format!("ledger: {number} {set:?}"));
            match set {
                Set::Made(version) => {
                    self.reported.lock().made.insert(number);
                    known = Some((version, numbers));
                }
                Set::Refused => drop(self.reported.lock().refused.insert(number)),
                Set::Unknown => {}
            }
        }
        Ok(())
    }

    /// Compares the ledger document with the reported outcomes of its changes, retrying until a read succeeds.
    ///
    /// # Errors
    ///
    /// Fails if they differ, or if no read succeeds before virtual time `deadline`.
    #[expect(clippy::disallowed_methods, reason = "tokio's time is simulated here")]
    pub(super) async fn look(&self, deadline: Duration) -> Result<(), Violation> {
        while self.read().await?.is_none() {
            if deadline < turmoil::elapsed() {
                return Err(Violation("the ledger is still unreadable after all faults have ended".to_owned()));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    async fn read(&self) -> Result<Option<Page>, Violation> {
        let machine = &self.machines[self.any()];
        let read = machine.door.visit(|node| async move {
            let reading = node.cluster.consensus().read().await?;
            query::document(reading.view.as_ref(), NAME)
        });
        let Ok(Ok(document)) = read.await else { return Ok(None) };
        let (version, bytes) = document.map_or((0, Vec::new()), |found| (found.version, found.value.to_vec()));
        let numbers: Vec<u32> = bytes.as_chunks().0.iter().copied().map(u32::from_le_bytes).collect();
        let reported = self.reported.lock();
        if let Some(number) = numbers.iter().find(|number| reported.refused.contains(number)) {
            return Err(Violation(format!("change {number} of the ledger was applied, but was reported as failed")));
        }
        if let Some(number) = reported.made.iter().find(|number| !numbers.contains(number)) {
            return Err(Violation(format!("change {number} of the ledger is lost")));
        }
        Ok(Some((version, numbers)))
    }

    async fn set(&self, version: u64, numbers: &[u32]) -> Set {
        let leader = self.machines.iter().position(|machine| machine.is_leader());
        let machine = leader.filter(|_| self.rng.below(4) != 0).unwrap_or_else(|| self.any());
        let expected = if version == 0 { DocumentState::Absent } else { DocumentState::Version(version) };
        let value = numbers.iter().flat_map(|number| number.to_le_bytes()).collect();
        let command = Command::SetDocument(SetDocument { name: NAME.to_owned(), expected, value: Some(value) });
        let proposed =
            self.machines[machine].door.visit(|node| async move { node.cluster.consensus().propose(command).await });
        match proposed.await {
            Ok(Ok(Ok(Reply::Version(version)))) => Set::Made(version),
            Ok(Ok(Err(_))) => Set::Refused,
            // These errors of a proposal guarantee that the ledger document did not change.
            Ok(Err(meta::Error::Full | meta::Error::Overloaded | meta::Error::NoQuorum | meta::Error::Stopping)) => {
                Set::Refused
            }
            _ => Set::Unknown,
        }
    }

    fn any(&self) -> usize {
        usize::try_from(self.rng.below(self.machines.len() as u64)).expect("an index fits")
    }
}

/// The outcome that the cluster reported for a change to the ledger document.
#[derive(Clone, Copy, Debug)]
enum Set {
    /// The change committed, and the ledger document now has this version.
    Made(u64),
    Refused,
    Unknown,
}
