//! Admission control for S3 requests: rate limits, and fair queuing between access keys (decision 0063).
//!
//! Each request obtains a [`Ticket`] from the node's [`Gate`], and passes its body through a [`Pacer`]. [`stored`]
//! keeps the limits in the metadata. The server runs [`Gate::run`], hands changed limits to the [`Limiter`], and
//! exchanges its [`Demands`] with the other nodes. This crate knows neither HTTP nor the calls between nodes.
//!
//! Invariants:
//!
//! * A request makes no call to another node, and reads no metadata.
//! * Only an authorized and admitted request is charged to an account or a bucket.
//! * A fair queue holds a request back only while the runtime has other work.

mod fair;
mod gate;
mod limit;
mod pacer;
mod shares;
mod tenant;
#[cfg(test)]
mod tests;
mod ticket;
mod transfer;

pub use gate::{Arrival, Gate};
pub use limit::limiter::{Demands, EXCHANGE_PERIOD, Limiter};
pub use limit::{Direction, Measure, RateLimits, Rates, Scope, Subject, Throttled, stored};
pub use pacer::Pacer;
pub use shares::{Share, Shares};
pub use tenant::{KeyUsage, Usage};
pub use ticket::Ticket;
pub use transfer::Transfer;
