//! Answers to what takes longer than clients wait for one.
//!
//! Copying a large object takes minutes. A client that hears nothing meanwhile gives up, and begins the same anew. So
//! the head of the answer goes out early, as on AWS: 200, then a space now and then, which XML allows before the root
//! of a document, then the outcome, be it an error. What was begun is finished, whether or not the client is still
//! there.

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

use crate::error::{Error, ErrorCode, Result};
use crate::frontend::{Frontend, hide_missing};
use crate::response::{self, Response};

/// How long a client hears nothing at most.
const SILENCE_MAX: Duration = Duration::from_secs(3);

/// How the work ends whose answer has begun: an extension of the response, until it gets its body.
#[derive(Clone)]
pub(crate) struct DelayedResponse(Arc<Mutex<Option<Outcome>>>);

type Outcome = oneshot::Receiver<Result<Response>>;

impl Frontend {
    /// Does `work` to its end, even if the client goes away, and begins the answer early if it takes long. `may_list`
    /// says whether the client may know which keys there are.
    ///
    /// # Errors
    ///
    /// What `work` fails with, if it does so early.
    pub(crate) async fn run_detached(
        &self,
        may_list: bool,
        work: impl Future<Output = Result<Response>> + Send + 'static,
    ) -> Result<Response> {
        let (sender, mut outcome) = oneshot::channel();
        let task = async move {
            let answer = work.await.map_err(|error| hide_missing(error, may_list));
            // The client may have gone away.
            drop(sender.send(answer));
        };
        // Nobody waits for it at the end of the server: what is not committed by then has never happened.
        drop(self.env.spawn.task("long request", Box::pin(task.in_current_span())));
        tokio::select! {
            answer = &mut outcome => ended(answer),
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
    /// The body that ends with the outcome; `refuse` makes an answer of an error.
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
                    answer = &mut outcome => Some((undeclared(ended(answer).unwrap_or_else(refuse)).await, None)),
                    () = clock.sleep(SILENCE_MAX) => Some((Ok(Bytes::from_static(b" ")), Some((outcome, refuse)))),
                }
            }
        });
        Body::from_stream(begun.chain(rest))
    }
}

/// What the work came to; one that panicked has told nothing.
fn ended(answer: Result<Result<Response>, oneshot::error::RecvError>) -> Result<Response> {
    answer.unwrap_or_else(|_| Err(ErrorCode::InternalError.into()))
}

/// The document of an answer without its declaration, which is out already.
async fn undeclared(answer: Response) -> Result<Bytes, axum::Error> {
    let document = axum::body::to_bytes(answer.into_body(), usize::MAX).await?;
    let start = if document.starts_with(DECLARATION.as_bytes()) { DECLARATION.len() } else { 0 };
    Ok(document.slice(start..))
}

#[cfg(test)]
mod tests {
    use super::*;
    use s3_wire::xml::Writer;

    async fn text(answer: Result<Response>) -> String {
        let (sender, outcome) = oneshot::channel();
        assert!(sender.send(answer).is_ok());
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
