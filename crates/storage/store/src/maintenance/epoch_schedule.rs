//! [`EpochSchedule`]: when the leader advances the intent epoch (decision 0009).
//!
//! A process advances an epoch that it has seen for a whole period of its own running time, so changes of the leader
//! shorten no quarantine. Its first advance comes earlier if a stored [`EpochStart`] shows that the epoch is a whole
//! period old. An early advance can make a commit fail, but never lets garbage collection delete a referenced shard.

use std::time::Duration;

use env::UnixMillis;
use jobs::{Group, Pass, Schedule};
use meta::command::{DocumentState, SetDocument};
use meta::level::FeatureLevel;
use meta::record::IntentEpoch;
use meta::{Command, View, query};
use tokio::sync::watch;

use crate::error::{ProposeError, Result};
use crate::maintenance::Maintenance;
use crate::store::Store;

/// The name of the document that holds the [`EpochStart`], and the feature level from which it is written.
const DOCUMENT: &str = "intent-epoch/start";
const RECORDED_FROM: FeatureLevel = 8;
const FORMAT_VERSION: u8 = 1;

/// How many times a process checks the age of the epoch during its first period, and the shortest interval.
const LOOKS_PER_EPOCH: u32 = 120;
const LOOK_PERIOD_MIN: Duration = Duration::from_millis(100);

/// The schedule of one process.
pub(super) struct EpochSchedule {
    maintenance: Maintenance,
    /// The newest epoch that this process has seen.
    seen: IntentEpoch,
    /// The monotonic time at which it has seen that epoch for a whole period.
    due: Duration,
    /// Whether the process is in its first period, and has not advanced the epoch yet.
    is_catching_up: bool,
    /// Whether all nodes and disks were present at the previous check.
    was_complete: bool,
    /// Announces an early advance.
    caught_up: watch::Sender<()>,
}

/// A time at which an intent epoch had begun (`docs/formats/epoch-start.md`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct EpochStart {
    epoch: IntentEpoch,
    time: UnixMillis,
}

/// The current intent epoch and the stored [`EpochStart`], from one view.
#[derive(Clone, Copy)]
struct Stored {
    epoch: IntentEpoch,
    start: Option<EpochStart>,
    expected: DocumentState,
}

impl EpochSchedule {
    pub(super) fn new(maintenance: Maintenance, caught_up: watch::Sender<()>) -> Self {
        let store = &maintenance.shared.store;
        let due = store.env().clock.monotonic() + store.config().epoch_period;
        let seen = store.metadata().writes().epoch();
        Self { maintenance, seen, due, is_catching_up: true, was_complete: false, caught_up }
    }

    pub(super) fn start(self, group: &Group) {
        let schedule = Schedule::every(self.store().config().epoch_period).starting_now();
        group.periodic("advance-epoch", schedule, self, |schedule, pass| Box::pin(schedule.run_pass(pass)));
    }

    async fn run_pass(&mut self, pass: &mut Pass) -> Result<()> {
        let period = self.store().config().epoch_period;
        let is_leader = self.store().is_leader();
        if is_leader {
            self.maintenance.intent_epochs().follow().await?;
        }
        let left = self.time_left();
        self.is_catching_up &= !left.is_zero();
        if self.is_catching_up {
            pass.next_in(left.min((period / LOOKS_PER_EPOCH).max(LOOK_PERIOD_MIN)));
        } else if !left.is_zero() {
            pass.next_in(left);
        }
        if !is_leader {
            self.was_complete = false;
            pass.stand_by();
            return Ok(());
        }
        if !self.is_catching_up {
            return if left.is_zero() { self.advance().await } else { Ok(()) };
        }
        if !self.is_overdue().await? || !self.has_examined_all_disks().await? {
            return Ok(());
        }
        // A failed advance may have taken effect, so a whole period follows in any case.
        self.is_catching_up = false;
        pass.next_in(period);
        self.advance().await?;
        // Both jobs would otherwise wait for a period of running time.
        self.caught_up.send_replace(());
        self.maintenance.rewriter().wake_tier_audit();
        Ok(())
    }

    /// Notes the epoch that this node follows, and returns the time until it is due.
    fn time_left(&mut self) -> Duration {
        let (epoch, now) = (self.store().metadata().writes().epoch(), self.store().env().clock.monotonic());
        if std::mem::replace(&mut self.seen, epoch) != epoch {
            self.due = now + self.store().config().epoch_period;
        }
        self.due.saturating_sub(now)
    }

