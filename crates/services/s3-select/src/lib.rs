//! S3 Select: SQL on one object of CSV, JSON or Parquet.
//!
//! [`Query::parse`] reads the request. [`Query::run`] parses its statement (`sql`), has `input` cut the object into
//! rows, filters, projects and aggregates them (`execute`), and writes results (`output`) as [`event`]s. It blocks, and
//! reaches the object and the client through a [`Host`].
//!
//! Invariants: what an object says about sizes is reserved in [`Memory`] before it is allocated; every recursion has a
//! limit; a query ends soon after its client has left. This crate knows no store, no HTTP and no threads.

mod error;
pub mod event;
mod execute;
#[cfg(any(test, feature = "fuzzing"))]
pub mod fuzzing;
mod input;
mod memory;
mod output;
mod query;
mod session;
mod sql;
#[cfg(test)]
mod tests;
mod value;

pub use memory::Memory;
pub use query::Query;
pub use session::Host;
