//! Builds new trees, either by folding (merging) an overlay into the old ones or by moving pages out of sparse packs.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use env::Bug;
use meta::TreeId;
use prolly::collect::{KeyRange, collect_range};
use prolly::mark::Live;
use prolly::{Edit, Hash, Location, PackId, PackWriter, Packs, Page, PageSink, RootRef, SealedPack, Tree};

use super::base::{Base, Ground, roots_of};
use super::fold_prefetch::FoldPrefetch;
use crate::error::Result;
use crate::overlay::{Change, Overlay, TreeOverlay};
use crate::packs::MirroredPacks;
use crate::prefetch::Prefetcher;
use crate::roots::PackList;

/// Returns the trees of `base` with the changes of `overlay` applied. The new packs are durable on return, but no root
/// record references them yet.
pub(super) fn fold(
    base: &Arc<Base>,
    overlay: &Overlay,
    storage: &MirroredPacks,
    prefetcher: &Arc<Prefetcher>,
) -> Result<Base> {
    let ground = base.ground();
    let mut once = Once { writer: ground.packs.writer(), pages: BTreeMap::new(), blobs: BTreeMap::new() };
    let mut forest_edits = Vec::new();
    let mut prefetch = FoldPrefetch::new(prefetcher, base, overlay);
    for (number, (id, changes)) in overlay.trees().enumerate() {
        prefetch.reach_tree(number);
        let edits = edits_of(changes);
        let (tree, _) = match changes.underlay.of(*id) {
            Some(below) => base
                .tree(below)?
                .apply_observed(&edits, &mut once, &mut |progress| prefetch.reach_edit(number, below, progress))?,
            None => ground.empty_tree().apply(&edits, &mut once)?,
        };
        forest_edits.push((id.encode(), encoded_root(&tree)));
    }
    let (forest, _) = base.forest().apply(&as_edits(&forest_edits), &mut once)?;
    let sealed = once.writer.seal()?;
    let mut packs = base.packs().clone();
    packs.append(&mut storage.take_sealed(&sealed));
    Ok(Base::new(ground.clone(), forest, packs))
}

/// A page sink that deduplicates by hash. Trees that are copies of each other have most changes in common.
struct Once {
    writer: PackWriter,
    pages: BTreeMap<Hash, Location>,
    blobs: BTreeMap<Hash, Location>,
}

impl PageSink for Once {
    fn put_page(&mut self, page: &Page) -> prolly::Result<Location> {
        match self.pages.entry(*page.hash()) {
            Entry::Occupied(written) => Ok(*written.get()),
            Entry::Vacant(place) => Ok(*place.insert(self.writer.put_page(page)?)),
        }
    }

    fn put_blob(&mut self, hash: &Hash, value: &[u8]) -> prolly::Result<Location> {
        match self.blobs.entry(*hash) {
            Entry::Occupied(written) => Ok(*written.get()),
            Entry::Vacant(place) => Ok(*place.insert(self.writer.put_blob(hash, value)?)),
        }
    }
}

/// Copies the live pages of the `emptied` packs into new packs, and returns the resulting trees. The pages keep their
/// addresses. Durable on return.
pub(super) fn forward(base: &Base, emptied: &Live, storage: &MirroredPacks) -> Result<Base> {
    let live = emptied.values().flatten().copied();
    let (store, sealed) = base.ground().packs.forward(|pack| emptied.contains_key(&pack), live)?;
    moved_base(base, &emptied.keys().copied().collect(), store, *base.forest().root(), storage.take_sealed(&sealed))
}

/// Empties packs as [`forward`] does, but gives the moved pages new addresses. All their ancestors are therefore
/// rewritten.
pub(super) fn evacuate(base: &Base, victims: &BTreeSet<PackId>, storage: &MirroredPacks) -> Result<Base> {
    let store = base.ground().packs.as_ref();
    let (forest, sealed) = relocate(base, |roots, writer| prolly::collect(store, roots, victims, writer))?;
    moved_base(base, victims, store.without(|pack| victims.contains(&pack)), forest, storage.take_sealed(&sealed))
}

