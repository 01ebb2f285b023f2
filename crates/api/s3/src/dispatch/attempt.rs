//! [`Attempt`]: serves a small write on this node's state, and repeats it if that state was stale (decision 0092).

use axum::body::Body;
use http::header::TRANSFER_ENCODING;
use http::request::Parts;
use http::{HeaderMap, Method};

use crate::authenticate::Attempt;
use crate::dispatch::Frontend;
use crate::error::Result;
use crate::protocol::header::content_length;
use crate::protocol::{Operation, Response, Target};
use crate::request::Origin;
use crate::request::body::{REPLAY_SIZE_MAX, ReplayableBody};
use crate::respond::AccessLog;

impl Frontend {
    /// Returns an attempt if the request may be a small write of an object, and a speculation can save it a round trip.
    pub(super) fn attempt(&self, head: &Parts, target: &Target) -> Option<Attempt<'_>> {
        let writes_object = matches!(head.method, Method::PUT | Method::DELETE) && target.key().is_some();
        if !writes_object || (REPLAY_SIZE_MAX as u64) < declared_size(&head.headers)? {
            return None;
        }
        Some(self.context.keys.attempt(self.context.speculate()?))
    }

    /// Serves the request. The client, the logs and the rate limits see one request, also if it runs twice.
    pub(super) async fn serve_attempt(
        &self,
        mut attempt: Attempt<'_>,
        (head, body): (Parts, Body),
        target: Target,
        origin: Origin,
        log: &mut AccessLog,
    ) -> Result<Response> {
        let body = ReplayableBody::new(body);
        let first = (head.clone(), body.first(attempt.speculation.clone()));
        let first = Box::pin(self.serve_operation(first, Ok(target.clone()), origin.clone(), Some(&attempt), log));
        if let Some(reply) = attempt.speculation.run(first).await.inspect_err(|_| origin.context.forget_settings())? {
            return reply;
        }
        metrics::counter!("stonecrop_s3_repeated_requests_total").increment(1);
        attempt.signer.take();
        // The ticket stays, so the key is charged once. The account and the bucket pay only for an authorized request.
        let (ticket, charged_size) = (origin.context.ticket().cloned(), log.received().bytes());
        if let Some(ticket) = &ticket {
            ticket.note_denial();
            ticket.refund_if_denied();
        }
        log.restart();
        let reply = Box::pin(self.serve_operation((head, body.second()), Ok(target), origin, None, log)).await;
        if let Some(ticket) = ticket {
            ticket.owe(log.received().bytes().saturating_sub(charged_size));
        }
        reply
    }
}

impl Attempt<'_> {
    /// Confirms the speculation, unless the only effect of the request is one command.
    ///
    /// # Errors
    ///
    /// Those of the confirmation.
    pub(crate) async fn admit(&self, operation: Operation, headers: &HeaderMap) -> Result<()> {
        let appends = headers.contains_key("x-amz-write-offset-bytes");
        if appends || !matches!(operation, Operation::PutObject | Operation::DeleteObject) {
            self.speculation.confirm().await?;
        }
        Ok(())
    }
}

/// Returns the size of the decoded body, if the headers declare it.
fn declared_size(headers: &HeaderMap) -> Option<u64> {
    // Only the decoder of `aws-chunked` enforces the decoded length.
    let is_encoded = headers.get("x-amz-content-sha256").is_some_and(|hash| hash.as_bytes().starts_with(b"STREAMING-"));
    match headers.get("x-amz-decoded-content-length").filter(|_| is_encoded) {
        Some(size) => size.to_str().ok()?.parse().ok(),
        None if headers.contains_key(TRANSFER_ENCODING) => None,
        None => Some(content_length(headers).ok()?.unwrap_or(0)),
    }
}
