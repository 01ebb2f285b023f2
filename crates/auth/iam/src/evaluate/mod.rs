//! The policy evaluator, which authorizes every request (IAM user guide, "Policy evaluation logic"; S3 user guide, "How
//! Amazon S3 authorizes a request").
//!
//! An explicit deny in any policy takes precedence. Otherwise the caller's identity-based policies and the resource's
//! policy and ACLs are both evaluated. Within one account, either may allow the request. Across accounts, both must.
//! Permissions boundaries and session policies only restrict permissions.

mod decision;
pub mod partial;

pub use decision::{Allowed, Decision, Denied, PolicySource};

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::Action;
use crate::account::Account;
use crate::acl::{Acl, AclNaming, Holder, IgnoredGrants};
use crate::condition::{ConditionKey, Context, Values, tag_in_any_case};
use crate::ownership::{ObjectOwnership, PublicAccessBlock};
use crate::policy::{AccessQuery, Naming, Policy, Resource, Scope, Sid};
use crate::principal::Principal;

/// The attributes of a request that authorization depends on.
#[derive(Clone, Copy)]
pub struct AccessRequest<'a> {
    /// The caller.
    pub principal: &'a Principal,
    /// The requested action.
    pub action: Action,
    /// The resource that the action applies to.
    pub resource: Resource<'a>,
    /// The values of the condition keys that do not describe the caller.
    pub context: &'a dyn Context,
}

/// The policies that apply to the caller's identity. The root user needs none.
#[derive(Clone, Copy, Debug, Default)]
pub struct IdentityPolicies<'a> {
    /// The identity-based policies of the user and its groups, or of the role.
    pub granted: &'a [Arc<Policy>],
    /// The permissions boundary.
    pub boundary: Option<&'a Policy>,
    /// The session policies passed to STS, if any.
    pub session: Option<&'a [Arc<Policy>]>,
}

impl IdentityPolicies<'_> {
    /// Returns whether a decision about `action` may depend on a condition key that satisfies `is_sought`. The caller
    /// must then supply the values of that key.
    pub fn needs(&self, action: Action, is_sought: impl Fn(&ConditionKey) -> bool + Copy) -> bool {
        let shared = self.granted.iter().chain(self.session.unwrap_or_default()).map(Arc::as_ref);
        shared.chain(self.boundary).any(|policy| policy.needs(action, is_sought))
    }

    /// Returns whether a `Deny` statement has the `kms:` action `action`. If not, no key needs to be looked up.
    pub fn restricts_keys(&self, action: Action) -> bool {
        let shared = self.granted.iter().chain(self.session.unwrap_or_default()).map(Arc::as_ref);
        shared.chain(self.boundary).any(|policy| policy.restricts_keys(action))
    }
}

/// The policy, ACLs and access settings of a resource.
#[derive(Clone, Copy, Debug)]
pub struct ResourcePolicies<'a> {
    /// The canonical user ID of the account that owns the bucket or role.
    pub owner: &'a str,
    /// The bucket policy, or the trust policy of the role.
    pub policy: Option<&'a Policy>,
    /// The bucket ACL, or `None` if the bucket is private to its owner.
    pub acl: Option<&'a Acl>,
    /// The ACL of the object or multipart upload, if there is one. It identifies the object's owner.
    pub object_acl: Option<&'a Acl>,
    /// The object ownership setting, which determines whether ACLs apply.
    pub ownership: ObjectOwnership,
    /// The Block Public Access settings.
    pub block: PublicAccessBlock,
    /// The names of the buckets that this one was forked from. Their restrictions apply to the fork too.
    pub origins: &'a [String],
    /// The policies of those buckets. Their denials apply to the requests that `policy` does not allow.
    pub origin_policies: &'a [OriginPolicy],
    /// The ABAC tags of those buckets. A denial that holds with one of these sets applies too.
    pub origin_tags: &'a [BTreeMap<String, String>],
    /// Whether the bucket is deleted. Its policy can then no longer be repaired, so it does not bind the owner's root
    /// user.
    pub is_deleted: bool,
}

/// The policy of a bucket that another one was forked from.
#[derive(Clone, Debug)]
pub struct OriginPolicy {
    /// The name of the origin.
    pub bucket: String,
    /// Its bucket policy.
    pub policy: Arc<Policy>,
}

