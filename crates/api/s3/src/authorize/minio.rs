//! Authorization under policies in MinIO's dialect, where MinIO's behaviour depends on the operation.
//!
//! `iam` maps each action to MinIO's usual equivalent. Policies in Amazon's dialect always see the original action.

use std::sync::Arc;

use iam::{AccessRequest, Action, Policy, Resource, authorize};

use super::added_actions::creation_actions;
use super::{ConditionContext, ResourceContext};
use crate::authorize::Authorizer;
use crate::protocol::Operation;
use crate::protocol::header::acl;
use crate::request::Request;

/// Returns whether the caller's permissions come from a MinIO policy. Such a caller gets MinIO's responses.
pub(crate) fn governs(request: &Request) -> bool {
    let (principal, policies) = (&request.caller.principal, request.caller.policies());
    if principal.is_anonymous() {
        return request.access.as_ref().and_then(|access| access.policies().policy).is_some_and(Policy::is_minio);
    }
    let granting = if principal.is_root() { policies.session.unwrap_or_default() } else { policies.granted };
    granting.iter().map(Arc::as_ref).any(Policy::is_minio)
}

/// Returns the action that MinIO checks in place of `action`, if it is not the usual equivalent.
pub(super) fn substitute(request: &Request, action: Action) -> Option<&'static str> {
    match (request.operation, action) {
        (Operation::GetObjectAttributes, Action::GetObjectVersion) => Some(action.name()),
        (Operation::DeleteBucketCors, Action::PutBucketCors) => Some("s3:DeleteBucketCors"),
        // MinIO refuses this operation to all anonymous callers. No policy allows the empty action.
        (Operation::PutObjectRetention, _) if request.caller.principal.is_anonymous() => Some(""),
        (
            Operation::GetObject | Operation::HeadObject | Operation::CopyObject,
            Action::GetObjectTagging | Action::GetObjectVersionTagging,
        ) => Some("s3:GetObject"),
        (operation, Action::PutObjectTagging | Action::PutObjectLegalHold) if operation.has_header_actions() => {
            Some("s3:PutObject")
        }
        _ => None,
    }
}

/// Like [`substitute`], in a snapshot. A snapshot contains deleted objects, so `s3:GetObject` must not suffice.
pub(super) fn substitute_in_snapshot(request: &Request, action: Action) -> Option<&'static str> {
    if action == Action::GetObjectVersion { Some(action.name()) } else { substitute(request, action) }
}

/// Returns the action that MinIO tries after it has refused `action`, even by an explicit deny.
pub(super) fn fallback(request: &Request, action: Action) -> Option<&'static str> {
    let lists_versions = (request.operation, action) == (Operation::ListObjectVersions, Action::ListBucketVersions);
    lists_versions.then_some("s3:ListBucket")
}

/// Returns whether ListBuckets shows `bucket` to a caller who lacks `s3:ListAllMyBuckets`.
pub(crate) fn shows_bucket(authorizer: &Authorizer, request: &Request, bucket: &str) -> bool {
    ["s3:ListBucket", "s3:GetBucketLocation"].into_iter().any(|checked| {
        let context = &ConditionContext {
            prefix: Some(""),
            minio_action: Some(checked),
            ..ConditionContext::new(authorizer, request)
        };
        let (principal, resource) = (&request.caller.principal, Resource::S3(bucket));
        let access_request = AccessRequest { principal, action: Action::ListAllMyBuckets, resource, context };
        authorize(&access_request.into(), &request.caller.policies(), None).is_ok()
    })
}

/// Removes the ACL of an upload if the caller may not set one. MinIO accepts such an upload and stores no ACL.
pub(super) fn remove_forbidden_acl(authorizer: &Authorizer, request: &mut Request) {
    let has_acl = request.operation.has_header_actions() && acl::is_requested(&request.headers);
    // A caller from another account owns its uploads, and needs no permission for their ACLs.
    let is_foreign = request.caller.principal.canonical_id().is_some_and(|id| id != request.found().owner);
    if has_acl && !is_foreign && authorizer.check_object(request, Action::PutObjectAcl, request.key()).is_err() {
        acl::remove(&mut request.headers);
    }
}

/// Like [`remove_forbidden_acl`], for CreateBucket.
pub(super) fn remove_forbidden_bucket_acl(authorizer: &Authorizer, request: &mut Request) {
    let action = Action::PutBucketAcl;
    let has_acl = governs(request) && creation_actions(request).contains(&action);
    if has_acl && authorizer.decide(request, ResourceContext::default(), action, request.bucket()).is_err() {
        acl::remove(&mut request.headers);
    }
}
