//! Prefetching: other threads read the pages that a sequential reader will soon need (decision 0014).
//!
//! The reader is apply or a flush. It reports each step to its [`Lookahead`]. While its reads wait for a disk, the
//! lookahead turns the next steps into jobs, and the threads of the [`Prefetcher`] run them. A job's only effect is
//! that pages enter the cache.
//!
//! Invariants:
//!
//! * The reader never waits for a job, and never uses the result of one.
//! * A job runs at most once. It ends when the reader has reached its step, or when its [`Budget`] is spent.
//! * The jobs that are ahead of one reader read about an eighth of the page cache at most.

mod budget;
mod lookahead;
mod prefetcher;
#[cfg(test)]
mod tests;

pub(crate) use budget::BudgetedView;
pub(crate) use lookahead::Lookahead;
pub(crate) use prefetcher::{Prefetcher, Priority, Work};
