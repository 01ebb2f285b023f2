//! [`Administrator`]: authorizes the requests of the admin API and of MinIO's admin protocol (decision 0025).

use std::collections::BTreeMap;

use crate::condition::{ConditionKey, Context, Values, tag_in_any_case};
use crate::{
    AccessRequest, Action, AuditedEffect, Denied, Effect, Grant, IdentityPolicies, Permit, Principal, Refusal,
    Resource, Trail, authorize,
};

/// The admin actions that decide a request.
#[derive(Clone, Copy, Debug)]
pub struct AdminRule<'a> {
    /// The request's own action.
    pub action: Action,
    /// Actions that also permit the request, unless `action` is explicitly denied.
    pub alternatives: &'a [Action],
    /// Actions whose explicit deny also refuses the request.
    pub synonyms: &'a [Action],
    /// Whether a policy must allow the request.
    pub grant: Grant,
}

impl From<Action> for AdminRule<'_> {
    fn from(action: Action) -> Self {
        Self { action, alternatives: &[], synonyms: &[], grant: Grant::Explicit }
    }
}

/// An identity or bucket that an admin request reads or changes. An explicit deny for it refuses the request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Target {
    /// The IAM action with the same effect on an identity, or the admin action on a bucket.
    pub action: Action,
    /// The ARN of the identity or bucket.
    pub arn: String,
    /// The tags of the identity.
    pub tags: BTreeMap<String, String>,
    /// The value of `iam:PolicyARN`: the policy that is attached or detached.
    pub policy: Option<String>,
    /// The value of `iam:PermissionsBoundary`: the boundary of a new user.
    pub boundary: Option<String>,
}

impl Target {
    /// Returns a target without values for condition keys.
    pub fn new(action: Action, arn: String) -> Self {
        Self { action, arn, tags: BTreeMap::new(), policy: None, boundary: None }
    }

    /// Returns the bucket `name` as the target of the admin action `action`.
    pub fn bucket(action: Action, name: &str) -> Self {
        Self::new(action, Resource::S3(name).arn())
    }

    fn resource(&self) -> Resource<'_> {
        self.arn.strip_prefix("arn:aws:s3:::").map_or(Resource::Arn(&self.arn), Resource::S3)
    }
}

/// The sender of an admin request.
pub struct Administrator<'a> {
    /// The caller.
    pub principal: &'a Principal,
    /// The caller's policies.
    pub policies: IdentityPolicies<'a>,
    /// The values of the request's condition keys.
    pub context: &'a dyn Context,
}

impl Administrator<'_> {
    /// Authorizes a request that has `targets`, and records its effects in `trail`.
    ///
    /// # Errors
    ///
    /// Returns an explicit deny of any name of the effect, or else the denial of the rule's own action.
    pub fn authorize(
        &self,
        rule: AdminRule<'_>,
        targets: &[Target],
        trail: &Trail,
    ) -> Result<Permit, Refusal<'static>> {
        let (principal, context) = (self.principal, self.context);
        // This resource matches both `*` and `arn:aws:s3:::*`, which policies written for MinIO use.
        let on_cluster = |action| AccessRequest { principal, action, resource: Resource::S3(""), context };
        let contexts = Vec::from_iter(targets.iter().map(|target| TargetContext { target, request: context }));
        let mut synonyms = Vec::from_iter(rule.synonyms.iter().copied().map(on_cluster));
        for context in &contexts {
            let on_target = |action| AccessRequest { principal, action, resource: context.target.resource(), context };
            synonyms.extend([context.target.action, rule.action].iter().chain(rule.synonyms).copied().map(on_target));
        }
        let decide = |action| {
            let effect = Effect { request: on_cluster(action), synonyms: &synonyms, grant: rule.grant };
            authorize(&effect, &self.policies, None)
        };
        let permit = match decide(rule.action) {
            Ok(permit) => permit,
            Err(Refusal { action, denied: Denied::Explicitly { source, .. } }) => {
                return Err(Refusal { action, denied: Denied::Explicitly { source, sid: None } });
            }
            Err(Refusal { action, denied: Denied::Unmentioned(source) }) => {
                let other = rule.alternatives.iter().find_map(|action| decide(*action).ok());
                other.ok_or(Refusal { action, denied: Denied::Unmentioned(source) })?
            }
        };
        if targets.is_empty() {
            trail.add(|| AuditedEffect { action: permit.action().name(), resource: "*".to_owned(), policy: None });
        }
        for Target { action, arn, policy, .. } in targets {
            trail.add(|| AuditedEffect { action: action.name(), resource: arn.clone(), policy: policy.clone() });
        }
        Ok(permit)
    }
}

