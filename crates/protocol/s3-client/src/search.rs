//! Selects files and objects by name patterns, age and size.

use std::time::Duration;

use env::UnixMillis;

/// The criteria of a search. A file must satisfy all of them.
#[derive(Clone, Debug, Default)]
pub struct FindOptions {
    /// Patterns of which one must match the name. An empty list matches all names.
    pub names: Vec<String>,
    /// A file or object matches only if it is older than this.
    pub older: Option<Duration>,
    /// A file or object matches only if it is newer than this.
    pub newer: Option<Duration>,
    /// A file or object matches only if it is larger than this many bytes.
    pub larger: Option<u64>,
    /// A file or object matches only if it is smaller than this many bytes.
    pub smaller: Option<u64>,
}

impl FindOptions {
    /// Returns whether a file or an object satisfies the criteria at the time `now`.
    pub fn has(&self, name: &str, size: u64, modified: UnixMillis, now: UnixMillis) -> bool {
        let age = Duration::from_millis(now.0.saturating_sub(modified.0));
        (self.names.is_empty() || self.names.iter().any(|pattern| is_match(pattern, name)))
            && self.older.is_none_or(|older| older < age)
            && self.newer.is_none_or(|newer| age < newer)
            && self.larger.is_none_or(|larger| larger < size)
            && self.smaller.is_none_or(|smaller| size < smaller)
    }
}

/// Returns whether `name` matches `pattern`. A pattern without a slash is matched against the last path component.
pub fn is_match(pattern: &str, name: &str) -> bool {
    let name = if pattern.contains('/') { name } else { name.trim_end_matches('/').rsplit('/').next().unwrap_or(name) };
    matches_whole(pattern, name)
}

/// Returns whether all of `name` matches `pattern`, in which `*` matches any text and `?` one character.
pub fn matches_whole(pattern: &str, name: &str) -> bool {
    let (pattern, name): (Vec<char>, Vec<char>) = (pattern.chars().collect(), name.chars().collect());
    let (mut at, mut seen) = (0, 0);
    // The backtracking point, at which the last `*` consumes one more character.
    let mut star = None;
    while seen < name.len() {
        if pattern.get(at) == Some(&'*') {
            star = Some((at + 1, seen));
            at += 1;
        } else if pattern.get(at).is_some_and(|letter| *letter == '?' || *letter == name[seen]) {
            (at, seen) = (at + 1, seen + 1);
        } else if let Some((after, taken)) = star {
            star = Some((after, taken + 1));
            (at, seen) = (after, taken + 1);
        } else {
            return false;
        }
    }
    pattern[at..].iter().all(|letter| *letter == '*')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn everything_asked_for_has_to_be_true() {
        let found = |options: FindOptions| options.has("a/b.jpg", 100, UnixMillis(50_000), UnixMillis(60_000));
        let seconds = |seconds| Some(Duration::from_secs(seconds));
        assert!(found(FindOptions::default()));
        assert!(found(FindOptions {
            older: seconds(9),
            newer: seconds(11),
            larger: Some(99),
            smaller: Some(101),
            ..FindOptions::default()
        }));
        assert!(!found(FindOptions { older: seconds(10), ..FindOptions::default() }));
        assert!(!found(FindOptions { newer: seconds(10), ..FindOptions::default() }));
        assert!(!found(FindOptions { larger: Some(100), ..FindOptions::default() }));
        assert!(!found(FindOptions { names: vec!["*.png".to_owned()], ..FindOptions::default() }));
    }
}