/// Gives new addresses to the frames of `victims` in `range`, and returns the resulting trees if there was any such
/// frame. The victims stay listed, with their forwarding lists. Durable on return.
pub(super) fn relocate_range(
    base: &Base,
    victims: &BTreeSet<PackId>,
    range: KeyRange<'_>,
    storage: &MirroredPacks,
) -> Result<Option<Base>> {
    let store = &base.ground().packs;
    let (forest, sealed) =
        relocate(base, |roots, writer| collect_range(store.as_ref(), roots, victims, range, writer))?;
    if sealed.is_empty() {
        return Ok(None);
    }
    moved_base(base, &BTreeSet::new(), store.clone(), forest, storage.take_sealed(&sealed)).map(Some)
}

/// Returns the trees of `base` without the `unreached` packs, which must hold no live frame.
pub(super) fn release(base: &Base, unreached: &BTreeSet<PackId>) -> Result<Base> {
    let store = base.ground().packs.without(|pack| unreached.contains(&pack));
    moved_base(base, unreached, store, *base.forest().root(), PackList::new())
}

/// Applies `copy` to all trees and then to the forest. Returns the new root of the forest, and the new packs.
fn relocate(
    base: &Base,
    copy: impl Fn(&[RootRef], &mut PackWriter) -> prolly::Result<Vec<RootRef>>,
) -> Result<(RootRef, Vec<SealedPack>)> {
    let ground = base.ground();
    let (ids, roots): (Vec<TreeId>, Vec<_>) = roots_of(base.forest())?.into_iter().unzip();
    let mut writer = ground.packs.writer();
    let moved = copy(&roots, &mut writer)?;
    let changed = ids.iter().zip(roots.iter().zip(&moved)).filter(|(_, (old, new))| old != new);
    let mut forest_edits = Vec::new();
    for (id, (_, root)) in changed {
        forest_edits.push((id.encode(), encoded_root(&ground.open_tree(*root)?)));
    }
    let (forest, _) = base.forest().apply(&as_edits(&forest_edits), &mut writer)?;
    // The forest's new pages must be sealed before they can be read and the forest itself can be moved.
    let mut sealed = writer.seal()?;
    let mut writer = ground.packs.writer();
    let moved = copy(&[*forest.root()], &mut writer)?;
    sealed.append(&mut writer.seal()?);
    Ok((moved[0], sealed))
}

/// Returns the successor of the durable trees `base`, in which `packs` replace the `emptied` packs.
fn moved_base(
    base: &Base,
    emptied: &BTreeSet<PackId>,
    store: Arc<Packs>,
    forest: RootRef,
    mut packs: PackList,
) -> Result<Base> {
    packs.extend(base.packs().iter().filter(|(id, _)| !emptied.contains(id)));
    let ground = Ground { packs: store, ..base.ground().clone() };
    Ok(Base::new(ground.clone(), ground.open_tree(forest)?, packs))
}

fn edits_of(changes: &TreeOverlay) -> Vec<Edit<'_>> {
    let kept = |change: &Change| change.value.is_some() || !Bug::FlushDropsDeletions.is_injected();
    let changes = changes.changes.iter().filter(|(_, change)| kept(change));
    changes.map(|(key, change)| Edit { key, value: change.value.as_deref() }).collect()
}

type ForestEdit = ([u8; TreeId::ENCODED_SIZE], Option<Vec<u8>>);

fn as_edits(edits: &[ForestEdit]) -> Vec<Edit<'_>> {
    edits.iter().map(|(key, value)| Edit { key, value: value.as_deref() }).collect()
}

/// Returns the forest's value for `tree`, or `None` for an empty tree, which the forest omits.
fn encoded_root(tree: &Tree) -> Option<Vec<u8>> {
    let mut encoded = Vec::new();
    tree.root().encode(&mut encoded);
    (!tree.root().is_empty()).then_some(encoded)
}
