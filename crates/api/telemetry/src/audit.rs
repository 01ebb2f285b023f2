//! [`Audit`]: the audit log. It records one event per request and queues it on disk until the webhook accepts it.

use std::collections::VecDeque;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use env::Env;
use http::StatusCode;
use https::Client;
use jobs::JobHandle;
use parking_lot::Mutex;
use s3::{ObservedRequest, Observer};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use crate::buffer::Buffer;
use crate::destination::{Destination, SHUTDOWN_TIME_MAX, pause, reason};
use crate::event::{self, Origin};
use crate::queue::Queue;

/// Longest interval between writes to the on-disk audit queue. A crash may lose the events of this interval.
const WRITE_PERIOD: Duration = Duration::from_millis(200);

/// Settings of the audit log.
#[derive(Clone, Debug)]
pub struct AuditConfig {
    /// The webhook that receives the audit events.
    pub webhook: Destination,
    /// Maximum size of the on-disk queue of audit events, in bytes.
    pub queue_size_max: u64,
    /// The behaviour while events cannot be queued.
    pub overflow: Overflow,
}

/// The behaviour of the audit log while its queue is full or cannot be written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Overflow {
    /// The events wait in memory, and the frontend refuses further requests.
    Refuse,
    /// The events are dropped.
    Drop,
}

/// Returns the storage directories that should hold the queue now. It must not block.
pub type Directories = Box<dyn Fn() -> Vec<PathBuf> + Send + Sync>;

/// The audit log of one node. Queued events are delivered in order, at least once.
pub struct Audit {
    env: Env,
    client: Client,
    origin: Origin,
    webhook: Destination,
    buffer: Buffer,
    queue: Arc<Mutex<Queue>>,
    directories: Directories,
    overflow: Overflow,
    /// Whether the last attempt to queue events has failed.
    is_stuck: AtomicBool,
}

impl Observer for Audit {
    fn observe(&self, request: &ObservedRequest) {
        // The refused requests would displace the events of those that were served.
        if request.summary.status == Some(StatusCode::SERVICE_UNAVAILABLE.as_u16()) && self.refusal().is_some() {
            return;
        }
        if !self.buffer.push(event::encode(self.origin, request)) {
            count("dropped", 1);
        }
    }

    fn refusal(&self) -> Option<&'static str> {
        let is_full = || self.is_stuck.load(Ordering::Relaxed) || self.buffer.is_half_full();
        (self.overflow == Overflow::Refuse && is_full()).then_some("the audit queue is full or cannot be written")
    }
}

impl Audit {
    /// Opens the audit log and its on-disk queue in the storage directories `loaded`. The queue then moves to
    /// `directories`, and follows their changes.
    pub async fn open(
        env: &Env,
        client: Client,
        origin: Origin,
        config: AuditConfig,
        (loaded, directories): (Vec<PathBuf>, Directories),
    ) -> Self {
        let AuditConfig { webhook, queue_size_max, overflow } = config;
        let files = env.files.clone();
        let queue = env.blocking(move || Queue::open(files, &loaded, queue_size_max)).await;
        // Register the counter of dropped audit events at zero, so that monitoring detects its first increase.
        count("dropped", 0);
        let queue = Arc::new(Mutex::new(queue));
        Self {
            env: env.clone(),
            client,
            origin,
            webhook,
            buffer: Buffer::default(),
            queue,
            directories,
            overflow,
            is_stuck: AtomicBool::new(false),
        }
    }

    /// Queues and delivers audit events until `stop` is cancelled. Events still undelivered after a short grace period
    /// stay queued for the next start.
    pub async fn run(self: Arc<Self>, job: JobHandle, stop: CancellationToken) {
        let (written, wakeups) = mpsc::channel(1);
        let writing = async {
            self.write(job.part(), written, &stop).await;
            self.env.clock.sleep(SHUTDOWN_TIME_MAX).await;
        };
        tokio::select! {
            () = writing => {}
            () = self.deliver(&job, wakeups) => {}
        }
    }

    async fn write(&self, job: JobHandle, written: mpsc::Sender<()>, stop: &CancellationToken) {
        let (mut is_last, mut places, mut waiting) = (false, Vec::new(), VecDeque::new());
        while !is_last {
            // A busy node would fill the buffer within one period, and refuse requests although the queue has space.
            is_last = tokio::select! {
                biased;
                () = stop.cancelled() => true,
                () = self.buffer.batch_ready() => false,
                () = self.env.clock.sleep(WRITE_PERIOD) => false,
            };
            let current = (self.directories)();
            if current != places && !current.is_empty() {
                places.clone_from(&current);
                self.with_queue(move |queue| queue.move_to(&current)).await;
                let _ = written.try_send(());
            }
            let may_wait = self.overflow == Overflow::Refuse && !is_last;
            if self.overflow == Overflow::Refuse && is_last {
                self.with_queue(Queue::lift_limit).await;
            }
            // While batches wait, new events stay in the buffer, which is bounded.
            if waiting.is_empty() || is_last {
                waiting.extend(self.buffer.take());
            }
            while let Some(events) = waiting.pop_front() {
                let is_queued = self.append(&job, &events).await;
                // Wake the delivery task. A full channel is harmless, because one pending wakeup is enough.
                let _ = written.try_send(());
                if !is_queued && !may_wait {
                    count("dropped", events.len());
                } else if !is_queued && !self.send_unqueued(&job, &events, stop).await {
                    waiting.push_front(events);
                    break;
                }
            }
        }
    }

