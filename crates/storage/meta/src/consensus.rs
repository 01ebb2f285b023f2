//! The interface to consensus: proposing commands to the log, and reading the state.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;

use crate::command::Command;
use crate::error::Result;
use crate::outcome::Outcome;
use crate::view::View;

/// The boxed future that the methods of [`Consensus`] return, so that the trait can be used as `dyn Consensus`.
pub type ConsensusFuture<'a, T> = Pin<Box<dyn Future<Output = Result<T>> + Send + 'a>>;

/// A consistent view of the state, and a lower bound on its log index.
#[derive(Clone)]
pub struct Reading {
    /// Every log entry up to this index is in `view`; later ones may be.
    pub index: u64,
    /// The state.
    pub view: Arc<dyn View>,
}

/// Commits commands in one total order for the whole cluster.
///
/// A command takes effect at a single point between the call of [`Consensus::propose`] and its return, and every
/// [`Consensus::read`] that starts after that return sees it (linearizability; Herlihy and Wing, 1990).
pub trait Consensus: Send + Sync + 'static {
    /// Makes `command` durable, applies it and returns its outcome.
    ///
    /// If the future is dropped before it resolves, the command may or may not take effect, now or later.
    ///
    /// # Errors
    ///
    /// [`Error::Overloaded`](crate::Error::Overloaded), [`Error::Full`](crate::Error::Full) and
    /// [`Error::Stopping`](crate::Error::Stopping): nothing was changed.
    /// [`Error::OutcomeUnknown`](crate::Error::OutcomeUnknown) and [`Error::Unavailable`](crate::Error::Unavailable):
    /// the command may still take effect.
    fn propose(&self, command: Command) -> ConsensusFuture<'_, Outcome>;

    /// Returns a state that includes every command that completed before the call (a linearizable read).
    ///
    /// # Errors
    ///
    /// [`Error::Unavailable`](crate::Error::Unavailable) when no majority can be reached.
    fn read(&self) -> ConsensusFuture<'_, Reading>;

    /// Returns this node's newest state without waiting. It is never older than a state that the node returned before,
    /// but may lack commands that completed on other nodes.
    fn newest(&self) -> Reading;
}
