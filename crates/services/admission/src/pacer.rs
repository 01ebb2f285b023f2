//! [`Pacer`]: releases the bytes of a body at the rate that its limits and its lane allow.

use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use futures_util::future::BoxFuture;

use crate::limit::Direction;
use crate::limit::allowance::Allowance;
use crate::ticket::Ticket;

/// A transfer queues for a new turn after this many bytes. Clients' default parts fit into one turn.
const TURN_SIZE: usize = 17 << 20;

/// Holds back one chunk of a body, and releases it in pieces.
pub struct Pacer {
    ticket: Arc<Ticket>,
    held: Bytes,
    /// The wait for the next piece, which resolves to its size.
    wait: Option<BoxFuture<'static, usize>>,
    sent_in_turn: usize,
    has_paced: bool,
}

impl Pacer {
    /// Creates a pacer for the request body of a write, or for the response body of a read.
    pub fn new(ticket: Arc<Ticket>) -> Self {
        Self { ticket, held: Bytes::new(), wait: None, sent_in_turn: 0, has_paced: false }
    }

    /// Returns the admission of the body's request.
    pub fn ticket(&self) -> &Ticket {
        &self.ticket
    }

    /// Returns whether the body has had to wait for a bandwidth limit.
    pub fn has_paced(&self) -> bool {
        self.has_paced
    }

    /// Returns the number of bytes that were taken from the source and are not yet released.
    pub fn held(&self) -> usize {
        self.held.len()
    }

    /// Polls for the next piece of the body whose chunks `source` yields.
    pub fn poll_next<E>(
        &mut self,
        context: &mut Context<'_>,
        source: impl FnOnce(&mut Context<'_>) -> Poll<Option<Result<Bytes, E>>>,
    ) -> Poll<Option<Result<Bytes, E>>> {
        if self.held.is_empty() {
            match ready!(source(context)) {
                Some(Ok(chunk)) if !chunk.is_empty() => self.held = chunk,
                other => return Poll::Ready(other),
            }
        }
        let size = ready!(self.poll_size(context));
        self.sent_in_turn += size;
        self.ticket.tenant.count(|usage| match self.ticket.direction() {
            Direction::Read => usage.read_bytes += size as f64,
            Direction::Write => usage.write_bytes += size as f64,
        });
        Poll::Ready(Some(Ok(self.held.split_to(size))))
    }

    /// Polls until the next piece may pass, and returns its size.
    fn poll_size(&mut self, context: &mut Context<'_>) -> Poll<usize> {
        let wait = match &mut self.wait {
            Some(wait) => wait,
            None => {
                let (limits, now) = (self.ticket.bandwidths(), || self.ticket.gate.clock.monotonic());
                let size = limits.iter().map(|limit| limit.piece_size()).fold(self.held.len(), usize::min);
                if !limits.iter().all(|limit| limit.is_available(now())) {
                    self.has_paced = true;
                    self.wait.insert(Box::pin(pace(self.ticket.clone(), limits, size)))
                } else {
                    limits.iter().for_each(|limit| limit.charge(size as f64, now()));
                    if self.sent_in_turn < TURN_SIZE {
                        return Poll::Ready(size);
                    }
                    self.sent_in_turn = 0;
                    self.wait.insert(Box::pin(queue_again(self.ticket.clone(), size)))
                }
            }
        };
        let size = ready!(wait.as_mut().poll(context));
        self.wait = None;
        Poll::Ready(size)
    }
}

/// Waits until all `limits` allow a piece of up to `size` bytes, and returns its size.
async fn pace(ticket: Arc<Ticket>, limits: Vec<Arc<Allowance>>, mut size: usize) -> usize {
    ticket.end_turn();
    let clock = ticket.gate.clock.as_ref();
    for (index, limit) in limits.iter().enumerate() {
        let taken = limit.take(size, clock).await;
        limits[..index].iter().for_each(|earlier| earlier.charge(taken as f64 - size as f64, clock.monotonic()));
        size = taken;
    }
    ticket.tenant.count(|usage| usage.paced_bytes += size as f64);
    size
}

async fn queue_again(ticket: Arc<Ticket>, size: usize) -> usize {
    ticket.end_turn();
    ticket.take_turn(true).await;
    size
}
