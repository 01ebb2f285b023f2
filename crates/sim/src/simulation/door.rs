//! The request queue through which clients reach the store of a machine that may be down.

use std::pin::Pin;

use std::sync::Arc;

use cluster::Cluster;
use parking_lot::Mutex;
use store::{Maintenance, Store};
use tokio::sync::{mpsc, oneshot};

/// The node that runs on a simulated machine. Clones share all state.
#[derive(Clone)]
pub(super) struct Node {
    pub(super) cluster: Arc<Cluster>,
    pub(super) store: Store,
    pub(super) maintenance: Maintenance,
    pub(super) catalog: Arc<tables::Catalog>,
}

/// A client request, to be run on a machine's node.
pub(super) type Visit = Box<dyn FnOnce(Node) -> Pin<Box<dyn Future<Output = ()> + Send>> + Send>;

/// Capacity of a machine's request queue.
const QUEUE_LENGTH: usize = 256;

/// The reason that a request has no response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Missed {
    /// The request was not accepted and has no effect.
    Refused,
    /// The machine crashed after accepting the request, which may have taken effect.
    Lost,
}

/// The request queue of one machine. It is open while the machine serves.
#[derive(Default)]
pub(super) struct Door {
    queue: Mutex<Option<mpsc::Sender<Visit>>>,
}

impl Door {
    /// Opens the queue for a starting node. The queue closes when the receiver is dropped.
    pub(super) fn open(&self) -> mpsc::Receiver<Visit> {
        let (sender, receiver) = mpsc::channel(QUEUE_LENGTH);
        *self.queue.lock() = Some(sender);
        receiver
    }

    /// Runs `work` on the machine's node. The work runs on the machine's runtime, so a crash cancels it.
    pub(super) async fn visit<T, F>(&self, work: impl FnOnce(Node) -> F + Send + 'static) -> Result<T, Missed>
    where
        T: Send + 'static,
        F: Future<Output = T> + Send + 'static,
    {
        let (sender, receiver) = oneshot::channel();
        let visit: Visit = Box::new(move |node| {
            let work = work(node);
            Box::pin(async move {
                // Sending the result fails if the client has timed out.
                let _ = sender.send(work.await);
            })
        });
        let queue = self.queue.lock().clone().ok_or(Missed::Refused)?;
        queue.send(visit).await.map_err(|_| Missed::Refused)?;
        receiver.await.map_err(|_| Missed::Lost)
    }
}