/// Adds the condition keys that an IAM request with the same target has.
struct TargetContext<'a> {
    target: &'a Target,
    request: &'a dyn Context,
}

impl Context for TargetContext<'_> {
    fn values(&self, key: &ConditionKey) -> Values<'_> {
        let Target { arn, tags, policy, boundary, .. } = self.target;
        Values::of_text(match key {
            ConditionKey::PolicyArn => policy.as_deref(),
            ConditionKey::PermissionsBoundary => boundary.as_deref(),
            ConditionKey::AccountOfResource => arn.split(':').nth(4).filter(|account| !account.is_empty()),
            ConditionKey::ResourceTag(name) => tag_in_any_case(tags, name),
            _ => return self.request.values(key),
        })
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::condition::NoContext;
    use crate::{Account, Policy, PolicyLimit};

    const ANN: &str = "arn:aws:iam::1:user/ann";

    fn document(effect: &str, elements: &str) -> String {
        format!(r#"{{"Version":"2012-10-17","Statement":[{{"Effect":"{effect}",{elements}}}]}}"#)
    }

    fn amazon(effect: &str, elements: &str) -> Arc<Policy> {
        Arc::new(Policy::of_identity(&document(effect, elements), PolicyLimit::Managed).unwrap())
    }

    /// Returns whether `policies` allow the deletion of a user through an admin protocol, and through IAM.
    fn may_delete(policies: &[Arc<Policy>], grant: Grant) -> [bool; 2] {
        let (principal, context) = (&Principal::federated_user(&Account::root(), "desk"), &NoContext);
        let policies = IdentityPolicies { granted: policies, ..IdentityPolicies::default() };
        let (targets, trail) = ([Target::new(Action::DeleteUser, ANN.to_owned())], Trail::recording());
        let rule = AdminRule { grant, ..Action::AdminDeleteUser.into() };
        let by_admin = Administrator { principal, policies, context }.authorize(rule, &targets, &trail).is_ok();
        assert_eq!(trail.take().effects.len(), usize::from(by_admin));
        let request = AccessRequest { principal, action: Action::DeleteUser, resource: Resource::Arn(ANN), context };
        let synonyms = &[AccessRequest { action: rule.action, resource: Resource::S3(""), ..request }];
        [by_admin, authorize(&Effect { request, synonyms, grant }, &policies, None).is_ok()]
    }

    #[test]
    fn a_deny_crosses_protocols_if_it_was_written_for_the_other_service() {
        let deny = |elements| amazon("Deny", elements);
        let minio = |elements| Arc::new(Policy::of_minio(&document("Deny", elements)).unwrap());
        for (denial, expected) in [
            (deny(r#""Action":"iam:*","Resource":"arn:aws:iam::*:user/ann""#), [false, false]),
            (deny(r#""Action":"*","Resource":"arn:aws:iam::*:user/ann""#), [false, false]),
            (deny(r#""Action":"iam:*","Resource":"arn:aws:iam::*:user/bob""#), [true, true]),
            (deny(r#""Action":"admin:Delete*","Resource":"arn:aws:s3:::*""#), [false, false]),
            (deny(r#""NotAction":["s3:*","admin:*"],"Resource":"*""#), [true, false]),
            (deny(r#""NotAction":"admin:Get*","Resource":"arn:aws:iam::*:user/ann""#), [false, false]),
            (deny(r#""NotAction":"iam:*","Resource":"*""#), [false, true]),
            (deny(r#""Action":"*","Resource":"arn:aws:s3:::*""#), [false, true]),
            (minio(r#""Action":"admin:DeleteUser""#), [false, false]),
            (minio(r#""NotAction":"admin:*","Resource":"arn:aws:s3:::*""#), [true, false]),
        ] {
            let policies = [denial, amazon("Allow", r#""Action":["admin:*","iam:*"],"Resource":"*""#)];
            assert_eq!(may_delete(&policies, Grant::Explicit), expected, "{policies:?}");
            assert_eq!(may_delete(&policies[..1], Grant::Implicit), expected, "{policies:?}");
        }
    }

    #[test]
    fn a_synonym_grants_nothing() {
        let only = |elements| may_delete(&[amazon("Allow", elements)], Grant::Explicit);
        assert_eq!(only(r#""Action":"*","Resource":"*""#), [false, true]);
        assert_eq!(only(r#""Action":"admin:*","Resource":"*""#), [true, false]);
    }
}
