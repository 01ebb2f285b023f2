//! [`Speculation`]: runs a request on this node's state, which may be stale, and validates its reads afterwards.
//!
//! The speculation is a task-local value. `Metadata` consults it for every read and every proposal, so an operation
//! needs no list of the records on which it depends. Decision 0092 has the rule.

use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use meta::command::{Guard, ReadSet};
use meta::level::{self, FeatureLevel};
use meta::{Command, Cursor, Reading, Refusal, Reply, Summary, TreeId, View};
use parking_lot::Mutex;

use crate::error::{Error, ProposeError, Result};
use crate::metadata::Metadata;
use crate::store::Store;

tokio::task_local! {
    static CURRENT: Arc<Speculation>;
}

/// One attempt to serve a request without a read round. The request must run its steps one after another, in one task.
pub struct Speculation {
    store: Store,
    /// The feature level at the start. Operations read the level without a lookup.
    level: FeatureLevel,
    phase: Mutex<Phase>,
}

enum Phase {
    /// The request has had no effect, and its reads are unconfirmed.
    Reading(ReadSet),
    /// A commit or a read round is checking the reads.
    Checking,
    /// A read round has confirmed the reads. The request continues like any other.
    Confirmed,
    /// A commit has confirmed the reads. This node may still lag, so further reads need a read round.
    Committed,
    /// The reads are outdated or cannot be checked. The request has had no effect and never will.
    Stale,
    /// The check has no result. A guarded command may still take effect.
    Failed(Error),
}

impl Store {
    /// Starts a speculation, if the feature level allows it and a read round would take a round trip.
    pub fn speculate(&self) -> Option<Arc<Speculation>> {
        if !self.cluster().commits_through_others() {
            return None;
        }
        let level = self.cluster().consensus().newest().view.level();
        let phase = Mutex::new(Phase::Reading(ReadSet::default()));
        (level::GUARDS <= level).then(|| Arc::new(Speculation { store: self.clone(), level, phase }))
    }
}

impl Speculation {
    /// The log index with which a speculating request looks up its bucket. Every state is at least as new.
    pub const ANY_INDEX: u64 = 0;

