//! Policies: documents of `Allow` and `Deny` statements, compiled when they are parsed.
//!
//! `parse` turns a document (`json`) into a [`Policy`], or into the [`PolicyError`] that AWS would return. It compiles
//! each statement's actions into a bit set, and its resources and condition values into patterns and networks.
//! `minio` compiles and evaluates the statements of MinIO's dialect.

mod error;
#[cfg(any(test, feature = "fuzzing"))]
pub(crate) mod fuzzing;
mod json;
mod minio;
mod origins;
mod parse;
mod partial;
mod pattern;
mod principal;
mod resource;

pub use error::PolicyError;
pub use minio::jwt_claims;
pub use parse::PolicyLimit;
pub use partial::{GrantedNames, Scope};
pub use resource::Resource;

pub(crate) use pattern::Pattern;
pub(crate) use principal::Naming;

use crate::Action;
use crate::action::ActionSet;
use crate::condition::{Condition, ConditionKey, Context};
use crate::principal::Principal;
use principal::Principals;
use resource::Resources;

/// The version of the policy language that a document is written in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Version {
    /// Policy language version `2008-10-17`, the default. It treats `${...}` as literal text.
    Oldest,
    /// Policy language version `2012-10-17`, which supports policy variables.
    Newest,
}

impl Version {
    pub(crate) fn glob(self, text: &str) -> Pattern {
        match self {
            Self::Oldest => Pattern::glob(text),
            Self::Newest => Pattern::glob_with_variables(text),
        }
    }

    pub(crate) fn literal(self, text: &str) -> Pattern {
        match self {
            Self::Oldest => Pattern::literal(text),
            Self::Newest => Pattern::literal_with_variables(text),
        }
    }
}

/// A compiled policy, ready for evaluation.
#[derive(Clone, Debug, PartialEq)]
pub struct Policy {
    id: Option<String>,
    statements: Statements,
}

/// The statements of a policy, in the policy's dialect.
#[derive(Clone, Debug, PartialEq)]
enum Statements {
    Amazon(Vec<Statement>),
    Minio(Vec<minio::Statement>),
}

/// The `Sid` element of a statement, if it has one.
pub(crate) type Sid<'a> = Option<&'a str>;

/// The `Effect` element of a statement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Effect {
    Allow,
    Deny,
}

/// A compiled policy statement.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Statement {
    sid: Option<String>,
    effect: Effect,
    /// The statement's principals. `None` in identity-based policies, whose principal is the identity that they are
    /// attached to.
    principals: Option<Principals>,
    actions: ActionSet,
    /// Whether a pattern of the `Action` element starts with `admin:`.
    names_admin: bool,
    /// Whether `actions` is the complement of a `NotAction` element.
    has_not_action: bool,
    resources: Resources,
    conditions: Vec<Condition>,
}

/// The request attributes that policy statements are matched against.
pub(crate) struct AccessQuery<'a> {
    pub(crate) principal: &'a Principal,
    pub(crate) action: Action,
    pub(crate) resource: Resource<'a>,
    pub(crate) context: &'a dyn Context,
    /// The scope, if the query stands for a set of requests.
    pub(crate) set: Option<Scope>,
    /// The names of the buckets that the resource's bucket was forked from.
    pub(crate) origins: &'a [String],
}

impl Policy {
    /// Returns the policy's `Id` element.
    pub fn id(&self) -> Option<&str> {
        self.id.as_deref()
    }

    /// Returns whether the policy is in MinIO's dialect.
    pub fn is_minio(&self) -> bool {
        matches!(self.statements, Statements::Minio(_))
    }

    /// Returns whether the policy has no statements, which only MinIO's dialect permits.
    pub fn is_empty(&self) -> bool {
        matches!(&self.statements, Statements::Minio(all) if all.is_empty())
    }

    /// Returns the ARNs of the principals that the policy favours: those in the `Principal` of an `Allow`, and those in
    /// the `NotPrincipal` of a `Deny`.
    pub fn favoured_arns(&self) -> Vec<&str> {
        let Statements::Amazon(all) = &self.statements else { return Vec::new() };
        let favoured = all.iter().filter_map(|statement| {
            let is_allow = statement.effect == Effect::Allow;
            statement.principals.as_ref().filter(|principals| matches!(principals, Principals::Only(_)) == is_allow)
        });
        favoured.flat_map(Principals::arns).collect()
    }

    /// Returns the policy without its `Allow` statements.
    #[must_use]
    pub fn without_grants(mut self) -> Self {
        match &mut self.statements {
            Statements::Amazon(all) => all.retain(|statement| statement.effect == Effect::Deny),
            Statements::Minio(all) => all.retain(minio::Statement::is_denial),
        }
        self
    }

    /// Returns whether the policy is public: whether a statement allows access that is not restricted to fixed
    /// principals, networks or sources (S3 user guide, "The meaning of public").
    pub fn is_public(&self) -> bool {
        match &self.statements {
            Statements::Amazon(all) => all.iter().any(Statement::is_public),
            Statements::Minio(all) => all.iter().any(minio::Statement::is_public),
        }
    }

    /// Returns whether a statement allows something to the principal `*`, whatever its conditions are.
    pub fn allows_everyone(&self) -> bool {
        match &self.statements {
            Statements::Amazon(all) => all.iter().any(Statement::allows_everyone),
            Statements::Minio(all) => all.iter().any(minio::Statement::allows_everyone),
        }
    }