impl<'a> ResourcePolicies<'a> {
    /// Returns whether a decision about `action` may depend on a condition key that satisfies `is_sought`.
    pub fn needs(&self, action: Action, is_sought: impl Fn(&ConditionKey) -> bool + Copy) -> bool {
        self.bucket_policies().any(|policy| policy.needs(action, is_sought))
    }

    /// Returns the settings without the bucket policies, for a resource that those cannot name.
    #[must_use]
    pub fn without_bucket_policies(self) -> Self {
        Self { policy: None, origin_policies: &[], ..self }
    }

    fn bucket_policies(&self) -> impl Iterator<Item = &'a Policy> {
        self.policy.into_iter().chain(self.origin_policies.iter().map(|origin| origin.policy.as_ref()))
    }

    /// Returns the resource policies of a role, which has a trust policy and no ACLs.
    pub fn of_role(owner: &'a str, policy: &'a Policy) -> Self {
        Self {
            owner,
            policy: Some(policy),
            acl: None,
            object_acl: None,
            ownership: ObjectOwnership::BucketOwnerEnforced,
            block: PublicAccessBlock::default(),
            origins: &[],
            origin_policies: &[],
            origin_tags: &[],
            is_deleted: false,
        }
    }
}

/// Authorizes `request`. `resource` is `None` if there is no existing resource that has an owner.
pub fn evaluate<'a>(
    request: &AccessRequest<'a>,
    identity: &IdentityPolicies<'a>,
    resource: Option<&ResourcePolicies<'a>>,
) -> Decision<'a> {
    decide(request, None, identity, resource)
}

/// Returns whether `request` is allowed for every resource whose name starts with that of its own. Only the condition
/// keys of the caller and the connection are read. False negatives are possible. False positives are not.
pub fn allows_prefix(
    request: &AccessRequest<'_>,
    identity: &IdentityPolicies<'_>,
    resource: &ResourcePolicies<'_>,
) -> bool {
    decide(request, Some(Scope::WholePrefix), identity, Some(resource)).is_allowed()
}

/// Evaluates one request, or the `set` of requests that it stands for.
fn decide<'a>(
    request: &AccessRequest<'a>,
    set: Option<Scope>,
    identity: &IdentityPolicies<'a>,
    resource: Option<&ResourcePolicies<'a>>,
) -> Decision<'a> {
    let caller = WithPrincipal::new(request.principal, request.context);
    let query = AccessQuery {
        principal: request.principal,
        action: request.action,
        resource: request.resource,
        context: &caller,
        set,
        origins: resource.map(|resource| resource.origins).unwrap_or_default(),
    };
    // Admin actions apply to the cluster. No other account has them, and no resource-based policy affects them.
    let is_admin = request.action.is_admin();
    if is_admin && request.principal.canonical_id() != Some(Account::root().canonical_id()) {
        return Decision::Denied(Denied::Unmentioned(PolicySource::Identity));
    }
    let resource = resource.filter(|_| !is_admin);
    // The fork's own policy concerns only its own tags.
    let is_own = |policy: &Policy| resource.and_then(|it| it.policy).is_some_and(|own| std::ptr::eq(own, policy));
    let denies = |policy: &'a Policy, query: &AccessQuery<'_>| policy.denies(query).filter(|_| !is_own(policy));
    let by_origin_tags = || {
        let mut contexts = caller.in_origins(&query, resource?);
        contexts
            .find_map(|context| find_denial(&AccessQuery { context: &context, ..query }, identity, resource, denies))
    };
    if let Some(denied) = find_denial(&query, identity, resource, Policy::denies).or_else(by_origin_tags) {
        return Decision::Denied(denied);
    }
    let own = evaluate_identity(&query, identity);
    match resource {
        None => own.map_or_else(Decision::Denied, Decision::Allowed),
        Some(resource) => combine(&query, own, identity, resource),
    }
}

/// Returns the explicit deny of `synonym`, which is another name for a request with the action `own`.
pub(crate) fn synonym_denial<'a>(
    own: Action,
    synonym: &AccessRequest<'a>,
    set: Option<Scope>,
    identity: &IdentityPolicies<'a>,
    resource: Option<&ResourcePolicies<'a>>,
) -> Option<Denied<'a>> {
    let Decision::Denied(denied @ Denied::Explicitly { .. }) = decide(synonym, set, identity, resource) else {
        return None;
    };
    let AccessRequest { principal, action, resource, context } = *synonym;
    let crosses_protocols = action != own && (action.is_admin() || own.is_admin());
    if !crosses_protocols {
        return Some(denied);
    }
    let query = AccessQuery {
        principal,
        action,
        resource,
        context: &WithPrincipal::new(principal, context),
        set,
        origins: &[],
    };
    find_denial(&query, identity, None, |policy, query| policy.denies_across(own, query))
}

