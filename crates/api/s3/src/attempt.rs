//! [`Attempt`]: serves a small write on this node's state, and repeats it if that state was stale (decision 0094).

use std::sync::{Arc, OnceLock};

use axum::body::Body;
use http::header::TRANSFER_ENCODING;
use http::request::Parts;
use http::{HeaderMap, Method};
use identity::Known;
use store::speculation::Speculation;

use crate::access_log::AccessLog;
use crate::auth::Service;
use crate::body::{REPLAY_SIZE_MAX, ReplayableBody};
use crate::error::Result;
use crate::frontend::{Frontend, content_length};
use crate::operation::Operation;
use crate::request::Origin;
use crate::response::Response;
use crate::target::Target;

/// The first, speculative run of a request.
pub(crate) struct Attempt<'a> {
    frontend: &'a Frontend,
    pub(crate) speculation: Arc<Speculation>,
    /// The owner and the region of a verified signature. The use of the key is recorded unless the attempt is stale.
    signer: OnceLock<(Arc<Known>, String)>,
}

impl<'a> Attempt<'a> {
    /// Returns an attempt if the request may be a small write of an object, and a speculation can save it a round trip.
    pub(crate) fn new(frontend: &'a Frontend, head: &Parts, target: &Target) -> Option<Self> {
        let writes_object = matches!(head.method, Method::PUT | Method::DELETE) && target.key().is_some();
        if !writes_object || (REPLAY_SIZE_MAX as u64) < declared_size(&head.headers)? {
            return None;
        }
        Some(Self { frontend, speculation: frontend.backend.speculate()?, signer: OnceLock::new() })
    }

    /// Serves the request. The client, the logs and the rate limits see one request, also if it runs twice.
    pub(crate) async fn serve(
        mut self,
        (head, body): (Parts, Body),
        target: Target,
        origin: Origin,
        log: &mut AccessLog,
    ) -> Result<Response> {
        let (frontend, body) = (self.frontend, ReplayableBody::new(body));
        let first = (head.clone(), body.first(self.speculation.clone()));
        let first = Box::pin(frontend.serve_operation(first, Ok(target.clone()), origin.clone(), Some(&self), log));
        if let Some(reply) = self.speculation.run(first).await.inspect_err(|_| origin.context.forget_settings())? {
            return reply;
        }
        metrics::counter!("stonecrop_s3_repeated_requests_total").increment(1);
        self.signer.take();
        // The ticket stays, so the key is charged once. The account and the bucket pay only for an authorized request.
        let (ticket, charged_size) = (origin.context.ticket().cloned(), log.received().bytes());
        if let Some(ticket) = &ticket {
            ticket.note_denial();
            ticket.refund_if_denied();
        }
        log.restart();
        let reply = Box::pin(frontend.serve_operation((head, body.second()), Ok(target), origin, None, log)).await;
        if let Some(ticket) = ticket {
            ticket.owe(log.received().bytes().saturating_sub(charged_size));
        }
        reply
    }

    /// Confirms the speculation, unless the only effect of the request is one command.
    ///
    /// # Errors
    ///
    /// Those of [`Speculation::confirm`].
    pub(crate) async fn admit(&self, operation: Operation, headers: &HeaderMap) -> Result<()> {
        let appends = headers.contains_key("x-amz-write-offset-bytes");
        if appends || !matches!(operation, Operation::PutObject | Operation::DeleteObject) {
            self.speculation.confirm().await?;
        }
        Ok(())
    }

    /// Notes that `known` has signed the request for `region`.
    pub(crate) fn note_use(&self, known: Arc<Known>, region: String) {
        self.signer.get_or_init(|| (known, region));
    }
}

impl Drop for Attempt<'_> {
    /// Records the use of the key also for a cancelled request, because its command may take effect.
    fn drop(&mut self) {
        if let Some((known, region)) = self.signer.get() {
            self.frontend.backend.note_use(known, Service::S3, region);
        }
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
