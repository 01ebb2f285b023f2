//! [`LoggedBody`]: measures and paces the body of a response.

use std::pin::Pin;
use std::task::{Context, Poll};

use admission::{Direction, Pacer};
use axum::body::Body;
use bytes::Bytes;
use http_body::{Frame, SizeHint};

use super::AccessLog;
use crate::error::ErrorCode;

/// A response body that owns the log record, which is written when the body is dropped.
pub(super) struct LoggedBody {
    body: Body,
    /// The `Content-Length`. After this many bytes, hyper drops the body without polling for its end.
    promised: Option<u64>,
    /// Present for a successful read.
    pacer: Option<Pacer>,
    log: AccessLog,
}

impl LoggedBody {
    pub(super) fn new(body: Body, promised: Option<u64>, log: AccessLog) -> Self {
        let ticket = log.context.ticket().filter(|ticket| ticket.direction() == Direction::Read);
        let pacer = ticket.filter(|_| log.error_code.is_none()).cloned().map(Pacer::new);
        Self { body, promised, pacer, log }
    }

    fn held(&self) -> u64 {
        self.pacer.as_ref().map_or(0, Pacer::held) as u64
    }
}

impl http_body::Body for LoggedBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let this = &mut *self;
        // S3 responses have no trailers.
        let mut source = |context: &mut Context<'_>| {
            Pin::new(&mut this.body).poll_frame(context).map_ok(|frame| frame.into_data().unwrap_or_default())
        };
        let data = match &mut this.pacer {
            Some(pacer) => pacer.poll_next(context, source),
            None => source(context),
        };
        match &data {
            Poll::Ready(Some(Ok(data))) => this.log.sent += data.len() as u64,
            Poll::Ready(Some(Err(error))) => {
                // The response headers are already sent, so the client sees an error in the body only as a closed
                // connection.
                tracing::warn!(request_id = this.log.head.id, %error, "response aborted after the headers were sent");
                this.log.error_code = Some(ErrorCode::InternalError.as_str());
            }
            Poll::Ready(None) | Poll::Pending => {}
        }
        this.log.complete |=
            matches!(data, Poll::Ready(None)) || this.is_end_stream() || this.promised == Some(this.log.sent);
        data.map_ok(Frame::data)
    }

    fn is_end_stream(&self) -> bool {
        self.held() == 0 && self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint().exact().map_or_else(SizeHint::new, |rest| SizeHint::with_exact(rest + self.held()))
    }
}
