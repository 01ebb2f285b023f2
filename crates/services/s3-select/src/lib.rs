//! S3 Select: runs SQL on one CSV, JSON or Parquet object.
//!
//! [`Query::parse`] parses the request. [`Query::run`] parses the statement (`sql`) and splits the object into rows
//! (`input`). It then filters, projects and aggregates the rows (`execute`), and encodes the results (`output`) as
//! [`event`]s. It blocks, and accesses the object and the client through a [`Host`].
//!
//! Invariants: a size that an object declares is reserved in [`Memory`] before it is allocated. All recursion is
//! bounded. A query stops soon after its client disconnects. This crate does not depend on the store, HTTP or threads.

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
