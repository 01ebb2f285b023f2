//! Step 4: decodes the bodies that are more than an object's bytes, and verifies declared digests.
//!
//! Headers are decoded in `protocol::header`, because policy conditions also depend on them.

pub(crate) mod archive;
pub(crate) mod digest;
pub(crate) mod form;

use crate::error::Result;
use crate::request::Request;
use crate::request::body::{BufferedBodies, BufferedBody};

/// Reads a body of up to `size_max` bytes into `memory`, and checks it against all declared digests.
pub(crate) async fn document<'a>(
    memory: &'a BufferedBodies,
    request: &mut Request,
    size_max: usize,
) -> Result<BufferedBody<'a>> {
    let body = request.body.read_whole(memory, size_max).await?;
    digest::check_declared(&request.headers, &mut request.body, &body)?;
    Ok(body)
}
