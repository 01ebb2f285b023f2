//! [`Comparison`]: a merge join of two listings that are sorted by name.

use crate::bulk::tree::{Leaf, Leaves};
use crate::{Error, Result};

/// A file or object name, and which of the two compared folders contain it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Pair {
    /// The name exists only in the first of the compared folders.
    First(Leaf),
    /// The name exists only in the second of the compared folders.
    Second(Leaf),
    Both(Leaf, Leaf),
}

impl Pair {
    /// Returns the file or object from the first compared folder, or from the second if the first lacks it.
    pub(crate) fn leaf(&self) -> &Leaf {
        let (Self::First(leaf) | Self::Second(leaf) | Self::Both(leaf, _)) = self;
        leaf
    }
}

/// Iterates over the recursive listings of two folders together, in name order.
pub(crate) struct Comparison {
    sides: [Side; 2],
}

struct Side {
    leaves: Option<Leaves>,
    next: Option<Leaf>,
    last: String,
}

impl Comparison {
    /// Starts to compare two folder listings. `None` stands for an empty listing.
    pub(crate) fn new(first: Option<Leaves>, second: Option<Leaves>) -> Self {
        Self { sides: [first, second].map(|leaves| Side { leaves, next: None, last: String::new() }) }
    }

    /// Returns the next name in either listing, or `None` at the end. Iteration can continue after an error about a
    /// single file.
    ///
    /// # Errors
    ///
    /// Fails if a listing fails. The rest of that tree is then unknown.
    pub(crate) async fn next(&mut self) -> Option<Result<Pair>> {
        for side in &mut self.sides {
            if let Err(error) = side.look().await {
                return Some(Err(error));
            }
        }
        let [first, second] = &mut self.sides;
        let pair = match (first.next.take(), second.next.take()) {
            (None, None) => return None,
            (Some(one), None) => Pair::First(one),
            (None, Some(other)) => Pair::Second(other),
            (Some(one), Some(other)) if one.name == other.name => Pair::Both(one, other),
            (Some(one), Some(other)) if one.name < other.name => {
                second.next = Some(other);
                Pair::First(one)
            }
            (Some(one), Some(other)) => {
                first.next = Some(one);
                Pair::Second(other)
            }
        };
        Some(Ok(pair))
    }
}

impl Side {
    /// Reads the listing's next file or object into `next`, if there is one.
    async fn look(&mut self) -> Result<()> {
        let Some(leaves) = self.leaves.as_mut().filter(|_| self.next.is_none()) else { return Ok(()) };
        let Some(found) = leaves.next().await else {
            self.leaves = None;
            return Ok(());
        };
        let leaf = found?;
        // Reject an unsorted listing: a name in both folders would appear to be in only one, and could be deleted.
        if leaf.name <= self.last && !self.last.is_empty() {
            return Err(Error::Disorder { name: leaf.name });
        }
        self.last.clone_from(&leaf.name);
        self.next = Some(leaf);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use env::UnixMillis;

    use super::*;

    fn pairs(first: &[&str], second: &[&str]) -> Vec<Result<Pair>> {
        let leaf = |name: &&str| Leaf { name: (*name).to_owned(), size: 1, modified: UnixMillis(0), etag: None };
        let leaves = |names: &[&str]| Some(Leaves::from_iter(names.iter().map(leaf)));
        let mut comparison = Comparison::new(leaves(first), leaves(second));
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        runtime.block_on(async {
            let mut found = Vec::new();
            while let Some(pair) = comparison.next().await {
                let is_over = pair.is_err();
                found.push(pair);
                if is_over {
                    break;
                }
            }
            found
        })
    }

    #[test]
    fn each_name_comes_once_with_its_side() {
        let shown = |pair: Result<Pair>| match pair.unwrap() {
            Pair::First(leaf) => format!("<{}", leaf.name),
            Pair::Second(leaf) => format!(">{}", leaf.name),
            Pair::Both(leaf, _) => format!("={}", leaf.name),
        };
        let found: Vec<_> = pairs(&["a", "b", "d"], &["a", "c", "d", "e"]).into_iter().map(shown).collect();
        assert_eq!(found, ["=a", "<b", ">c", "=d", ">e"]);
        assert!(pairs(&[], &[]).is_empty());
    }

    #[test]
    fn listings_in_another_order_are_refused() {
        assert!(matches!(pairs(&["a", "b"], &["b", "a"]).pop(), Some(Err(Error::Disorder { .. }))));
    }
}
