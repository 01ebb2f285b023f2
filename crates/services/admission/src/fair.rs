//! [`FairQueue`]: starts the requests of competing keys in round-robin order (decision 0063).
//!
//! A round is one pass of a runtime thread over its ready tasks and sockets. Each key starts a fixed number of requests
//! per round. Its backlog thus waits here, and not in the run queue ahead of other keys. No request waits for a timer
//! or for the end of another request, so an idle thread empties the queue at once.

use std::sync::atomic::{AtomicU16, Ordering};
use std::task::Poll;

use tokio::sync::Semaphore;

use crate::limit::Direction;

/// The reads that a key starts per round and thread. They share the cost of polling the sockets.
const READS_PER_ROUND: usize = 4;

/// The writes that a key starts per round and thread. They share a log flush, so fewer would lower the throughput.
const WRITES_PER_ROUND: usize = 16;

/// The reads or the writes of one key that have not started yet.
pub(crate) struct FairQueue {
    /// One permit for each request that starts in the next round.
    places: Semaphore,
    last_connection: AtomicU16,
}

impl FairQueue {
    /// Creates a queue for the threads of the current runtime.
    pub(crate) fn new(direction: Direction) -> Self {
        let threads = tokio::runtime::Handle::try_current().map_or(1, |runtime| runtime.metrics().num_workers());
        let per_round = match direction {
            Direction::Read => READS_PER_ROUND,
            Direction::Write => WRITES_PER_ROUND,
        };
        Self { places: Semaphore::new(threads * per_round), last_connection: AtomicU16::new(0) }
    }

    /// Waits until a request of `connection` may start. Returns whether the next round was full. Cancel safe.
    pub(crate) async fn pass(&self, connection: u16) -> bool {
        // A key that uses one connection has no backlog.
        if self.last_connection.swap(connection, Ordering::Relaxed) == connection {
            return false;
        }
        let is_full = self.places.available_permits() == 0;
        let _place = self.places.acquire().await;
        yield_to_sockets().await;
        is_full
    }
}

/// Lets the tasks whose sockets are ready run first, so that the requests of other keys pass this one.
async fn yield_to_sockets() {
    // Tokio polls the sockets, but then resumes this task before those that it has woken.
    tokio::task::yield_now().await;
    // A task that wakes itself goes to the end of the run queue.
    let mut has_yielded = false;
    std::future::poll_fn(|context| {
        if std::mem::replace(&mut has_yielded, true) {
            return Poll::Ready(());
        }
        context.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    #[expect(clippy::disallowed_methods, reason = "the test is about the order of Tokio's own tasks")]
    async fn a_request_that_has_arrived_runs_before_the_next_round() {
        let turn = tokio::spawn(async {
            let (mut client, socket) = std::os::unix::net::UnixStream::pair().unwrap();
            socket.set_nonblocking(true).unwrap();
            let socket = tokio::net::UnixStream::from_std(socket).unwrap();
            let request = tokio::spawn(async move { socket.readable().await });
            tokio::task::yield_now().await;
            client.write_all(b"GET").unwrap();
            yield_to_sockets().await;
            request.is_finished()
        });
        assert!(turn.await.unwrap());
    }
}
