//! The snapshot that a node gets that falls behind: the newest durable state, by the hashes of its trees, and their
//! pages.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use env::Clock;
use meta::TreeId;
use meta::level::{Level, OWN_MANIFESTS};
use meta::query::nearest_relatives;
use parking_lot::Mutex;
use prolly::RootRef;
use serde::{Deserialize, Serialize};

use super::MetaEngine;
use super::base::{Base, roots_of};
use super::effects::EffectsHash;
use super::layers::{Layers, Marks};
use crate::error::{Error, Result};
use crate::log::LogId;
use crate::roots::RootRecord;

/// Snapshots that may be fetched at a time. Each keeps its packs on the disks.
const LEASES_MAX: usize = 4;
/// A snapshot is kept for those who fetch it until nobody has asked for this long.
const LEASE_TIME: Duration = Duration::from_secs(120);
/// An answer takes no further page once it has this size, in bytes. One value may make it 8 MiB larger.
const ANSWER_BYTES_MAX: usize = 2 << 20;

/// Tells of a snapshot, which another node may fetch from the one that has it. It holds nothing: whoever comes too late
/// for the pages asks for the next one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotHeader {
    /// Number of the root record, at the node that has it.
    number: u64,
    applied: LogId,
    membership: Option<Vec<u8>>,
    effects: [u8; 32],
    state: [u8; 32],
    /// Ids and encoded roots. Behind the root of a bucket's snapshot stands the id of the tree that is most like it:
    /// who has that one needs only what is different.
    trees: Vec<([u8; TreeId::ENCODED_SIZE], Vec<u8>)>,
}

/// Asks for pages of a snapshot; what exactly, [`prolly::sync`] says.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PageRequest {
    /// Which snapshot it is about.
    pub(super) number: u64,
    pub(super) wants: Vec<u8>,
}

impl SnapshotHeader {
    /// Of the newest state. Reads the forest.
    fn new(record: &RootRecord, base: &Arc<Base>) -> Result<Option<Self>> {
        let Some(applied) = record.applied else { return Ok(None) };
        let relatives = match record.level {
            ..OWN_MANIFESTS => BTreeMap::new(),
            _ => nearest_relatives(&Layers::of_base(base.clone(), Marks::of_record(record)))?,
        };
        let encoded = |(id, root): (TreeId, RootRef)| {
            let mut encoded = Vec::new();
            root.encode(&mut encoded);
            encoded.extend(relatives.get(&id).into_iter().flat_map(|relative| relative.encode()));
            (id.encode(), encoded)
        };
        Ok(Some(Self {
            number: record.number,
            applied,
            membership: record.membership.clone(),
            effects: record.effects_hash,
            state: record.state_hash,
            trees: roots_of(base.forest())?.into_iter().map(encoded).collect(),
        }))
    }

    /// The entry applied last.
    pub fn applied(&self) -> LogId {
        self.applied
    }

    /// The membership as of that entry, as given to [`MetaEngine::apply_membership`].
    pub fn membership(&self) -> Option<&[u8]> {
        self.membership.as_deref()
    }

    /// A hash of all records: equal states have equal hashes on all nodes.
    pub fn state_hash(&self) -> [u8; 32] {
        self.state
    }

    /// The same header, but for a lie.
    #[cfg(test)]
    pub(super) fn with_state_hash(self, state: [u8; 32]) -> Self {
        Self { state, ..self }
    }

    pub(super) fn number(&self) -> u64 {
        self.number
    }

    /// What belongs to the state; its `level` is in its records.
    pub(super) fn marks(&self, level: Level) -> Marks {
        Marks {
            applied: Some(self.applied),
            membership: self.membership.clone().map(Bytes::from),
            effects: EffectsHash(self.effects),
            level,
        }
    }

    /// The trees, by the roots that they have where they come from.
    pub(super) fn trees(&self) -> Result<Vec<OfferedTree>> {
        let known = |id| TreeId::decode(id).ok_or(meta::Error::Inconsistent("a snapshot has a tree of no known kind"));
        let decode = |(id, root): &([u8; TreeId::ENCODED_SIZE], Vec<u8>)| {
            let mut rest = root.as_slice();
            let (id, root) = (known(*id)?, RootRef::decode(&mut rest)?);
            let relative = rest.try_into().ok().map(known).transpose()?;
            Ok(OfferedTree { id, root, relative })
        };
        self.trees.iter().map(decode).collect()
    }
}

