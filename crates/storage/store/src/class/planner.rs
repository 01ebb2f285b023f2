//! Turns a request into a metadata command, and determines its effects on the existing data.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use cluster::{Assumed, Cluster, FileSystemSpace, Topology};
use env::size_text;
use meta::command::{ClassChange, SetClass};
use meta::query::Classes;
use meta::record::{DiskPool, Medium, POOLS_MAX, StorageClass};
use placement::{FaultTolerance, PoolId, Profile, Table};

use super::request::{ClassPlan, ClassRequest, DiskRequest, is_lower};
use super::space::{FILL_PERCENT_MAX, Forecast, blocker, capacity_of, scale};
use super::{following, of_cluster, spread};
use crate::error::{Error, Result};
use crate::maintenance::rewrite::{self, Holding};
use crate::store::Store;
use crate::tier::{self, Prepared};

/// The effects of a request, and the command that causes them. An unchanged class needs no command.
pub(super) struct Planned {
    pub(super) plan: ClassPlan,
    pub(super) command: Option<SetClass>,
}

/// A request whose own validity has been checked.
enum Wanted {
    Disks(DiskRequest),
    Tier(Prepared),
    Remove,
}

/// The pool that is the home of the class's data after the change.
struct Home {
    pool: PoolId,
    medium: Medium,
    /// The placement table of a pool on disks.
    table: Option<Arc<Table>>,
    tolerance: Option<FaultTolerance>,
}

/// Plans one request. It can plan again after a concurrent change, without repeating the slow steps.
pub(super) struct Planner<'a> {
    store: &'a Store,
    class: StorageClass,
    wanted: Wanted,
    /// The result of the last pass over the write index, and the classes at its start.
    counted: Option<(Arc<Classes>, Arc<[Holding]>)>,
    /// The bytes in `counted` whose objects have the class, although their writes do not have it yet.
    following_bytes: u64,
    /// The hardware after the command that the change belongs to.
    assumed: Assumed,
}

impl<'a> Planner<'a> {
    /// Checks the parts of `request` that do not depend on the state of the cluster. Tests the access to a tier.
    pub(super) async fn new(store: &'a Store, class: StorageClass, request: &ClassRequest) -> Result<Self> {
        let wanted = match (request, class) {
            (ClassRequest::Disks(DiskRequest { unpins: true, .. }), class) if class != StorageClass::Standard => {
                return Err(refusal("only the erasure code of STANDARD can follow the hardware"));
            }
            (ClassRequest::Disks(request), _) => {
                let checked = request.disk_kind.iter().flatten().try_for_each(|kind| cluster::check_disk_kind(kind));
                checked.map_err(|error| refusal(error.to_string()))?;
                Wanted::Disks(request.clone())
            }
            (ClassRequest::Remove, StorageClass::Standard) => return Err(refusal("STANDARD cannot be removed")),
            (ClassRequest::Remove, _) => Wanted::Remove,
            (ClassRequest::Tier(_), StorageClass::Standard) => {
                return Err(refusal("STANDARD cannot be a tier: use another class, such as GLACIER_IR"));
            }
            (ClassRequest::Tier(request), _) => Wanted::Tier(tier::prepare(store, class, request).await?),
        };
        Ok(Self { class, wanted, ..Self::of_standard(store, Assumed::default()) })
    }

    /// Returns a planner for codes of `STANDARD` on the `assumed` hardware.
    pub(super) fn of_standard(store: &'a Store, assumed: Assumed) -> Self {
        let wanted = Wanted::Disks(DiskRequest::default());
        Self { store, class: StorageClass::Standard, wanted, counted: None, following_bytes: 0, assumed }
    }

    /// Plans a change of only the erasure code.
    pub(super) async fn plan_code(&mut self, profile: Profile) -> Result<Planned> {
        self.store.classes().require_classes().await?;
        self.wanted = Wanted::Disks(DiskRequest { profile: Some(profile), ..DiskRequest::default() });
        self.plan().await
    }

