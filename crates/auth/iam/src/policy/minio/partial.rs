//! Partial evaluation of statements in MinIO's dialect.

use super::{Condition, Resources, Statement, Template, action};
use crate::condition::ConditionKey;
use crate::policy::partial::Match;
use crate::policy::{AccessQuery, Effect, GrantedNames, Resource, Scope};

impl Statement {
    /// Matches the resources and conditions against a set of requests.
    pub(super) fn match_set(&self, query: &AccessQuery<'_>, scope: Scope) -> Match {
        let holds = |condition: &Condition| {
            let is_known = condition.keys().iter().all(|key| query.knows(key))
                && condition.templates().iter().all(|template| template.is_known(query));
            if is_known { Match::of(condition.holds(query)) } else { Match::Unknown }
        };
        self.conditions.iter().map(holds).fold(self.match_resources(query, scope), Match::min)
    }

    fn match_resources(&self, query: &AccessQuery<'_>, scope: Scope) -> Match {
        let (Resources::Only(patterns) | Resources::AllBut(patterns)) = &self.resources else { return Match::Always };
        if !patterns.iter().all(|pattern| pattern.is_known(query)) {
            return Match::Unknown;
        }
        let prefix = match (scope, query.resource) {
            (Scope::Prefix | Scope::WholePrefix, Resource::S3(prefix))
                if !action::is_checked_on_bucket(action::checked(query)) =>
            {
                prefix
            }
            _ => return Match::of(self.covers_resource(query)),
        };
        // The pattern `bucket/a` also matches the key `a/`.
        let folder = prefix.strip_suffix('/').filter(|folder| folder.contains('/'));
        let one = |pattern: &Template| {
            if pattern.ends_with_star() && pattern.matches(prefix, query) {
                Match::Always
            } else if folder.is_some_and(|folder| pattern.equals(folder, query)) {
                Match::Unknown
            } else {
                pattern.stem(query).overlap(prefix)
            }
        };
        let any = patterns.iter().map(one).fold(Match::Never, Match::max);
        if matches!(self.resources, Resources::Only(_)) { any } else { any.negated() }
    }

    pub(in crate::policy) fn add_granted_names(&self, query: &AccessQuery<'_>, names: &mut GrantedNames) {
        if self.effect == Effect::Deny || !self.concerns(query) {
            return;
        }
        let name = |template: &Template| template.stem(query).text;
        match &self.resources {
            Resources::Only(patterns) => names.resources.extend(patterns.iter().map(name)),
            Resources::Any | Resources::AllBut(_) => names.resources.push(String::new()),
        }
        let on_prefix = self.conditions.iter().filter(|condition| condition.keys().contains(&ConditionKey::Prefix));
        names.prefixes.extend(on_prefix.flat_map(Condition::templates).map(name));
    }
}