/// Returns whether `request` may be denied for some objects of `bucket` although it is allowed for others. The cause
/// can be a `Deny`, a `NotResource` or a condition on the object. False positives are possible.
pub fn may_exclude_objects(
    request: &AccessRequest<'_>,
    bucket: &str,
    identity: &IdentityPolicies<'_>,
    resource: &ResourcePolicies<'_>,
) -> bool {
    let caller = WithPrincipal::new(request.principal, request.context);
    let query = AccessQuery {
        principal: request.principal,
        action: request.action,
        resource: request.resource,
        context: &caller,
        set: None,
        origins: resource.origins,
    };
    let shared = identity.granted.iter().chain(identity.session.unwrap_or_default()).map(Arc::as_ref);
    let names = || query.restricting_origins().iter().map(String::as_str).chain([bucket]);
    // A grant of all objects in the fork's own policy lifts the denials of its origins.
    let objects = format!("{bucket}/");
    let of_all = AccessQuery { resource: Resource::S3(&objects), set: Some(Scope::WholePrefix), ..query };
    let is_lifted =
        !resource.origin_policies.is_empty() && resource.policy.is_some_and(|it| it.allows(&of_all).is_some());
    let binding = if is_lifted { ResourcePolicies { origin_policies: &[], ..*resource } } else { *resource };
    let of_buckets = binding.bucket_policies().filter(|_| !may_repair(&query, resource));
    let mut policies = shared.chain(identity.boundary).chain(of_buckets);
    policies.any(|policy| {
        let may_exclude = |query: &AccessQuery<'_>| names().any(|name| policy.may_exclude_objects(query, name));
        let mut contexts = caller.in_origins(&query, resource);
        may_exclude(&query) || contexts.any(|context| may_exclude(&AccessQuery { context: &context, ..query }))
    })
}

/// A request context that adds the caller's condition keys to those of the request.
#[derive(Clone, Copy)]
struct WithPrincipal<'a> {
    principal: &'a Principal,
    context: &'a dyn Context,
    /// The tags that replace those of the bucket.
    bucket_tags: Option<&'a BTreeMap<String, String>>,
}

impl<'a> WithPrincipal<'a> {
    fn new(principal: &'a Principal, context: &'a dyn Context) -> Self {
        Self { principal, context, bucket_tags: None }
    }

    /// Returns this context with the tags of each origin that restricts `query`.
    fn in_origins(self, query: &AccessQuery<'_>, resource: &ResourcePolicies<'a>) -> impl Iterator<Item = Self> {
        let all = if query.restricting_origins().is_empty() { &[] } else { resource.origin_tags };
        all.iter().map(move |tags| Self { bucket_tags: Some(tags), ..self })
    }
}

impl Context for WithPrincipal<'_> {
    fn values(&self, key: &ConditionKey) -> Values<'_> {
        if let (ConditionKey::ResourceTag(name) | ConditionKey::BucketTag(name), Some(tags)) = (key, self.bucket_tags) {
            return Values::of_text(tag_in_any_case(tags, name));
        }
        self.principal.values(key).unwrap_or_else(|| self.context.values(key))
    }

    fn is_uniform(&self, key: &ConditionKey) -> bool {
        self.context.is_uniform(key)
    }

    fn minio_values(&self, key: &ConditionKey) -> Values<'_> {
        self.context.minio_values(key)
    }

    fn minio_action(&self, action: Action) -> Option<&'static str> {
        self.context.minio_action(action)
    }

    fn object_tag_keys(&self) -> Values<'_> {
        self.context.object_tag_keys()
    }
}

