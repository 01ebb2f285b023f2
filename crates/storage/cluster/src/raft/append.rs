//! [`Appends`]: pipelined replication to one follower.
//!
//! Concurrent calls use separate connections, so they can overtake each other. A call whose predecessor is in flight
//! uses [`Method::RaftAppendNext`], which the follower delays until it has the preceding entry. Responses are reported
//! in the order of the requests. The order affects only speed, because Raft's consistency check covers every request.

use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::stream::FuturesOrdered;
use futures_util::{Stream, StreamExt};
use openraft::raft::{AppendError, AppendResult};
use tokio::sync::watch;

use super::network::{Link, RpcResult, broken, unreachable};
use super::outbox::Outbox;
use super::pace::slot_count;
use super::types::{AppendRequest, Types};
use super::wire::{self, AppendAnswer};
use crate::rpc::{Call, Method};

/// Bounds of the adaptive timeout for appending log entries to a follower. It doubles after a failure, so that large
/// entries get through a slow network. It follows the duration of successful calls, so that a follower is reached again
/// soon after a partition.
pub(super) const TIMEOUT: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(8)];

/// Timeout of a heartbeat. The next one waits for it, and must arrive before the follower starts an election.
const HEARTBEAT_TIMEOUT: Duration = Duration::from_millis(600);

/// No further call starts while this many bytes are in flight.
const BYTES_MAX: usize = 4 << 20;

/// The response to one request, as openraft takes it.
pub(super) type Appended = RpcResult<AppendResult<Types>>;

/// Sends a stream of AppendEntries requests to one follower.
pub(super) struct Appends<'a, S> {
    link: &'a Link,
    requests: S,
    has_ended: bool,
    outbox: Outbox,
    /// Signals the follower's reads.
    reads: watch::Receiver<Duration>,
    /// The calls in flight. Each resolves to its size in bytes and its response.
    calls: FuturesOrdered<BoxFuture<'a, (usize, Appended)>>,
    bytes: usize,
}

impl<'a, S: Stream<Item = AppendRequest> + Unpin> Appends<'a, S> {
    pub(super) fn new(link: &'a Link, requests: S) -> Self {
        let reads = link.network.demand.reads(link.target);
        Self {
            link,
            requests,
            has_ended: false,
            outbox: Outbox::default(),
            reads,
            calls: FuturesOrdered::new(),
            bytes: 0,
        }
    }

    /// Sends requests until the oldest call has its response. Returns `None` after the last response.
    pub(super) async fn next(&mut self) -> Option<Appended> {
        loop {
            let takes_request = !self.has_ended && self.has_slot();
            let clock = &self.link.network.env.clock;
            let due = self.due();
            let delays_entries = self.outbox.has_entries();
            let delay = async move { clock.sleep(due.unwrap_or_default().saturating_sub(clock.monotonic())).await };
            tokio::select! {
                biased;
                Some((size, response)) = self.calls.next() => {
                    self.bytes -= size;
                    return Some(response);
                }
                request = self.requests.next(), if takes_request => self.take(request),
                Ok(()) = self.reads.changed(), if delays_entries => self.start_if_due(),
                () = delay, if due.is_some() => self.start_delayed(),
                else => return None,
            }
        }
    }

    fn has_slot(&self) -> bool {
        let network = &self.link.network;
        let call_count_max = || {
            let round_trip = network.peers.round_trip(self.link.target).unwrap_or_default();
            // Each further batch needs a call for its entry and one for its commit index.
            2 * usize::from(slot_count(round_trip + network.heartbeats.write_latency())) - 1
        };
        self.calls.is_empty()
            || (self.bytes < BYTES_MAX && self.calls.len() < call_count_max() && wire::is_pipelined(&network.peers))
    }

    fn take(&mut self, request: Option<AppendRequest>) {
        let Some(request) = request else {
            self.has_ended = true;
            return self.start_delayed();
        };
        self.outbox.push(request, self.now());
        if wire::is_pipelined(&self.link.network.peers) {
            self.start_if_due();
        } else {
            self.start_delayed();
        }
    }

    fn now(&self) -> Duration {
        self.link.network.env.clock.monotonic()
    }

    fn due(&self) -> Option<Duration> {
        self.outbox.due(|| self.link.network.demand.need(self.link.target, self.now()))
    }

    fn start_if_due(&mut self) {
        if self.due().is_some_and(|due| due <= self.now()) {
            self.start_delayed();
        }
    }

    fn start_delayed(&mut self) {
        if let Some(request) = self.outbox.take() {
            self.start(&request);
        }
    }

    fn start(&mut self, request: &AppendRequest) {
        let link = self.link;
        let is_first = self.calls.is_empty();
        let is_heartbeat = is_first && request.entries.is_empty();
        let method = if is_first { Method::RaftAppend } else { Method::RaftAppendNext };
        let timeout = if is_heartbeat { HEARTBEAT_TIMEOUT } else { *link.append_timeout.lock() };
        let call = Call::new(method, request, link.network.peers.timeout(link.target, timeout));
        let (before, last) = (request.prev_log_id, request.last_log_id());
        let size = call.head.len();
        let response = async move {
            if link.network.heartbeats.is_silent() {
                return Err(unreachable("this leader is stepping down"));
            }
            let clock = &link.network.env.clock;
            let start = clock.monotonic();
            let answer = link.request(call).await;
            if !is_heartbeat {
                let next =
                    if answer.is_ok() { (timeout / 2).max(3 * (clock.monotonic() - start)) } else { 2 * timeout };
                *link.append_timeout.lock() = next.clamp(TIMEOUT[0], TIMEOUT[1]);
            }
            match (answer?, before) {
                (AppendAnswer::Success, _) => Ok(Ok(last)),
                (AppendAnswer::HigherVote(vote), _) => Ok(Err(AppendError::HigherVote(vote))),
                (AppendAnswer::Conflict, Some(log_id)) if is_first => {
                    Ok(Err(AppendError::Conflict { log_id, hint: None }))
                }
                // The call may have overtaken its predecessor. openraft would conclude that the follower lost entries.
                (AppendAnswer::Conflict | AppendAnswer::PartialSuccess(_), _) => {
                    Err(broken("entries were not appended"))
                }
            }
        };
        self.bytes += size;
        self.calls.push_back(Box::pin(async move { (size, response.await) }));
    }
}