    /// Runs `request`, and returns its output once its reads are confirmed. Returns `None` if they were stale. The
    /// request has then had no effect, and the caller repeats it without a speculation.
    ///
    /// # Errors
    ///
    /// `Unavailable` if the check has no result. The request may still take effect, and must not be repeated.
    pub async fn run<T>(self: &Arc<Self>, request: impl Future<Output = T>) -> Result<Option<T>> {
        let output = CURRENT.scope(self.clone(), request).await;
        self.end_if_unused();
        match self.confirm().await {
            Ok(()) => Ok(Some(output)),
            Err(_) if matches!(*self.phase.lock(), Phase::Stale) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Returns this node's newest state. All lookups in it are recorded, and fail once the check has begun.
    pub fn reading(self: &Arc<Self>) -> Reading {
        self.recorded(self.store.cluster().consensus().newest())
    }

    /// Ends the speculation if nothing was read yet. The request must then make its own read round before it reads.
    pub fn end_if_unused(&self) {
        let mut phase = self.phase.lock();
        if matches!(&*phase, Phase::Reading(reads) if reads.is_empty()) {
            *phase = Phase::Confirmed;
        }
    }

    /// Checks the reads after a read round, unless they were checked before. It must precede any effect other than a
    /// proposal.
    ///
    /// # Errors
    ///
    /// `ConcurrentChange` if the reads were stale; `Unavailable`. The request must then end.
    pub async fn confirm(&self) -> Result<()> {
        if let Some(guard) = self.begin_check(|_| true) {
            let checked = Box::pin(self.holds_after_round(guard)).await;
            *self.phase.lock() = match checked {
                Ok(true) => Phase::Confirmed,
                Ok(false) => Phase::Stale,
                Err(error) => Phase::Failed(error),
            };
        }
        match &*self.phase.lock() {
            Phase::Confirmed | Phase::Committed => Ok(()),
            Phase::Stale => Err(Error::ConcurrentChange),
            Phase::Failed(error) => Err(error.clone()),
            Phase::Reading(_) | Phase::Checking => Err(meta::Error::OutcomeUnknown.into()),
        }
    }

    /// Returns the speculation of the running request, if it has one.
    pub(crate) fn current() -> Option<Arc<Self>> {
        CURRENT.try_with(Arc::clone).ok()
    }

    /// Returns this node's state `newest` as the request may read it, or `None` if the request needs a read round.
    pub(crate) fn admit(self: &Arc<Self>, newest: Reading) -> Option<Reading> {
        match *self.phase.lock() {
            Phase::Confirmed => Some(newest),
            Phase::Reading(_) | Phase::Stale => Some(self.recorded(newest)),
            Phase::Checking | Phase::Committed | Phase::Failed(_) => None,
        }
    }

    /// Proposes a command of the request. The command carries the unconfirmed reads, or else waits for their check.
    pub(crate) async fn propose(&self, command: Command) -> Result<Reply, ProposeError> {
        let Some(guard) = self.begin_check(|reads| command.accepts_guard() && reads.fits_in_command()) else {
            self.confirm().await.map_err(ProposeError::Unknown)?;
            return self.metadata().submit(command).await;
        };
        let outcome = self.metadata().submit(command.guarded_by(guard)).await;
        *self.phase.lock() = match &outcome {
            Err(ProposeError::Refused(Refusal::GuardFailed) | ProposeError::Full | ProposeError::UpgradeUnfinished) => {
                Phase::Stale
            }
            Ok(_) | Err(ProposeError::Refused(_)) => Phase::Committed,
            Err(ProposeError::Unknown(error)) => Phase::Failed(error.clone()),
        };
        outcome
    }

    /// Takes the unconfirmed reads for a check, if there are any and `accepts` returns true.
    fn begin_check(&self, accepts: impl FnOnce(&ReadSet) -> bool) -> Option<Guard> {
        let mut phase = self.phase.lock();
        let Phase::Reading(reads) = &mut *phase else { return None };
        let guard = accepts(reads).then(|| std::mem::take(reads).into_guard())?;
        *phase = Phase::Checking;
        Some(guard)
    }

    async fn holds_after_round(&self, guard: Guard) -> Result<bool> {
        let (reading, level) = (self.metadata().read().await?, self.level);
        self.metadata().query_small(reading, move |view| Ok(view.level() == level && guard.holds(view)?)).await
    }

    /// Records a read through `add`, which returns whether a guard can cover it.
    fn record(&self, add: impl FnOnce(&mut ReadSet) -> bool) -> meta::Result<()> {
        let mut phase = self.phase.lock();
        let is_covered = match &mut *phase {
            Phase::Reading(reads) => add(reads),
            Phase::Stale => false,
            _ => return Err(meta::Error::Inconsistent("an unconfirmed state was read after its check")),
        };
        if !is_covered {
            *phase = Phase::Stale;
        }
        Ok(())
    }

    fn recorded(self: &Arc<Self>, Reading { index, view }: Reading) -> Reading {
        Reading { index, view: Arc::new(RecordedView { view, speculation: self.clone() }) }
    }

    fn metadata(&self) -> &Metadata {
        self.store.metadata()
    }
}

/// Calls [`Speculation::confirm`] if the running request speculates.
pub(crate) async fn confirm() -> Result<()> {
    match Speculation::current() {
        Some(speculation) => speculation.confirm().await,
        None => Ok(()),
    }
}

/// A view that reports its reads to a speculation. A guard covers only lookups, so a scan makes the speculation stale.
struct RecordedView {
    view: Arc<dyn View>,
    speculation: Arc<Speculation>,
}

impl RecordedView {
    fn found(&self, tree: TreeId, key: &[u8], value: Option<Bytes>) -> meta::Result<Option<Bytes>> {
        self.speculation.record(|reads| reads.add(tree, key, value.as_deref()))?;
        Ok(value)
    }
}

impl View for RecordedView {
    fn get(&self, tree: TreeId, key: &[u8]) -> meta::Result<Option<Bytes>> {
        self.found(tree, key, self.view.get(tree, key)?)
    }

    fn get_in_memory(&self, tree: TreeId, key: &[u8]) -> meta::Result<Option<Bytes>> {
        self.found(tree, key, self.view.get_in_memory(tree, key)?)
    }

    fn cursor(&self, tree: TreeId) -> meta::Result<Box<dyn Cursor + '_>> {
        self.speculation.record(|_| false)?;
        self.view.cursor(tree)
    }

    fn summary(&self, tree: TreeId, range: (Bound<&[u8]>, Bound<&[u8]>)) -> meta::Result<Summary> {
        self.speculation.record(|_| false)?;
        self.view.summary(tree, range)
    }

    fn level(&self) -> FeatureLevel {
        self.view.level()
    }
}
