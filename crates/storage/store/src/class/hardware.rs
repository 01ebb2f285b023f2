//! Makes the erasure code of `STANDARD` follow the hardware, unless it is pinned (I35, decision 0073).
//!
//! The [`Follower`] only gains: its changes lower neither the parity nor the tolerance of any stored shard. The code
//! becomes narrower at a loss only together with a drain that leaves too few disks.

use std::collections::BTreeMap;
use std::time::Duration;

use cluster::{Assumed, Drain, HardwareCommand};
use env::Bug;
use jobs::{Group, Pass, Schedule};
use meta::query;
use placement::{DiskId, PoolId, Profile};

use super::planner::{Planned, Planner};
use super::request::{ClassPlan, Consent};
use super::space::scale;
use super::spread::{AMPLE_PARITY, Place, disks_per_node};
use super::{ATTEMPTS_MAX, StorageClasses, of_cluster};
use crate::error::{Error, Result};
use crate::store::Store;

/// The time for which the hardware must be unchanged and complete, as a divisor of an intent epoch: 10 seconds. A node
/// admits its disks one by one.
const QUIET_EPOCH_SHARE: u32 = 60;
/// The same time, in intent epochs, if the data already has ample parity and gains no tolerance of a node. The addition
/// of a disk is often followed by the drain of another.
const PATIENT_EPOCHS: u32 = 144;
/// The time, in intent epochs, for which a drain needs no consent to return to a former code.
const RETURN_EPOCHS: u64 = 1008;

/// Interval between the leader's checks of the hardware.
const PERIOD: Duration = Duration::from_secs(1);
/// Ratio of the pause after a refused plan to its duration. Each plan reads the whole write index.
const PAUSE_FACTOR: u32 = 100;

/// The share of its disks that data with parity may fill after a change to a code that needs more space, in percent.
const COSTLIER_FILL_PERCENT_MAX: u64 = 75;

/// The share of the raw space that objects must be able to use after a change, in percent, and that share for a first
/// parity. A code that needs a small disk in every stripe would limit the store to the size of that disk.
const USABLE_PERCENT_MIN: u64 = 30;
const FIRST_USABLE_PERCENT_MIN: u64 = 10;

/// The disks and nodes that determine the erasure code.
#[derive(PartialEq)]
struct Hardware {
    /// The open pool of `STANDARD`. The quiet time also follows each change of the class.
    pool: PoolId,
    disks: BTreeMap<DiskId, Place>,
    metadata_count: usize,
}

/// The leader's job that sets a better code when the hardware allows one.
pub(crate) struct Follower {
    store: Store,
    /// The hardware, with the monotonic time since which it is unchanged and complete.
    seen: Option<(Hardware, Duration)>,
    /// The monotonic time of the next plan.
    due: Duration,
}

impl Follower {
    pub(crate) fn start(store: Store, group: &Group) {
        let follower = Self { store, seen: None, due: Duration::ZERO };
        let schedule = Schedule::every(PERIOD).on_leader();
        group.periodic("erasure-code", schedule, follower, |follower, pass| Box::pin(follower.run_pass(pass)));
    }

    async fn run_pass(&mut self, pass: &mut Pass) -> Result<()> {
        let (classes, epoch) = (self.store.classes(), self.store.config().epoch_period);
        if Bug::OutageNarrowsCode.is_injected() && !self.store.cluster().health_status().missing.is_empty() {
            let pool = self.store.cluster().topology().classes().standard_pool();
            return classes.recode(pool, Profile::default_for(2, 2), Assumed::default(), |_| Ok(())).await;
        }
        let now = self.store.env().clock.monotonic();
        let Some((hardware, target)) =
            classes.hardware(&Assumed::default()).map_err(of_cluster)?.and_then(|it| Some((it, classes.suggestion()?)))
        else {
            self.seen = None;
            return Ok(());
        };
        if self.seen.as_ref().is_none_or(|(seen, _)| *seen != hardware) {
            self.due = now + epoch / QUIET_EPOCH_SHARE;
            self.seen = None;
        }
        let (hardware, since) = self.seen.get_or_insert((hardware, now));
        if now < self.due || self.store.gate().is_shut().await? {
            return Ok(());
        }
        let present = self.store.cluster().topology().standard_table().profile();
        let may_rewrite = classes.is_urgent(&Assumed::default()) || *since + epoch * PATIENT_EPOCHS <= now;
        for profile in choices(present, target) {
            let check = |plan: &ClassPlan| check_gain(present, profile, plan, may_rewrite);
            match classes.recode(hardware.pool, profile, Assumed::default(), check).await {
                Err(Error::ClassRefused { reason }) => tracing::info!(%profile, reason, "keeping the erasure code"),
                Err(Error::ConcurrentChange | Error::UpgradeUnfinished) => return Ok(()),
                recoded => return recoded,
            }
        }
        self.due = now + epoch.max(pass.elapsed() * PAUSE_FACTOR);
        Ok(())
    }
}

