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

/// Bounds of the adaptive timeout for appending log entries to a follower. It doubles after a failure, so that large
/// entries get through a slow network. It halves after a success, so that a follower is reached again soon after a
/// partition.
const TIMEOUT: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(8)];

/// Raft's AppendEntries call in flight to one follower. At most one call runs at a time.
pub(super) struct Appends {
    under_way: Option<UnderWay>,
    timeout: Duration,
}

impl Default for Appends {
    fn default() -> Self {
        Self { under_way: None, timeout: TIMEOUT[0] }
    }
}

struct UnderWay {
    vote: Vote<u64>,
    before: Option<LogId<u64>>,
    last: LogId<u64>,
    response: oneshot::Receiver<RpcResult<AppendEntriesResponse<u64>>>,
    task: Task,
}

impl Drop for UnderWay {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl UnderWay {
    /// Returns whether the AppendEntries call in flight can stand for `request`. With the same leader and start
    /// position, the entries of one are a prefix of the other's.
    fn serves(&self, request: &AppendEntriesRequest<Types>) -> bool {
        self.vote == request.vote && self.before == request.prev_log_id
    }
}

impl Appends {
    /// Sends the log entries of `request`, which end at `last`, to the follower unless they are already in flight. The
    /// response covers only the entries that were sent. If the future is dropped, the call continues.
    pub(super) async fn send(
        &mut self,
        link: &Link,
        request: AppendEntriesRequest<Types>,
        last: LogId<u64>,
    ) -> RpcResult<AppendEntriesResponse<u64>> {
        if !self.under_way.as_ref().is_some_and(|under_way| under_way.serves(&request)) {
            self.under_way = Some(begin(link.clone(), request, last, self.timeout));
        }
        let under_way = self.under_way.as_mut().expect("an append is in progress or was started above");
        let response = match (&mut under_way.response).await {
            Ok(response) => response,
            // The append task always sends a result unless it panics.
            Err(_) => Err(Link::broken("the append task panicked")),
        };
        let sent = under_way.last;
        self.under_way = None;
        let next = if response.is_ok() { self.timeout / 2 } else { self.timeout * 2 };
        self.timeout = next.clamp(TIMEOUT[0], TIMEOUT[1]);
        Ok(match response? {
            AppendEntriesResponse::Success if sent < last => AppendEntriesResponse::PartialSuccess(Some(sent)),
            AppendEntriesResponse::PartialSuccess(Some(matching)) if last <= matching => AppendEntriesResponse::Success,
            response => response,
        })
    }
}

fn begin(link: Link, request: AppendEntriesRequest<Types>, last: LogId<u64>, timeout: Duration) -> UnderWay {
    let (vote, before) = (request.vote, request.prev_log_id);
    let (sender, response) = oneshot::channel();
    let sending = link.clone();
    let task = link.begin(async move {
        // Nothing receives the follower's response if this leader was deposed.
        let _ = sender.send(sending.request(Method::RaftAppend, &request, timeout).await);
    });
    UnderWay { vote, before, last, response, task }
}
