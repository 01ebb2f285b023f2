//! Streaming requests, whose bodies are too large to buffer in memory.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::TryStreamExt;
use futures_util::stream::BoxStream;
use http::Method;
use http_body_util::{BodyExt, Limited, StreamBody};
use hyper::body::Frame;
use tokio::sync::Notify;

use crate::connection::Transport;
use crate::paced_body::while_progressing;
use crate::sign::{Call, Cover};
use crate::{Error, Result, Service};

/// Maximum number of bytes that are read from the body of an error response.
const REFUSAL_SIZE_MAX: usize = 64 << 10;

impl Service {
    /// Posts `size` bytes to `path` on a dedicated connection, without retries.
    ///
    /// # Errors
    ///
    /// Same as [`Service::buckets`]; [`Error::Http`] also when `body` fails.
    pub async fn post_stream(&self, path: &str, size: u64, body: BoxStream<'static, io::Result<Bytes>>) -> Result<()> {
        let (env, endpoint, progress) = (self.pool.env(), self.endpoint(), Arc::new(Notify::new()));
        endpoint.refresh_credentials(env).await?;
        let mut transport = Transport::open(env, endpoint, &endpoint.server).await?;
        let noted = progress.clone();
        let frames = StreamBody::new(body.inspect_ok(move |_| noted.notify_one()).map_ok(Frame::data)).boxed_unsync();
        let mut request =
            endpoint.signed(&Call::new(Method::POST, path), Cover::Head, env.clock.now())?.map(|_| frames);
        request.headers_mut().insert("content-length", size.into());
        let pending = async {
            let (head, body) = transport.send(request).await?.into_parts();
            if head.status.is_success() {
                return Ok(());
            }
            let body = Limited::new(body, REFUSAL_SIZE_MAX).collect().await.unwrap_or_default().to_bytes();
            Err(Error::refused(Method::POST, path.to_owned(), head.status, &body))
        };
        while_progressing(env.clock.as_ref(), &progress, pending).await
    }
}
