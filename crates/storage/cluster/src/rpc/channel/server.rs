//! The serving end of a channel. All its calls run in the connection's task.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::io;
use std::time::Duration;

use env::{Env, Stream};
use futures_util::future::{AbortHandle, Abortable, BoxFuture};
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use http::StatusCode;
use parking_lot::Mutex;
use placement::NodeId;
use tokio::io::AsyncRead;
use tokio::sync::{SemaphorePermit, mpsc};

use super::frame::{self, CallId, Kind};
use super::inbox::{Inbox, invalid_frame};
use super::outbox::Outbox;
use crate::rpc::activity::Activity;
use crate::rpc::call::{Call, Response};
use crate::rpc::dispatcher::{Caller, Dispatcher};
use crate::rpc::wire::DEADLINE_MAX;

/// Maximum number of calls of one channel that are running or have a queued response. It is twice the caller's own
/// limit, so only a faulty node exceeds it.
pub(super) const CALLS_MAX: usize = 256;

/// Timeout for the caller to accept more bytes. It exceeds the timeout of shard calls, so that a suspended caller loses
/// no response that it still waits for.
const SEND_TIMEOUT: Duration = Duration::from_secs(30);

type Running<'a> = Abortable<BoxFuture<'a, ()>>;

/// Serves the calls of node `from` until the connection fails or is closed.
pub(in crate::rpc) async fn serve(
    env: &Env,
    dispatcher: &Dispatcher,
    activity: &Activity,
    from: NodeId,
    stream: impl Stream,
) -> io::Result<Infallible> {
    let (stream, sink) = tokio::io::split(stream);
    let session = Session { dispatcher, activity, from, outbox: Outbox::default(), running: Mutex::default() };
    let (started, calls) = mpsc::channel(CALLS_MAX);
    let receiving = session.receive(Inbox { env, stream }, started);
    let sending = session.outbox.send(env.clock.as_ref(), SEND_TIMEOUT, sink);
    tokio::try_join!(receiving, drive(calls), sending).map(|(never, ..)| never)
}

/// Runs the calls concurrently.
async fn drive(mut started: mpsc::Receiver<Running<'_>>) -> io::Result<()> {
    let mut running = FuturesUnordered::new();
    loop {
        tokio::select! {
            biased;
            Some(call) = started.recv() => running.push(call),
            Some(_) = running.next() => {}
            else => return Ok(()),
        }
    }
}

struct Session<'a> {
    dispatcher: &'a Dispatcher,
    activity: &'a Activity,
    from: NodeId,
    outbox: Outbox,
    running: Mutex<BTreeMap<CallId, AbortHandle>>,
}

impl Session<'_> {
    async fn receive<'a>(
        &'a self,
        mut inbox: Inbox<'_, impl AsyncRead + Unpin>,
        started: mpsc::Sender<Running<'a>>,
    ) -> io::Result<Infallible> {
        let mut last_id = 0;
        loop {
            let header = inbox.header().await?;
            if header.kind == Kind::Cancel {
                self.cancel(header.id);
                continue;
            }
            let Kind::Request { method, level, highest, deadline } = header.kind else { return Err(invalid_frame()) };
            if header.id <= last_id || CALLS_MAX <= self.running.lock().len() + self.outbox.len() {
                return Err(invalid_frame());
            }
            last_id = header.id;
            let caller = Caller { node: Some(self.from), level, highest };
            // The call waits for its permit only after it was read. Cancellations behind it may be what frees one.
            let memory = self.dispatcher.reserve(header.body_size).await;
            let (head, body) = inbox.message(&header).await?;
            let deadline = deadline.min(DEADLINE_MAX);
            let call = Call { method, head, body, deadline, reaches: highest, transfer: None };
            // The receiver lives as long as this future.
            let _ = started.send(self.start(header.id, caller, call, memory)).await;
        }
    }

    fn start<'a>(&'a self, id: CallId, caller: Caller, call: Call, memory: SemaphorePermit<'a>) -> Running<'a> {
        let (handle, registration) = AbortHandle::new_pair();
        self.running.lock().insert(id, handle);
        let under_way = self.activity.begin();
        let run = async move {
            let admitted = self.dispatcher.admit(caller, call.method).await;
            drop(memory);
            let result = async { admitted?.run(call).await }.await;
            self.running.lock().remove(&id);
            self.respond(id, result);
            drop(under_way);
        };
        Abortable::new(run.boxed(), registration)
    }

    fn cancel(&self, id: CallId) {
        if let Some(handle) = self.running.lock().remove(&id) {
            handle.abort();
        }
        self.outbox.withdraw(id);
        // Any one response shows the caller that the channel works.
        if self.outbox.len() == 0 {
            self.respond(id, Err(StatusCode::REQUEST_TIMEOUT));
        }
    }

    fn respond(&self, id: CallId, result: Result<Response, StatusCode>) {
        let status = result.as_ref().err().copied().unwrap_or(StatusCode::OK);
        let Response { head, body, .. } = result.unwrap_or_default();
        let kind = Kind::Response { status, highest: self.dispatcher.highest_level() };
        self.outbox.push(id, frame::pieces(id, kind, &head, body));
    }
}
