//! Defines, changes and removes storage classes.
//!
//! A change is first planned (`planner`): it must fit the disks (`spread`) and their space (`space`), and it needs the
//! operator's consent if it lowers the fault tolerance. One metadata command then opens the new pool and closes the old
//! one. The rewriter (`maintenance::rewrite`) moves the existing data. The code of `STANDARD` follows the `hardware`,
//! unless it is pinned. `preview` shows the effects of a command for disks or nodes.

mod following;
mod hardware;
mod locked;
mod node_loss;
mod planner;
mod preview;
mod request;
mod space;
mod spread;

pub(crate) use hardware::Follower;
pub use meta::record::StorageClass;
pub use placement::{PoolId, Profile};
pub use preview::{Effect, Protection};
pub use request::{ClassPlan, ClassRequest, Consent, DiskRequest};
pub use space::FILL_PERCENT_MAX;

pub use crate::tier::TierRequest;

use cluster::Assumed;
use meta::command::{ClassChange, SetClass};
use meta::{Command, Refusal, level, query};

use self::planner::{Planned, Planner};
use crate::bucket::Bucket;
use crate::error::{Error, ProposeError, Result};
use crate::lifecycle::undefined_class;
use crate::speculation;
use crate::store::Store;

/// Maximum number of attempts to set a class while classes or placement tables change concurrently.
const ATTEMPTS_MAX: usize = 32;

/// The handle for storage classes.
#[derive(Clone, Copy)]
pub struct StorageClasses<'a> {
    pub(crate) store: &'a Store,
}

