//! SelectObjectContent.

use std::convert::Infallible;
use std::time::Duration;

use admission::Transfer;
use axum::body::Body;
use env::Clock;
use futures_util::{StreamExt, stream};
use http::header::CONTENT_TYPE;
use s3_select::{Query, event};
use store::GetRequest;

use crate::authorize::kms;
use crate::decode;
use crate::error::{Error, ErrorCode, Result};
use crate::operate::Permitted;
use crate::operate::queries::{Messages, QueriedObject};
use crate::protocol::header::encryption;
use crate::protocol::{Response, response};
use crate::request::Request;

/// The interval of silence after which an S3 Select response gets a keep-alive message.
const SILENCE_MAX: Duration = Duration::from_secs(3);
/// The maximum run time of an S3 Select query. It is needed because a tiny Parquet file can declare any number of rows.
const QUERY_TIME_MAX: Duration = Duration::from_secs(3600);

/// SelectObjectContent. A failure before the first message is an HTTP error. A later failure becomes the last message.
pub(super) async fn select_object_content(frontend: &Permitted<'_>, mut request: Request) -> Result<Response> {
    let (query, wanted) = decode(frontend, &mut request).await?;
    let account = request.caller.account.canonical_id();
    let turn = match request.context.ticket().filter(|ticket| ticket.has_bandwidth_limit()) {
        Some(_) => frontend.queries.limited_turn(&*frontend.env.clock, account).await?,
        None => frontend.queries.turn(&*frontend.env.clock, account).await?,
    };
    // Authorize again. The client controls how long its body takes, and the object may meanwhile have been replaced by
    // one that the client may not read.
    let action = request.operation.action(&request.query);
    frontend.check_described(&mut request, action).await?;
    let object = QueriedObject::find(frontend.store, request.found(), request.key(), wanted).await?;
    kms::check_reader_of(frontend, &request, &object.object)?;
    let mut messages = turn.start(&frontend.env, query, object, request.context.ticket().map(Transfer::scan));

    let (clock, context) = (frontend.env.clock.clone(), request.context.clone());
    let first = next(&mut messages, &*clock).await.ok_or(ErrorCode::InternalError)??;
    let end = clock.monotonic() + QUERY_TIME_MAX;
    let rest = stream::unfold(Some((messages, clock)), move |running| async move {
        let (mut messages, clock) = running?;
        if end < clock.monotonic() {
            return Some((
                Err(Error::with_message(ErrorCode::RequestTimeout, "The query exceeded the time limit of one hour")),
                None,
            ));
        }
        Some((next(&mut messages, &*clock).await?, Some((messages, clock))))
    });
    let rest = rest.map(move |message| {
        message.unwrap_or_else(|error| {
            context.failure(&error);
            event::failure(&error.into_document())
        })
    });
    let mut response = Response::new(Body::from_stream(stream::iter([first]).chain(rest).map(Ok::<_, Infallible>)));
    response::set(response.headers_mut(), CONTENT_TYPE, "application/octet-stream");
    Ok(response)
}

async fn decode(frontend: &Permitted<'_>, request: &mut Request) -> Result<(Query, GetRequest)> {
    if request.headers.contains_key(http::header::RANGE) {
        return Err(ErrorCode::UnsupportedRangeHeader.into());
    }
    encryption::check_reader(&request.headers)?;
    let (version, customer_key) = (request.version()?, encryption::customer_key(&request.headers)?);
    let body = decode::document(&frontend.buffered_bodies, request, Query::SIZE_MAX).await?;
    Ok((Query::parse(&body)?, GetRequest { version, customer_key, ..GetRequest::default() }))
}

async fn next(messages: &mut Messages, clock: &dyn Clock) -> Option<Result<Vec<u8>>> {
    env::timeout(clock, SILENCE_MAX, messages.recv()).await.unwrap_or_else(|| Some(Ok(event::keep_alive())))
}