    async fn advance(&mut self) -> Result<()> {
        self.maintenance.intent_epochs().advance().await?;
        self.time_left();
        match self.read().await? {
            Some(stored) => self.record(stored).await,
            None => Ok(()),
        }
    }

    /// Returns whether the epoch is a whole period old. If its age is unknown, it counts from now on.
    async fn is_overdue(&self) -> Result<bool> {
        let Some(stored) = self.read().await? else { return Ok(false) };
        let cluster = self.store().cluster();
        match stored.age(cluster.clock().now(), cluster.confirmed_time()) {
            Some(age) => Ok(self.store().config().epoch_period <= age),
            None => self.record(stored).await.map(|()| false),
        }
    }

    /// Returns whether every disk has been examined for shards from future epochs, without a doubt. An advance would
    /// hide those of the next epoch. Other nodes examine their disks when they start, and get one interval to do so.
    async fn has_examined_all_disks(&mut self) -> Result<bool> {
        let cluster = self.store().cluster();
        let is_complete = cluster.health_status().missing.is_empty();
        let is_alone = cluster.topology().disks().values().all(|disk| disk.node == cluster.node());
        let was_complete = std::mem::replace(&mut self.was_complete, is_complete);
        Ok(is_complete && (is_alone || was_complete) && !self.store().gate().is_shut().await?)
    }

    /// Returns `None` below the feature level of the document.
    async fn read(&self) -> Result<Option<Stored>> {
        let read = |view: &dyn View| {
            let ((epoch, _), document) = (query::intent_epochs(view)?, query::document(view, DOCUMENT)?);
            let expected = document.as_ref().map_or(DocumentState::Absent, |it| DocumentState::Version(it.version));
            let start = document.and_then(|document| EpochStart::decode(&document.value));
            Ok((RECORDED_FROM <= view.level()).then_some(Stored { epoch, start, expected }))
        };
        self.store().metadata().query(read).await
    }

    /// Stores that the current epoch has begun by now.
    async fn record(&self, Stored { epoch, expected, .. }: Stored) -> Result<()> {
        let value = Some(EpochStart { epoch, time: self.store().cluster().clock().now() }.encode());
        let command = Command::SetDocument(SetDocument { name: DOCUMENT.to_owned(), expected, value });
        match self.store().metadata().propose(command).await {
            // Another leader has stored a time, or the metadata is full. A missing time only delays an advance.
            Ok(_) | Err(ProposeError::Refused(_) | ProposeError::Full) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    fn store(&self) -> &Store {
        &self.maintenance.shared.store
    }
}

impl Stored {
    /// Returns the time that has certainly passed in the current epoch. Returns `None` if the stored time belongs to
    /// another epoch, or is in the future because the clock was ahead.
    fn age(self, now: UnixMillis, confirmed: UnixMillis) -> Option<Duration> {
        let start = self.start.filter(|start| start.epoch == self.epoch && start.time <= now)?;
        Some(Duration::from_millis(confirmed.0.saturating_sub(start.time.0)))
    }
}

impl EpochStart {
    fn encode(self) -> Vec<u8> {
        [&[FORMAT_VERSION][..], &self.epoch.0.to_be_bytes(), &self.time.0.to_be_bytes()].concat()
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let (epoch, time) = bytes.strip_prefix(&[FORMAT_VERSION])?.split_first_chunk()?;
        let time = UnixMillis(u64::from_be_bytes(time.try_into().ok()?));
        Some(Self { epoch: IntentEpoch(u64::from_be_bytes(*epoch)), time })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const START: EpochStart = EpochStart { epoch: IntentEpoch(7), time: UnixMillis(1000) };

    #[test]
    fn only_confirmed_time_in_the_same_epoch_counts() {
        for (epoch, now, confirmed, expected) in [
            (7, 1600, 1600, Some(600)),
            (7, 999_999, 1200, Some(200)),
            (7, 1600, 0, Some(0)),
            (7, 999, 999, None),
            (8, 1600, 1600, None),
        ] {
            let stored = Stored { epoch: IntentEpoch(epoch), start: Some(START), expected: DocumentState::Absent };
            assert_eq!(stored.age(UnixMillis(now), UnixMillis(confirmed)), expected.map(Duration::from_millis));
        }
    }

    #[test]
    fn golden_epoch_start() {
        let bytes = START.encode();
        assert_eq!(EpochStart::decode(&bytes), Some(START));
        assert_eq!(EpochStart::decode(&bytes[..16]), None);
        let mut samples = golden::Samples::new("document-epoch-start");
        samples.add(RECORDED_FROM, DOCUMENT, bytes);
        samples.check();
    }
}
