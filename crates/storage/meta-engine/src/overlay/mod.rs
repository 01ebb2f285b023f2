//! Changes that are applied but not yet folded into the trees.
//!
//! Readers and the one writer never wait for each other, because an [`Overlay`] is a value: taking a copy costs two
//! counters, and a change copies only what a copy still shares (see [`map`]). The alternative, one mutable map with a
//! version list under each key, needs a lock around every step of a reader and a rule for forgetting old versions; this
//! needs neither, for about a microsecond more a change.

mod map;

use bytes::Bytes;
use meta::{Edit, TreeId};

use self::map::Weigh;
pub(crate) use self::map::{MapCursor, PersistentMap, Weight};

/// What a record of the overlay costs beside key and value: entry, counters, its share of the nodes.
const ENTRY_OVERHEAD: usize = 160;
/// What a change counts again for each copy of its tree. It takes no more memory, but is folded and compared once for
/// each: so many copies bring the next flush forward.
const COPIED_CHANGE_SIZE: usize = 32;

/// The newest value of a key, or that it was removed.
#[derive(Clone, Default)]
pub(crate) struct Change {
    /// `None` of a record that was removed.
    pub(crate) value: Option<Bytes>,
    below: Below,
}

/// Whether there is a record under a key without these changes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Below {
    /// There is one.
    Present,
    /// There is none.
    Absent,
    /// Nobody has looked.
    #[default]
    Unknown,
}

impl Weigh for Change {
    fn weight(&self) -> Weight {
        let is_removal = self.value.is_none();
        let removing = is_removal && self.below == Below::Present;
        let settled = is_removal && self.below != Below::Unknown;
        Weight { entries: 1, removing: usize::from(removing), others: usize::from(!settled) }
    }
}

impl Weigh for TreeOverlay {
    fn weight(&self) -> Weight {
        Weight { entries: 1, ..Weight::default() }
    }
}

/// Changes of all trees. A copy is a snapshot.
#[derive(Clone, Default)]
pub(crate) struct Overlay {
    trees: PersistentMap<TreeId, TreeOverlay>,
    size: usize,
}

/// Changes of one tree.
#[derive(Clone, Default)]
pub(crate) struct TreeOverlay {
    pub(crate) underlay: Underlay,
    pub(crate) changes: PersistentMap<Bytes, Change>,
    /// Bytes of memory that it takes beside what it shares with the tree that it was copied from, about.
    size: usize,
}

/// What the changes of a tree lie on, in the layers further down.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Underlay {
    /// The tree itself.
    #[default]
    Itself,
    /// Nothing: it was dropped before these changes.
    Nothing,
    /// Another tree, of which it is a copy.
    Copied(TreeId),
}

impl Underlay {
    /// The tree to look at further down for what these changes do not say about `tree`; `None` if there is nothing.
    pub(crate) fn of(self, tree: TreeId) -> Option<TreeId> {
        match self {
            Self::Itself => Some(tree),
            Self::Nothing => None,
            Self::Copied(from) => Some(from),
        }
    }
}

impl Overlay {
    /// Bytes of memory that it takes, about.
    pub(crate) fn size(&self) -> usize {
        self.size
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.trees.len() == 0
    }

    /// The changes of one tree.
    pub(crate) fn tree(&self, tree: TreeId) -> Option<&TreeOverlay> {
        self.trees.get(&tree)
    }

    /// The changes of all trees, in order of tree.
    pub(crate) fn trees(&self) -> impl Iterator<Item = (&TreeId, &TreeOverlay)> {
        self.trees.iter()
    }

    /// Notes an edit. Of a removal, `below` says whether it has something to remove where these changes are not known.
    pub(crate) fn take(&mut self, edit: Edit, below: Below) {
        match edit {
            Edit::Put { tree, key, value } => self.change(tree, key, Change { value: Some(value), below }),
            Edit::Remove { tree, key } => self.change(tree, key, Change { value: None, below }),
            Edit::DropTree { tree } => self.replace(tree, Underlay::Nothing, PersistentMap::default()),
            Edit::CopyTree { from, to } => {
                let (underlay, changes) = match self.trees.get(&from) {
                    Some(source) => (source.underlay, source.changes.clone()),
                    None => (Underlay::Itself, PersistentMap::default()),
                };
                let underlay = underlay.of(from).map_or(Underlay::Nothing, Underlay::Copied);
                self.replace(to, underlay, changes);
            }
        }
    }

    fn replace(&mut self, tree: TreeId, underlay: Underlay, changes: PersistentMap<Bytes, Change>) {
        let size = ENTRY_OVERHEAD + changes.len() * COPIED_CHANGE_SIZE;
        let overlay = TreeOverlay { underlay, changes, size };
        let replaced = self.trees.update(tree, |value| std::mem::replace(value, overlay));
        self.size = (self.size + size).saturating_sub(replaced.size);
    }

    fn change(&mut self, tree: TreeId, key: Bytes, change: Change) {
        let added = size_of_change(key.len(), &change);
        let key_length = key.len();
        let (before, after) = self.trees.update(tree, |overlay| {
            let (known, size) = (overlay.changes.len(), overlay.size);
            let replaced = overlay.changes.update(key, |value| std::mem::replace(value, change));
            let is_new = known < overlay.changes.len();
            let removed = if is_new { 0 } else { size_of_change(key_length, &replaced) };
            // What is replaced may be another tree's, too, and be counted there.
            overlay.size = (size + added).saturating_sub(removed);
            (size, overlay.size)
        });
        self.size = (self.size + after).saturating_sub(before);
    }
}

fn size_of_change(key_length: usize, change: &Change) -> usize {
    ENTRY_OVERHEAD + key_length + change.value.as_ref().map_or(0, Bytes::len)
}
