//! Applies rate limits and fair queuing before and after the authorization of a request.

use std::sync::Arc;

use admission::{Arrival, Direction, Throttled, Ticket};
use http::header::RETRY_AFTER;
use http::{HeaderName, Method, StatusCode};

use crate::authenticate::Caller;
use crate::authorize::Authorizer;
use crate::error::{Error, ErrorCode, Result};
use crate::listen::Remote;
use crate::protocol::{Operation, Response, response};
use crate::request::{Request, RequestContext};

/// Marks the response to a request that a rate limit has rejected, in every protocol. The request had no effect.
const THROTTLED: HeaderName = HeaderName::from_static("x-stonecrop-throttled");

/// Gives a request its ticket, applies the limits of its key, and waits for its turn.
///
/// # Errors
///
/// `SlowDown`.
pub(crate) async fn enter(
    authorizer: &Authorizer,
    context: &RequestContext,
    arrival: Arrival<'_>,
) -> Result<Arc<Ticket>> {
    let ticket = authorizer.gate.issue(arrival);
    context.set_ticket(ticket.clone());
    ticket.enter().await?;
    Ok(ticket)
}

/// Applies the key's and the account's limits to a call of IAM, STS or MinIO's admin protocol, or to a token request.
///
/// The root key and its sessions are exempt, so that the operator can always log in and disable a key.
///
/// # Errors
///
/// `SlowDown`.
pub(crate) async fn call(
    authorizer: &Authorizer,
    context: &RequestContext,
    caller: &Caller,
    direction: Direction,
    remote: Remote,
) -> Result<()> {
    let key = caller.tenant();
    if authorizer.keys.is_root_key(key) {
        return Ok(());
    }
    let account = caller.account.display_name();
    let arrival = Arrival { key, account, direction, expects_continue: false, connection: remote.connection };
    let ticket = enter(authorizer, context, arrival).await?;
    ticket.check_shared(None).await?;
    ticket.charge_shared();
    // These protocols authorize a call later. Each of their 403 responses is a denial, which `settle` refunds.
    ticket.note_denial();
    Ok(())
}

/// Returns whether an IAM or STS action reads or writes. Starting a session stores nothing.
pub(crate) fn direction_of_action(action: &str) -> Direction {
    let reads = ["Get", "List", "Simulate", "Assume"].iter().any(|verb| action.starts_with(verb));
    if reads { Direction::Read } else { Direction::Write }
}

/// Returns whether a route of MinIO's admin protocol reads or writes.
pub(crate) fn direction_of_method(method: &Method) -> Direction {
    if method.is_safe() { Direction::Read } else { Direction::Write }
}

/// Applies the limits of the caller's key, and waits for the request's turn.
///
/// # Errors
///
/// `SlowDown`.
pub(crate) async fn caller(authorizer: &Authorizer, request: &mut Request, method: &Method) -> Result<()> {
    // A website request may read several objects, and a stale attempt is repeated.
    if let Some(ticket) = request.context.ticket() {
        return ticket.rejection().map_or(Ok(()), |throttled| Err(throttled.into()));
    }
    let reads =
        method.is_safe() || matches!(request.operation, Operation::SelectObjectContent | Operation::ExportBucket);
    let arrival = Arrival {
        key: request.caller.tenant(),
        account: request.caller.account.display_name(),
        direction: if reads { Direction::Read } else { Direction::Write },
        expects_continue: !reads && request.headers.contains_key(http::header::EXPECT),
        connection: request.remote.connection,
    };
    let ticket = enter(authorizer, &request.context, arrival).await?;
    if !reads {
        request.body.pace(ticket);
    }
    Ok(())
}

/// Applies the limits of the account and the bucket. A request that its handler authorizes is charged only when a
/// check there succeeds.
///
/// # Errors
///
/// `SlowDown`.
pub(crate) async fn shared(request: &mut Request) -> Result<()> {
    let Some(ticket) = request.context.ticket() else { return Ok(()) };
    ticket.check_shared(request.access.as_ref().map(|access| access.bucket.plain_name())).await?;
    let operation = request.operation;
    if !operation.authorizes_itself() && !matches!(operation, Operation::CreateBucket | Operation::DeleteObjects) {
        ticket.charge_shared();
    }
    Ok(())
}

/// Completes the charges of a request before its response is sent, and marks a rejection.
pub(crate) async fn settle(context: &RequestContext, response: &mut Response) {
    let Some(ticket) = context.ticket() else { return };
    match response.status() {
        // A request that needs several permissions, such as a copy, was charged after the first.
        StatusCode::FORBIDDEN => ticket.refund_if_denied(),
        StatusCode::SERVICE_UNAVAILABLE if ticket.rejection().is_some() => {
            response::set(response.headers_mut(), THROTTLED, "true");
            response::set(response.headers_mut(), RETRY_AFTER, "1");
        }
        _ => {}
    }
    ticket.settle().await;
}

impl From<Throttled> for Error {
    fn from(throttled: Throttled) -> Self {
        metrics::counter!("stonecrop_s3_throttled_requests_total").increment(1);
        Self::with_message(ErrorCode::SlowDown, format!("Please reduce your request rate. {throttled}"))
    }
}
