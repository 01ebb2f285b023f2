//! Early responses for operations that can outlast a client's timeout.
//!
//! Copying a large object takes minutes. A client that receives nothing in that time gives up and retries. The response
//! headers are therefore sent early with status 200, as on AWS. Spaces follow periodically, which XML allows before the
//! root element, and then the result or an error. The operation runs to completion even if the client disconnects.

use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use bytes::Bytes;
use env::Clock;
use futures_util::stream::{self, StreamExt};
use http::StatusCode;
use http::header::CONTENT_TYPE;
use parking_lot::Mutex;
use s3_wire::xml::DECLARATION;
use tokio::sync::oneshot;
use tracing::Instrument;

use crate::error::{Error, ErrorCode, Result, hide_missing};
use crate::operate::Context;
use crate::protocol::{Response, response};

/// The maximum interval during which the client of a slow operation receives nothing.
const SILENCE_MAX: Duration = Duration::from_secs(3);

/// A response extension that holds the pending result of an early response, until it is turned into the body.
#[derive(Clone)]
pub(crate) struct DelayedResponse(Arc<Mutex<Option<Outcome>>>);

type Outcome = oneshot::Receiver<Result<Response>>;

impl Context {
    /// Runs `work` to completion even if the client disconnects, and starts the response early if it is slow.
    /// `may_list` is whether the caller may list the bucket.
    ///
    /// # Errors
    ///
    /// The error of `work`, if it fails before the response has started.
    pub(crate) async fn run_detached(
        &self,
        may_list: bool,
        work: impl Future<Output = Result<Response>> + Send + 'static,
    ) -> Result<Response> {
        let (sender, mut outcome) = oneshot::channel();
        let task = async move {
            let response = work.await.map_err(|error| hide_missing(error, may_list));
            // A failure to hand over the response is ignored, because the client may have disconnected.
            drop(sender.send(response));
        };
        // Shutdown does not wait for the task of a detached request. Work that is not committed by then has no effect.
        drop(self.env.spawn.task("long request", Box::pin(task.in_current_span())));
        tokio::select! {
            response = &mut outcome => ended(response),
            () = self.env.clock.sleep(SILENCE_MAX) => {
                let mut early = response::empty(StatusCode::OK);
                response::set(early.headers_mut(), CONTENT_TYPE, "application/xml");
                early.extensions_mut().insert(DelayedResponse(Arc::new(Mutex::new(Some(outcome)))));
                Ok(early)
            }
        }
    }
}

impl DelayedResponse {
    /// Returns a response body that sends spaces as a keep-alive and then the result. `refuse` converts an error into a
    /// response.
    pub(crate) fn into_body(
        self,
        clock: Arc<dyn Clock>,
        refuse: impl FnOnce(Error) -> Response + Send + 'static,
    ) -> Body {
        let begun = stream::iter([Ok::<_, axum::Error>(Bytes::from_static(DECLARATION.as_bytes()))]);
        let waiting = self.0.lock().take().map(|outcome| (outcome, refuse));
        let rest = stream::unfold(waiting, move |waiting| {
            let clock = clock.clone();
            async move {
                let (mut outcome, refuse) = waiting?;
                tokio::select! {
                    biased;
                    response = &mut outcome => Some((undeclared(ended(response).unwrap_or_else(refuse)).await, None)),
                    () = clock.sleep(SILENCE_MAX) => Some((Ok(Bytes::from_static(b" ")), Some((outcome, refuse)))),
                }
            }
        });
        Body::from_stream(begun.chain(rest))
    }
}

/// Returns the result of a detached operation, or `InternalError` if its task ended without one, as after a panic.
fn ended(response: Result<Result<Response>, oneshot::error::RecvError>) -> Result<Response> {
    response.unwrap_or_else(|_| Err(ErrorCode::InternalError.into()))
}

/// Returns the body of a response without its XML declaration, which was already sent.
async fn undeclared(response: Response) -> Result<Bytes, axum::Error> {
    let document = axum::body::to_bytes(response.into_body(), usize::MAX).await?;
    let start = if document.starts_with(DECLARATION.as_bytes()) { DECLARATION.len() } else { 0 };
    Ok(document.slice(start..))
}

#[cfg(test)]
mod tests {
    use super::*;
    use s3_wire::xml::Writer;

    async fn text(response: Result<Response>) -> String {
        let (sender, outcome) = oneshot::channel();
        assert!(sender.send(response).is_ok());
        let delayed = DelayedResponse(Arc::new(Mutex::new(Some(outcome))));
        let clock = env::Env::real().clock;
        let refuse = |error: Error| response::xml(Writer::leaf("Error", error.code().as_str()));
        let body = axum::body::to_bytes(delayed.into_body(clock, refuse), usize::MAX).await.unwrap();
        String::from_utf8(body.to_vec()).unwrap()
    }

    #[tokio::test]
    async fn a_late_answer_is_one_document_whatever_the_outcome() {
        let document = || Writer::leaf("CopyObjectResult", "done");
        assert_eq!(text(Ok(response::xml(document()))).await, document().finish());
        let refused = text(Err(ErrorCode::NoSuchKey.into())).await;
        assert_eq!(refused, Writer::leaf("Error", "NoSuchKey").finish());
    }
}