    /// Returns whether a decision about `action` may depend on a condition key that satisfies `is_sought`. The caller
    /// must then supply the values of that key.
    pub fn needs(&self, action: Action, is_sought: impl Fn(&ConditionKey) -> bool) -> bool {
        match &self.statements {
            Statements::Amazon(all) => {
                let about = all.iter().filter(|statement| statement.actions.contains(action));
                about.flat_map(Statement::keys).any(is_sought)
            }
            Statements::Minio(all) => all.iter().any(|statement| statement.needs(action, &is_sought)),
        }
    }

    /// Returns whether a statement may exclude the caller from some objects of `bucket`.
    pub(crate) fn may_exclude_objects(&self, query: &AccessQuery<'_>, bucket: &str) -> bool {
        match &self.statements {
            Statements::Amazon(all) => all.iter().any(|statement| statement.may_exclude_objects(query, bucket)),
            Statements::Minio(all) => all.iter().any(|statement| statement.may_exclude_objects(query, bucket)),
        }
    }

    /// Returns whether a `Deny` statement has the `kms:` action `action`.
    pub(crate) fn restricts_keys(&self, action: Action) -> bool {
        let Statements::Amazon(all) = &self.statements else { return false };
        all.iter().any(|statement| statement.effect == Effect::Deny && statement.actions.contains(action))
    }

    /// Returns the first `Deny` statement that applies to the request.
    pub(crate) fn denies(&self, query: &AccessQuery<'_>) -> Option<Sid<'_>> {
        match &self.statements {
            Statements::Amazon(all) => {
                let mut denials = all.iter().filter(|statement| statement.effect == Effect::Deny);
                denials.find(|statement| statement.applies(query) != Naming::None).map(Statement::sid)
            }
            Statements::Minio(all) => minio::find(all, Effect::Deny, query),
        }
    }

    /// Like [`Policy::denies`], for the `iam:` or `admin:` action that another protocol has for a request. It skips the
    /// statements that were not written for that service: a denial of everything except `iam:*` must not close IAM.
    /// Likewise, it skips a statement whose `NotAction` exempts the action that was `requested`.
    pub(crate) fn denies_across(&self, requested: Action, query: &AccessQuery<'_>) -> Option<Sid<'_>> {
        match &self.statements {
            Statements::Amazon(all) => {
                let exempts = |own: &Statement| own.has_not_action && !own.actions.contains(requested);
                let crosses = |own: &Statement| if query.action.is_admin() { own.names_admin } else { !exempts(own) };
                let mut denials = all.iter().filter(|own| own.effect == Effect::Deny && crosses(own));
                denials.find(|statement| statement.applies(query) != Naming::None).map(Statement::sid)
            }
            Statements::Minio(all) => minio::find(all.iter().filter(|own| own.names_admin()), Effect::Deny, query),
        }
    }

    /// Returns the applicable `Allow` statement that matches the caller most directly, and the kind of match.
    pub(crate) fn allows(&self, query: &AccessQuery<'_>) -> Option<(Naming, Sid<'_>)> {
        let allowing = match &self.statements {
            Statements::Amazon(all) => all.iter().filter(|statement| statement.effect == Effect::Allow),
            Statements::Minio(all) => return minio::find(all, Effect::Allow, query).map(|sid| (Naming::Direct, sid)),
        };
        let mut best: Option<(Naming, Sid<'_>)> = None;
        for statement in allowing {
            let naming = statement.applies(query);
            if naming == Naming::Direct {
                return Some((naming, statement.sid()));
            }
            if best.map_or(Naming::None, |(naming, _)| naming) < naming {
                best = Some((naming, statement.sid()));
            }
        }
        best
    }
}

impl Statement {
    /// Returns the statement's `Sid` element.
    pub(crate) fn sid(&self) -> Option<&str> {
        self.sid.as_deref()
    }

    /// Returns how directly the statement matches the caller, if its actions, resources and conditions also match. The
    /// cheapest checks run first.
    fn applies(&self, query: &AccessQuery<'_>) -> Naming {
        if !self.actions.contains(query.action) {
            return Naming::None;
        }
        let naming = match &self.principals {
            Some(principals) => principals.naming(query.principal),
            None => Naming::Direct,
        };
        let matches = |query: &AccessQuery<'_>| match query.set {
            None => {
                self.resources.cover(query.resource, query.context)
                    && self.conditions.iter().all(|condition| condition.holds(query.context))
            }
            Some(scope) => self.match_set(query, scope).suffices_for(self.effect, scope),
        };
        let kind = (self.effect, matches!(self.resources, Resources::AllBut(_)));
        let fits = naming != Naming::None && query.matches_with_origins(kind, matches);
        if fits { naming } else { Naming::None }
    }

    fn may_exclude_objects(&self, query: &AccessQuery<'_>, bucket: &str) -> bool {
        let names_caller =
            self.principals.as_ref().is_none_or(|principals| principals.naming(query.principal) != Naming::None);
        if !(self.actions.contains(query.action) && names_caller && self.resources.may_cover_objects_of(bucket)) {
            return false;
        }
        let is_by_object =
            self.keys().any(|key| matches!(key, ConditionKey::ExistingObjectTag(_) | ConditionKey::VersionId));
        is_by_object
            || match self.effect {
                Effect::Allow => matches!(self.resources, Resources::AllBut(_)),
                Effect::Deny => self.conditions.iter().all(|condition| condition.holds(query.context)),
            }
    }

    fn allows_everyone(&self) -> bool {
        self.effect == Effect::Allow && !self.principals.as_ref().is_none_or(Principals::is_confined)
    }

    fn is_public(&self) -> bool {
        self.allows_everyone() && !self.conditions.iter().any(Condition::confines)
    }

    fn keys(&self) -> impl Iterator<Item = &ConditionKey> {
        self.conditions.iter().flat_map(Condition::keys).chain(self.resources.patterns().flat_map(Pattern::keys))
    }
}

#[cfg(test)]
mod tests;
