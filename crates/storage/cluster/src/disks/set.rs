//! [`DiskSet`]: performs the steps that [`reconcile`] returns, one directory at a time.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

use disk::{Disk, DiskConfig};
use env::Env;
use meta::{View, level};
use placement::{DiskId, NodeId};

use super::kind::detect_kind;
use super::open::{admit, open_known, weight};
use super::reconcile::Step;
use super::roster::{Entry, Roster, RosterKeeper};
use super::wipe::delete_leftovers;
use crate::disks::cluster_disk::ClusterDisk;
use crate::disks::state::{DesiredState, DiskState, ObservedState};
use crate::error::Result;

/// The reason that is reported for an offline disk.
pub(crate) const OFFLINE: &str = "taken offline by an operator";

/// How the directory of a joining disk was specified.
#[derive(PartialEq, Eq)]
enum Origin {
    /// The directory is listed in the node's settings.
    Named,
    /// An operator added the directory at run time, and may have specified the disk kind.
    Added(Option<String>),
}

/// This node's roster of disks, and the settings for opening them.
pub(crate) struct DiskSet {
    env: Env,
    config: DiskConfig,
    node: NodeId,
    keeper: RosterKeeper,
    /// The disks that an operator added while the roster could not be changed, with the requested kinds.
    expected: BTreeMap<DiskId, Option<String>>,
}

impl DiskSet {
    pub(crate) fn new(env: Env, config: DiskConfig, node: NodeId, keeper: RosterKeeper) -> Self {
        Self { env, config, node, keeper, expected: BTreeMap::new() }
    }

    /// Makes `disk` count as added by an operator when it joins, unless the roster lists it already.
    pub(crate) fn expect_added(&mut self, disk: DiskId, kind: Option<String>) {
        if !self.roster().disks.contains_key(&disk) {
            self.expected.insert(disk, kind);
        }
    }

    pub(crate) fn roster(&self) -> &Roster {
        self.keeper.roster()
    }

    pub(crate) fn node(&self) -> NodeId {
        self.node
    }

    /// Performs a reconciliation `step` and returns the disk's resulting topology entry. `open` holds the disks that
    /// are already open. The roster is committed on return.
    ///
    /// # Errors
    ///
    /// [`Error::Disk`](crate::Error::Disk) when the directory cannot be used; otherwise the metadata's errors.
    pub(crate) async fn perform(
        &mut self,
        step: Step,
        open: &mut BTreeMap<DiskId, Arc<Disk>>,
    ) -> Result<(DiskId, ClusterDisk)> {
        match step {
            Step::Keep { disk, path } => {
                let handle = match open.remove(&disk) {
                    Some(handle) => handle,
                    None => self.open(path.clone()).await?,
                };
                self.moved(disk, path, handle.is_mount_point()).await?;
                Ok((disk, ClusterDisk::open(self.node, handle)))
            }
            Step::Admit { path, formatted, replaces } => {
                let handle = match formatted.and_then(|disk| open.remove(&disk)) {
                    Some(handle) => handle,
                    None => self.admit(path.clone(), formatted).await?,
                };
                let disk = DiskId(handle.identity().disk_id);
                let origin = self.expected.get(&disk).cloned().map_or(Origin::Named, Origin::Added);
                self.joined(disk, &handle, replaces, origin).await?;
                self.expected.remove(&disk);
                Ok((disk, ClusterDisk::open(self.node, handle)))
            }
            Step::Miss { disk, reason } => {
                let path = self.roster().disks.get(&disk).map(|entry| entry.path.clone()).unwrap_or_default();
                tracing::error!(%disk, path = %path.display(), reason, "disk is missing");
                Ok((disk, ClusterDisk::absent(self.node, path, reason)))
            }
        }
    }

    /// Adds the directory `path` as a disk at run time, replacing `replaces`. The roster is committed on return.
    ///
    /// # Errors
    ///
    /// As [`DiskSet::perform`].
    pub(crate) async fn add(
        &mut self,
        path: PathBuf,
        formatted: Option<DiskId>,
        replaces: Option<DiskId>,
        kind: Option<String>,
    ) -> Result<(DiskId, ClusterDisk)> {
        let handle = self.admit(path.clone(), formatted).await?;
        let files = self.env.files.clone();
        if formatted.is_some()
            && let Err(error) = self.env.blocking(move || delete_leftovers(files.as_ref(), &path)).await
        {
            tracing::warn!(%error, "cannot delete the files that an interrupted erasure has left");
        }
        let disk = DiskId(handle.identity().disk_id);
        self.joined(disk, &handle, replaces, Origin::Added(kind)).await?;
        Ok((disk, ClusterDisk::open(self.node, handle)))
    }

    /// Returns the disk's kind, if it has one.
    pub(crate) fn kind(&self, disk: DiskId) -> Option<&str> {
        self.roster().disks.get(&disk)?.kind.as_deref()
    }

    /// Records the `detected` kinds of those disks that have no kind yet.
    ///
    /// # Errors
    ///
    /// The metadata's errors.
    pub(crate) async fn note_kinds(&mut self, detected: &BTreeMap<DiskId, &str>) -> Result<()> {
        let change = |roster: &mut Roster| {
            for (id, entry) in roster.disks.iter_mut().filter(|(_, entry)| entry.kind.is_none()) {
                entry.kind = detected.get(id).map(|kind| (*kind).to_owned());
            }
        };
        self.keeper.change(change).await
    }