/// Returns the codes that may replace `present`, in order of preference. A mirror fits where three copies do not.
pub(super) fn choices(present: Profile, target: Profile) -> impl Iterator<Item = Profile> {
    [target].into_iter().chain(Profile::new(1, 1).filter(|mirror| present.parity() == 0 && *mirror != target))
}

/// Refuses the change from `present` to `target` that `plan` describes, unless the store may make it by itself.
pub(super) fn check_gain(present: Profile, target: Profile, plan: &ClassPlan, may_rewrite: bool) -> Result<()> {
    let is_costlier = present.shards() * usize::from(target.data()) < target.shards() * usize::from(present.data());
    let is_tight = plan.capacity_bytes / 100 * COSTLIER_FILL_PERCENT_MAX < plan.needed_bytes;
    let percent_min = if present.parity() == 0 { FIRST_USABLE_PERCENT_MIN } else { USABLE_PERCENT_MIN };
    let usable_bytes = scale(plan.capacity_bytes, target.data().into(), target.shards());
    let reason = match plan.rewrite_bytes {
        0 => return Ok(()),
        _ if plan.lowers_tolerance => plan.lower_tolerance(),
        _ if is_costlier && is_tight && 0 < present.parity() => {
            format!("the data would fill more than {COSTLIER_FILL_PERCENT_MAX}% of the disks")
        }
        _ if usable_bytes < plan.raw_bytes / 100 * percent_min => {
            format!("objects could use less than {percent_min}% of the disks")
        }
        _ if !may_rewrite => "the disks have changed within the last day".to_owned(),
        _ => return Ok(()),
    };
    Err(Error::ClassRefused { reason })
}

