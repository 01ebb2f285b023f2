//! Keeps a node from replacing by itself an absent disk that objects may need (decision 0039).
//!
//! A node commits the absence of its disks before it reads that of the others. Of several nodes that find empty
//! directories at once, the last one therefore sees all, and waits.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use disk::Disk;
use env::Env;
use meta::query::{GroupSelection, Question, SCAN_ENTRIES_MAX, ScanHandoffs, ScanManifests, ScanPosition, ScanRepairs};
use meta::record::{StripeException, StripeSlot};
use meta::{Consensus, View};
use placement::{DiskId, Group, NodeId, Slot, StripeId, Table};

use super::probes::DiskProbes;
use super::substitutes::with_substitutes;
use super::{DiskSet, Entry, Roster, Site, Step};
use crate::error::Result;
use crate::membership::fleet::Fleet;
use crate::metadata_access::MetadataAccess;
use crate::pools::Pools;

/// The reason that is reported for a disk whose replacement waits.
const NEEDED: &str = "objects may need this disk, so nothing replaces it: reconnect it. If it will never return, use \
    `stonecrop admin disk add` with --accept-loss";

/// The check that precedes the replacement of a disk.
pub(crate) struct ReplacementCheck<'a> {
    pub(crate) env: &'a Env,
    pub(crate) metadata: &'a MetadataAccess,
    pub(crate) probes: &'a DiskProbes,
    /// Disks that do not respond, although their nodes may not have recorded that.
    pub(crate) silent: BTreeSet<DiskId>,
}

