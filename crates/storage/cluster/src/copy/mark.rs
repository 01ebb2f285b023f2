//! [`CopyMark`]: the document that marks a store as a copy (`docs/formats/doubts-and-copies.md`).

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::stamp::Directory;
use crate::documents::Document;
use crate::error::Result;
use crate::membership::nodes::{decode, encode};

/// Name of the document that holds the [`CopyMark`].
pub(crate) const COPY_MARK: &str = "cluster/copy";

/// Whether the store is a copy.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct CopyMark {
    pub(super) is_copy: bool,
    /// The nodes that may still have their original directories. One that does removes the mark, because only some
    /// nodes of the cluster have moved then.
    pub(super) unchecked: BTreeSet<u64>,
}

impl CopyMark {
    /// Records what `node`, one of `members`, has found in its directories at its start.
    pub(super) fn note_start(&mut self, node: u64, found: Directory, members: &BTreeSet<u64>) {
        if found == Directory::Other && !self.is_copy {
            *self = Self { is_copy: true, unchecked: members.clone() };
        }
        if found != Directory::Same {
            self.unchecked.remove(&node);
        }
    }

    /// Removes the mark if `node`, whose start has been noted, has kept its directories.
    pub(super) fn review(&mut self, node: u64) {
        if self.unchecked.contains(&node) {
            *self = Self::default();
        }
    }
}

impl Document for CopyMark {
    const WHAT: &'static str = "mark of a copied store";

    fn encode(&self) -> Vec<u8> {
        encode(self)
    }

    fn decode(bytes: &[u8]) -> Result<Self> {
        decode(bytes, Self::WHAT)
    }
}

#[cfg(test)]
mod tests {
    use super::Directory::{Other, Same, Unknown};
    use super::*;

    /// Returns whether a cluster of three nodes is marked after these `starts`.
    fn is_copy_after(starts: &[(u64, Directory)]) -> bool {
        let (mut mark, mut running) = (CopyMark::default(), BTreeSet::new());
        for &(node, found) in starts {
            mark.note_start(node, found, &[1, 2, 3].into());
            running.insert(node);
            running.iter().for_each(|node| mark.review(*node));
        }
        mark.is_copy
    }

    #[test]
    fn a_cluster_is_a_copy_until_a_node_with_its_original_directories_takes_part() {
        assert!(is_copy_after(&[(1, Other), (2, Other)]));
        assert!(is_copy_after(&[(1, Other), (2, Other), (3, Unknown)]));
        assert!(is_copy_after(&[(1, Other), (2, Other), (1, Same), (2, Same), (3, Other)]), "restarts of the copy");
        assert!(!is_copy_after(&[(1, Other), (2, Other), (3, Same)]));
        assert!(!is_copy_after(&[(1, Unknown), (2, Unknown), (3, Unknown), (1, Other), (2, Other), (3, Other)]));
    }

    #[test]
    fn golden_copy_mark() {
        let mark = CopyMark { is_copy: true, unchecked: [2, 300].into() };
        assert_eq!(CopyMark::decode(&Document::encode(&mark)).unwrap(), mark);
        let mut samples = golden::Samples::new("document-copy");
        samples.add(8, COPY_MARK, Document::encode(&mark));
        samples.check();
    }
}