impl StorageClasses<'_> {
    /// Returns the effects that `request` would have on `class`, and changes nothing. Reads the whole write index.
    ///
    /// # Errors
    ///
    /// `ClassRefused` if the request does not fit the disks, the space or the tier; `UpgradeUnfinished`; `Unavailable`.
    pub async fn plan(&self, class: StorageClass, request: &ClassRequest) -> Result<ClassPlan> {
        self.require_classes().await?;
        let choice = self.new_choice(class, request)?;
        Ok(with_choice(Planner::new(self.store, class, request).await?.plan().await?.plan, choice))
    }

    /// Changes `class` as requested, and returns the effects. Durable on return. New objects use the new pool at once,
    /// and existing data follows in the background.
    ///
    /// # Errors
    ///
    /// As [`StorageClasses::plan`]; `ConsentNeeded` if `consent` is absent, and the change lowers the fault tolerance
    /// or replaces the failing address of a tier; `ConcurrentChange`.
    pub async fn set(&self, class: StorageClass, request: &ClassRequest, consent: Consent) -> Result<ClassPlan> {
        self.require_classes().await?;
        let mut planner = Planner::new(self.store, class, request).await?;
        let choice = self.new_choice(class, request)?;
        let mut unrecorded = choice;
        for _ in 0..ATTEMPTS_MAX {
            let Planned { plan, command } = planner.plan().await?;
            let plan = with_choice(plan, choice);
            if plan.lowers_tolerance && consent == Consent::Absent {
                return Err(Error::ConsentNeeded { reason: plan.lower_tolerance() });
            }
            if plan.has_unverified_address && consent == Consent::Absent {
                let reason = "the former address of the tier fails, so the new one may lack objects".to_owned();
                return Err(Error::ConsentNeeded { reason });
            }
            // The store may change the code until it is pinned, so another plan follows.
            if let Some(follows) = unrecorded.take() {
                self.store.cluster().set_code_follows(follows).await.map_err(of_cluster)?;
                continue;
            }
            let Some(command) = command else { return Ok(plan) };
            let is_readdressing = matches!(command.change, ClassChange::Readdress { .. });
            match self.commit(command).await? {
                // An audit shows whether all objects are at the new address. The next plan changes the class.
                true if is_readdressing => self.store.bodies().tiers.changes.notify_one(),
                true => {
                    tracing::info!(%class, plan.rewrite_bytes, "storage class changed");
                    return Ok(plan);
                }
                false => {}
            }
        }
        Err(Error::ConcurrentChange)
    }

    /// Commits and publishes `command`. Returns `false` if a class or a table has changed since its plan.
    async fn commit(&self, command: SetClass) -> Result<bool> {
        match self.store.metadata().propose(Command::SetClass(Box::new(command))).await {
            Ok(_) => self.store.cluster().publish_changes().await.map(|()| true).map_err(of_cluster),
            Err(ProposeError::Refused(Refusal::ClassChanged | Refusal::VersionChanged { .. })) => Ok(false),
            Err(error) => Err(error.into()),
        }
    }

    /// Returns whether the code follows the hardware after `request`, if that is a change.
    fn new_choice(&self, class: StorageClass, request: &ClassRequest) -> Result<Option<bool>> {
        let (ClassRequest::Disks(request), StorageClass::Standard) = (request, class) else { return Ok(None) };
        if request.unpins {
            // An older node would not pin the code that an operator sets.
            self.store.require_level(level::FOLLOWED_CODES)?;
        }
        let is_named = request.unpins || request.profile.is_some();
        Ok((is_named && request.unpins != self.follows_hardware()).then_some(request.unpins))
    }

    /// Returns whether the code of `STANDARD` follows the hardware, as far as this node knows.
    pub fn follows_hardware(&self) -> bool {
        self.store.cluster().code_choice().follows()
    }

    /// Checks that a new object in `bucket` may have the class `name`. `None` is `STANDARD`.
    ///
    /// # Errors
    ///
    /// `ClassRefused` for an archive class that is not defined. Clients do not read such objects without a restore, so
    /// an operator must choose to offer these classes.
    pub async fn check_offered(self, bucket: &Bucket, name: Option<&str>) -> Result<()> {
        let class = StorageClass::of(name);
        if !class.is_archive() {
            return Ok(());
        }
        // The topology follows the metadata with a delay, and no guard covers the scan of the classes.
        speculation::confirm().await?;
        let metadata = self.store.metadata();
        let reading = metadata.read_since(bucket.found_at).await?;
        let classes = metadata.query_on(reading, |view| query::classes(view)).await?;
        if classes.is_defined(class) { Ok(()) } else { Err(undefined_class(class)) }
    }

    /// Returns whether `class` has a pool of its own, as far as this node knows.
    pub fn is_defined(&self, class: StorageClass) -> bool {
        self.store.cluster().topology().classes().is_defined(class)
    }

    /// Returns whether the data of `class` belongs at a tier, as far as this node knows.
    pub fn is_tier(&self, class: StorageClass) -> bool {
        let topology = self.store.cluster().topology();
        topology.classes().tier(topology.classes().open_pool(class)).is_some()
    }

    /// Returns a better profile than the present one of `STANDARD` for the disks in service. Returns `None` while the
    /// feature level does not allow a change, or a disk with data is unavailable.
    pub fn suggestion(&self) -> Option<Profile> {
        self.suggestion_for(&Assumed::default())
    }

    /// Returns the suggestion for the `assumed` hardware.
    fn suggestion_for(&self, assumed: &Assumed) -> Option<Profile> {
        let (present, disks) = self.changeable_standard(assumed)?;
        let metadata_count = self.store.cluster().topology().metadata_node_count();
        let counts = spread::disks_per_node(&disks, metadata_count);
        // The node that creates a cluster can only guess the disks of the others.
        let is_too_wide = self.follows_hardware() && (1..present.shards()).contains(&disks.len());
        let remedy = self.remedy_for(assumed).or_else(|| is_too_wide.then(|| Profile::default_for_nodes(&counts)));
        // A further redundant volume is added for its space.
        let wants_space = self.follows_hardware() && self.store.cluster().has_redundant_volumes();
        remedy.or_else(|| spread::better_profile(present, &disks, metadata_count).filter(|_| !wants_space))
    }

    /// Returns the profile of `STANDARD` and its disks in service, unless its profile cannot be changed now.
    fn changeable_standard(&self, assumed: &Assumed) -> Option<(Profile, Vec<spread::Place>)> {
        self.store.require_level(level::CLASSES).ok()?;
        let topology = self.store.cluster().topology();
        let mut staying = topology.disks().iter().filter(|(id, _)| !assumed.leaving.contains(id));
        if staying.any(|(id, disk)| !disk.state().is_responsive() && topology.has_slot(*id)) {
            return None;
        }
        let settings = topology.classes().disk_pool(topology.classes().standard_pool())?;
        let disks = self.store.cluster().disks_for(settings, assumed).ok()?;
        Some((topology.standard_table().profile(), disks.into_values().collect()))
    }

    /// Returns the command that applies [`StorageClasses::suggestion`].
    pub fn suggested_command(&self) -> Option<String> {
        self.suggestion().map(command_for)
    }

    /// Fails until the feature level allows classes, and the write index shows the pool of every write.
    async fn require_classes(&self) -> Result<()> {
        let view = self.store.metadata().read().await?.view;
        level::require(view.as_ref(), level::CLASSES)?;
        if query::are_manifests_gathered(view.as_ref())? { Ok(()) } else { Err(Error::UpgradeUnfinished) }
    }
}

/// Adds to `plan` that the code will follow the hardware, or cease to.
fn with_choice(mut plan: ClassPlan, follows: Option<bool>) -> ClassPlan {
    plan.is_unchanged &= follows.is_none();
    plan.notes.extend(follows.map(|follows| match follows {
        true => "From now on, the erasure code follows the hardware.".to_owned(),
        false => "The erasure code no longer follows the hardware, until you set it to `auto`.".to_owned(),
    }));
    plan
}

/// Returns the command that changes `STANDARD` to `profile`.
fn command_for(profile: Profile) -> String {
    format!("stonecrop admin class set STANDARD --erasure {profile}")
}

/// Converts a failure of the cluster layer to `Unavailable`.
fn of_cluster(error: cluster::Error) -> Error {
    Error::metadata(&error)
}
