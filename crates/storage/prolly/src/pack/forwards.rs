//! Address forwarding, which empties packs without changing the address of any frame (decision 0014).
//!
//! Giving a page a new address means rewriting all its ancestors, in every snapshot that shares it. Instead, the pack
//! that receives moved frames lists their original addresses, and reads are forwarded. A frame keeps its first address
//! however often it moves. There are therefore no forwarding chains, and a list is deleted with its pack.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::format::Kind;
use super::packs::{Packs, SealedPack};
use crate::error::{Error, Result};
use crate::location::{FrameRef, Location, PackId};

/// Size of one forwarding entry in bytes, both in a stored list and in memory.
const ENTRY_SIZE: usize = 12;
/// Maximum size of one forwarding list, in bytes.
pub(super) const LIST_SIZE_MAX: usize = ENTRY_SIZE << 16;

/// The forwarding table: the current locations of frames from emptied packs. Clones share their unchanged parts.
#[derive(Clone, Default)]
pub(super) struct Forwards {
    /// The stored forwarding lists from which the forwarding table was loaded.
    lists: Vec<FrameRef>,
    /// The frames that were moved out of each emptied pack, sorted by original offset.
    moves: BTreeMap<PackId, Arc<Vec<Move>>>,
}

/// The current location of the frame that was originally at offset `from`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Move {
    from: u32,
    pack: PackId,
    offset: u32,
}

impl Forwards {
    /// Returns the current location of the frame with this address.
    pub(super) fn resolve(&self, address: Location) -> Location {
        let Some(moves) = self.moves.get(&address.pack) else { return address };
        let Ok(position) = moves.binary_search_by_key(&address.offset, |entry| entry.from) else { return address };
        Location { pack: moves[position].pack, offset: moves[position].offset, ..address }
    }
}

/// Appends an entry to `list` that forwards `address` to `offset` in the list's own pack.
pub(super) fn encode_entry(address: Location, offset: u32, list: &mut Vec<u8>) {
    list.extend([address.pack.0, address.offset, offset].into_iter().flat_map(u32::to_le_bytes));
}

/// The forwarding table of a `Packs` is immutable, so readers of an older state keep using that state's packs.
impl Packs {
    /// Copies the `live` frames out of the `emptied` packs; durable on return. Returns the new packs, and a store that
    /// forwards to them and needs none of the emptied packs.
    ///
    /// # Errors
    ///
    /// `Corrupt` or `Io`. The existing store is unchanged.
    pub fn forward(
        self: &Arc<Self>,
        emptied: impl Fn(PackId) -> bool,
        live: impl IntoIterator<Item = FrameRef>,
    ) -> Result<(Arc<Self>, Vec<SealedPack>)> {
        let mut writer = self.writer();
        for frame in live {
            writer.put_moved(frame.address, &self.frame(frame)?)?;
        }
        let (sealed, lists) = writer.seal_with_lists()?;
        Ok((self.without(emptied).following(&lists)?, sealed))
    }

    /// Returns a copy of this store that also follows the forwarding `lists`.
    ///
    /// # Errors
    ///
    /// `Corrupt` or `Io` if a list cannot be read.
    pub fn following(&self, lists: &[FrameRef]) -> Result<Arc<Self>> {
        let mut added: BTreeMap<PackId, Vec<Move>> = BTreeMap::new();
        for list in lists {
            let (frame, list) = (self.frame(*list)?, list.address);
            let (Kind::Forwards, (entries, [])) = (frame.kind, frame.body.as_chunks::<ENTRY_SIZE>()) else {
                return Err(Error::Corrupt {
                    pack: list.pack,
                    offset: list.offset,
                    reason: "the frame is not a valid forwarding list",
                });
            };
            for entry in entries {
                let [emptied, from, offset] = [0, 1, 2].map(|field| u32::from_le_bytes(entry.as_chunks().0[field]));
                added.entry(PackId(emptied)).or_default().push(Move { from, pack: list.pack, offset });
            }
        }
        let mut forwards = self.forwards.clone();
        forwards.lists.extend_from_slice(lists);
        for (emptied, mut moves) in added {
            let known = forwards.moves.entry(emptied).or_default();
            moves.extend_from_slice(known);
            moves.sort_unstable();
            moves.shrink_to_fit();
            *known = Arc::new(moves);
        }
        Ok(self.with_forwards(forwards))
    }

    /// Returns a copy of this store without the forwarding entries that point into the `emptied` packs.
    pub fn without(&self, emptied: impl Fn(PackId) -> bool) -> Arc<Self> {
        let mut forwards = self.forwards.clone();
        forwards.lists.retain(|list| !emptied(list.address.pack));
        forwards.moves.retain(|_, moves| {
            if moves.iter().any(|entry| emptied(entry.pack)) {
                *moves = Arc::new(moves.iter().filter(|entry| !emptied(entry.pack)).copied().collect());
            }
            !moves.is_empty()
        });
        self.with_forwards(forwards)
    }

    /// Returns the forwarding lists, for the root record. Their memory use is about equal to their stored size.
    pub fn forward_lists(&self) -> &[FrameRef] {
        &self.forwards.lists
    }
}
