//! Partial evaluation of requests that have not been made yet. The results select what a user interface shows, or
//! which checks are needed. They must never authorize a request.

use super::{
    AccessRequest, Decision, Denied, IdentityPolicies, ResourcePolicies, WithPrincipal, decide, overrules,
    synonym_denial,
};
use crate::acl::{Holder, Permission};
use crate::condition::Context;
use crate::policy::AccessQuery;
pub use crate::policy::{GrantedNames, Scope};
use crate::{Action, ActionResource, Policy, Principal, Resource};

/// Returns whether the action of `request` may be allowed for a resource in `scope`. Only the condition keys of the
/// caller and the connection are read. The other keys, and the ACLs of objects, may have any value.
///
/// False positives are possible. False negatives are not.
pub fn may_allow(
    request: &AccessRequest<'_>,
    scope: Scope,
    identity: &IdentityPolicies<'_>,
    resource: Option<&ResourcePolicies<'_>>,
) -> bool {
    let action = request.action;
    match (decide(request, Some(scope), identity, resource), resource) {
        (Decision::Denied(Denied::Unmentioned(_)), Some(bucket)) if action.resource() == ActionResource::Object => {
            let has_acls = bucket.ownership.has_acls();
            let may_own = has_acls && !overrules(action)
                || matches!(action, Action::AbortMultipartUpload | Action::ListMultipartUploadParts);
            has_acls && Permission::needed(Holder::Object, action).is_some()
                || may_own && decide(request, Some(scope), identity, None).is_allowed()
        }
        (decision, _) => decision.is_allowed(),
    }
}

/// Returns whether a policy of the caller explicitly denies the action of `request` for all resources in `scope`.
pub fn always_denies(request: &AccessRequest<'_>, scope: Scope, identity: &IdentityPolicies<'_>) -> bool {
    matches!(decide(request, Some(scope), identity, None), Decision::Denied(Denied::Explicitly { .. }))
}

/// Returns whether a policy of the caller refuses every request with the action `own` by a deny of its `synonym`.
pub fn always_denies_synonym(own: Action, synonym: &AccessRequest<'_>, identity: &IdentityPolicies<'_>) -> bool {
    synonym_denial(own, synonym, Some(Scope::Exact), identity, None).is_some()
}

/// Returns whether a policy may explicitly deny the action of `request` for a resource whose name starts with that of
/// its own. False positives are possible. False negatives are not.
pub fn may_deny(request: &AccessRequest<'_>, identity: &IdentityPolicies<'_>, resource: &ResourcePolicies<'_>) -> bool {
    let decision = decide(request, Some(Scope::WholePrefix), identity, Some(resource));
    matches!(decision, Decision::Denied(Denied::Explicitly { .. }))
}

/// Returns the names in the statements of `policies` that allow `principal` to list, read or write objects.
pub fn granted_names<'a>(
    principal: &Principal,
    context: &dyn Context,
    policies: impl IntoIterator<Item = &'a Policy>,
) -> GrantedNames {
    names_for(principal, context, policies, &[Action::ListBucket, Action::GetObject, Action::PutObject])
}

/// Returns sorted, disjoint prefixes that cover the buckets in which `identity` may allow one of `actions`.
pub fn granted_buckets(
    principal: &Principal,
    context: &dyn Context,
    identity: &IdentityPolicies<'_>,
    actions: &[Action],
) -> Vec<String> {
    let granting = if principal.is_root() { identity.session } else { Some(identity.granted) };
    let Some(policies) = granting else { return vec![String::new()] };
    let mut prefixes = names_for(principal, context, policies.iter().map(AsRef::as_ref), actions).resources;
    prefixes.iter_mut().for_each(|name| name.truncate(name.find('/').unwrap_or(name.len())));
    prefixes.sort();
    prefixes.dedup_by(|longer, shorter| longer.starts_with(shorter.as_str()));
    prefixes
}

fn names_for<'a>(
    principal: &Principal,
    context: &dyn Context,
    policies: impl IntoIterator<Item = &'a Policy>,
    actions: &[Action],
) -> GrantedNames {
    let (context, mut names) = (WithPrincipal::new(principal, context), GrantedNames::default());
    for policy in policies {
        for &action in actions {
            let query = AccessQuery {
                principal,
                action,
                resource: Resource::S3(""),
                context: &context,
                set: None,
                origins: &[],
            };
            policy.add_granted_names(&query, &mut names);
        }
    }
    names
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::condition::NoContext;
    use crate::{Account, PolicyLimit, evaluate};

    const PATTERNS: [&str; 8] = ["*", "bbb/*", "bbb/a", "bbb/a/*", "bbb/*/c", "bbb/?/*", "bbb/a*c", "ccc/*"];
    const NAMES: [&str; 6] = ["bbb/a", "bbb/a/", "bbb/a/c", "bbb/ac", "bbb/x/c", "bbb/xx"];

    fn statements(effect: &str) -> Vec<String> {
        let statement = |element: &str, pattern: &str| {
            format!(r#"{{"Effect":"{effect}","Action":"s3:PutObject","{element}":"arn:aws:s3:::{pattern}"}}"#)
        };
        PATTERNS.iter().flat_map(|it| [statement("Resource", it), statement("NotResource", it)]).collect()
    }

    fn check(policy: Policy) {
        let (principal, session) = (&Principal::root(&Account::root()), [Arc::new(policy)]);
        let identity = IdentityPolicies { session: Some(&session), ..IdentityPolicies::default() };
        let put = |name: &'static str| AccessRequest {
            principal,
            action: Action::PutObject,
            resource: Resource::S3(name),
            context: &NoContext,
        };
        for name in NAMES {
            let is_allowed = evaluate(&put(name), &identity, None).is_allowed();
            let buckets = granted_buckets(principal, &NoContext, &identity, &[Action::PutObject]);
            assert!(!is_allowed || buckets == [""] || buckets == ["bbb"], "{buckets:?} {session:?}");
            assert_eq!(may_allow(&put(name), Scope::Exact, &identity, None), is_allowed, "{name} {session:?}");
            for prefix in (4..=name.len()).map(|end| &name[..end]).filter(|_| !is_allowed) {
                let decision = decide(&put(prefix), Some(Scope::WholePrefix), &identity, None);
                assert!(!decision.is_allowed(), "{prefix} {session:?}");
            }
            for prefix in (4..=name.len()).map(|end| &name[..end]).filter(|_| is_allowed) {
                assert!(may_allow(&put(prefix), Scope::Prefix, &identity, None), "{prefix} {session:?}");
            }
        }
    }

    #[test]
    fn an_allowed_request_is_possible_under_each_of_its_prefixes() {
        for allow in statements("Allow") {
            for deny in statements("Deny") {
                let text = format!(r#"{{"Version":"2012-10-17","Statement":[{allow},{deny}]}}"#);
                check(Policy::of_identity(&text, PolicyLimit::Managed).unwrap());
                check(Policy::of_minio(&text).unwrap());
            }
        }
    }
}
