//! Applies rate limits and fair queuing before and after the authorization of a request.

use admission::{Arrival, Direction, Throttled};
use http::{Method, StatusCode};

use crate::access_log::RequestContext;
use crate::error::{Error, ErrorCode, Result};
use crate::frontend::Frontend;
use crate::operation::Operation;
use crate::request::Request;

/// Applies the limits of the caller's key, and waits for the request's turn.
///
/// # Errors
///
/// `SlowDown`.
pub(crate) async fn caller(frontend: &Frontend, request: &mut Request, method: &Method) -> Result<()> {
    // A website request may read several objects.
    if request.context.ticket().is_some() {
        return Ok(());
    }
    let reads =
        method.is_safe() || matches!(request.operation, Operation::SelectObjectContent | Operation::ExportBucket);
    let arrival = Arrival {
        key: request.caller.tenant(),
        account: request.caller.account.display_name(),
        direction: if reads { Direction::Read } else { Direction::Write },
        body_size: request.body.declared_size(),
        expects_continue: !reads && request.headers.contains_key(http::header::EXPECT),
        connection: request.remote.connection,
    };
    let ticket = frontend.gate.enter(arrival).await?;
    if !reads {
        request.body.pace(ticket.clone());
    }
    request.context.set_ticket(ticket);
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

/// Returns the charge of a request that a policy has denied to its account and bucket. A request that needs several
/// permissions, such as a copy, is charged after the first.
pub(crate) fn settle(context: &RequestContext, status: StatusCode) {
    if let Some(ticket) = context.ticket().filter(|_| status == StatusCode::FORBIDDEN) {
        ticket.refund_if_denied();
    }
}

impl From<Throttled> for Error {
    fn from(throttled: Throttled) -> Self {
        metrics::counter!("stonecrop_s3_throttled_requests_total").increment(1);
        Self::with_message(ErrorCode::SlowDown, format!("Please reduce your request rate. {throttled}"))
    }
}
