//! [`KeyRange`]: the keys that a restore or a merge applies to.

use serde::{Deserialize, Serialize};

use super::KeySelection;

/// The keys from `start` up to, and not including, `end`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct KeyRange {
    pub(super) start: String,
    /// The exclusive upper bound of the key range. `None` means no upper bound.
    pub(super) end: Option<String>,
}

impl KeyRange {
    /// Returns the key range that all pages of `selection` cover together.
    pub(super) fn scope(selection: &KeySelection) -> Self {
        match selection {
            KeySelection::Key(key) => Self { start: key.clone(), end: Some(successor(key)) },
            KeySelection::Page { prefix, .. } => Self::below(prefix),
        }
    }

    /// Returns the selection whose [scope](KeyRange::scope) this range is.
    pub(super) fn selection(&self) -> KeySelection {
        if self.end == Some(successor(&self.start)) {
            KeySelection::Key(self.start.clone())
        } else {
            KeySelection::Page { prefix: self.start.clone(), after: None, limit: 0 }
        }
    }

    /// Returns the range of the keys that start with `prefix`.
    pub(super) fn below(prefix: &str) -> Self {
        Self { start: prefix.to_owned(), end: prefix_end(prefix) }
    }

    /// Returns the parts of this range before and after the keys that start with `prefix`.
    pub(super) fn without(self, prefix: &str) -> Vec<Self> {
        let gap = Self::below(prefix);
        if !self.overlaps(&gap) {
            return vec![self];
        }
        let after = gap.end.map(|start| Self { start, end: self.end });
        let before = Self { start: self.start, end: Some(gap.start) };
        [before].into_iter().chain(after).filter(|part| part.contains(&part.start)).collect()
    }

    /// Returns the key range of the page of `selection` that ends with the key `last`, or at the end of the selection.
    pub(super) fn page(selection: &KeySelection, last: Option<&str>) -> Self {
        let Self { mut start, end } = Self::scope(selection);
        if let KeySelection::Page { after: Some(after), .. } = selection {
            start = start.max(successor(after));
        }
        Self { start, end: last.map(successor).or(end) }
    }

    pub(super) fn contains(&self, key: &str) -> bool {
        self.start.as_str() <= key && self.end.as_deref().is_none_or(|end| key < end)
    }

    /// Returns whether any key is in both ranges.
    pub(super) fn overlaps(&self, other: &Self) -> bool {
        let start = self.start.as_str().max(other.start.as_str());
        self.contains(start) && other.contains(start)
    }

    /// Returns whether all keys of `other` are in this range.
    pub(super) fn covers(&self, other: &Self) -> bool {
        self.start <= other.start && (self.end.is_none() || other.end.is_some() && other.end <= self.end)
    }
}

/// Returns the smallest key above `key`.
pub(super) fn successor(key: &str) -> String {
    format!("{key}\0")
}

/// Returns the smallest key above all keys that start with `prefix`. UTF-8 sorts as its code points do.
fn prefix_end(prefix: &str) -> Option<String> {
    let mut end = prefix.to_owned();
    loop {
        if let Some(next) = (end.pop()?..=char::MAX).nth(1) {
            end.push(next);
            return Some(end);
        }
    }
}
