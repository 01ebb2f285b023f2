//! XML bodies: a parser for requests and a writer for responses.

mod element;
mod writer;

pub use element::Element;
#[cfg(any(test, feature = "fuzzing"))]
pub(crate) use element::{DEPTH_MAX, ELEMENTS_MAX};
pub use writer::{DECLARATION, Writer, is_writable};

/// The namespace of every S3 document.
pub const NAMESPACE: &str = "http://s3.amazonaws.com/doc/2006-03-01/";