impl StorageClasses<'_> {
    /// Returns whether a better code for the `assumed` hardware is worth a rewrite at once.
    pub(super) fn is_urgent(self, assumed: &Assumed) -> bool {
        let present = self.store.cluster().topology().standard_table().profile();
        present.parity() < AMPLE_PARITY || self.remedy_for(assumed).is_some()
    }

    /// Returns the hardware after `command`, or its refusal. If it is a drain that leaves too few disks for a code
    /// that follows the hardware, also returns the open pool of `STANDARD` and its next code.
    pub(super) async fn assume(
        self,
        command: HardwareCommand<'_>,
    ) -> cluster::Result<(Assumed, Option<(PoolId, Profile)>)> {
        let cluster = self.store.cluster();
        cluster.publish_changes().await?;
        let assumed = cluster.assume(command).await?;
        let HardwareCommand::Drain(drain) = command else { return Ok((assumed, None)) };
        let present = cluster.topology().standard_table().profile();
        let hardware = self.hardware(&assumed)?.filter(|it| (1..present.shards()).contains(&it.disks.len()));
        let narrower = hardware.map(|Hardware { pool, disks, metadata_count }| {
            (pool, Profile::default_for_nodes(&disks_per_node(&Vec::from_iter(disks.into_values()), metadata_count)))
        });
        cluster.check_drain(drain, narrower.is_some()).await?;
        Ok((assumed, narrower))
    }

    /// Replaces the open `pool` of `STANDARD` with one of the code `target` on the `assumed` hardware.
    ///
    /// # Errors
    ///
    /// `ConsentNeeded`, if `consent` is withheld, or is not stated and the store has not had that code within the last
    /// week; as [`StorageClasses::set`].
    async fn narrow(self, pool: PoolId, target: Profile, assumed: Assumed, consent: Option<Consent>) -> Result<()> {
        let present = self.store.cluster().topology().standard_table().profile();
        let (epoch, _) = self.store.metadata().query(|view| query::intent_epochs(view)).await?;
        let left_in = self.store.cluster().code_choice().left_in(target);
        let is_return = left_in.is_some_and(|left_in| epoch.0 <= left_in.saturating_add(RETURN_EPOCHS));
        let check = |plan: &ClassPlan| {
            if consent.map_or(is_return, |consent| consent == Consent::LowerTolerance) {
                return Ok(());
            }
            let loss = if plan.lowers_tolerance { format!(", and {}", plan.lower_tolerance()) } else { String::new() };
            let size = env::size_text(plan.rewrite_bytes);
            let reason = format!(
                "too few disks remain for the erasure code {present}: {size} would be rewritten as {target}{loss}"
            );
            Err(Error::ConsentNeeded { reason })
        };
        self.recode(pool, target, assumed, check).await
    }

    /// Carries out `drain`, after a change to a narrower code if the code follows the hardware and needs the disks.
    /// Returns that code. If only the drain fails, the [`Follower`] later returns to a wider one.
    ///
    /// # Errors
    ///
    /// The outer error is that of the change, as for [`StorageClasses::set`], or `ConsentNeeded` if `consent` is
    /// withheld and uploads would stop. The inner one is that of the drain.
    pub async fn drain(self, drain: Drain<'_>, consent: Option<Consent>) -> Result<cluster::Result<Option<Profile>>> {
        let (assumed, narrower) = match self.assume(HardwareCommand::Drain(drain)).await {
            Ok(found) => found,
            Err(refusal) => return Ok(Err(refusal)),
        };
        let cluster = self.store.cluster();
        if consent == Some(Consent::Absent) && cluster.topology().needs_stand_ins_among(&assumed.leaving) {
            let reason = "the metadata node stores the second copy of new objects while a disk or a node is missing: \
                          uploads over 16 KiB would fail until that returns";
            return Err(Error::ConsentNeeded { reason: reason.to_owned() });
        }
        if let Some((pool, target)) = narrower {
            self.narrow(pool, target, assumed, consent).await?;
        }
        Ok(cluster.drain(drain, narrower.is_some()).await.map(|()| narrower.map(|(_, target)| target)))
    }

    /// Returns the `assumed` hardware, or `None` if the code is pinned or any other disk is missing.
    fn hardware(self, assumed: &Assumed) -> cluster::Result<Option<Hardware>> {
        let (cluster, topology) = (self.store.cluster(), self.store.cluster().topology());
        let pool = topology.classes().standard_pool();
        let Some(settings) = topology.classes().disk_pool(pool) else { return Ok(None) };
        if !self.follows_hardware() || !cluster.has_all_hardware(&assumed.leaving)? {
            return Ok(None);
        }
        let disks = cluster.disks_for(settings, assumed)?;
        Ok(Some(Hardware { pool, disks, metadata_count: topology.metadata_node_count() }))
    }

    /// Replaces the open `pool` of `STANDARD` with one of `profile`, if its plan passes `check`. Fails with
    /// `ConcurrentChange` if an operator has changed or pinned the class.
    async fn recode(
        self,
        pool: PoolId,
        profile: Profile,
        assumed: Assumed,
        check: impl Fn(&ClassPlan) -> Result<()> + Send + Sync,
    ) -> Result<()> {
        let (cluster, mut planner) = (self.store.cluster(), Planner::of_standard(self.store, assumed));
        let present = cluster.topology().standard_table().profile();
        for _ in 0..ATTEMPTS_MAX {
            let Planned { plan, command } = planner.plan_code(profile).await?;
            let Some(command) = command else { return Ok(()) };
            check(&plan)?;
            if command.expected != Some(pool) || !cluster.may_leave_code(present).await.map_err(of_cluster)? {
                break;
            }
            if self.commit(command).await? {
                tracing::info!(from = %present, to = %profile, plan.rewrite_bytes, "the erasure code follows the hardware");
                return Ok(());
            }
        }
        Err(Error::ConcurrentChange)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_data_is_rewritten_only_for_a_gain_that_leaves_room() {
        let is_taken = |present: &str, target: &str, (rewrite_bytes, needed_bytes), lowers_tolerance, may_rewrite| {
            let plan =
                ClassPlan { rewrite_bytes, needed_bytes, capacity_bytes: 100, lowers_tolerance, ..Default::default() };
            check_gain(present.parse().unwrap(), target.parse().unwrap(), &plan, may_rewrite).is_ok()
        };
        assert!(is_taken("6+3", "1+2", (0, 0), true, false), "a store without shards");
        assert!(!is_taken("6+3", "1+2", (1, 3), true, true));
        assert!(!is_taken("2+2", "4+2", (2, 3), false, false));
        assert!(is_taken("2+2", "4+2", (56, 84), false, true));
        assert!(is_taken("4+2", "2+2", (37, 74), false, true));
        assert!(!is_taken("4+2", "2+2", (38, 76), false, true));
        assert!(is_taken("1+0", "1+1", (44, 88), false, true), "the first parity");
    }
}
