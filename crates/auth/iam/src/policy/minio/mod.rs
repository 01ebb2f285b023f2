//! Policies in MinIO's dialect (`docs/reference/minio-policies.md`).
//!
//! The dialect has Amazon's grammar, but its own actions, resource names and condition operators. `parse` compiles a
//! document into [`Statement`]s. `action` selects the action that MinIO checks for a request, and `key` supplies the
//! values that MinIO gives to condition keys.

mod action;
mod adoption;
mod condition;
mod key;
mod parse;
mod partial;
pub(super) mod template;

pub use key::jwt_claims;

use super::{AccessQuery, Effect, Resource, Sid};
use crate::Action;
use crate::condition::ConditionKey;
use action::Actions;
use condition::Condition;
use template::Template;

/// A compiled statement of a MinIO policy.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Statement {
    sid: Option<String>,
    effect: Effect,
    callers: Callers,
    actions: Actions,
    resources: Resources,
    conditions: Vec<Condition>,
}

/// The callers to whom a statement applies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Callers {
    /// The identity that the policy is attached to.
    Holder,
    /// Anonymous callers. MinIO evaluates a bucket policy for no other caller.
    Anonymous,
    /// No caller: the statement is in a bucket policy, and its principal is not `*`.
    Nobody,
}

/// The resources of a statement, without their ARN prefix.
#[derive(Clone, Debug, PartialEq)]
enum Resources {
    /// MinIO ignores the resources of a statement with admin actions or with the action `*`.
    Any,
    Only(Vec<Template>),
    AllBut(Vec<Template>),
}

/// Returns the first of `statements` that has `effect` and applies to the request.
pub(super) fn find<'a>(
    statements: impl IntoIterator<Item = &'a Statement>,
    effect: Effect,
    query: &AccessQuery<'_>,
) -> Option<Sid<'a>> {
    let found = statements.into_iter().find(|statement| statement.effect == effect && statement.applies(query));
    found.map(|statement| statement.sid.as_deref())
}

impl Statement {
    /// Returns whether a pattern of the `Action` element starts with `admin:`.
    pub(super) fn names_admin(&self) -> bool {
        matches!(&self.actions, Actions::Only(patterns) if patterns.iter().any(|own| own.starts_with(b"admin:")))
    }

    /// Returns whether the statement applies to the request.
    fn applies(&self, query: &AccessQuery<'_>) -> bool {
        let matches = |query: &AccessQuery<'_>| match query.set {
            None => self.covers_resource(query) && self.conditions_hold(query),
            Some(scope) => self.match_set(query, scope).suffices_for(self.effect, scope),
        };
        let kind = (self.effect, matches!(self.resources, Resources::AllBut(_)));
        self.concerns(query) && query.matches_with_origins(kind, matches)
    }

    /// Returns whether the statement matches the caller and the action.
    fn concerns(&self, query: &AccessQuery<'_>) -> bool {
        let names_caller = match self.callers {
            Callers::Holder => true,
            Callers::Anonymous => query.principal.is_anonymous(),
            Callers::Nobody => false,
        };
        names_caller && self.covers_action(query.action, action::checked(query))
    }

    /// Returns whether the statement applies to `action`, for which MinIO checks the action `checked`.
    fn covers_action(&self, action: Action, checked: &str) -> bool {
        if self.effect == Effect::Allow {
            return action::is_grantable(checked) && self.actions.contain(checked);
        }
        let is_deny_only = action.is_deny_only() || action == Action::AssumeRoleWithWebIdentity;
        // MinIO's `kms:` actions administer its key service. None of them concerns the use of a key for an object.
        if action.is_of_kms() || is_deny_only && matches!(self.actions, Actions::AllBut(_)) {
            return false;
        }
        let denies_version = action == Action::DeleteObjectVersion
            && self.callers == Callers::Holder
            && self.actions.contain(action.name());
        // As in Amazon's dialect, a denial of `s3:*` closes the bucket to the `stonecrop:` actions too.
        let closes_bucket = checked.starts_with("stonecrop:") && self.actions.contain("s3:*");
        denies_version || closes_bucket || self.actions.contain(checked)
    }

    fn covers_resource(&self, query: &AccessQuery<'_>) -> bool {
        let (patterns, expected) = match &self.resources {
            Resources::Any => return true,
            Resources::Only(patterns) => (patterns, true),
            Resources::AllBut(patterns) => (patterns, false),
        };
        let path = match query.resource {
            Resource::S3(path) if path != "*" && !query.action.is_admin() => path,
            Resource::S3(_) | Resource::Arn(_) => "",
        };
        // An identity policy sees a bucket as `bucket/`, which `bucket/*` matches. A bucket policy sees `bucket`.
        let (bucket, key) = path.split_once('/').unwrap_or((path, ""));
        let with_slash;
        let name = if !key.is_empty() && !action::is_checked_on_bucket(action::checked(query)) {
            path
        } else if self.callers == Callers::Holder {
            with_slash = format!("{bucket}/");
            &with_slash
        } else {
            bucket
        };
        let trimmed = name.strip_suffix('/');
        let matches = |pattern: &Template| {
            pattern.matches(name, query) || trimmed.is_some_and(|trimmed| pattern.equals(trimmed, query))
        };
        patterns.iter().any(matches) == expected
    }

    fn conditions_hold(&self, query: &AccessQuery<'_>) -> bool {
        self.conditions.iter().all(|condition| condition.holds(query))
    }

    /// Returns whether a decision about `action` may depend on a condition key that satisfies `is_sought`.
    pub(super) fn needs(&self, action: Action, is_sought: impl Fn(&ConditionKey) -> bool) -> bool {
        // A copy reads the tags of its source with the permission `s3:GetObject`.
        let of_copy = action::sees_stored_tags(action.name()).then_some("s3:GetObject");
        let mut checked = [action::equivalent(action), action.name()].into_iter().chain(of_copy);
        self.conditions.iter().flat_map(Condition::keys).any(is_sought)
            && checked.any(|checked| self.covers_action(action, checked))
    }

    /// Returns whether the statement may exclude the caller from some objects of `bucket`.
    pub(super) fn may_exclude_objects(&self, query: &AccessQuery<'_>, bucket: &str) -> bool {
        let may_cover = match &self.resources {
            Resources::Only(patterns) => patterns.iter().any(|pattern| pattern.may_start_with(&format!("{bucket}/"))),
            Resources::Any | Resources::AllBut(_) => true,
        };
        let by_object =
            |key: &ConditionKey| matches!(key, ConditionKey::ExistingObjectTag(_) | ConditionKey::VersionId);
        let excludes = || match self.effect {
            Effect::Allow => matches!(self.resources, Resources::AllBut(_)),
            Effect::Deny => self.conditions_hold(query),
        };
        may_cover && self.concerns(query) && (self.needs(query.action, by_object) || excludes())
    }

    pub(super) fn is_denial(&self) -> bool {
        self.effect == Effect::Deny
    }

    pub(super) fn allows_everyone(&self) -> bool {
        self.effect == Effect::Allow && self.callers == Callers::Anonymous
    }

    pub(super) fn is_public(&self) -> bool {
        self.allows_everyone() && !self.conditions.iter().any(Condition::confines)
    }
}