    /// Returns the reason why an open disk must be taken out of service, if there is one.
    pub(crate) fn reason_to_leave(&self, disk: DiskId) -> Option<&'static str> {
        match self.desired_state(disk) {
            DesiredState::Removed => Some("removed by an operator"),
            DesiredState::Offline | DesiredState::OfflineDraining => Some(OFFLINE),
            DesiredState::InService | DesiredState::Draining => None,
        }
    }

    /// Returns the disk's desired state.
    pub(crate) fn desired_state(&self, disk: DiskId) -> DesiredState {
        self.roster().disks.get(&disk).map(|entry| entry.state.desired()).unwrap_or_default()
    }

    /// Reloads the roster from `view` if that version is newer.
    ///
    /// # Errors
    ///
    /// As [`RosterKeeper::refresh`].
    pub(crate) fn refresh(&mut self, view: &dyn View) -> Result<()> {
        self.keeper.refresh(view)
    }

    /// Records in the roster which local disks are in service and which are full, so that all nodes see it.
    ///
    /// # Errors
    ///
    /// The metadata's errors.
    pub(crate) async fn note_states(&mut self, cluster_disks: &BTreeMap<DiskId, ClusterDisk>) -> Result<()> {
        let own = cluster_disks.iter().filter(|(_, cluster_disk)| cluster_disk.node == self.node);
        let observed = |cluster_disk: &ClusterDisk| match cluster_disk.disk() {
            Some(_) => ObservedState::InService { full: cluster_disk.state().is_full() },
            None => ObservedState::Absent,
        };
        let states: Vec<(DiskId, ObservedState)> =
            own.map(|(id, cluster_disk)| (*id, observed(cluster_disk))).collect();
        let change = |roster: &mut Roster| {
            for (id, observed) in &states {
                if let Some(entry) = roster.disks.get_mut(id) {
                    entry.state = entry.state.seen(*observed);
                }
            }
        };
        self.keeper.change(change).await
    }

    /// Records in the roster that `disks` are out of service.
    ///
    /// # Errors
    ///
    /// The metadata's errors.
    pub(super) async fn note_absent(&mut self, disks: &BTreeSet<DiskId>) -> Result<()> {
        let change = |roster: &mut Roster| {
            for (_, entry) in roster.disks.iter_mut().filter(|(id, _)| disks.contains(id)) {
                entry.state = entry.state.seen(ObservedState::Absent);
            }
        };
        self.keeper.change(change).await
    }

    /// Records in the roster that the directory of the removed `disk` need not be visited again.
    ///
    /// # Errors
    ///
    /// The metadata's errors.
    pub(super) async fn note_erased(&mut self, disk: DiskId) -> Result<()> {
        let change = |roster: &mut Roster| {
            if let Some(entry) = roster.disks.get_mut(&disk).filter(|entry| entry.state.is_removed()) {
                entry.is_added = false;
            }
        };
        self.keeper.change(change).await
    }

    async fn open(&self, path: PathBuf) -> Result<Arc<Disk>> {
        Ok(open_known(&self.env, &path, &self.config).await?)
    }

    /// Formats the directory `path` unless it holds the disk `formatted`, and opens it. The roster is unchanged.
    pub(super) async fn admit(&self, path: PathBuf, formatted: Option<DiskId>) -> Result<Arc<Disk>> {
        admit(&self.env, &path, formatted, &self.config).await
    }

    async fn moved(&mut self, disk: DiskId, path: PathBuf, is_mount_point: bool) -> Result<()> {
        let change = |roster: &mut Roster| {
            if let Some(entry) = roster.disks.get_mut(&disk) {
                entry.path.clone_from(&path);
                entry.is_mount_point = is_mount_point;
            }
        };
        self.keeper.change(change).await
    }

    async fn joined(&mut self, disk: DiskId, handle: &Disk, replaces: Option<DiskId>, origin: Origin) -> Result<()> {
        let (path, is_mount_point) = (handle.path().to_path_buf(), handle.is_mount_point());
        let before = self.roster().added().contains(&path);
        let is_added = before || origin != Origin::Named;
        let weight = weight(handle).await?;
        // A replacement inherits the kind, so that the storage classes of the old disk can be rebuilt on it.
        let inherited = self.kind(disk).or_else(|| self.kind(replaces?)).map(str::to_owned);
        let kind = match (&origin, inherited) {
            (Origin::Added(Some(kind)), _) => Some(kind.clone()),
            (_, Some(kind)) => Some(kind),
            (_, None) => self.detect_kind(path.clone()).await,
        };
        let entry = Entry { path: path.clone(), is_mount_point, weight, is_added, kind, ..Entry::default() };
        let change = |roster: &mut Roster| {
            // A removed disk stays listed, so that it is erased and not used if it returns.
            roster.disks.retain(|id, old| Some(*id) != replaces || old.state.is_removed());
            // A lost disk that rejoins keeps its desired state, unless the operator adds it explicitly.
            let ordered = roster.disks.get(&disk).filter(|_| origin == Origin::Named);
            let desired = ordered.map(|entry| entry.state.desired()).unwrap_or_default();
            roster.disks.insert(disk, Entry { state: DiskState::default().wanted(desired), ..entry.clone() });
        };
        self.keeper.change(change).await?;
        match replaces {
            Some(old) => {
                tracing::warn!(
                    %disk, replaces = %old, path = %path.display(),
                    "empty disk replaces a lost disk: keep the old disk until the rebuild is complete, because \
                     objects that cannot be rebuilt are lost without it"
                )
            }
            None => tracing::info!(%disk, path = %path.display(), "disk joined"),
        }
        Ok(())
    }

    /// Returns the kind that the kernel reports for the disk at `path`, if the feature level allows storing it.
    async fn detect_kind(&self, path: PathBuf) -> Option<String> {
        if self.keeper.level() < level::CLASSES {
            return None;
        }
        let env = self.env.clone();
        self.env.blocking(move || detect_kind(&env, &path)).await.map(str::to_owned)
    }
}