    /// Appends `events` to the queue. Returns whether it has.
    async fn append(&self, job: &JobHandle, events: &[Box<str>]) -> bool {
        let lines = events.concat();
        let appended = self.with_queue(move |queue| queue.append(lines.as_bytes())).await;
        let was_stuck = self.is_stuck.swap(appended.is_err(), Ordering::Relaxed);
        match (&appended, self.overflow) {
            (Err(error), Overflow::Refuse) if !was_stuck => {
                tracing::error!(%error, "requests are refused until audit events can be queued")
            }
            (Err(error), Overflow::Drop) if !was_stuck => tracing::error!(%error, "audit events are being dropped"),
            _ => {}
        }
        job.record(&appended);
        appended.is_ok()
    }

    /// Delivers `events` directly if the queue is empty, so that full disks do not prevent the deletions that free
    /// them. Returns whether it has.
    async fn send_unqueued(&self, job: &JobHandle, events: &[Box<str>], stop: &CancellationToken) -> bool {
        if 0 < self.with_queue(|queue| queue.size()).await {
            return false;
        }
        let lines = Vec::from_iter(events.iter().map(|event| event.as_bytes().to_vec()));
        let is_sent = stop.run_until_cancelled(self.send(job, &lines)).await.is_some();
        self.is_stuck.store(!is_sent, Ordering::Relaxed);
        is_sent
    }

    /// Delivers queued batches of audit events. Returns once the task that writes the queue has ended and the queue is
    /// empty.
    async fn deliver(&self, job: &JobHandle, mut wakeups: mpsc::Receiver<()>) {
        loop {
            while let Some(events) = self.with_queue(Queue::oldest).await {
                match events {
                    Ok(events) => {
                        self.send(job, &events).await;
                        self.with_queue(Queue::remove_oldest).await;
                    }
                    Err(error) => {
                        tracing::error!(error, "audit events are skipped until the next start");
                        job.fail(&error);
                    }
                }
            }
            if wakeups.recv().await.is_none() {
                return;
            }
        }
    }

    /// Retries until the webhook accepts all `events`. Rejections are retried too, because an operator can fix causes
    /// such as a wrong token. On 413 the batch is split, and a single oversized event is dropped.
    async fn send(&self, job: &JobHandle, mut events: &[Vec<u8>]) {
        let (mut count_max, mut failures) = (events.len(), 0);
        while !events.is_empty() {
            let (batch, rest) = events.split_at(count_max.min(events.len()));
            let attempt = self.webhook.post(&self.client, "application/x-ndjson", batch.concat().into()).await;
            match attempt.as_ref().map(http::Response::status) {
                Ok(status) if status.is_success() => {
                    count("delivered", batch.len());
                    job.succeed();
                    events = rest;
                }
                Ok(StatusCode::PAYLOAD_TOO_LARGE) if 1 < batch.len() => count_max = batch.len() / 2,
                Ok(StatusCode::PAYLOAD_TOO_LARGE) => {
                    tracing::error!(size = batch[0].len(), "audit event dropped: too large for the webhook");
                    job.fail(&"an event is too large for the webhook");
                    count("dropped", 1);
                    events = rest;
                }
                _ => {
                    tracing::warn!(webhook = ?self.webhook, reason = reason(&attempt), "retrying audit delivery");
                    job.fail(&reason(&attempt));
                    self.env.clock.sleep(pause(&self.env, &attempt, failures)).await;
                    failures += 1;
                }
            }
        }
    }

    async fn with_queue<T: Send + 'static>(&self, work: impl FnOnce(&mut Queue) -> T + Send + 'static) -> T {
        let queue = self.queue.clone();
        let work = move || {
            let mut queue = queue.lock();
            let result = work(&mut queue);
            metrics::gauge!("stonecrop_audit_queue_bytes").set(queue.size() as f64);
            result
        };
        self.env.blocking(work).await
    }
}

pub(crate) fn count(outcome: &'static str, events: usize) {
    metrics::counter!("stonecrop_audit_events_total", "outcome" => outcome).increment(events as u64);
}