impl ReplacementCheck<'_> {
    /// Returns the `steps` for `sites` without the replacements that must wait. The replaced disks stay missing.
    /// An empty directory stays unused, whereas a formatted one joins, because it may have needed shards itself.
    pub(crate) async fn hold_back(&self, disks: &mut DiskSet, sites: &[Site], steps: Vec<Step>) -> Vec<Step> {
        if !steps.iter().any(|step| replaced(step).is_some()) {
            return steps;
        }
        let is_needed = self.are_missing_needed(disks, &steps).await.inspect_err(|error| {
            tracing::warn!(error = error.with_causes(), "cannot determine whether objects need a missing disk");
        });
        if matches!(is_needed, Ok(false)) {
            return steps;
        }
        let (roster, mut allowed) = (disks.roster(), Vec::new());
        for step in steps {
            match replaced(&step).and_then(|disk| roster.disks.get_key_value(&disk)) {
                Some((&disk, entry)) if !self.was_deleted(roster, sites, (disk, entry)).await => {
                    if let Step::Admit { path, formatted: formatted @ Some(_), .. } = step {
                        allowed.push(Step::Admit { path, formatted, replaces: None });
                    }
                    allowed.extend((!entry.state.is_lost()).then_some(Step::Miss { disk, reason: NEEDED.to_owned() }));
                }
                _ => allowed.push(step),
            }
        }
        allowed
    }

    async fn are_missing_needed(&self, disks: &mut DiskSet, steps: &[Step]) -> Result<bool> {
        let is_kept = |id: DiskId| steps.iter().any(|step| matches!(step, Step::Keep { disk, .. } if *disk == id));
        disks.note_absent(&disks.roster().disks.keys().copied().filter(|id| !is_kept(*id)).collect()).await?;
        let (own, view) = (disks.node(), self.metadata.read().await?.view);
        let is_working = |node, id, entry: &Entry| match node == own {
            true => is_kept(id) && entry.state.is_wanted(),
            false => entry.state.is_responsive() && !self.silent.contains(&id),
        };
        self.lacks_shards(own, view, is_working).await
    }

    /// Returns whether objects may need the silent disks of `node`, according to the newest metadata that it has.
    pub(super) async fn are_silent_needed(&self, node: NodeId) -> Result<bool> {
        let is_working = |_, id, entry: &Entry| entry.state.is_responsive() && !self.silent.contains(&id);
        self.lacks_shards(node, self.metadata.newest().view, is_working).await
    }

    /// Returns whether `node` can have shards, and a stripe may have too few of them on the working disks.
    async fn lacks_shards(
        &self,
        node: NodeId,
        view: Arc<dyn View>,
        is_working: impl Fn(NodeId, DiskId, &Entry) -> bool,
    ) -> Result<bool> {
        let fleet = Fleet::read(view.as_ref())?;
        let stand_ins = fleet.all_disks().filter(|(of, ..)| !fleet.nodes.stores_shards(*of));
        // Only a metadata node has the handoff index.
        let stand_ins = stand_ins.filter(|_| self.metadata.local().is_some()).map(|(_, id, _)| id).collect();
        let stand_ins = with_substitutes(self.env, view.clone(), stand_ins).await?;
        let holders =
            || fleet.all_disks().filter(|(of, id, _)| fleet.nodes.stores_shards(*of) || stand_ins.contains(id));
        let is_holder = fleet.nodes.stores_shards(node) || holders().any(|(of, ..)| of == node);
        let Some(pools) = Pools::read(view.as_ref())?.filter(|_| is_holder) else { return Ok(false) };
        let mut census = Census { pools, working: BTreeSet::new(), absent: BTreeSet::new() };
        for (node, id, entry) in holders() {
            if is_working(node, id, entry) {
                census.working.insert(id);
            } else if !entry.state.is_removed() {
                census.absent.insert(id);
            }
        }
        Ok(self.has_short_group(&view, &census).await?
            || self.has_short_repair(&view, &census).await?
            || self.has_short_handoff(&view, &census).await?)
    }

    /// Returns whether a group with too few complete slots has a stripe.
    async fn has_short_group(&self, view: &Arc<dyn View>, census: &Census) -> Result<bool> {
        let regular = StripeException::default();
        let is_short = |table: &Table, group: &Group| census.is_short(table, group, &regular);
        let groups = GroupSelection::new(census.pools.tables(), |id, group| {
            census.pools.stored(id.pool()).is_some_and(|stored| is_short(&stored.table, group))
        });
        let mut position = if groups.is_empty() { ScanPosition::End } else { ScanPosition::Start };
        while position != ScanPosition::End {
            let scan = ScanManifests { position, entries: SCAN_ENTRIES_MAX, stripes: 1 };
            let (found, next) = self.ask(view, scan, groups.clone()).await?;
            if !found.is_empty() {
                return Ok(true);
            }
            position = next;
        }
        Ok(false)
    }

    async fn has_short_repair(&self, view: &Arc<dyn View>, census: &Census) -> Result<bool> {
        let (mut after, spare_max) = (None, i16::try_from(census.losses_max()).unwrap_or(i16::MAX) - 1);
        loop {
            let page = self.ask(view, ScanRepairs { after, spare_max }, GroupSelection::all()).await?;
            let has_short_stripe = page.manifests.values().any(|manifest| {
                manifest.exceptions.iter().any(|(&stripe, exception)| {
                    let slot = manifest.slots.get(stripe as usize);
                    slot.is_some_and(|slot| census.is_stripe_short(manifest.stripe_id(stripe), *slot, exception))
                })
            });
            if has_short_stripe || page.next.is_none() {
                return Ok(has_short_stripe);
            }
            after = page.next;
        }
    }

    async fn has_short_handoff(&self, view: &Arc<dyn View>, census: &Census) -> Result<bool> {
        let losses_max = census.losses_max();
        if census.pools.tables().all(|table| losses_max <= usize::from(table.profile().parity())) {
            return Ok(false);
        }
        let mut after = None;
        loop {
            let (entries, next) = self.ask(view, ScanHandoffs(after), GroupSelection::all()).await?;
            let has_short_stripe = entries.iter().any(|entry| {
                let id = StripeId { write_id: entry.write_id.0, number: entry.stripe };
                census.is_stripe_short(id, entry.slot, &entry.exception)
            });
            if has_short_stripe || next.is_none() {
                return Ok(has_short_stripe);
            }
            after = next;
        }
    }

    async fn ask<Q: Question>(&self, view: &Arc<dyn View>, question: Q, groups: GroupSelection) -> Result<Q::Answer> {
        let view = view.clone();
        match self.metadata.remote() {
            Some(remote) => remote.ask(&question, &groups).await,
            None => Ok(self.env.blocking(move || question.answer(view.as_ref(), &groups)).await?),
        }
    }

    /// Returns whether the files of a disk were deleted, so that there is nothing to reconnect. Its file system is
    /// known to be present if the directory was no mount point, and such a directory beside it still has its disk.
    async fn was_deleted(&self, roster: &Roster, sites: &[Site], (disk, entry): (DiskId, &Entry)) -> bool {
        let is_beside = |other: &Entry| !other.is_mount_point && other.path.parent() == entry.path.parent();
        let is_neighbour = |site: &Site| {
            let other = site.disk().and_then(|other| roster.disks.get(&other));
            !site.is_mount_point && other.is_some_and(|other| other.path == site.path && is_beside(other))
        };
        let is_covered = sites.iter().any(|site| site.path == entry.path && site.is_mount_point);
        if entry.is_mount_point || is_covered || !sites.iter().any(is_neighbour) {
            return false;
        }
        let (env, parent) = (self.env.clone(), entry.path.parent().unwrap_or(Path::new("/")).to_path_buf());
        let was_renamed = move || {
            let holds = |name: &String| {
                Disk::inspect(&env, &parent.join(name)).is_ok_and(|found| found.identity.disk_id == disk.0)
            };
            env.files.list(&parent).map_or(true, |names| names.iter().any(holds))
        };
        self.probes.run(&entry.path, was_renamed).await == Some(false)
    }
}