/// Returns the first explicit deny in any of the policies.
fn find_denial<'a>(
    query: &AccessQuery<'_>,
    identity: &IdentityPolicies<'a>,
    resource: Option<&ResourcePolicies<'a>>,
    denies: impl Fn(&'a Policy, &AccessQuery<'_>) -> Option<Sid<'a>>,
) -> Option<Denied<'a>> {
    let in_policy =
        |source: PolicySource, policy: &'a Policy| denies(policy, query).map(|sid| Denied::Explicitly { source, sid });
    let granted = identity.granted.iter().find_map(|policy| in_policy(PolicySource::Identity, policy));
    let boundary = || identity.boundary.and_then(|policy| in_policy(PolicySource::Boundary, policy));
    let session = || {
        let policies = identity.session.unwrap_or_default();
        policies.iter().find_map(|policy| in_policy(PolicySource::Session, policy))
    };
    let of_resource = || {
        let resource = resource.filter(|resource| !may_repair(query, resource))?;
        resource.policy.and_then(|policy| in_policy(PolicySource::Resource, policy)).or_else(|| {
            let mut origins = resource.origin_policies.iter().filter(|_| !query.restricting_origins().is_empty());
            let sid =
                origins.find_map(|origin| query.in_origin(&origin.bucket, |query| denies(&origin.policy, query)))?;
            // The owner lifts the denial with a grant in the fork's own policy.
            let is_lifted = resource.policy.is_some_and(|policy| policy.allows(query).is_some());
            (!is_lifted).then_some(Denied::Explicitly { source: PolicySource::Origin, sid })
        })
    };
    granted.or_else(boundary).or_else(session).or_else(of_resource)
}

/// Returns whether the owner's root user is reading, replacing or deleting the bucket policy, or accessing a deleted
/// bucket. The bucket policy cannot deny this, so an account cannot be locked out of its own bucket.
fn may_repair(query: &AccessQuery<'_>, resource: &ResourcePolicies<'_>) -> bool {
    let on_policy =
        matches!(query.action, Action::GetBucketPolicy | Action::PutBucketPolicy | Action::DeleteBucketPolicy);
    (on_policy || resource.is_deleted)
        && query.principal.is_root()
        && query.principal.canonical_id() == Some(resource.owner)
}

/// Evaluates the caller's identity-based policies, permissions boundary and session policies.
fn evaluate_identity<'a>(query: &AccessQuery<'_>, identity: &IdentityPolicies<'a>) -> Result<Allowed<'a>, Denied<'a>> {
    let granted = if query.principal.is_root() {
        Some(Allowed::Root)
    } else {
        identity.granted.iter().find_map(|policy| {
            policy.allows(query).map(|(_, sid)| Allowed::Policy { source: PolicySource::Identity, sid })
        })
    };
    let granted = granted.ok_or(Denied::Unmentioned(PolicySource::Identity))?;
    check_limits(query, identity)?;
    Ok(granted)
}

/// Checks that the permissions boundary and the session policies allow the request.
fn check_limits<'a>(query: &AccessQuery<'_>, identity: &IdentityPolicies<'a>) -> Result<(), Denied<'a>> {
    if identity.boundary.is_some_and(|policy| policy.allows(query).is_none()) {
        return Err(Denied::Unmentioned(PolicySource::Boundary));
    }
    check_session(query, identity)
}

/// Checks that the session policies allow the request.
fn check_session<'a>(query: &AccessQuery<'_>, identity: &IdentityPolicies<'a>) -> Result<(), Denied<'a>> {
    let leaves = |policies: &[Arc<Policy>]| policies.iter().any(|policy| policy.allows(query).is_some());
    match identity.session {
        Some(policies) if !leaves(policies) => Err(Denied::Unmentioned(PolicySource::Session)),
        _ => Ok(()),
    }
}

/// Combines the result for the caller's identity with that of the resource's policy and ACLs.
fn combine<'a>(
    query: &AccessQuery<'_>,
    own: Result<Allowed<'a>, Denied<'a>>,
    identity: &IdentityPolicies<'a>,
    resource: &ResourcePolicies<'a>,
) -> Decision<'a> {
    let offered = evaluate_owner(query, resource);
    let owns = query.principal.canonical_id() == Some(responsible(query, resource));
    let limits = check_limits(query, identity);
    match (own, offered) {
        // Unlike a bucket policy, a trust policy must allow the request within its own account too.
        (Ok(_), None) if query.action.name().starts_with("sts:") => {
            Decision::Denied(Denied::Unmentioned(PolicySource::Resource))
        }
        (Ok(allowed), _) if owns || began(query, resource) => Decision::Allowed(allowed),
        // Cross-account access: the resource's owner allows it, and the caller's account has delegated it.
        (Ok(_), Some((_, allowed))) => Decision::Allowed(allowed),
        (Ok(_), None) => Decision::Denied(Denied::Unmentioned(PolicySource::Resource)),
        // A principal that is matched directly needs no delegation, and no boundary limits it. The ARN of a user also
        // matches the user's sessions, so only a session with its own ARN is exempt from its session policies.
        (Err(_), Some((Naming::Direct, allowed))) if owns || is_alone(query.principal) => {
            let limits = if query.principal.session_arn().is_some() { Ok(()) } else { check_session(query, identity) };
            limits.map_or_else(Decision::Denied, |()| Decision::Allowed(allowed))
        }
        (Err(_), Some((Naming::Role, allowed))) if owns || is_alone(query.principal) => match limits {
            Ok(()) => Decision::Allowed(allowed),
            Err(denied) => Decision::Denied(denied),
        },
        (Err(_), None) if is_alone(query.principal) => Decision::Denied(Denied::Unmentioned(PolicySource::Resource)),
        (Err(denied), _) => Decision::Denied(denied),
    }
}

