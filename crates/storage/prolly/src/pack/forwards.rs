//! Emptying packs without changing an address (decision 0020).
//!
//! A page that gets a new address has all pages above it rewritten, in every snapshot that shares it. So a pack that
//! takes frames over lists the addresses that they had, and reads are forwarded. A frame keeps its first address
//! however often it moves: there are no chains, and a list goes with its pack.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::format::Kind;
use super::packs::{Packs, SealedPack};
use crate::error::{Error, Result};
use crate::location::{FrameRef, Location, PackId};

/// Bytes of an entry, in a list and in memory.
const ENTRY_SIZE: usize = 12;
/// Most bytes of one list.
pub(super) const LIST_SIZE_MAX: usize = ENTRY_SIZE << 16;

/// Where the frames of emptied packs are. Copies share all but what differs.
#[derive(Clone, Default)]
pub(super) struct Forwards {
    /// The lists that say so.
    lists: Vec<FrameRef>,
    /// By emptied pack, ascending.
    moves: BTreeMap<PackId, Arc<Vec<Move>>>,
}

/// Where the frame is that began at byte `from`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Move {
    from: u32,
    pack: PackId,
    offset: u32,
}

impl Forwards {
    /// Where the frame with this address lies.
    pub(super) fn resolve(&self, address: Location) -> Location {
        let Some(moves) = self.moves.get(&address.pack) else { return address };
        let Ok(position) = moves.binary_search_by_key(&address.offset, |entry| entry.from) else { return address };
        Location { pack: moves[position].pack, offset: moves[position].offset, ..address }
    }
}

/// Adds to a list that the frame with this address begins at `offset` of the list's pack.
pub(super) fn encode_entry(address: Location, offset: u32, list: &mut Vec<u8>) {
    list.extend([address.pack.0, address.offset, offset].into_iter().flat_map(u32::to_le_bytes));
}

/// Each `Packs` forwards in one way for ever, so that readers of an older state find its frames in its packs.
impl Packs {
    /// Copies the `live` frames out of the packs that are `emptied`; durable on return. Returns the
    /// store that finds them there and needs none of the emptied packs, and the new packs.
    ///
    /// # Errors
    ///
    /// `Corrupt`, `Io`; nothing has changed then.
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

    /// The same store, which also forwards what these lists say.
    ///
    /// # Errors
    ///
    /// `Corrupt` or `Io` when one cannot be read.
    pub fn following(&self, lists: &[FrameRef]) -> Result<Arc<Self>> {
        let mut added: BTreeMap<PackId, Vec<Move>> = BTreeMap::new();
        for list in lists {
            let (frame, list) = (self.frame(*list)?, list.address);
            let (Kind::Forwards, (entries, [])) = (frame.kind, frame.body.as_chunks::<ENTRY_SIZE>()) else {
                return Err(Error::Corrupt { pack: list.pack, offset: list.offset, reason: "no list of addresses" });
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

    /// The same store, which forwards nothing to the packs that are `emptied`.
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

    /// The lists by which it forwards, for the root record. They take about as much memory as they are long.
    pub fn forward_lists(&self) -> &[FrameRef] {
        &self.forwards.lists
    }
}