fn replaced(step: &Step) -> Option<DiskId> {
    if let Step::Admit { replaces, .. } = step { *replaces } else { None }
}

/// The placement tables, and the disks for shards that have not been removed.
struct Census {
    pools: Pools,
    working: BTreeSet<DiskId>,
    absent: BTreeSet<DiskId>,
}

impl Census {
    /// Returns the most shards that a stripe can lack, apart from those that its manifest lists as missing.
    fn losses_max(&self) -> usize {
        let is_known = |disk| self.working.contains(&disk) || self.absent.contains(&disk);
        let unfilled = |group: &Group| group.slots.iter().filter(|slot| !is_complete(**slot, is_known)).count();
        let groups = self.pools.tables().flat_map(|table| table.groups());
        self.absent.len() + groups.map(|(_, group)| unfilled(group)).max().unwrap_or(0)
    }

    fn is_stripe_short(&self, id: StripeId, slot: StripeSlot, exception: &StripeException) -> bool {
        let Some(stored) = self.pools.stored(slot.group.pool()) else { return false };
        let group = stored.table.group(stored.table.resolve(id, slot.group, slot.epoch));
        group.is_some_and(|group| self.is_short(&stored.table, group, exception))
    }

    /// Returns whether a stripe of `group` with `exception` may have too few shards on the working disks for a read.
    fn is_short(&self, table: &Table, group: &Group, exception: &StripeException) -> bool {
        let is_working = |disk| self.working.contains(&disk);
        let is_available = |(slot, index): &(&Slot, u8)| match exception.overrides.get(index) {
            _ if exception.missing.contains(index) => false,
            Some(disk) => is_working(*disk),
            None => is_complete(**slot, is_working),
        };
        group.slots.iter().zip(0..=u8::MAX).filter(is_available).count() < usize::from(table.profile().data())
    }
}

/// Returns whether all shards of `slot` are on disks that pass `is_present`.
fn is_complete(slot: Slot, is_present: impl Fn(DiskId) -> bool) -> bool {
    matches!(slot, Slot::Stable(_) | Slot::Moving { .. }) && slot.read_sources().all(is_present)
}
