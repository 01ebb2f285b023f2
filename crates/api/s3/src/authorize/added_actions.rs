//! Additional IAM actions that a request needs because of its headers.

use iam::Action;

use crate::protocol::Operation;
use crate::protocol::header::{acl, has};
use crate::request::Request;

/// Headers that need their own permission, with the action of each.
const HEADER_ACTIONS: [(&str, Action); 3] = [
    ("x-amz-tagging", Action::PutObjectTagging),
    ("x-amz-object-lock-mode", Action::PutObjectRetention),
    ("x-amz-object-lock-legal-hold", Action::PutObjectLegalHold),
];

/// Returns the actions that `request` needs in addition to that of its operation.
pub(super) fn more_actions(request: &Request) -> Vec<Action> {
    if request.operation == Operation::GetObjectAttributes {
        return vec![if request.query.has("versionId") { Action::GetObjectVersion } else { Action::GetObject }];
    }
    if !request.operation.has_header_actions() {
        return Vec::new();
    }
    let named = HEADER_ACTIONS.iter().filter(|(name, _)| has(&request.headers, name));
    // A caller from another account will own the new object and may set its ACL. A caller from the bucket's account
    // needs `s3:PutObjectAcl`.
    let own = request.caller.account.canonical_id() != request.access().bucket.owner;
    let shares = acl::is_requested(&request.headers) && !own;
    named.map(|(_, action)| *action).chain(shares.then_some(Action::PutObjectAcl)).collect()
}

/// Returns the additional actions that the headers and tags of a CreateBucket need. These are the actions that would be
/// required to apply the same settings later.
pub(super) fn creation_actions(request: &Request) -> Vec<Action> {
    let headers = &request.headers;
    let says = |name: &str, value: &str| {
        headers.get(name).is_some_and(|own| own.as_bytes().eq_ignore_ascii_case(value.as_bytes()))
    };
    let shares = acl::is_requested(headers) && !says("x-amz-acl", "private");
    let locks =
        headers.contains_key("x-amz-bucket-object-lock-enabled") && !says("x-amz-bucket-object-lock-enabled", "false");
    let added = [
        (shares, Action::PutBucketAcl),
        (headers.contains_key("x-amz-object-ownership"), Action::PutBucketOwnershipControls),
        (locks, Action::PutBucketObjectLockConfiguration),
        (locks, Action::PutBucketVersioning),
        (request.bucket_tags.as_ref().is_some_and(|tags| !tags.is_empty()), Action::TagResource),
    ];
    added.into_iter().filter(|(needed, _)| *needed).map(|(_, action)| action).collect()
}
