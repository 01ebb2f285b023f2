//! [`ActionSet`]: the actions of a policy statement.

use super::Action;

/// The number of 64-bit words needed for one bit per action.
const WORDS: usize = Action::ALL.len().div_ceil(64);

/// A bit set of actions. A statement's action patterns are expanded into one when the statement is parsed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ActionSet([u64; WORDS]);

impl ActionSet {
    /// Returns the actions that `pattern` grants in an `Allow` statement. Only a pattern that starts with `admin:`
    /// grants admin actions.
    pub(crate) fn granted_by(pattern: &str) -> Self {
        let set = Self::matching(pattern);
        if Self::names_admin(pattern) { set } else { set.without_admin() }
    }

    /// Returns the actions that `pattern` denies in a `Deny` statement. Only a pattern that starts with `kms:` denies
    /// the use of encryption keys.
    pub(crate) fn denied_by(pattern: &str) -> Self {
        let set = Self::matching(pattern);
        if names_service(pattern, "kms") { set } else { set.without(Action::is_of_kms) }
    }

    /// Returns whether `pattern` starts with `admin:`.
    pub(crate) fn names_admin(pattern: &str) -> bool {
        names_service(pattern, "admin")
    }

    /// Returns this set without its admin actions.
    pub(crate) fn without_admin(&self) -> Self {
        self.without(Action::is_admin)
    }

    /// Returns this set without the actions that satisfy `is_excluded`.
    pub(crate) fn without(&self, is_excluded: fn(Action) -> bool) -> Self {
        let mut others = Self::default();
        self.iter().filter(|action| !is_excluded(*action)).for_each(|action| others.insert(action));
        others
    }

    /// Returns the actions whose names match `pattern`, ignoring case. `*` and `?` are wildcards.
    pub(crate) fn matching(pattern: &str) -> Self {
        let pattern = crate::policy::Pattern::glob(&pattern.to_ascii_lowercase());
        let mut set = Self::default();
        for action in Action::ALL {
            if pattern.matches(&action.name().to_ascii_lowercase(), &crate::condition::NoContext) {
                set.insert(*action);
            }
        }
        set
    }

    pub(crate) fn insert(&mut self, action: Action) {
        let number = action as usize;
        self.0[number / 64] |= 1 << (number % 64);
    }

    /// Adds all actions of `other`.
    pub(crate) fn extend(&mut self, other: Self) {
        self.0.iter_mut().zip(other.0).for_each(|(word, more)| *word |= more);
    }

    /// Returns the set of all actions that are not in this set.
    pub(crate) fn complement(&self) -> Self {
        let mut others = Self::default();
        Action::ALL.iter().filter(|action| !self.contains(**action)).for_each(|action| others.insert(*action));
        others
    }

    pub(crate) fn contains(&self, action: Action) -> bool {
        let number = action as usize;
        self.0[number / 64] >> (number % 64) & 1 == 1
    }

    /// Iterates over the actions in declaration order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = Action> + '_ {
        Action::ALL.iter().copied().filter(|action| self.contains(*action))
    }
}

fn names_service(pattern: &str, service: &str) -> bool {
    pattern.split_once(':').is_some_and(|(own, _)| own.eq_ignore_ascii_case(service))
}
