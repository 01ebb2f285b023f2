//! Serves Raft snapshots to lagging nodes. A snapshot is the newest durable state: a header with the root hashes of its
//! trees, and their pages on request.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use env::Clock;
use meta::TreeId;
use meta::level::{FeatureLevel, OWN_MANIFESTS};
use meta::query::{nearest_relatives, secret_keys};
use parking_lot::Mutex;
use prolly::{Edit, RootRef, Unstored};
use serde::{Deserialize, Serialize};

use super::MetaEngine;
use super::base::{Base, hash_of_roots, roots_of};
use super::effects::EffectsHash;
use super::layers::{Layers, Marks};
use crate::error::{Error, Result};
use crate::log::LogId;
use crate::roots::RootRecord;

/// Maximum number of snapshots being served at a time. Each one pins its packs on disk.
const LEASES_MAX: usize = 4;
/// A snapshot stays pinned for this long after the last request for it.
const LEASE_TIME: Duration = Duration::from_secs(120);
/// After this time without a request, a lease gives way to a new one. No request ends a fetch.
const LEASE_TIME_MIN: Duration = Duration::from_secs(5);
/// No further page of a snapshot is added to a response of this size, in bytes. One large value may exceed it by 8 MiB.
const RESPONSE_BYTES_MAX: usize = 2 << 20;

/// Whether a snapshot has the records of [`secret_keys`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Secrets {
    /// The snapshot is the whole state, as a member of Raft needs it.
    Included,
    /// No page of the snapshot has them.
    Omitted,
}

/// Describes a snapshot that another node can fetch. The header does not pin the snapshot. If its pages are gone, the
/// fetching node must request a newer header.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotHeader {
    /// Number of the snapshot's root record on the serving node.
    number: u64,
    applied: LogId,
    membership: Option<Vec<u8>>,
    effects: [u8; 32],
    state: [u8; 32],
    /// Tree ids and encoded roots. The root of a bucket snapshot is followed by the id of the most similar tree. A node
    /// that has that tree needs only the differences.
    trees: Vec<([u8; TreeId::ENCODED_SIZE], Vec<u8>)>,
}

/// A request for pages of a snapshot. [`prolly::sync`] defines its contents.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PageRequest {
    /// The snapshot's root record number.
    pub(super) number: u64,
    pub(super) wants: Vec<u8>,
}

impl SnapshotHeader {
    /// Builds the snapshot header for the root `record`, or returns `None` if no log entry was applied. Reads the roots
    /// of all trees.
    fn new(record: &RootRecord, base: &Arc<Base>, secrets: Secrets) -> Result<Option<Self>> {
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
        let (mut roots, mut state) = (roots_of(base.forest())?, record.state_hash);
        if secrets == Secrets::Omitted
            && let Some((_, root)) = roots.iter_mut().find(|(id, _)| *id == TreeId::Internal)
        {
            *root = without_secrets(base)?.0;
            state = hash_of_roots(&roots);
        }
        Ok(Some(Self {
            number: record.number,
            applied,
            membership: record.membership.clone(),
            effects: record.effects_hash,
            state,
            trees: roots.into_iter().map(encoded).collect(),
        }))
    }

    /// Returns the last entry that the snapshot includes.
    pub fn applied(&self) -> LogId {
        self.applied
    }

    /// Returns the Raft membership as of the snapshot's last log entry, as given to [`MetaEngine::apply_membership`].
    pub fn membership(&self) -> Option<&[u8]> {
        self.membership.as_deref()
    }

    /// Returns the hash of all metadata records in the snapshot. Equal states have equal hashes on all nodes.
    pub fn state_hash(&self) -> [u8; 32] {
        self.state
    }

    /// Returns the snapshot header with a falsified state hash, for tests.
    #[cfg(test)]
    pub(super) fn with_state_hash(self, state: [u8; 32]) -> Self {
        Self { state, ..self }
    }

    pub(super) fn number(&self) -> u64 {
        self.number
    }

    /// Returns the snapshot's state outside the trees, such as its applied log position and Raft membership. The caller
    /// reads the feature level, `level`, from the snapshot's records.
    pub(super) fn marks(&self, level: FeatureLevel) -> Marks {
        Marks {
            applied: Some(self.applied),
            membership: self.membership.clone().map(Bytes::from),
            effects: EffectsHash(self.effects),
            level,
        }
    }

    /// Returns the snapshot's trees, with their roots as stored on the serving node.
    pub(super) fn trees(&self) -> Result<Vec<OfferedTree>> {
        let known = |id| TreeId::decode(id).ok_or(meta::Error::Inconsistent("a snapshot has a tree of unknown kind"));
        let decode = |(id, root): &([u8; TreeId::ENCODED_SIZE], Vec<u8>)| {
            let mut rest = root.as_slice();
            let (id, root) = (known(*id)?, RootRef::decode(&mut rest)?);
            let relative = rest.try_into().ok().map(known).transpose()?;
            Ok(OfferedTree { id, root, relative })
        };
        self.trees.iter().map(decode).collect()
    }
}

