//! [`InProcess`]: a server that receives requests without a connection.

use std::io;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use http::{Request, Response};

use crate::Cover;

/// The pieces of a body.
pub type Pieces = BoxStream<'static, io::Result<Bytes>>;

/// A server in the same process. Each request is sent once, and is not adapted to the server.
pub trait InProcess: Send + Sync {
    /// Returns how much of an S3 request its signature covers.
    fn cover(&self) -> Cover;

    /// Handles a signed request.
    fn handle(&self, request: Request<Bytes>) -> BoxFuture<'static, Response<Pieces>>;
}
