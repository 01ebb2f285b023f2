//! Determines whether unreadable objects are permanently lost.
//!
//! The repair index lists the stripes that lack more shards than their parity. Those shards may still exist, because a
//! disk whose slots were reassigned can return with them. An object is therefore lost only if every disk of the cluster
//! responds, and all disks together have too few shards.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cluster::{Topology, UnreadableObjects};
use erasure::ShardIdentity;
use futures_util::{FutureExt, StreamExt, stream};
use meta::View;
use meta::query::{self, Manifests, PackedPlace, RepairEntry};
use meta::record::WriteId;

use crate::error::{Error, Result};
use crate::maintenance::Maintenance;
use crate::maintenance::lost_versions::{describe_write, is_member_unreadable};
use crate::read::member::is_compressed;
use crate::shards::Stripe;

/// Page size for reading the repair index, and the maximum number of pages.
const PAGE_SIZE: usize = 1024;
const PAGES_MAX: usize = 100;

/// Maximum number of unreadable writes whose shards are searched for on all disks.
const WRITES_MAX: usize = 1000;

/// Maximum number of unreadable objects that are listed by name.
const NAMES_MAX: usize = 20;

/// Disks that are searched concurrently for the shards of unreadable stripes.
const DISKS_AT_ONCE: usize = 16;

impl Maintenance {
    /// Returns the objects that lack more shards than their parity. Costs one lookup if there are none.
    ///
    /// # Errors
    ///
    /// `Unavailable` when the metadata cannot be read.
    pub async fn unreadable_objects(&self) -> Result<UnreadableObjects> {
        let store = &self.shared.store;
        let (mut stripes, is_truncated) = store.metadata().query(unreadable_stripes).await?;
        if stripes.is_empty() {
            return Ok(UnreadableObjects::default());
        }
        let topology = store.cluster().topology();
        let absent = store.cluster().absent_disks(&topology).await.map_err(|error| Error::metadata(&error))?;
        let mut absent_disks: Vec<String> = absent.into_values().collect();
        if absent_disks.is_empty() {
            let found;
            (found, absent_disks) = search(&topology, &stripes).await;
            // Omit a stripe whose shards have returned, because the next repair pass restores it.
            stripes.retain(|stripe| lacks_shards(stripe, &found));
        }
        let writes: Vec<WriteId> = stripes.iter().map(|stripe| stripe.write_id).collect();
        let Counted { count, is_overestimated, names } =
            store.metadata().query(move |view| objects_of(view, &writes)).await?;
        Ok(UnreadableObjects { count, is_truncated, is_overestimated, names, absent_disks })
    }
}

/// Returns one unreadable stripe of each write, and whether the repair index has further ones.
fn unreadable_stripes(view: &dyn View) -> meta::Result<(Vec<Stripe>, bool)> {
    let (mut stripes, mut manifests) = (BTreeMap::new(), Manifests::of(view));
    let mut after: Option<RepairEntry> = None;
    for _ in 0..PAGES_MAX {
        let mut page = query::repair_queue(view, after.as_ref(), PAGE_SIZE)?;
        // The repair index is ordered by spare shards, so the unreadable stripes come first.
        page.retain(|entry| entry.spare_shards < 0);
        for entry in &page {
            if stripes.contains_key(&entry.write_id) {
                continue;
            }
            if stripes.len() == WRITES_MAX {
                return Ok((stripes.into_values().collect(), true));
            }
            let stripe = manifests.find(entry.write_id)?.map(|segment| Stripe::of(segment, entry.stripe));
            stripes.extend(stripe.map(|stripe| (entry.write_id, stripe)));
        }
        if page.len() < PAGE_SIZE {
            return Ok((stripes.into_values().collect(), false));
        }
        after = page.pop();
    }
    Ok((stripes.into_values().collect(), true))
}

/// Returns whether too few shards of `stripe` are among those that were `found` to decode it.
pub(super) fn lacks_shards(stripe: &Stripe, found: &BTreeSet<ShardIdentity>) -> bool {
    stripe.indices().filter(|index| found.contains(&stripe.identity(*index))).count() < stripe.geometry.data_count()
}

/// Looks up the shards of `stripes` on every disk. Returns the intact ones, and the disks that did not respond.
pub(super) async fn search(topology: &Topology, stripes: &[Stripe]) -> (BTreeSet<ShardIdentity>, Vec<String>) {
    let shards: Arc<[ShardIdentity]> =
        stripes.iter().flat_map(|stripe| stripe.indices().map(move |index| stripe.identity(index))).collect();
    let mut lookups = Vec::new();
    for (_, cluster_disk) in topology.possible_holders() {
        let Some(disk) = cluster_disk.disk().cloned() else { continue };
        let (name, shards) =
            (format!("disk {} of node {}", cluster_disk.path.display(), cluster_disk.node.0), shards.clone());
        lookups.push(async move { (name, disk.lookup(&shards).await) }.boxed());
    }
    let (mut found, mut silent) = (BTreeSet::new(), Vec::new());
    let mut lookups = stream::iter(lookups).buffered(DISKS_AT_ONCE);
    while let Some((name, entries)) = lookups.next().await {
        let Ok(entries) = entries else {
            silent.push(name);
            continue;
        };
        let intact = shards.iter().zip(entries).filter(|(_, entry)| entry.is_some_and(|entry| !entry.damaged));
        found.extend(intact.map(|(shard, _)| *shard));
    }
    (found, silent)
}

/// The objects that reference unreadable writes.
#[derive(Default)]
struct Counted {
    count: usize,
    /// Whether the count includes compressed members. Only a read can tell which shards such a member needs.
    is_overestimated: bool,
    /// The names of the first objects.
    names: Vec<String>,
}

/// Counts the objects that reference `writes`.
fn objects_of(view: &dyn View, writes: &[WriteId]) -> meta::Result<Counted> {
    let (mut objects, mut names, mut counted) = (BTreeSet::new(), BTreeSet::new(), Counted::default());
    for &write_id in writes {
        let count = match unreadable_members(view, write_id)? {
            Some(members) => {
                counted.is_overestimated |= members.iter().any(is_compressed);
                members.len()
            }
            // Count objects rather than writes, because the parts of an object are separate writes.
            None => usize::from(objects.insert(query::object_of(view, write_id)?.ok_or(write_id))),
        };
        counted.count += count;
        if 0 < count && names.len() < NAMES_MAX {
            names.insert(describe_write(view, write_id)?);
        }
    }
    Ok(Counted { names: names.into_iter().collect(), ..counted })
}

/// Returns the live members that `layout` may not deliver, or `None` unless it is the layout of a bundle.
fn unreadable_members(view: &dyn View, layout: WriteId) -> meta::Result<Option<Vec<PackedPlace>>> {
    let Some(write_id) = query::write_of_layout(view, layout)? else { return Ok(None) };
    let Some(bundle) = query::write_entry(view, write_id)?.and_then(|entry| entry.bundle()) else { return Ok(None) };
    let Some(record) = query::bundle(view, bundle)? else { return Ok(None) };
    let layout = query::bundle_layout(view, &record)?;
    let ranges = record.live_ranges().filter(|(_, range)| is_member_unreadable(&layout, range));
    Ok(Some(ranges.map(|(_, range)| PackedPlace { write_id, layout: layout.clone(), range }).collect()))
}
