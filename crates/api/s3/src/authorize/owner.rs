//! The request headers that concern a bucket's owner: the expected owner, and Requester Pays.

use bucket_config::Payer;
use http::HeaderMap;

use super::BucketAccess;
use crate::error::{ErrorCode, Result};
use crate::protocol::header::single;
use crate::request::Request;

/// Checks the expected bucket owner in the header `name` against the actual owner.
pub(super) fn check_owner(headers: &HeaderMap, name: &'static str, access: &BucketAccess) -> Result<()> {
    let Some(expected) = single(headers, name)? else { return Ok(()) };
    let owner = iam::Account::account_id_of(&access.bucket.owner);
    if owner.as_deref() == Some(expected) { Ok(()) } else { Err(ErrorCode::AccessDenied.into()) }
}

/// Returns whether the caller is charged (Requester Pays). Such a caller must send `x-amz-request-payer`.
pub(super) fn check_payer(request: &Request, access: &BucketAccess) -> Result<bool> {
    let own = request.caller.account.canonical_id() == access.bucket.owner;
    if own || access.settings.payer != Some(Payer::Requester) {
        return Ok(false);
    }
    let agreed = single(&request.headers, "x-amz-request-payer")? == Some("requester");
    let known = !request.caller.principal.is_anonymous();
    if agreed && known { Ok(true) } else { Err(ErrorCode::AccessDenied.into()) }
}
