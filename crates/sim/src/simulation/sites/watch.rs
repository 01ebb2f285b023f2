//! [`Watch`]: records the contents of the replicated bucket at both sites between simulation steps. It reads the
//! metadata without the replication code.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use meta::query::{self, ListVersions, VersionEntry};
use meta::record::{SnapshotKind, VersionName};
use meta::{BucketId, View};
use store::Etag;

use super::NAME;
use crate::simulation::machine::Machine;

/// All versions of a bucket, in listing order.
pub(super) type Contents = Vec<Version>;

/// An object version or delete marker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Version {
    pub(super) key: String,
    pub(super) name: VersionName,
    /// The version's ETag, or `None` for a delete marker.
    pub(super) etag: Option<Etag>,
    pub(super) tags: BTreeMap<String, String>,
}

/// The observed contents of the replicated bucket at both sites.
#[derive(Default)]
pub(super) struct Watch {
    /// All contents that each site's bucket has had since [`Watch::mark`]. The last entry is the most recent
    /// observation.
    pub(super) seen: [Vec<Contents>; 2],
    /// The replication round of each site's bucket, which changes when a replication pass starts.
    pub(super) rounds: [Option<u64>; 2],
    /// The hash of the effects of each site's applied metadata commands, at the last observation.
    effects: [Option<[u8; 32]>; 2],
    /// The object bodies that existed at only one site when its old disk image was restored.
    pub(super) gone_with_disks: BTreeSet<String>,
    /// Whether each site was ever restored from an old disk image.
    pub(super) was_restored: [bool; 2],
    /// The object bodies that have been in the lasting snapshot of a pair's recovery.
    pub(super) preserved: BTreeSet<String>,
}

impl Watch {
    pub(super) fn look(&mut self, machines: &[Arc<Machine>]) {
        for (side, machine) in machines.iter().enumerate() {
            let Some(node) = machine.node() else { continue };
            let (_, effects) = node.cluster.engine().effects_hash();
            if self.effects[side] != Some(effects)
                && let Ok((round, found)) = contents(node.cluster.engine().view().as_ref())
            {
                self.preserved.extend(preserved(node.cluster.engine().view().as_ref()).unwrap_or_default());
                (self.effects[side], self.rounds[side]) = (Some(effects), round);
                if self.seen[side].last() != Some(&found) {
                    self.seen[side].push(found);
                }
            }
        }
    }

    /// Treats one site's bucket as empty until it is observed again.
    pub(super) fn forget(&mut self, side: usize) {
        self.seen[side].push(Contents::new());
        self.effects[side] = None;
    }

    /// Discards all observations of the buckets' contents except the latest.
    pub(super) fn mark(&mut self) {
        self.seen.iter_mut().for_each(|seen| drop(seen.drain(..seen.len().saturating_sub(1))));
    }

    pub(super) fn now(&self, side: usize) -> Contents {
        self.seen[side].last().cloned().unwrap_or_default()
    }

    /// Returns the ETags of the objects in one site's bucket.
    pub(super) fn bodies(&self, side: usize) -> BTreeSet<String> {
        self.now(side).into_iter().filter_map(|version| Some(version.etag?.to_string())).collect()
    }
}

fn contents(view: &dyn View) -> meta::Result<(Option<u64>, Contents)> {
    let Some(bucket) = query::bucket(view, NAME)? else { return Ok((None, Contents::new())) };
    Ok((bucket.record.binding.map(|binding| binding.round), versions(view, bucket.id)?))
}

/// Returns the ETags of the objects in the bucket's snapshots that do not expire.
fn preserved(view: &dyn View) -> meta::Result<Vec<String>> {
    let Some(bucket) = query::bucket(view, NAME)? else { return Ok(Vec::new()) };
    let mut bodies = Vec::new();
    for snapshot in query::snapshots_by_age(view, bucket.id)? {
        if snapshot.record.kind == SnapshotKind::Undo && snapshot.record.expires.is_none() {
            bodies.extend(versions(view, snapshot.bucket.id)?.into_iter().filter_map(|it| Some(it.etag?.to_string())));
        }
    }
    Ok(bodies)
}

fn versions(view: &dyn View, bucket: BucketId) -> meta::Result<Contents> {
    let mut contents = Contents::new();
    for entry in
        query::list_versions(view, bucket, &ListVersions { limit: 100_000, ..ListVersions::default() })?.entries
    {
        let VersionEntry::Version { key, name, .. } = entry else { continue };
        let object = query::version_without_body(view, bucket, &key, name)?.and_then(|version| version.object());
        let (etag, tags) = object.map(|object| (object.etag, object.tags)).unzip();
        contents.push(Version { key, name, etag, tags: tags.unwrap_or_default() });
    }
    Ok(contents)
}
