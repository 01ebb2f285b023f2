//! An operator's requests for garbage collection: a scan, the rewriting of bundles, and optionally compaction.
//!
//! The work runs in a background task of this node, so that it continues when the caller stops waiting.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;

use crate::error::{Error, Result};
use crate::gate::HELD;
use crate::maintenance::{BundleSelection, CompactionReport, Maintenance, Retired, Rewritten};

/// Timeout for a caller that waits for its request.
const TIMEOUT: Duration = Duration::from_secs(20);

/// The result of a requested garbage collection.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Reclaimed {
    /// The result of the scan.
    pub retired: Retired,
    /// The result of rewriting bundles.
    pub rewritten: Rewritten,
}

/// The requests of one node, which are numbered from 1.
#[derive(Default)]
pub(super) struct ReclaimRequests {
    latest: watch::Sender<Latest>,
    /// The number of the last request that was carried out, with its result or the reason for its failure.
    finished: watch::Sender<Option<(u64, Result<Reclaimed, String>)>>,
    /// The same for the last request for [`BundleSelection::All`].
    finished_all: Mutex<Option<(u64, Result<Reclaimed, String>)>>,
    /// The progress of that request, or of its successor.
    pub(super) compaction: Mutex<CompactionReport>,
}

/// The number of the latest request, and that of the latest one for [`BundleSelection::All`].
#[derive(Clone, Copy, Default)]
struct Latest {
    any: u64,
    for_all: u64,
}

impl Maintenance {
    /// Requests a garbage collection scan and the rewriting of the selected bundles, and waits for both. Returns `None`
    /// after a timeout. The work continues in that case. [`BundleSelection::All`] also compacts the disks of all nodes.
    ///
    /// # Errors
    ///
    /// `Unavailable` when the scan fails, or a bundle cannot be rewritten now.
    pub async fn reclaim(&self, selection: BundleSelection) -> Result<Option<Reclaimed>> {
        let mut finished = self.shared.reclaim_requests.finished.subscribe();
        let number = self.request_reclaim(selection);
        let done = tokio::select! {
            biased;
            Ok(done) = finished.wait_for(|done| done.as_ref().is_some_and(|(last, _)| number <= *last)) => done.clone(),
            () = self.shared.store.env().clock.sleep(TIMEOUT) => None,
        };
        done.map(|(_, result)| result.map_err(|reason| Error::Unavailable { reason })).transpose()
    }

    /// Makes the request of [`Maintenance::reclaim`] without waiting, and returns its number.
    pub fn request_reclaim(&self, selection: BundleSelection) -> u64 {
        let mut number = 0;
        self.shared.reclaim_requests.latest.send_modify(|latest| {
            number = latest.any + 1;
            *latest = Latest {
                any: number,
                for_all: if selection == BundleSelection::All { number } else { latest.for_all },
            };
        });
        number
    }

    /// Returns the result of the latest request for [`BundleSelection::All`] once it has ended, and its progress.
    /// Returns `None` if there was no such request since this node started.
    ///
    /// # Errors
    ///
    /// `Unavailable` if the request has failed.
    pub fn reclaim_progress(&self) -> Result<Option<(Option<Reclaimed>, CompactionReport)>> {
        let requests = &self.shared.reclaim_requests;
        let number = requests.latest.borrow().for_all;
        if number == 0 {
            return Ok(None);
        }
        let done = requests.finished_all.lock().clone().filter(|(last, _)| number <= *last);
        let done = done.map(|(_, result)| result.map_err(|reason| Error::Unavailable { reason })).transpose()?;
        Ok(Some((done, requests.compaction.lock().clone())))
    }

    /// Carries out the requests. One run satisfies all that have arrived before it began.
    pub(super) async fn serve_reclaim_requests(self, job: jobs::JobHandle) {
        let (requests, mut served) = (&self.shared.reclaim_requests, 0);
        let mut latest = requests.latest.subscribe();
        while let Ok(Latest { any, for_all }) =
            latest.wait_for(|latest| served < latest.any).await.map(|latest| *latest)
        {
            let selection = if served < for_all { BundleSelection::All } else { BundleSelection::Due };
            let result = if selection == BundleSelection::All {
                let result = self.compact_after(self.scan_and_rewrite(selection)).await;
                *requests.finished_all.lock() = Some((any, result.clone()));
                result
            } else {
                self.scan_and_rewrite(selection).await
            };
            if let Err(error) = &result {
                tracing::warn!(%error, "requested garbage collection failed");
            }
            if result.as_ref().is_err_and(|reason| reason == HELD) {
                job.stand_by()
            } else {
                job.record(&result)
            }
            served = any;
            requests.finished.send_replace(Some((served, result)));
        }
    }

    async fn scan_and_rewrite(&self, selection: BundleSelection) -> Result<Reclaimed, String> {
        if self.shared.store.gate().is_shut().await.map_err(|error| error.to_string())? {
            return Err(HELD.to_owned());
        }
        let retired = self.reclaimer().run().await.map_err(|error| format!("the scan has failed ({error})"))?;
        if self.reclaimer().is_faulty() {
            return Err("garbage collection on this node has stopped because of a bug; see its log".to_owned());
        }
        let rewritten = self.packer().rewrite(selection).await;
        Ok(Reclaimed {
            retired,
            rewritten: rewritten.map_err(|error| format!("bundles cannot be rewritten now ({error})"))?,
        })
    }
}