    /// Plans the request against the newest state.
    pub(super) async fn plan(&mut self) -> Result<Planned> {
        let cluster = self.store.cluster();
        cluster.publish_changes().await.map_err(of_cluster)?;
        // This call also tells the cluster which disks share a file system, which the fault tolerance depends on.
        let file_systems = self.assumed.file_systems(cluster.file_system_space().await);
        let assumed = self.assumed.clone();
        let survey = Survey { cluster, class: self.class, topology: cluster.topology(), file_systems, assumed };
        let (home, change) = match &self.wanted {
            Wanted::Disks(request) => survey.on_disks(request).await?,
            Wanted::Tier(tier) => survey.at_tier(tier)?,
            Wanted::Remove => survey.removed()?,
        };
        let mut plan = ClassPlan { is_unchanged: change.is_none(), ..survey.describe(&home)? };
        if let Wanted::Tier(tier) = &self.wanted {
            plan.notes.clone_from(&tier.notes);
            plan.has_unverified_address = tier.former_urls.values().any(Option::is_some);
        }
        plan.notes.extend(survey.quarantine_note(&home, self.store.config().quarantine));
        if matches!(self.wanted, Wanted::Disks(_)) && !plan.is_unchanged {
            plan.notes.extend(home.tolerance.and_then(|tolerance| write_warning(self.class, tolerance)));
        }
        if home.pool != survey.classes().open_pool(self.class) {
            survey.assess(&mut plan, &home, &self.holdings(survey.topology.classes()).await?)?;
            if 0 < self.following_bytes {
                plan.notes.push(format!(
                    "{} of older or copied objects starts to move after the next garbage collection, which `--wait` \
                     does not wait for. `stonecrop reclaim` starts it.",
                    size_text(self.following_bytes)
                ));
            }
        }
        let expected = survey.classes().classes.get(&self.class).map(|record| record.pool);
        Ok(Planned { plan, command: change.map(|change| SetClass { class: self.class, expected, change }) })
    }

    /// Returns the amount of data of each class in each pool. Counts again only if the `classes` have changed.
    pub(super) async fn holdings(&mut self, classes: &Arc<Classes>) -> Result<Arc<[Holding]>> {
        if let Some((_, holdings)) = self.counted.as_ref().filter(|(counted, _)| counted == classes) {
            return Ok(holdings.clone());
        }
        let is_new = !classes.is_defined(self.class);
        let mut holdings = if is_new { Box::pin(following::count(self.store, self.class)).await? } else { Vec::new() };
        self.following_bytes = holdings.iter().map(|holding| holding.bytes).sum();
        holdings.extend(rewrite::count(self.store).await?);
        let holdings: Arc<[Holding]> = holdings.into();
        self.counted = Some((classes.clone(), holdings.clone()));
        Ok(holdings)
    }
}

/// The pools, the disks and their space at one time, as a change of `class` needs them.
struct Survey<'a> {
    cluster: &'a Cluster,
    class: StorageClass,
    topology: Arc<Topology>,
    file_systems: Vec<FileSystemSpace>,
    assumed: Assumed,
}

