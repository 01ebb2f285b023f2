//! Bucket configurations as users read and edit them, for the command line and the console.
//!
//! An XML document of the S3 API is edited as a tree of [`Node`]s. [`cors`] and [`lifecycle`] convert between such a
//! tree and the JSON of the AWS CLI. [`anonymous`] and [`exposure`] edit and examine bucket policies, and [`template`]
//! creates policies.
//!
//! Invariants: a text with an unknown or repeated field is rejected, and this module does no I/O.

pub mod anonymous;
pub mod cors;
pub mod exposure;
pub mod filter;
pub mod lifecycle;
pub mod template;

mod node;
mod reader;
mod schema;

pub use node::Node;
pub use reader::parse_json;
