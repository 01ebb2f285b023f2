//! Three-way merge.

use std::cmp::Ordering;

use bytes::Bytes;

use crate::diff::{Change, Diff};
use crate::error::Result;
use crate::store::{PageSink, Written};
use crate::tree::{Edit, Tree};

/// A key that the two sides of a three-way merge changed to different values.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Conflict {
    /// The key.
    pub key: Bytes,
    /// The conflicting key's value in the common ancestor.
    pub base: Option<Bytes>,
    /// The conflicting key's value in our tree, which the merge changes.
    pub ours: Option<Bytes>,
    /// The conflicting key's value in their tree, whose changes are merged in.
    pub theirs: Option<Bytes>,
}

/// Applies the changes from `base` to `theirs` to our tree. `resolve` chooses the value of each conflicting key. With a
/// symmetric `resolve`, the result does not depend on which side is ours. All their changes are held in memory.
///
/// # Errors
///
/// [`ParamsDiffer`](crate::Error::ParamsDiffer), and any error from the page store or the sink.
pub fn merge(
    base: &Tree,
    ours: &Tree,
    theirs: &Tree,
    resolve: &mut dyn FnMut(&Conflict) -> Option<Bytes>,
    sink: &mut dyn PageSink,
) -> Result<(Tree, Written)> {
    let mut our_changes = Ahead::new(base.diff(ours)?)?;
    let mut edits = Vec::new();
    for their_change in base.diff(theirs)? {
        let Change { key, before, after } = their_change?;
        let edit = match our_changes.find(&key)? {
            None => after,
            Some(our_change) if our_change.after == after => continue,
            Some(our_change) => {
                let conflict = Conflict { key: key.clone(), base: before, ours: our_change.after, theirs: after };
                resolve(&conflict)
            }
        };
        edits.push((key, edit));
    }
    let edits: Vec<_> = edits.iter().map(|(key, value)| Edit { key, value: value.as_deref() }).collect();
    ours.apply(&edits, sink)
}

/// A diff with one change of lookahead.
struct Ahead {
    diff: Diff,
    next: Option<Change>,
}

impl Ahead {
    fn new(mut diff: Diff) -> Result<Self> {
        let next = diff.next().transpose()?;
        Ok(Ahead { diff, next })
    }

    /// Returns the change to `key`, if any. Keys must be queried in ascending order.
    fn find(&mut self, key: &[u8]) -> Result<Option<Change>> {
        while let Some(change) = self.next.take() {
            match change.key[..].cmp(key) {
                Ordering::Greater => {
                    self.next = Some(change);
                    return Ok(None);
                }
                order => {
                    self.next = self.diff.next().transpose()?;
                    if order == Ordering::Equal {
                        return Ok(Some(change));
                    }
                }
            }
        }
        Ok(None)
    }
}
