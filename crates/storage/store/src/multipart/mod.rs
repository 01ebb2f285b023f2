//! Multipart uploads: their creation, parts and completion.

pub mod complete_upload;
pub mod get_part;
pub(crate) mod part;
pub mod upload;
