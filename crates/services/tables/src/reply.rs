//! [`Reply`]: a successful response.

use bytes::Bytes;
use http::StatusCode;

/// A successful response.
#[derive(Clone, Debug)]
pub struct Reply {
    /// 200 or 204.
    pub status: StatusCode,
    /// JSON, or nothing. A large body counts against the catalog's memory until it is dropped.
    pub body: Bytes,
    /// The size of the files and records that the request has stored, in bytes.
    pub stored_size: usize,
}

impl Reply {
    pub(crate) const EMPTY: Self = Self { status: StatusCode::NO_CONTENT, body: Bytes::new(), stored_size: 0 };

    pub(crate) fn new(body: Bytes) -> Self {
        Self { status: StatusCode::OK, body, stored_size: 0 }
    }
}
