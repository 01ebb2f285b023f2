//! How two states of a bucket differ.

use serde::{Deserialize, Serialize};

use crate::{Name, Record};

/// A range of names in two states of one bucket.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Span {
    /// The name of the earlier snapshot; `None` is an empty bucket.
    pub from: Option<String>,
    /// The name of the later one; `None` is the bucket as it is.
    pub to: Option<String>,
    /// The range begins above this name.
    pub after: Option<Name>,
    /// It ends with this one.
    pub until: Option<Name>,
}

/// A version that differs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Change {
    /// What it was.
    pub before: Option<Record>,
    /// What it is.
    pub after: Option<Record>,
}

/// The first changes of a span.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Page {
    /// In order of name. There may be none although more follow.
    pub changes: Vec<Change>,
    /// The name after which to go on; `None` at the end of the span.
    pub next: Option<Name>,
}

impl Change {
    /// The version that it is about, unless both sides lack it.
    pub fn name(&self) -> Option<&Name> {
        self.after.as_ref().or(self.before.as_ref()).map(|record| &record.name)
    }
}

impl Page {
    /// Whether nothing at all differs in its span.
    pub fn is_empty(&self) -> bool {
        self.changes.is_empty() && self.next.is_none()
    }

    /// The same, as if there were no records but the `wanted` ones.
    #[must_use]
    pub fn filtered(self, wanted: impl Fn(&Record) -> bool) -> Self {
        let filter = |Change { before, after }| Change { before: before.filter(&wanted), after: after.filter(&wanted) };
        let changes = self.changes.into_iter().map(filter).filter(|change| change.name().is_some());
        Self { changes: changes.collect(), next: self.next }
    }
}
