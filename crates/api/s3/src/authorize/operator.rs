//! Access that bypasses policies: the operator may replicate, back up and restore the buckets of all accounts.

use iam::Permit;

use super::snapshot;
use crate::authorize::Authorizer;
use crate::error::Result;
use crate::protocol::Operation;
use crate::request::Request;

impl Authorizer {
    /// Returns whether `request` is authorized without evaluating any policy.
    ///
    /// # Errors
    ///
    /// `AccessDenied` if the operation is reserved for the operator; `NoSuchBucket`.
    pub(super) async fn authorize_operator(&self, request: &mut Request) -> Result<bool> {
        let operation = request.operation;
        if operation.needs_operator() {
            return request.caller.require_operator().map(|()| true);
        }
        if !operation.admits_operator() || !request.caller.is_operator() {
            return Ok(operation == Operation::GreetPeer && !request.caller.principal.is_anonymous());
        }
        let name = request.bucket();
        let access = self.bucket_access_since(name, request.seen_at).await?;
        if access.bucket.snapshot_of.is_some() {
            snapshot::check_unchanged(operation.action(&request.query))?;
        }
        request.context.bucket(&access);
        request.access = Some(access);
        Ok(true)
    }
}

/// Returns the permit for a request that no policy governs as a whole: one of the operator, a peer's greeting, or a
/// ListBuckets that authorizes each bucket.
pub(super) fn exempt(request: &Request) -> Permit {
    iam::authorize_exempt(&request.caller.principal, request.operation.action(&request.query))
}
