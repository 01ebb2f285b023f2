//! [`Group`]: the MinIO variables of one notification target, audit webhook or identity provider.
//!
//! Their names have the form `PREFIX_KEY` or `PREFIX_KEY_NAME`. A group is applied whole or not at all, because a part
//! of it could send data to the wrong place or admit the wrong users.

use std::collections::BTreeMap;

use super::MinioVariables;
use super::minio_protection::is_off;
use super::variables::is_of_kubernetes;

/// The name that MinIO gives to the group whose variables have no name.
pub(super) const DEFAULT_NAME: &str = "_";

const ENABLE: &str = "ENABLE";

/// The keys of one kind of group, each list separated by spaces.
pub(super) struct Keys {
    /// The start of the variables' names, up to the key.
    pub(super) prefix: &'static str,
    /// The keys that are translated. `ENABLE` always is.
    pub(super) applied: &'static str,
    /// The keys that tune MinIO's implementation, or that relax a check. They are logged as ignored.
    pub(super) ignored: &'static str,
    /// The keys without an equivalent. A group that sets one is not applied.
    pub(super) unsupported: &'static str,
}

/// The variables that have the same prefix and name.
pub(super) struct Group<'a> {
    keys: &'a Keys,
    pub(super) name: &'a str,
    /// The variable and the value of each key that is set.
    values: BTreeMap<&'static str, (&'a str, &'a str)>,
}

/// The reason why a group is not applied. It never contains a secret.
pub(super) type Reason = String;

impl Keys {
    /// Returns the groups of this kind among `variables`.
    pub(super) fn groups<'a>(&'a self, variables: &'a BTreeMap<String, String>) -> Vec<Group<'a>> {
        let keys =
            || [ENABLE, self.applied, self.ignored, self.unsupported].into_iter().flat_map(str::split_whitespace);
        let mut groups = BTreeMap::new();
        for (variable, value) in variables.iter().filter(|(name, value)| !value.is_empty() && !is_of_kubernetes(name)) {
            let Some(rest) = variable.strip_prefix(self.prefix) else { continue };
            let name_after = |key: &'static str| match rest.strip_prefix(key)? {
                "" => Some((key, DEFAULT_NAME)),
                name => Some((key, name.strip_prefix('_')?)),
            };
            // `TLS_SKIP_VERIFY` is a key, and not the key `TLS` of a group `SKIP_VERIFY`.
            if let Some((key, name)) = keys().filter_map(name_after).max_by_key(|(key, _)| key.len()) {
                let group = groups.entry(name).or_insert_with(|| Group { keys: self, name, values: BTreeMap::new() });
                group.values.insert(key, (variable.as_str(), value.as_str()));
            }
        }
        groups.into_values().collect()
    }
}

impl<'a> Group<'a> {
    pub(super) fn get(&self, key: &str) -> Option<&'a str> {
        debug_assert!(key == ENABLE || self.keys.applied.split(' ').any(|it| it == key), "{key} is not an applied key");
        self.values.get(key).map(|(_, value)| *value)
    }

    /// Returns the value of a key without a default.
    pub(super) fn require(&self, key: &str) -> Result<&'a str, Reason> {
        self.get(key).ok_or_else(|| format!("{} is not set", self.variable(key)))
    }

    pub(super) fn is_on(&self, key: &str) -> bool {
        self.get(key).is_some_and(|value| !is_off(value))
    }

    /// Returns whether `ENABLE` turns the group off. Without that variable, only identity providers are on.
    pub(super) fn is_disabled(&self) -> bool {
        self.get(ENABLE).is_some_and(is_off)
    }

    /// Fails if the group has a key without an equivalent.
    pub(super) fn check_keys(&self) -> Result<(), Reason> {
        let mut set = self.keys.unsupported.split_whitespace().filter_map(|key| self.values.get(key));
        set.find(|(_, value)| !is_off(value))
            .map_or(Ok(()), |(variable, _)| Err(format!("{variable} is not supported")))
    }

    /// Returns the name of the group's variable for `key`.
    pub(super) fn variable(&self, key: &str) -> String {
        let name = if self.name == DEFAULT_NAME { String::new() } else { format!("_{}", self.name) };
        format!("{}{key}{name}", self.keys.prefix)
    }

    /// Records the outcome for the log. A group that is disabled or replaced by a Stonecrop setting counts as applied.
    pub(super) fn report(&self, outcome: Result<(), Reason>, found: &mut MinioVariables) {
        let is_ignored = |key: &str| self.keys.ignored.split_whitespace().any(|ignored| ignored == key);
        for (_, (variable, _)) in self.values.iter().filter(|(key, _)| !is_ignored(key)) {
            found.unknown.retain(|unknown| unknown != variable);
            found.read.extend(outcome.is_ok().then(|| (*variable).to_owned()));
        }
        found.unapplied.extend(outcome.err().map(|reason| (self.variable("*"), reason)));
    }
}
