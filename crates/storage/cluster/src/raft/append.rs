//! [`Appends`]: keeps an AppendEntries call to one follower running after openraft's timeout.
//!
//! openraft 0.9 cancels every append after one heartbeat interval, regardless of the network's timeout
//! (`replication::send_log_entries`), and then resends the same entries. A follower with a slower disk would receive
//! them repeatedly, and its response would never arrive. The call therefore continues when its future is dropped, and
//! the next attempt takes its response.

use std::time::Duration;

use env::Task;
use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse};
use openraft::{LogId, Vote};
use tokio::sync::oneshot;

use super::entry::Types;
use super::network::{Link, RpcResult};
use crate::rpc::Method;

/// How long a call may take: twice as long after each that was in vain, so that large entries get through a slow
/// network, and no longer than needed, so that a follower that was cut off is heard again soon.
const PATIENCE: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(8)];

/// What is on its way to one follower: one call at a time.
pub(super) struct Appends {
    under_way: Option<UnderWay>,
    patience: Duration,
}

impl Default for Appends {
    fn default() -> Self {
        Self { under_way: None, patience: PATIENCE[0] }
    }
}

struct UnderWay {
    vote: Vote<u64>,
    before: Option<LogId<u64>>,
    last: LogId<u64>,
    answer: oneshot::Receiver<RpcResult<AppendEntriesResponse<u64>>>,
    task: Task,
}

impl Drop for UnderWay {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl UnderWay {
    /// Whether its entries are those of `request`, or some of them, or more: both are the log of one leader from one
    /// place on.
    fn serves(&self, request: &AppendEntriesRequest<Types>) -> bool {
        self.vote == request.vote && self.before == request.prev_log_id
    }
}

impl Appends {
    /// Sends the entries of `request`, whose last one is `last`, unless they are under way; answers for those that were
    /// sent. Dropped before it resolves, they stay under way.
    pub(super) async fn send(
        &mut self,
        link: &Link,
        request: AppendEntriesRequest<Types>,
        last: LogId<u64>,
    ) -> RpcResult<AppendEntriesResponse<u64>> {
        if !self.under_way.as_ref().is_some_and(|under_way| under_way.serves(&request)) {
            self.under_way = Some(begin(link.clone(), request, last, self.patience));
        }
        let under_way = self.under_way.as_mut().expect("begun above, if not before");
        let answer = match (&mut under_way.answer).await {
            Ok(answer) => answer,
            // Its task sends an answer unless it panics.
            Err(_) => Err(Link::broken("an append panicked")),
        };
        let sent = under_way.last;
        self.under_way = None;
        let next = if answer.is_ok() { self.patience / 2 } else { self.patience * 2 };
        self.patience = next.clamp(PATIENCE[0], PATIENCE[1]);
        Ok(match answer? {
            AppendEntriesResponse::Success if sent < last => AppendEntriesResponse::PartialSuccess(Some(sent)),
            AppendEntriesResponse::PartialSuccess(Some(matching)) if last <= matching => AppendEntriesResponse::Success,
            answer => answer,
        })
    }
}

fn begin(link: Link, request: AppendEntriesRequest<Types>, last: LogId<u64>, patience: Duration) -> UnderWay {
    let (vote, before) = (request.vote, request.prev_log_id);
    let (sender, answer) = oneshot::channel();
    let sending = link.clone();
    let task = link.begin(async move {
        // Nobody waits once the leader is deposed.
        let _ = sender.send(sending.ask(Method::RaftAppend, &request, patience).await);
    });
    UnderWay { vote, before, last, answer, task }
}
