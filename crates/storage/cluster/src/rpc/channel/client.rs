//! [`Channel`]: the calling end of a channel.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use env::{Env, Stream, Task};
use parking_lot::Mutex;
use placement::NodeId;
use tokio::io::AsyncRead;
use tokio::sync::oneshot;

use super::frame::{self, CallId, Kind};
use super::inbox::{Inbox, invalid_frame};
use super::outbox::Outbox;
use crate::rpc::call::{Call, CallError, Response};
use crate::rpc::levels::FeatureLevels;
use crate::rpc::wire;

/// A channel takes no new calls once its calls have waited this long without any response. After a partition, a new
/// connection works sooner than one whose retransmissions have backed off.
const SILENCE_MAX: Duration = Duration::from_secs(1);

type Outcome = Result<Response, CallError>;

/// One connection to a node. It closes when the pool and all its calls have dropped it.
pub(super) struct Channel {
    shared: Arc<Shared>,
    task: Task,
}

/// The state that the callers share with the connection's task.
struct Shared {
    env: Env,
    levels: Arc<FeatureLevels>,
    node: NodeId,
    outbox: Outbox,
    calls: Mutex<Calls>,
}

#[derive(Default)]
struct Calls {
    last_id: CallId,
    /// The size of each call that has no response yet, and the receiver of that response.
    waiting: BTreeMap<CallId, (usize, oneshot::Sender<Outcome>)>,
    /// The total size of the waiting calls, in bytes.
    load: usize,
    /// Since when a response is due, on the monotonic clock. A cancellation also gets a response.
    silent_since: Option<Duration>,
    /// The reason why the connection has ended.
    failure: Option<String>,
}

/// A call that was queued on a channel. Dropping it cancels the call.
pub(crate) struct Pending {
    channel: Arc<Channel>,
    id: CallId,
    outcome: oneshot::Receiver<Outcome>,
}

impl Channel {
    /// Creates a channel on the connection that `connecting` returns. Calls queue until then.
    pub(super) fn open(
        env: &Env,
        levels: Arc<FeatureLevels>,
        node: NodeId,
        connecting: impl Future<Output = io::Result<impl Stream>> + Send + 'static,
    ) -> Self {
        let (outbox, calls) = Default::default();
        let shared = Arc::new(Shared { env: env.clone(), levels, node, outbox, calls });
        let running = shared.clone();
        let run = async move {
            let Err(error) = running.run(connecting).await;
            tracing::debug!(%error, node = node.0, "channel to a node failed");
            running.calls.lock().failure = Some(error.to_string());
            running.fail_calls();
        };
        Self { shared, task: env.spawn.task("peer-channel", Box::pin(run)) }
    }

    /// Returns the bytes in flight.
    pub(super) fn load(&self) -> usize {
        self.shared.calls.lock().load
    }

    /// Returns whether the connection is open and the node responds on it.
    pub(super) fn is_responsive(&self, now: Duration) -> bool {
        let calls = self.shared.calls.lock();
        calls.failure.is_none() && calls.silent_since.is_none_or(|since| now < since + SILENCE_MAX)
    }

    /// Queues `call`, which transfers about `size` bytes.
    pub(super) fn start(self: &Arc<Self>, call: Call, size: usize, now: Duration) -> Pending {
        let Shared { levels, outbox, calls, .. } = self.shared.as_ref();
        let Call { method, head, body, deadline, .. } = call;
        let kind = Kind::Request { method, level: levels.own(), highest: levels.highest(), deadline };
        let (sender, outcome) = oneshot::channel();
        let mut calls = calls.lock();
        calls.last_id += 1;
        calls.load += size;
        calls.silent_since.get_or_insert(now);
        let id = calls.last_id;
        calls.waiting.insert(id, (size, sender));
        outbox.push(id, frame::pieces(id, kind, &head, body));
        drop(calls);
        self.shared.fail_calls();
        Pending { channel: self.clone(), id, outcome }
    }
}

impl Drop for Channel {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Shared {
    async fn run(&self, connecting: impl Future<Output = io::Result<impl Stream>>) -> io::Result<Infallible> {
        let (stream, sink) = tokio::io::split(connecting.await?);
        // `try_join` rotates the order of polling, so that one busy direction cannot starve the other.
        let receiving = self.receive(Inbox { env: &self.env, stream });
        let sending = self.outbox.send(self.env.clock.as_ref(), wire::PROGRESS_DEADLINE, sink);
        tokio::try_join!(receiving, sending).map(|(never, _)| never)
    }

    async fn receive(&self, mut inbox: Inbox<'_, impl AsyncRead + Unpin>) -> io::Result<Infallible> {
        loop {
            let header = inbox.header().await?;
            let Kind::Response { status, highest } = header.kind else { return Err(invalid_frame()) };
            let (head, body) = inbox.message(&header).await?;
            let accepted = wire::check_status(&self.levels, self.node, status, highest);
            let mut calls = self.calls.lock();
            let caller = calls.remove(header.id);
            calls.silent_since = (!calls.waiting.is_empty()).then(|| self.env.clock.monotonic());
            drop(calls);
            // A cancelled call has no caller.
            if let Some(caller) = caller {
                let _ = caller.send(accepted.map(|()| Response {
                    head,
                    body,
                    is_from_channel: true,
                    ..Response::default()
                }));
            }
        }
    }

    /// Fails the waiting calls if the connection has ended.
    fn fail_calls(&self) {
        let mut calls = self.calls.lock();
        let Some(failure) = calls.failure.clone() else { return };
        for (id, (_, caller)) in std::mem::take(&mut calls.waiting) {
            let (node, reason) = (self.node, failure.clone());
            let _ = caller.send(Err(match self.outbox.withdraw(id) {
                true => CallError::Unreachable { node, reason },
                false => CallError::Broken { node, reason },
            }));
        }
    }
}

impl Calls {
    fn remove(&mut self, id: CallId) -> Option<oneshot::Sender<Outcome>> {
        let (size, caller) = self.waiting.remove(&id)?;
        self.load -= size;
        Some(caller)
    }
}

impl Pending {
    /// Waits for the response. The caller applies the timeout.
    pub(crate) async fn response(mut self) -> Outcome {
        (&mut self.outcome).await.expect("a waiting call is removed only with its outcome")
    }
}

impl Drop for Pending {
    fn drop(&mut self) {
        let Shared { outbox, calls, .. } = self.channel.shared.as_ref();
        let is_waiting = calls.lock().remove(self.id).is_some();
        // An unsent call needs no cancellation, but some frame must make the node respond and end the silence.
        if is_waiting && (!outbox.withdraw(self.id) || outbox.len() == 0) {
            outbox.push(self.id, frame::pieces(self.id, Kind::Cancel, &[], Vec::new()));
        }
    }
}
