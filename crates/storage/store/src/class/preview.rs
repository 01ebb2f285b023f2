//! The preview of a command for disks or nodes: what it does to each storage class on disks, once all data has moved.

use std::sync::Arc;

use cluster::{Assumed, FileSystemSpace, HardwareCommand};
use meta::record::{PoolState, StorageClass};
use placement::{Losses, Profile, Slot, Table};

use super::hardware::{check_gain, choices};
use super::planner::Planner;
use super::space::{moved_bytes, scale};
use super::{StorageClasses, of_cluster};
use crate::error::{Error, Result};
use crate::maintenance::rewrite::Holding;

/// How a class stores its data on some hardware.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Protection {
    /// The erasure code.
    pub profile: Profile,
    /// The losses that the data tolerates. `None` if there are too few disks for the code.
    pub tolerance: Option<Losses>,
    /// The size of the objects that fit, including those that are stored, if no other class uses the disks.
    pub usable_bytes: u64,
}

/// The effect of a command on one class.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Effect {
    /// The storage class.
    pub class: StorageClass,
    /// The state before the command.
    pub before: Protection,
    /// The state after the command, and after any change of the code that follows it.
    pub after: Protection,
    /// The estimated size of the shards that will be written.
    pub move_bytes: u64,
    /// The reason why a better code comes later or not at all, as a phrase.
    pub note: Option<String>,
}

impl StorageClasses<'_> {
    /// Returns the effects of `command`, and changes nothing. Reads the whole write index.
    ///
    /// # Errors
    ///
    /// The outer error is as for [`StorageClasses::plan`]. The inner one is the refusal of the command.
    pub async fn preview(self, command: HardwareCommand<'_>) -> Result<cluster::Result<Vec<Effect>>> {
        let (assumed, narrower) = match self.assume(command).await {
            Ok(found) => found,
            Err(refusal) => return Ok(Err(refusal)),
        };
        let mut planner = Planner::of_standard(self.store, assumed.clone());
        let (standard, note) = match narrower {
            Some((_, profile)) => planner.plan_code(profile).await.map(|_| (profile, None))?,
            None => self.followed_code(&mut planner, &assumed).await?,
        };
        let topology = self.store.cluster().topology();
        let holdings = planner.holdings(topology.classes()).await?;
        self.effects(&assumed, &holdings, standard, note).await.map(Ok).map_err(of_cluster)
    }

    /// Returns the code that `STANDARD` gets by itself on the `assumed` hardware, and the note of its [`Effect`].
    async fn followed_code(self, planner: &mut Planner<'_>, assumed: &Assumed) -> Result<(Profile, Option<String>)> {
        let present = self.store.cluster().topology().standard_table().profile();
        let Some(target) = self.suggestion_for(assumed) else { return Ok((present, None)) };
        if !self.follows_hardware() {
            return Ok((present, Some(format!("the erasure code is pinned, and {target} would be better"))));
        }
        if !self.store.cluster().has_all_hardware(&assumed.leaving).map_err(of_cluster)? {
            return Ok((present, Some(format!("{target} is not used while a disk or a node is missing"))));
        }
        let mut obstacle = None;
        for profile in choices(present, target) {
            let plan = planner.plan_code(profile).await.map(|planned| planned.plan);
            match plan.and_then(|plan| check_gain(present, profile, &plan, true).map(|()| plan.rewrite_bytes)) {
                Ok(bytes) if bytes == 0 || self.is_urgent(assumed) => return Ok((profile, None)),
                Ok(_) => return Ok((profile, Some("the code changes after a day with the same disks".to_owned()))),
                Err(Error::ClassRefused { reason }) => obstacle = Some(format!("{profile} is not used: {reason}")),
                Err(error) => return Err(error),
            }
        }
        Ok((present, obstacle))
    }

    /// Compares each open pool with one on the `assumed` hardware. That of `STANDARD` gets the code `standard`.
    async fn effects(
        self,
        assumed: &Assumed,
        holdings: &[Holding],
        standard: Profile,
        mut note: Option<String>,
    ) -> cluster::Result<Vec<Effect>> {
        let (cluster, topology) = (self.store.cluster(), self.store.cluster().topology());
        let present = cluster.file_system_space().await;
        let (future, mut effects) = (assumed.file_systems(present.clone()), Vec::new());
        let open = Vec::from_iter(topology.classes().disk_pools().filter(|(_, it, _)| it.state == PoolState::Open));
        for (pool, record, settings) in open {
            let (Some(table), is_standard) = (topology.table_of(pool), record.class == StorageClass::Standard) else {
                continue;
            };
            let profile = if is_standard { standard } else { table.profile() };
            let planned = cluster.settled_table((table, settings), profile, assumed).await?;
            let held = || holdings.iter().filter(|holding| holding.home == pool);
            effects.push(Effect {
                class: record.class,
                before: self.protection(table, &Assumed::default(), &present).await?,
                after: self.protection(&planned, assumed, &future).await?,
                move_bytes: match profile == table.profile() {
                    true => moved_bytes(held().map(|it| it.stored_bytes).sum(), table, &planned),
                    false => scale(held().map(|it| it.bytes).sum(), profile.shards(), profile.data().into()),
                },
                note: note.take_if(|_| is_standard),
            });
        }
        effects.sort_by_key(|effect| effect.class != StorageClass::Standard);
        Ok(effects)
    }

    async fn protection(
        self,
        table: &Arc<Table>,
        assumed: &Assumed,
        file_systems: &[FileSystemSpace],
    ) -> cluster::Result<Protection> {
        let (cluster, is_complete) = (self.store.cluster(), table.slots().all(|slot| slot != Slot::Vacant));
        let tolerance = cluster.settled_tolerance(table, assumed)?.reads.filter(|_| is_complete);
        let usable_bytes = cluster.usable_bytes(table.clone(), file_systems).await;
        Ok(Protection { profile: table.profile(), tolerance, usable_bytes })
    }
}