/// Returns the root of the internal tree without the secrets, and the pages of both variants of all trees.
fn without_secrets(base: &Base) -> Result<(RootRef, Unstored)> {
    let (keys, mut pages) = (secret_keys(), Unstored::new(base.ground().packs.clone()));
    let edits = keys.each_ref().map(|key| Edit { key, value: None });
    let (tree, _) = base.tree(TreeId::Internal)?.apply(&edits, &mut pages)?;
    Ok((*tree.root(), pages))
}

/// A tree of a metadata snapshot, as the serving node offers it.
#[derive(Clone, Copy, Debug)]
pub(super) struct OfferedTree {
    pub(super) id: TreeId,
    pub(super) root: RootRef,
    /// The most similar tree in the snapshot, if this tree is a copy of another.
    pub(super) relative: Option<TreeId>,
}

impl MetaEngine {
    /// Returns the header of the newest durable state, for a node that needs entries already purged from the log.
    /// Returns `None` before the first flush.
    ///
    /// # Errors
    ///
    /// [`Error::Trees`] when it cannot be read.
    pub async fn snapshot(&self) -> Result<Option<SnapshotHeader>> {
        self.newest_snapshot(Secrets::Included).await
    }

    /// Returns a snapshot that includes entry `index`, flushing first if necessary. Returns `None` if that entry has
    /// not been applied.
    ///
    /// # Errors
    ///
    /// As [`MetaEngine::snapshot`] and [`MetaEngine::flush`].
    pub async fn snapshot_since(&self, index: u64, secrets: Secrets) -> Result<Option<SnapshotHeader>> {
        let is_newer = |header: &SnapshotHeader| index <= header.applied().index;
        if let Some(header) = self.newest_snapshot(secrets).await?.filter(is_newer) {
            return Ok(Some(header));
        }
        self.flush().await?;
        Ok(self.newest_snapshot(secrets).await?.filter(is_newer))
    }

    async fn newest_snapshot(&self, secrets: Secrets) -> Result<Option<SnapshotHeader>> {
        let core = self.core.clone();
        self.env.blocking(move || core.snapshots.newest(secrets)).await
    }

    /// Handles a request from the [`PageSource`](super::PageSource) of a fetching node. The first request pins the
    /// snapshot. The pin expires after two minutes without a request.
    ///
    /// # Errors
    ///
    /// [`Error::SnapshotGone`] if the snapshot is no longer retained, [`meta::Error::Overloaded`] if too many are being
    /// fetched, [`Error::Trees`] if the request is malformed.
    pub async fn serve(&self, request: PageRequest) -> Result<Bytes> {
        let core = self.core.clone();
        self.env.blocking(move || core.snapshots.serve(&request)).await
    }

    /// Returns the identity of the cluster's metadata. A joining node uses it as its
    /// [`MetaConfig::lineage_id`](super::MetaConfig::lineage_id).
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

    /// Records the newest durable state as the snapshot that other nodes can fetch.
    pub(super) fn set_newest(&self, record: RootRecord, base: Arc<Base>) {
        self.state.lock().newest = Some((Arc::new(record), base));
    }

    /// Returns the header of the newest snapshot, if there is one. Blocks.
    fn newest(&self, secrets: Secrets) -> Result<Option<SnapshotHeader>> {
        let Some((record, base)) = self.state.lock().newest.clone() else { return Ok(None) };
        SnapshotHeader::new(&record, &base, secrets)
    }

    /// Handles another node's request for pages of a snapshot. Blocks.
    ///
    /// # Errors
    ///
    /// [`Error::SnapshotGone`], [`meta::Error::Overloaded`], or [`Error::Trees`] if the request is malformed.
    pub(super) fn serve(&self, request: &PageRequest) -> Result<Bytes> {
        let base = self.lease(request.number)?;
        // A corrupt page on the path to the secrets must not keep the others from being served.
        let pages = without_secrets(&base).map_or_else(|_| Unstored::new(base.ground().packs.clone()), |it| it.1);
        Ok(prolly::sync::respond(&pages, &request.wants, RESPONSE_BYTES_MAX)?.into())
    }

    /// Returns the snapshot with this number, and takes or renews its lease.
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
            let idlest = leases.iter().map(|(number, lease)| (lease.used_at, *number)).min();
            let (_, idlest) = idlest.filter(|(at, _)| *at + LEASE_TIME_MIN <= now).ok_or(meta::Error::Overloaded)?;
            leases.remove(&idlest);
        }
        leases.insert(number, Lease { base: base.clone(), used_at: now });
        Ok(base)
    }

    /// Releases the snapshots whose leases have expired.
    pub(super) fn expire(&self) {
        let now = self.clock.monotonic();
        self.state.lock().leases.retain(|_, lease| now < lease.used_at + LEASE_TIME);
    }
}
