//! The differences between two states of a bucket.

use serde::{Deserialize, Serialize};

use crate::{Name, Record};

/// A range of version names, and the two states of a bucket that are compared in it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Span {
    /// The name of the earlier snapshot; `None` is an empty bucket.
    pub from: Option<String>,
    /// The name of the later snapshot; `None` is the live bucket.
    pub to: Option<String>,
    /// The exclusive lower bound of the range.
    pub after: Option<Name>,
    /// The inclusive upper bound of the range.
    pub until: Option<Name>,
}

/// A version that differs between two states.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Change {
    /// The record in the earlier state, if any.
    pub before: Option<Record>,
    /// The record in the later state, if any.
    pub after: Option<Record>,
}

/// One page of the changes in a span.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Page {
    /// The changes, in name order. The list may be empty even if more pages follow.
    pub changes: Vec<Change>,
    /// The name after which the next page starts; `None` at the end of the span.
    pub next: Option<Name>,
}

impl Change {
    /// Returns the name of the changed version, or `None` if neither state has a record.
    pub fn name(&self) -> Option<&Name> {
        self.after.as_ref().or(self.before.as_ref()).map(|record| &record.name)
    }
}

impl Page {
    /// Returns whether the whole span has no changes.
    pub fn is_empty(&self) -> bool {
        self.changes.is_empty() && self.next.is_none()
    }

    /// Returns the page as if only the `wanted` records existed.
    #[must_use]
    pub fn filtered(self, wanted: impl Fn(&Record) -> bool) -> Self {
        let filter = |Change { before, after }| Change { before: before.filter(&wanted), after: after.filter(&wanted) };
        let changes = self.changes.into_iter().map(filter).filter(|change| change.name().is_some());
        Self { changes: changes.collect(), next: self.next }
    }
}
