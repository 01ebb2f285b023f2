//! Operations that write pages: building a tree, applying edits, splitting and joining.
//!
//! All of them work level by level from the leaves up. A natural chunk is the records between two boundaries, and
//! normally one page. A level is recut (divided into pages again) in *runs*. A run is a sequence of natural chunks with
//! the edits merged in, extended on both sides until its outer boundaries are still valid. The changed pages of a level
//! become the edits of its parent level.

mod apply;
mod build;
mod level;
mod output;
mod records;
mod run;
mod splice;

pub(crate) use apply::apply;
pub(crate) use build::build;
pub(crate) use splice::{join, split};
