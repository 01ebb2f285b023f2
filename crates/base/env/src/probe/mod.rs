//! The simulator's hooks in the product: injected bugs that it must detect, coverage points that it must reach, and
//! faults that the product must survive.
//!
//! All are active only with the `probes` feature, which only `sim` enables. Without it, they compile to nothing.

mod bug;
mod coverage;
mod deletions;
mod mishap;

pub use bug::Bug;
pub use coverage::CoveragePoint;
pub use deletions::DeletedWrites;
pub use mishap::Mishap;
