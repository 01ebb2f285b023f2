//! The differences between two states of a bucket.

use serde::{Deserialize, Serialize};

use crate::{Name, Record};

/// A range of version names, and the two states of a bucket that are compared in it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Span {
    /// The name of the earlier of the two compared snapshots; `None` is an empty bucket.
    pub from: Option<String>,
    /// The name of the later of the two compared snapshots; `None` is the live bucket.
    pub to: Option<String>,
    /// The exclusive lower bound of the range of version names.
    pub after: Option<Name>,
    /// The inclusive upper bound of the range of version names.
    pub until: Option<Name>,
}

/// An object version that differs between two states of a bucket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Change {
    /// The version's record in the earlier state of the bucket, if any.
    pub before: Option<Record>,
    /// The version's record in the later state of the bucket, if any.
    pub after: Option<Record>,
}

/// One page of the changes between two states of a bucket.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Page {
    /// The changed versions, in name order. The list may be empty even if more pages follow.
    pub changes: Vec<Change>,
    /// The version name after which the next page starts; `None` at the end of the compared range.
    pub next: Option<Name>,
}

impl Change {
    /// Returns the name of the changed version, or `None` if neither state has a record.
    pub fn name(&self) -> Option<&Name> {
        self.after.as_ref().or(self.before.as_ref()).map(|record| &record.name)
    }
}

impl Page {
    /// Returns whether the whole compared range has no changes, on this page or a later one.
    pub fn is_empty(&self) -> bool {
        self.changes.is_empty() && self.next.is_none()
    }

    /// Returns the page of changes as if only the `wanted` records existed.
    #[must_use]
    pub fn filtered(self, wanted: impl Fn(&Record) -> bool) -> Self {
        let filter = |Change { before, after }| Change { before: before.filter(&wanted), after: after.filter(&wanted) };
        let changes = self.changes.into_iter().map(filter).filter(|change| change.name().is_some());
        Self { changes: changes.collect(), next: self.next }
    }
}
