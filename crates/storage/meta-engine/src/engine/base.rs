//! The base: the durable metadata trees that one root record references, without the in-memory changes.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use meta::TreeId;
use meta::level::{self, FeatureLevel};
use parking_lot::RwLock;
use prolly::{Caches, Packs, PageStore, RootRef, Schema, Tree};

use crate::error::Result;
use crate::roots::PackList;

/// Maximum number of cached open metadata trees. Reopening a tree costs one lookup in the forest, the tree of all
/// roots.
const OPEN_TREES_MAX: usize = 4096;

const STATE_CONTEXT: &str = "stonecrop 2026 meta state v1";

/// The schema and the page store that all trees of a node share.
#[derive(Clone)]
pub(super) struct Ground {
    pub(super) schema: Arc<Schema>,
    pub(super) packs: Arc<Packs>,
}

/// The trees that one root record references. The forest is a tree that maps each tree's id to its root.
pub(super) struct Base {
    ground: Ground,
    forest: Tree,
    packs: PackList,
    stored_bytes: u64,
    open: RwLock<BTreeMap<TreeId, Tree>>,
}

impl Ground {
    fn pages(&self) -> Arc<dyn PageStore> {
        self.packs.clone()
    }

    pub(super) fn empty_tree(&self) -> Tree {
        Tree::empty(self.schema.clone(), self.pages())
    }

    pub(super) fn open_tree(&self, root: RootRef) -> Result<Tree> {
        Ok(Tree::open(self.schema.clone(), self.pages(), root)?)
    }
}

impl Base {
    pub(super) fn new(ground: Ground, forest: Tree, packs: PackList) -> Self {
        let stored_bytes = packs.values().map(|pack| pack.length).sum();
        Self { ground, forest, packs, stored_bytes, open: RwLock::new(BTreeMap::new()) }
    }

    /// Returns an empty durable state, without trees or packs, on the same schema and storage.
    pub(super) fn bare(&self) -> Self {
        let ground = Ground { packs: self.ground.packs.without(|_| true), ..self.ground.clone() };
        Self::new(ground.clone(), ground.empty_tree(), PackList::new())
    }

    pub(super) fn ground(&self) -> &Ground {
        &self.ground
    }

    pub(super) fn forest(&self) -> &Tree {
        &self.forest
    }

    /// Returns every pack that may contain a page of these trees.
    pub(super) fn packs(&self) -> &PackList {
        &self.packs
    }

    /// Returns the size of the packs in one mirror, in bytes.
    pub(super) fn stored_bytes(&self) -> u64 {
        self.stored_bytes
    }

    fn open_already(&self, id: TreeId) -> Option<Tree> {
        self.open.read().get(&id).cloned()
    }

    /// Looks up `key` without disk I/O. Fails with `NotInMemory` unless the tree is open and the pages are in `caches`.
    pub(super) fn get_in_memory(&self, id: TreeId, key: &[u8], caches: Caches) -> Result<Option<Bytes>> {
        let tree = self.open_already(id).ok_or(meta::Error::NotInMemory)?;
        tree.get_in_memory(key, caches).map_err(|error| match error {
            prolly::Error::NotInMemory => meta::Error::NotInMemory.into(),
            error => error.into(),
        })
    }

    /// Returns the tree with this id, or an empty tree if there is none.
    pub(super) fn tree(&self, id: TreeId) -> Result<Tree> {
        if let Some(tree) = self.open_already(id) {
            return Ok(tree);
        }
        let tree = match self.forest.get(&id.encode())? {
            Some(root) => self.ground.open_tree(RootRef::decode(&mut root.as_ref())?)?,
            None => self.ground.empty_tree(),
        };
        let mut open = self.open.write();
        if OPEN_TREES_MAX <= open.len() {
            open.clear();
        }
        open.insert(id, tree.clone());
        Ok(tree)
    }
}

impl Base {
    /// Returns the feature level stored in the state record.
    pub(super) fn level(&self) -> Result<FeatureLevel> {
        let (tree, key) = level::PLACE;
        Ok(level::recorded(self.tree(tree)?.get(key)?.as_ref())?)
    }
}

/// Returns the ids and roots of all trees in `forest`, in key order.
pub(super) fn roots_of(forest: &Tree) -> Result<Vec<(TreeId, RootRef)>> {
    let mut roots = Vec::new();
    let mut cursor = forest.cursor();
    while let Some(record) = cursor.next()? {
        let id = <[u8; TreeId::ENCODED_SIZE]>::try_from(record.key).ok().and_then(TreeId::decode);
        let id = id.ok_or(meta::Error::Inconsistent("a key in the forest is not a tree ID"))?;
        let root = RootRef::decode(&mut record.value()?.as_ref())?;
        roots.push((id, root));
    }
    Ok(roots)
}

/// Returns the hash of all metadata records. It does not depend on page locations, so it is comparable between nodes.
pub(super) fn state_hash(forest: &Tree) -> Result<[u8; 32]> {
    Ok(hash_of_roots(&roots_of(forest)?))
}

/// As [`state_hash`], for the `roots` of a forest.
pub(super) fn hash_of_roots(roots: &[(TreeId, RootRef)]) -> [u8; 32] {
    let mut hasher = blake3::Hasher::new_derive_key(STATE_CONTEXT);
    for (id, root) in roots {
        hasher.update(&id.encode());
        hasher.update(root.hash.as_bytes());
    }
    *hasher.finalize().as_bytes()
}