/// A tree of a snapshot.
#[derive(Clone, Copy, Debug)]
pub(super) struct OfferedTree {
    pub(super) id: TreeId,
    pub(super) root: RootRef,
    /// The tree that is most like it, if it is a copy.
    pub(super) relative: Option<TreeId>,
}

impl MetaEngine {
    /// The newest durable state, for a node that has fallen behind what the log still holds; `None` before the first
    /// flush.
    ///
    /// # Errors
    ///
    /// [`Error::Trees`] when it cannot be read.
    pub async fn snapshot(&self) -> Result<Option<SnapshotHeader>> {
        let core = self.core.clone();
        self.env.blocking(move || core.snapshots.newest()).await
    }

    /// Answers a [`PageSource`](super::PageSource) of the node that fetches a snapshot. The first request keeps the
    /// state for those who fetch it, until nobody has asked for two minutes.
    ///
    /// # Errors
    ///
    /// [`Error::SnapshotGone`] when the state is not kept any more, [`meta::Error::Overloaded`] when too many are being
    /// fetched, [`Error::Trees`] when the request is malformed.
    pub async fn serve(&self, request: PageRequest) -> Result<Bytes> {
        let core = self.core.clone();
        self.env.blocking(move || core.snapshots.serve(&request)).await
    }

    /// Identity of the cluster's metadata: [`MetaConfig::lineage_id`](super::MetaConfig::lineage_id) of a node that
    /// joins.
    pub fn lineage_id(&self) -> u128 {
        self.core.mirrors.lineage_id()
    }
}

/// The newest snapshot, and those that are being fetched by other nodes.
pub(super) struct SnapshotSource {
    clock: Arc<dyn Clock>,
    state: Mutex<SourceState>,
}

struct SourceState {
    newest: Option<(Arc<RootRecord>, Arc<Base>)>,
    leases: BTreeMap<u64, Lease>,
}

struct Lease {
    base: Arc<Base>,
    used_at: Duration,
}

impl SnapshotSource {
    pub(super) fn new(clock: Arc<dyn Clock>) -> Self {
        Self { clock, state: Mutex::new(SourceState { newest: None, leases: BTreeMap::new() }) }
    }

    /// Notes which state is durable now.
    pub(super) fn set_newest(&self, record: RootRecord, base: Arc<Base>) {
        self.state.lock().newest = Some((Arc::new(record), base));
    }

    /// Tells of the newest one; `None` while there is none. Blocks.
    pub(super) fn newest(&self) -> Result<Option<SnapshotHeader>> {
        let Some((record, base)) = self.state.lock().newest.clone() else { return Ok(None) };
        SnapshotHeader::new(&record, &base)
    }

    /// Answers a request for pages. Blocks.
    ///
    /// # Errors
    ///
    /// [`Error::SnapshotGone`], [`meta::Error::Overloaded`], [`Error::Trees`] when the request is none.
    pub(super) fn serve(&self, request: &PageRequest) -> Result<Bytes> {
        let base = self.lease(request.number)?;
        Ok(prolly::sync::answer(base.ground().packs.as_ref(), &request.wants, ANSWER_BYTES_MAX)?.into())
    }

    /// The state with this number, kept from now on.
    fn lease(&self, number: u64) -> Result<Arc<Base>> {
        let now = self.clock.monotonic();
        let mut state = self.state.lock();
        let SourceState { newest, leases } = &mut *state;
        leases.retain(|_, lease| now < lease.used_at + LEASE_TIME);
        if let Some(lease) = leases.get_mut(&number) {
            lease.used_at = now;
            return Ok(lease.base.clone());
        }
        let base = match newest {
            Some((record, base)) if record.number == number => base.clone(),
            _ => return Err(Error::SnapshotGone),
        };
        if LEASES_MAX <= leases.len() {
            return Err(meta::Error::Overloaded.into());
        }
        leases.insert(number, Lease { base: base.clone(), used_at: now });
        Ok(base)
    }

    /// Lets go of states that nobody fetches any more.
    pub(super) fn expire(&self) {
        let now = self.clock.monotonic();
        self.state.lock().leases.retain(|_, lease| now < lease.used_at + LEASE_TIME);
    }
}