/// Returns whether the caller has no account, and therefore no identity-based policies.
fn is_alone(principal: &Principal) -> bool {
    principal.account_id().is_none()
}

/// Returns the account that controls access: the bucket owner, unless ACLs apply and another account owns the object.
fn responsible<'a>(query: &AccessQuery<'_>, resource: &ResourcePolicies<'a>) -> &'a str {
    match resource.object_acl {
        Some(acl) if resource.ownership.has_acls() && !overrules(query.action) => &acl.owner,
        _ => resource.owner,
    }
}

/// Returns whether the bucket owner controls `action` regardless of the object's owner, so that it can always clean up.
fn overrules(action: Action) -> bool {
    matches!(
        action,
        Action::PutObject
            | Action::DeleteObject
            | Action::DeleteObjectVersion
            | Action::AbortMultipartUpload
            | Action::ListMultipartUploadParts
    )
}

/// Returns whether the request lists the parts of, or aborts, a multipart upload that the caller's account started.
fn began(query: &AccessQuery<'_>, resource: &ResourcePolicies<'_>) -> bool {
    let on_upload = matches!(query.action, Action::AbortMultipartUpload | Action::ListMultipartUploadParts);
    let owner = resource.object_acl.map(|acl| acl.owner.as_str());
    on_upload && owner.is_some() && query.principal.canonical_id() == owner
}

/// Evaluates the resource's policy and ACLs. Returns the grant that matches the caller most directly.
fn evaluate_owner<'a>(query: &AccessQuery<'_>, resource: &ResourcePolicies<'a>) -> Option<(Naming, Allowed<'a>)> {
    let by_policy = resource.policy.filter(|policy| policy_counts(query, resource, policy)).and_then(|policy| {
        let (naming, sid) = policy.allows(query)?;
        // A wildcard principal does not include services, because they act on behalf of others.
        let named = !query.principal.is_service() || naming == Naming::Direct;
        named.then_some((naming, Allowed::Policy { source: PolicySource::Resource, sid }))
    });
    [by_policy, evaluate_acls(query, resource)].into_iter().flatten().max_by_key(|(naming, _)| *naming)
}

/// Returns whether the resource's policy can grant this request. It grants access only to resources of the bucket
/// owner. With `RestrictPublicBuckets`, a public policy grants nothing to other accounts or anonymous callers. It never
/// grants `stonecrop:` actions: `s3:*` permits writing the policy, which must not lead to deleting snapshots.
fn policy_counts(query: &AccessQuery<'_>, resource: &ResourcePolicies<'_>, policy: &Policy) -> bool {
    let owns_object = responsible(query, resource) == resource.owner;
    let at_home = query.principal.canonical_id() == Some(resource.owner) || query.principal.is_service();
    let restricted = resource.block.restrict_public_buckets && !at_home && policy.is_public();
    owns_object && !restricted && !query.action.name().starts_with("stonecrop:")
}

fn evaluate_acls<'a>(query: &AccessQuery<'_>, resource: &ResourcePolicies<'a>) -> Option<(Naming, Allowed<'a>)> {
    if !resource.ownership.has_acls() {
        return None;
    }
    let ignored = if resource.block.ignore_public_acls { IgnoredGrants::Public } else { IgnoredGrants::None };
    let of_bucket = resource.acl.and_then(|acl| acl.allows(Holder::Bucket, query.action, query.principal, ignored));
    let of_object =
        resource.object_acl.and_then(|acl| acl.allows(Holder::Object, query.action, query.principal, ignored));
    let naming = match of_bucket.max(of_object)? {
        AclNaming::Account => Naming::Account,
        AclNaming::Everyone => Naming::Role,
    };
    Some((naming, Allowed::Acl))
}

#[cfg(test)]
mod tests;
