//! The overlay: an in-memory buffer of changes that are applied but not yet flushed to the trees.
//!
//! Readers and the single writer never wait for each other, because an [`Overlay`] is a persistent data structure. A
//! clone costs two counters, and a change copies only the nodes that a clone still shares (see [`map`]). The
//! alternative is one mutable map with a version list per key. That needs a lock around every read step, and garbage
//! collection of old versions. This design needs neither, and costs about one microsecond more per change.

mod map;

use bytes::Bytes;
use meta::{Edit, TreeId};

use self::map::Weigh;
pub(crate) use self::map::{MapCursor, PersistentMap, Weight};

/// Memory per overlay record in addition to its key and value, in bytes: the entry, counters and a share of the nodes.
const ENTRY_OVERHEAD: usize = 160;
/// Bytes charged to the overlay's memory limit per change for each copy of the change's tree. A copy uses no extra
/// memory, but each is folded and compared separately. The charge makes many copies trigger an earlier flush.
const COPIED_CHANGE_SIZE: usize = 32;

/// The newest value of a key, or a tombstone.
#[derive(Clone, Default)]
pub(crate) struct Change {
    /// The key's new value, or `None` if the record was removed.
    pub(crate) value: Option<Bytes>,
    below: Below,
}

/// Whether the layers below this overlay contain a key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Below {
    /// The key is present in the layers below the overlay.
    Present,
    /// The key is absent from the layers below the overlay.
    Absent,
    /// The key was not looked up in the layers below the overlay.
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

/// The overlay: the in-memory changes to all metadata trees. A clone is a snapshot.
#[derive(Clone, Default)]
pub(crate) struct Overlay {
    trees: PersistentMap<TreeId, TreeOverlay>,
    size: usize,
}

/// The in-memory changes to one metadata tree.
#[derive(Clone, Default)]
pub(crate) struct TreeOverlay {
    pub(crate) underlay: Underlay,
    pub(crate) changes: PersistentMap<Bytes, Change>,
    /// Approximate memory use in bytes, excluding the data shared with the tree that this one was copied from.
    size: usize,
}

/// The tree in the lower layers to which a tree's changes apply.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Underlay {
    /// The tree itself.
    #[default]
    Itself,
    /// The changes apply to no lower tree, because the tree was dropped before them.
    Nothing,
    /// The changes apply to this other tree in the lower layers, of which the changed tree is a copy.
    Copied(TreeId),
}

impl Underlay {
    /// Returns the tree in the lower layers that holds the unchanged keys of `tree`, if any.
    pub(crate) fn of(self, tree: TreeId) -> Option<TreeId> {
        match self {
            Self::Itself => Some(tree),
            Self::Nothing => None,
            Self::Copied(from) => Some(from),
        }
    }
}

impl Overlay {
    /// Returns the approximate memory use, in bytes.
    pub(crate) fn size(&self) -> usize {
        self.size
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.trees.len() == 0
    }

    /// Returns the changes to one tree.
    pub(crate) fn tree(&self, tree: TreeId) -> Option<&TreeOverlay> {
        self.trees.get(&tree)
    }

    /// Iterates over the changes to all trees, in order of tree id.
    pub(crate) fn trees(&self) -> impl Iterator<Item = (&TreeId, &TreeOverlay)> {
        self.trees.iter()
    }

    /// Records an edit. For a removal, `below` states whether the lower layers contain the key.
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
            // The subtraction saturates, because the replaced change may be shared with another tree and counted in
            // that tree's size.
            overlay.size = (size + added).saturating_sub(removed);
            (size, overlay.size)
        });
        self.size = (self.size + after).saturating_sub(before);
    }
}

fn size_of_change(key_length: usize, change: &Change) -> usize {
    ENTRY_OVERHEAD + key_length + change.value.as_ref().map_or(0, Bytes::len)
}
