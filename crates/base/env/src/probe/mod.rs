//! The simulator's hooks in the product: injected bugs that it must detect, and coverage points that it must reach.
//!
//! Both are active only with the `probes` feature, which only `sim` enables. Without it, they compile to nothing.

mod bug;
mod coverage;

pub use bug::Bug;
pub use coverage::CoveragePoint;
