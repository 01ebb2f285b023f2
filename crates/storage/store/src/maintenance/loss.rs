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
use meta::query::{self, Manifests, RepairEntry};
use meta::record::WriteId;

use crate::error::{Error, Result};
use crate::maintenance::Maintenance;
use crate::maintenance::lost_versions::{describe_write, is_member_unreadable};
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
        let (count, names) = store.metadata().query(move |view| objects_of(view, &writes)).await?;
        Ok(UnreadableObjects { count, is_truncated, names, absent_disks })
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
    for cluster_disk in topology.disks().values() {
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

/// Counts the objects that reference `writes`, and returns the names of the first ones.
fn objects_of(view: &dyn View, writes: &[WriteId]) -> meta::Result<(usize, Vec<String>)> {
    let (mut objects, mut names) = (BTreeSet::new(), BTreeSet::new());
    let mut further_members = 0;
    for &write_id in writes {
        further_members += unreadable_members(view, write_id)?.saturating_sub(1);
        // Count objects rather than writes, because the parts of an object are separate writes.
        let object = query::object_of(view, write_id)?.ok_or(write_id);
        if objects.insert(object) && objects.len() <= NAMES_MAX {
            names.insert(describe_write(view, write_id)?);
        }
    }
    Ok((objects.len() + further_members, names.into_iter().collect()))
}

/// Counts the live members that `layout` cannot deliver. Returns 0 unless it is the layout of a bundle.
fn unreadable_members(view: &dyn View, layout: WriteId) -> meta::Result<usize> {
    let Some(write_id) = query::write_of_layout(view, layout)? else { return Ok(0) };
    let Some(bundle) = query::write_entry(view, write_id)?.and_then(|entry| entry.bundle()) else { return Ok(0) };
    let Some(record) = query::bundle(view, bundle)? else { return Ok(0) };
    let layout = query::bundle_layout(view, &record)?;
    Ok(record.live_ranges().filter(|(_, range)| is_member_unreadable(&layout, range)).count())
}