impl Survey<'_> {
    fn classes(&self) -> &Classes {
        self.topology.classes()
    }

    fn existing(&self, pool: PoolId) -> Result<Home> {
        let record = self.classes().pool(pool).ok_or(meta::Error::Inconsistent("a class has no pool"))?;
        let (table, tolerance) = (self.topology.table_of(pool).cloned(), self.cluster.pool_tolerance(pool));
        Ok(Home { pool, medium: record.medium.clone(), table, tolerance })
    }

    /// Returns the open pool of the class, unless the class is undefined.
    fn present(&self) -> Result<Option<Home>> {
        self.classes().classes.get(&self.class).map(|record| self.existing(record.pool)).transpose()
    }

    /// Says how long the tier that the class leaves for `home` is still needed.
    fn quarantine_note(&self, home: &Home, quarantine: Duration) -> Option<String> {
        let pool = self.classes().open_pool(self.class);
        let url = &self.classes().tier(pool).filter(|_| home.pool != pool && !quarantine.is_zero())?.url;
        Some(format!(
            "The objects at {url} are deleted {} of running time after their data has moved. Keep the bucket and its \
             credentials until `stonecrop admin class list` no longer shows the tier.",
            rewrite::span_text(quarantine)
        ))
    }

    fn removed(&self) -> Result<(Home, Option<ClassChange>)> {
        let change = self.classes().is_defined(self.class).then_some(ClassChange::Remove);
        Ok((self.existing(self.classes().standard_pool())?, change))
    }

    /// Returns the home at a tier, and the next change. Pools that have a former URL of the tier are changed first.
    fn at_tier(&self, tier: &Prepared) -> Result<(Home, Option<ClassChange>)> {
        let medium = Medium::Tier(tier.settings.clone());
        let has_moved = |medium: &Medium| matches!(medium, Medium::Tier(it) if tier.former_urls.contains_key(&it.url));
        let kept = self.present()?.filter(|present| present.medium.stores_like(&medium) || has_moved(&present.medium));
        let (pool, mut change) = match kept {
            Some(present) => (present.pool, ClassChange::Amend(medium.clone())),
            None => {
                let pool = self.next_pool()?;
                (pool, ClassChange::Open { pool, medium: medium.clone(), table: None, former_profiles: Vec::new() })
            }
        };
        if self.classes().pools.values().any(|pool| has_moved(&pool.medium)) {
            let former_urls = tier.former_urls.keys().cloned().collect();
            change = ClassChange::Readdress { former_urls, tier: tier.settings.clone() };
        }
        Ok((Home { pool, medium, table: None, tolerance: None }, Some(change)))
    }

    async fn on_disks(&self, request: &DiskRequest) -> Result<(Home, Option<ClassChange>)> {
        let present = self.present()?;
        let (present_profile, present_settings) = match &present {
            Some(Home { table: Some(table), medium: Medium::Disks(disks), .. }) => (table.profile(), disks.clone()),
            _ => (self.topology.standard_table().profile(), DiskPool::default()),
        };
        let (profile, settings) = (request.profile.unwrap_or(present_profile), request.applied_to(&present_settings));
        let medium = Medium::Disks(settings.clone());
        let keeps_pool = |present: &Home| profile == present_profile && present.medium.stores_like(&medium);
        match present {
            Some(present) if *request == DiskRequest::default() => Ok((present, None)),
            Some(present) if keeps_pool(&present) && present.medium == medium => Ok((present, None)),
            Some(present) if keeps_pool(&present) => {
                if settings.survives_rack {
                    self.check_spread(profile, &settings)?;
                }
                Ok((Home { medium: medium.clone(), ..present }, Some(ClassChange::Amend(medium))))
            }
            _ => self.open_on_disks(profile, settings).await,
        }
    }

    async fn open_on_disks(&self, profile: Profile, settings: DiskPool) -> Result<(Home, Option<ClassChange>)> {
        self.check_spread(profile, &settings)?;
        let (pool, medium) = (self.next_pool()?, Medium::Disks(settings.clone()));
        let planned = self.cluster.plan_pool(pool, profile, &settings, &self.assumed).await.map_err(of_cluster)?;
        if planned.table.slots().any(|slot| !slot.is_stable()) {
            // A disk has left service since the check above.
            return Err(Error::ConcurrentChange);
        }
        let (table, former_profiles) = (Some(planned.command), self.former_profiles());
        let change = ClassChange::Open { pool, medium: medium.clone(), table, former_profiles };
        Ok((Home { pool, medium, table: Some(planned.table), tolerance: Some(planned.tolerance) }, Some(change)))
    }

    fn check_spread(&self, profile: Profile, settings: &DiskPool) -> Result<()> {
        let disks = self.cluster.disks_for(settings, &self.assumed).map_err(of_cluster)?;
        spread::check(self.class, profile, settings, &disks.into_values().collect::<Vec<_>>())
    }

    /// Returns the ID for a new pool, if another pool may be opened.
    fn next_pool(&self) -> Result<PoolId> {
        if POOLS_MAX <= self.classes().pools.len() {
            return Err(refusal(format!(
                "the limit of {POOLS_MAX} pools is reached: wait until `stonecrop admin class list` shows that earlier \
                 changes are finished"
            )));
        }
        Ok(self.classes().next_pool)
    }

    /// Returns the profiles that `STANDARD` has had so far, which `server --erasure` continues to accept.
    fn former_profiles(&self) -> Vec<Profile> {
        let standard = self.classes().classes.get(&self.class).filter(|_| self.class == StorageClass::Standard);
        let Some(standard) = standard else { return Vec::new() };
        let profiles = standard.former_profiles.iter().copied().chain([self.topology.standard_table().profile()]);
        profiles.collect::<BTreeSet<_>>().into_iter().collect()
    }

    /// Describes `home`, as if no data had to move.
    fn describe(&self, home: &Home) -> Result<ClassPlan> {
        let plan = ClassPlan {
            class: self.class,
            profile: home.table.as_ref().map(|table| table.profile()),
            tolerance_before: self.cluster.pool_tolerance(self.classes().open_pool(self.class)),
            tolerance_after: home.tolerance,
            ..ClassPlan::default()
        };
        let settings = match &home.medium {
            Medium::Tier(tier) => return Ok(ClassPlan { tier: Some(tier.url.clone()), ..plan }),
            Medium::Disks(settings) => settings,
        };
        let disks = self.cluster.disks_for(settings, &self.assumed).map_err(of_cluster)?;
        let capacity_bytes = home.table.as_ref().map_or(0, |table| capacity_of(table, &self.file_systems));
        let used = self.file_systems.iter().filter(|space| space.disks.iter().any(|disk| disks.contains_key(disk)));
        let raw_bytes = used.map(|space| space.live + space.free).sum();
        let DiskPool { disk_kind, is_compressed, survives_rack } = settings.clone();
        Ok(ClassPlan { disks: disks.len(), capacity_bytes, raw_bytes, disk_kind, is_compressed, survives_rack, ..plan })
    }

    /// Adds the effects of moving the class's data to `home` to the `plan`. Refuses a move that does not fit.
    fn assess(&self, plan: &mut ClassPlan, home: &Home, holdings: &[Holding]) -> Result<()> {
        // The pool of STANDARD is also the home of undefined classes and of restored data.
        let is_standard = |pool| self.class == StorageClass::Standard && pool == self.classes().standard_pool();
        let (moved, others): (Vec<&Holding>, Vec<&Holding>) =
            holdings.iter().partition(|holding| holding.class == self.class || is_standard(holding.home));
        let rewritten = || moved.iter().filter(|holding| holding.pool != home.pool);
        plan.rewrite_bytes = rewritten().map(|holding| holding.bytes).sum();
        let Some(table) = &home.table else { return Ok(()) };
        let size = |holding: &&Holding| self.size_in(holding, table, &home.medium);
        plan.needed_bytes = moved.iter().map(size).sum();
        let mut forecast = self.forecast(&others);
        forecast.add(table, plan.needed_bytes);
        if 0 < plan.rewrite_bytes {
            self.check_progress(table)?;
            self.check_space(&forecast, table.profile(), plan)?;
        }
        let mut sources = vec![self.classes().open_pool(self.class)];
        sources.extend(rewritten().map(|holding| holding.pool).collect::<BTreeSet<_>>());
        if let Some(stronger) = sources.iter().find(|pool| self.is_stronger(**pool, table.profile(), home.tolerance)) {
            (plan.lowers_tolerance, plan.tolerance_before) = (true, self.cluster.pool_tolerance(*stronger));
        } else if let Some((before, after)) = sources.iter().find_map(|pool| self.hidden_decline(*pool, table)) {
            (plan.lowers_tolerance, plan.tolerance_before, plan.tolerance_after) = (true, Some(before), Some(after));
        }
        Ok(())
    }

    /// Estimates the size of the shards of `holding` in the pool that has `table` and `medium`.
    fn size_in(&self, holding: &Holding, table: &Table, medium: &Medium) -> u64 {
        if holding.pool == table.pool() {
            return holding.stored_bytes;
        }
        let compresses = matches!(medium, Medium::Disks(DiskPool { is_compressed: true, .. }));
        let is_compressed = self.classes().disk_pool(holding.pool).is_some_and(|source| source.is_compressed);
        let data_bytes = match self.topology.table_of(holding.pool).map(|source| source.profile()) {
            Some(source) if compresses && is_compressed => {
                scale(holding.stored_bytes, source.data().into(), source.shards())
            }
            _ => holding.bytes,
        };
        scale(data_bytes, table.profile().shards(), table.profile().data().into())
    }

    /// Returns the content of the disks once `holdings` are in their home pools.
    fn forecast(&self, holdings: &[&Holding]) -> Forecast {
        let mut loads: BTreeMap<PoolId, (&Table, u64)> = BTreeMap::new();
        for holding in holdings {
            if let Some((table, pool)) = self.topology.table_of(holding.home).zip(self.classes().pool(holding.home)) {
                loads.entry(holding.home).or_insert((table, 0)).1 += self.size_in(holding, table, &pool.medium);
            }
        }
        let mut forecast = Forecast::default();
        loads.into_values().for_each(|(table, bytes)| forecast.add(table, bytes));
        forecast
    }

    /// Refuses a rewrite into `table` that could not copy its first write.
    fn check_progress(&self, table: &Table) -> Result<()> {
        let Some(space) = blocker(table, &self.file_systems, self.topology.slots()) else { return Ok(()) };
        Err(refusal(format!(
            "the file system of {} on node {} is full, and a rewrite stores each new copy before it frees the old one: \
             add disks, or delete data and run `stonecrop reclaim --all`, and then repeat the change",
            self.path_of(space),
            space.node.0
        )))
    }

    fn path_of(&self, space: &FileSystemSpace) -> String {
        let disk = space.disks.iter().find_map(|disk| self.topology.disks().get(disk));
        disk.map_or_else(|| "the new disk".to_owned(), |disk| disk.path.display().to_string())
    }

    fn check_space(&self, forecast: &Forecast, profile: Profile, plan: &ClassPlan) -> Result<()> {
        let (mirrors, mut file_systems) = (self.cluster.mirrors(), self.file_systems.clone());
        for space in &mut file_systems {
            space.free = space.free.saturating_sub(mirrors.growth(profile, space));
        }
        let Some((space, expected)) = forecast.overfilled(&file_systems) else { return Ok(()) };
        let path = self.path_of(space);
        let [needed, capacity, expected, size] =
            [plan.needed_bytes, plan.capacity_bytes, expected, space.live + space.free].map(size_text);
        Err(refusal(format!(
            "the data of {} would take {needed} of {capacity}, and the file system of {path} on node {} would hold \
             {expected} of {size}, which is more than {FILL_PERCENT_MAX}%: add disks, or choose a code that uses less \
             space",
            self.class, space.node.0
        )))
    }

    /// Returns whether `pool` protects data better than a pool with `profile` and `tolerance`.
    ///
    /// The parity is compared too, because a failed disk can hide the difference between the tolerances.
    fn is_stronger(&self, pool: PoolId, profile: Profile, tolerance: Option<FaultTolerance>) -> bool {
        let Some(table) = self.topology.table_of(pool) else { return false };
        let losses = |tolerance: Option<FaultTolerance>| tolerance?.reads;
        let is_weaker = |before| losses(tolerance).is_none_or(|after| is_lower(before, after));
        profile.parity() < table.profile().parity() || losses(self.cluster.pool_tolerance(pool)).is_some_and(is_weaker)
    }

    /// Returns the tolerances of `pool` and of `table` while nothing is missing, if that of `table` is lower.
    ///
    /// A pool that lacks a disk may not tolerate the loss of a node until the disk has returned or is rebuilt. The
    /// present tolerances then do not show that a wider profile gives up this protection.
    fn hidden_decline(&self, pool: PoolId, table: &Table) -> Option<(FaultTolerance, FaultTolerance)> {
        let before = self.cluster.settled_tolerance(self.topology.table_of(pool)?, &Assumed::default()).ok()?;
        let after = self.cluster.settled_tolerance(table, &self.assumed).ok()?;
        is_lower(before.reads?, after.reads?).then_some((before, after))
    }
}

/// Returns a warning if the data of `class` tolerates the loss of a disk, a node or a rack, but its writes do not.
fn write_warning(class: StorageClass, tolerance: FaultTolerance) -> Option<String> {
    let (reads, writes) = (tolerance.reads?, tolerance.writes?);
    let domains =
        [("disk", reads.disks, writes.disks), ("node", reads.nodes, writes.nodes), ("rack", reads.racks, writes.racks)];
    let (domain, ..) = domains.into_iter().find(|(_, reads, writes)| 0 < *reads && *writes == 0)?;
    Some(format!("Writes to {class} can stop after the loss of 1 {domain}."))
}

fn refusal(reason: impl Into<String>) -> Error {
    Error::ClassRefused { reason: reason.into() }
}
