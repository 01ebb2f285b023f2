//! Partial evaluation: matches a statement against a set of requests, in three-valued (Kleene) logic.

use super::resource::{ResourcePattern, Resources, S3_PREFIX};
use super::{AccessQuery, Effect, Naming, Pattern, Policy, Resource, Statement, Statements};
use crate::condition::{Condition, ConditionKey};

/// The resources of a set of requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// Only the named resource.
    Exact,
    /// Like [`Scope::Exact`], but the condition keys of the session and the connection may also have any value.
    AnyContext,
    /// Every resource whose name starts with the given name.
    Prefix,
    /// Like [`Scope::Prefix`], but all requests must be allowed, not just one.
    WholePrefix,
}

/// Whether the requests of a set match. The minimum is the conjunction, and the maximum is the disjunction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Match {
    Never,
    Unknown,
    Always,
}

/// The start that all matches of a pattern have in common.
pub(super) struct Stem {
    pub(super) text: String,
    /// Whether the pattern matches nothing but `text`.
    pub(super) is_whole: bool,
}

/// The names in `Allow` statements, each up to its first wildcard.
#[derive(Debug, Default)]
pub struct GrantedNames {
    /// The S3 resources, as `bucket` or `bucket/key`. The empty name stands for any resource.
    pub resources: Vec<String>,
    /// The values in conditions on `s3:prefix`.
    pub prefixes: Vec<String>,
}

impl Match {
    pub(super) fn of(matches: bool) -> Self {
        if matches { Self::Always } else { Self::Never }
    }

    pub(super) fn negated(self) -> Self {
        if self == Self::Unknown { self } else { Self::of(self == Self::Never) }
    }

    /// Returns whether a statement counts. An `Allow` must match some request, and a `Deny` must match all. For
    /// [`Scope::WholePrefix`] it is the reverse.
    pub(super) fn suffices_for(self, effect: Effect, scope: Scope) -> bool {
        let in_doubt = if scope == Scope::WholePrefix { Effect::Deny } else { Effect::Allow };
        self == Self::Always || self == Self::Unknown && effect == in_doubt
    }
}

impl Stem {
    /// Limits the expansion of variables, in bytes. No resource has a longer name.
    pub(super) const SIZE_MAX: usize = 2048;

    /// Matches the pattern against the texts that start with `prefix`.
    pub(super) fn overlap(&self, prefix: &str) -> Match {
        let overlaps = self.text.starts_with(prefix) || !self.is_whole && prefix.starts_with(&self.text);
        if overlaps { Match::Unknown } else { Match::Never }
    }
}

impl AccessQuery<'_> {
    /// Returns whether `key` is the same in all requests of a set, as those of the caller and the connection are.
    pub(super) fn knows(&self, key: &ConditionKey) -> bool {
        use ConditionKey::{CurrentTime, EpochTime, RequestedRegion, SecureTransport, SourceIp, UserAgent};
        if self.set == Some(Scope::AnyContext) {
            use ConditionKey::{PrincipalAccount, PrincipalArn, PrincipalTag, UserId, Username};
            // A role session can have tags of its own, which replace those of its role.
            let is_lasting_tag = matches!(key, PrincipalTag(_)) && !self.principal.is_assumed_role();
            return is_lasting_tag || matches!(key, PrincipalAccount | PrincipalArn | UserId | Username);
        }
        matches!(key, CurrentTime | EpochTime | RequestedRegion | SecureTransport | SourceIp | UserAgent)
            || self.principal.values(key).is_some()
            || self.context.is_uniform(key)
    }
}

impl Policy {
    /// Adds the names of the statements that allow the action to the caller. Grants to everyone are omitted.
    pub(crate) fn add_granted_names(&self, query: &AccessQuery<'_>, names: &mut GrantedNames) {
        match &self.statements {
            Statements::Amazon(all) => all.iter().for_each(|statement| statement.add_granted_names(query, names)),
            Statements::Minio(all) => all.iter().for_each(|statement| statement.add_granted_names(query, names)),
        }
    }
}

impl Statement {
    /// Matches the resources and conditions against a set of requests.
    pub(super) fn match_set(&self, query: &AccessQuery<'_>, scope: Scope) -> Match {
        let one = |pattern: &ResourcePattern| match (pattern, query.resource) {
            (ResourcePattern::Any, _) => Match::Always,
            (ResourcePattern::S3(pattern), Resource::S3(name)) => match_names(pattern, name, query, scope),
            (ResourcePattern::S3(_), Resource::Arn(_)) => Match::Never,
            (ResourcePattern::Arn(pattern), resource) => match_names(pattern, &resource.arn(), query, scope),
        };
        let any = |patterns: &[ResourcePattern]| patterns.iter().map(one).fold(Match::Never, Match::max);
        let resources = match &self.resources {
            Resources::Only(patterns) => any(patterns),
            Resources::AllBut(patterns) => any(patterns).negated(),
            Resources::Own => Match::Always,
        };
        let holds = |condition: &Condition| match condition.keys().all(|key| query.knows(key)) {
            true => Match::of(condition.holds(query.context)),
            false => Match::Unknown,
        };
        self.conditions.iter().map(holds).fold(resources, Match::min)
    }

    fn add_granted_names(&self, query: &AccessQuery<'_>, names: &mut GrantedNames) {
        let names_caller =
            self.principals.as_ref().is_none_or(|all| all.is_confined() && Naming::Role <= all.naming(query.principal));
        if self.effect == Effect::Deny || !self.actions.contains(query.action) || !names_caller {
            return;
        }
        let name = |pattern: &ResourcePattern| match pattern {
            ResourcePattern::Any => Some(String::new()),
            ResourcePattern::S3(pattern) => Some(pattern.stem(query).text),
            ResourcePattern::Arn(pattern) => S3_PREFIX.starts_with(pattern.literal_head()).then(String::new),
        };
        match &self.resources {
            Resources::Only(patterns) => names.resources.extend(patterns.iter().filter_map(name)),
            Resources::AllBut(_) | Resources::Own => names.resources.push(String::new()),
        }
        let on_prefix = self.conditions.iter().filter(|condition| *condition.key() == ConditionKey::Prefix);
        names.prefixes.extend(on_prefix.flat_map(Condition::patterns).map(|pattern| pattern.stem(query).text));
    }
}

fn match_names(pattern: &Pattern, name: &str, query: &AccessQuery<'_>, scope: Scope) -> Match {
    let is_known = pattern.keys().all(|key| query.knows(key));
    match scope {
        Scope::Exact | Scope::AnyContext if is_known => Match::of(pattern.matches(name, query.context)),
        Scope::Prefix | Scope::WholePrefix
            if is_known && pattern.ends_with_star() && pattern.matches(name, query.context) =>
        {
            Match::Always
        }
        _ => pattern.stem(query).overlap(name),
    }
}
