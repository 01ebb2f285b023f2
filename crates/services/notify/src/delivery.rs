//! [`Delivery`]: moves the events of one notification target from its queue to its sink (the connection to the target).

use std::time::Duration;

use env::{Backoff, Bug};
use jobs::JobHandle;
use store::events::Events;

use crate::dial::Dialer;
use crate::message::Message;
use crate::sink::{self, Attempt, Sink};
use crate::target::Target;

/// The leader's polling interval for new events. The events of one interval are acknowledged by one command.
const LOOK_PERIOD: Duration = Duration::from_millis(25);
/// The backoff after failed deliveries of events.
const BACKOFF: Backoff = Backoff { first: Duration::from_millis(250), max: Duration::from_secs(16) };
/// The longest pause between deliveries that a notification target can request.
const THROTTLE_TIME_MAX: Duration = Duration::from_secs(300);
/// The timeout for connecting to a notification target and sending one batch of events.
const ATTEMPT_TIME_MAX: Duration = Duration::from_secs(30);
/// The target duration of a batch of events. The batch size doubles while batches take less, and halves otherwise. A
/// slow target therefore gets small batches, which finish before the timeout.
const BATCH_TIME: Duration = Duration::from_secs(2);
const BATCH_LENGTH_MAX: usize = 512;
/// The idle timeout of a connection. It is shorter than every keep-alive interval that the sinks negotiate.
const IDLE_TIME_MAX: Duration = Duration::from_secs(20);

pub(crate) struct Delivery<'a> {
    events: Events<'a>,
    dialer: &'a Dialer,
    target: &'a Target,
    region: &'a str,
    /// The open connection to the notification target, and the time of its last use.
    sink: Option<(Box<dyn Sink>, Duration)>,
    batch_length: usize,
    /// The number of consecutive failed delivery attempts.
    failures: u32,
    /// The Raft log index at which the event queue was last found empty.
    drained_at: Option<u64>,
}

impl<'a> Delivery<'a> {
    pub(crate) fn new(events: Events<'a>, dialer: &'a Dialer, target: &'a Target, region: &'a str) -> Self {
        Self { events, dialer, target, region, sink: None, batch_length: 1, failures: 0, drained_at: None }
    }

    /// Delivers events whenever this node is the leader. Never returns. Cancel safe.
    pub(crate) async fn run(mut self, job: JobHandle) {
        let clock = &self.dialer.env.clock;
        loop {
            self.sink.take_if(|(_, used)| *used + IDLE_TIME_MAX < clock.monotonic());
            let delay = match self.events.leader_index() {
                None => {
                    job.succeed();
                    BACKOFF.first
                }
                Some(index) if self.drained_at == Some(index) => LOOK_PERIOD,
                Some(index) => self.step(&job, index).await.unwrap_or_else(|error| {
                    tracing::debug!(%error, name = self.target.id(), "an event queue is unavailable");
                    job.fail(&format!("target {}: {error}", self.target.id()));
                    self.back_off()
                }),
            };
            clock.sleep(delay).await;
        }
    }

    /// Sends one batch of events, read at Raft log index `index` or later. Returns the delay before the next step.
    async fn step(&mut self, job: &JobHandle, index: u64) -> store::Result<Duration> {
        let (id, clock) = (self.target.id(), &self.dialer.env.clock);
        let events = self.events.waiting(id, self.batch_length).await?;
        let Some(&(last, _)) = events.last() else {
            self.drained_at = Some(index);
            job.succeed();
            return Ok(LOOK_PERIOD);
        };
        if Bug::CursorBeforeSend.is_injected() {
            self.events.acknowledge(id, last).await?;
        }
        let (region, now, is_full) = (self.region.to_owned(), clock.now(), events.len() == self.batch_length);
        let queue = format!("{:032x}-{id}", self.events.cluster_id());
        let encode = move || Vec::from_iter(events.iter().map(|(at, it)| Message::of(&queue, *at, it, &region, now)));
        let messages = self.dialer.env.blocking(encode).await;
        let (begun, was_connected) = (clock.monotonic(), self.sink.is_some());
        if let Err(failure) = sink::within(self.dialer, ATTEMPT_TIME_MAX, self.send(&messages)).await {
            // Retry with one event per batch, so that all events before one that the target rejects are still
            // delivered.
            self.batch_length = 1;
            // Servers close idle connections, so only an error on a new connection counts as a failure.
            return if was_connected {
                Ok(Duration::ZERO)
            } else {
                self.fail(job, self.target.explain(&failure)).await
            };
        }
        if BATCH_TIME < clock.monotonic().saturating_sub(begun) {
            self.batch_length = self.batch_length.div_ceil(2);
        } else if is_full {
            self.batch_length = BATCH_LENGTH_MAX.min(self.batch_length * 2);
        }
        self.events.acknowledge(id, last).await?;
        job.succeed();
        let delivered = metrics::counter!("stonecrop_notify_delivered_total", "target" => id.to_owned());
        delivered.increment(messages.len() as u64);
        if 0 < std::mem::take(&mut self.failures) {
            tracing::info!(name = id, "a notification target accepts events again");
        }
        let requested =
            self.sink.as_ref().map_or(Duration::ZERO, |(sink, _)| sink.throttle_time().min(THROTTLE_TIME_MAX));
        Ok(requested.max(if is_full { Duration::ZERO } else { LOOK_PERIOD }))
    }

    /// Sends a batch of events, and connects first if necessary. The connection is kept only after a success.
    async fn send(&mut self, messages: &[Message]) -> Attempt<()> {
        let mut sink = match self.sink.take() {
            Some((sink, _)) => sink,
            None => (self.target.kind.connect)(self.dialer, self.target).await?,
        };
        sink.send(messages).await?;
        self.sink = Some((sink, self.dialer.env.clock.monotonic()));
        Ok(())
    }

    async fn fail(&mut self, job: &JobHandle, reason: String) -> store::Result<Duration> {
        let id = self.target.id();
        metrics::counter!("stonecrop_notify_failures_total", "target" => id.to_owned()).increment(1);
        if self.failures == 0 {
            tracing::warn!(name = id, reason, "delivery to a notification target failed: its events remain queued");
        }
        self.events.set_error(id, reason.clone()).await?;
        job.fail(&format!("target {id}: {reason}"));
        Ok(self.back_off())
    }

    fn back_off(&mut self) -> Duration {
        self.failures = self.failures.saturating_add(1);
        BACKOFF.delay(self.failures - 1)
    }
}
