//! [`Witnesses`]: the interface through which a running node reads and changes its epoch.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use jobs::{Group, Jobs};
use meta_engine::Opened;
use parking_lot::Mutex;
use placement::DiskId;
use tokio::sync::watch;

use super::aside::{self, AsideCopy};
use super::assessment::{Assessment, Context};
use super::choice::copy_id;
use super::count::Verdict;
use super::epoch::{Epoch, Floor, Place, Relation, start_of};
use super::file;
use super::keeper::{Keeper, Standing, Wish};
use super::passes::Passes;
use super::proof::Proof;
use crate::config::{ClusterConfig, Purpose};
use crate::disks::{marker, meta_directory};
use crate::doubt::DoubtId;
use crate::error::Result;

/// The epoch of this node. Clones share their state.
#[derive(Clone)]
pub(crate) struct Witnesses {
    pub(super) context: Context,
    pub(super) config: Arc<ClusterConfig>,
    /// The count of the start.
    proof: Proof,
    wishes: watch::Sender<Wish>,
    pub(super) standing: watch::Receiver<Standing>,
    keeper: Arc<Mutex<Option<Group>>>,
    /// Set if the node's changes stay in memory.
    pub(super) transience: Option<Transience>,
}

/// The circumstances of a start that writes nothing.
#[derive(Clone)]
pub(super) struct Transience {
    /// The message for the operator of a server.
    message: Option<String>,
    /// Whether a disk that looked fine has failed when the start used it.
    pub(super) has_failures: bool,
}

/// The metadata that a disk has when it enters service.
#[derive(Default)]
pub(crate) struct Arrival {
    /// Whether the disk has a mirror, which may be outdated.
    pub(crate) has_mirror: bool,
    /// The mirrors that are set aside on the disk.
    pub(crate) asides: Vec<AsideCopy>,
    /// Set if the disk has run apart from this node's history, and has no mirror that shows it.
    pub(crate) alien: Option<DoubtId>,
}

impl Witnesses {
    /// Returns the handle for `epoch`, which is on the disks. No keeper runs yet.
    pub(super) fn new(context: &Context, config: &ClusterConfig, proof: Proof, epoch: Epoch) -> Self {
        let wishes = watch::Sender::new(Wish { disks: epoch.places.clone(), ..Wish::default() });
        let epoch = Arc::new(epoch);
        let standing = watch::channel(Standing { proposed: epoch.clone(), committed: epoch, ..Standing::default() }).1;
        let (context, config) = (context.clone(), Arc::new(config.clone()));
        Self { context, config, proof, wishes, standing, keeper: Arc::default(), transience: None }
    }

    /// Returns the handle of a node that makes no epoch.
    pub(super) fn transient(context: &Context, config: &ClusterConfig, found: &Assessment, has_failures: bool) -> Self {
        let mut choices = found.choices().into_iter();
        let source = choices.find(|choice| !choice.is_aside && found.count.sources.contains(&choice.disk));
        let source = source.filter(|_| config.purpose == Purpose::Serve);
        let message = source.map(|source| found.proof().read_only(&source.id, config));
        let epoch = Epoch { mirrors: found.count.sources.clone(), ..found.count.base.clone() };
        Self {
            transience: Some(Transience { message, has_failures }),
            ..Self::new(context, config, found.proof(), epoch)
        }
    }

    /// Starts the keeper of the log in `opened`, and waits until the epoch lists exactly the working mirrors.
    pub(super) async fn start_keeper(&mut self, jobs: &Jobs, opened: Opened, passes: Passes) {
        let (env, first) = (&self.context.env, self.standing.borrow().clone());
        let number = first.committed.number;
        let standing;
        (standing, self.standing) = watch::channel(first);
        // From now on, no failed mirror leaves the list by itself.
        opened.log.list(&[]);
        let keeper = Keeper {
            env: env.clone(),
            node: self.context.node,
            opened,
            passes,
            pace: Default::default(),
            wishes: self.wishes.subscribe(),
            standing,
            number,
            renewals: 0,
            uncommitted: Vec::new(),
            backoffs: BTreeMap::new(),
        };
        self.keeper.lock().insert(jobs.group()).draining_service("witnesses", |_, _| keeper.run());
        self.wish(|_| {}).await;
    }

    /// Changes the wish, and waits until the keeper has acted on it or has ended.
    async fn wish(&self, change: impl FnOnce(&mut Wish)) {
        let mut version = 0;
        self.wishes.send_modify(|wish| {
            change(wish);
            assert!(
                wish.enlisted.keys().all(|disk| wish.disks.contains_key(disk)),
                "every enlisted disk is among the disks of the next epoch"
            );
            wish.version += 1;
            version = wish.version;
        });
        // An error means that the keeper has ended, and has stopped the log.
        drop(self.standing.clone().wait_for(|standing| version <= standing.version).await);
    }

    /// Makes the open `disks` the witnesses, except those that are `leaving`. Each disk has passed
    /// [`Witnesses::receive`]. A disk can fail to become a witness, and the last mirror cannot leave.
    pub(crate) async fn update(&self, disks: BTreeMap<DiskId, Place>, leaving: BTreeSet<DiskId>) {
        self.wish(|wish| {
            wish.enlisted.retain(|disk, _| !disks.contains_key(disk));
            (wish.disks, wish.leaving) = (disks, leaving);
            wish.disks.extend(wish.enlisted.clone());
        })
        .await;
    }

    /// Makes `disk` a witness although the roster does not list it yet. It stays one until an update includes it.
    pub(crate) async fn enlist(&self, disk: DiskId, place: Place) {
        self.wish(|wish| {
            wish.enlisted.insert(disk, place.clone());
            wish.disks.insert(disk, place);
        })
        .await;
    }

    /// Gives up on `disk`, if it was enlisted and no update has included it.
    pub(crate) async fn delist(&self, disk: DiskId) {
        self.wish(|wish| {
            if wish.enlisted.remove(&disk).is_some() {
                wish.disks.remove(&disk);
            }
        })
        .await;
    }

    /// Returns the directories of the witnesses that were added at run time.
    pub(crate) fn added(&self) -> BTreeMap<DiskId, Place> {
        let mut places = self.standing.borrow().committed.places.clone();
        places.retain(|_, place| place.is_added);
        places
    }

    /// Returns the blocking work that prepares `disk` at `path` for service. It sets the disk's mirror aside, unless
    /// the running metadata is known to have all acknowledged records of that mirror.
    pub(crate) fn receive(&self, disk: DiskId, path: &Path) -> impl FnOnce() -> Result<Arrival> + Send + use<> {
        let (env, path, wishes) = (self.context.env.clone(), path.to_path_buf(), self.wishes.clone());
        let (standing, is_transient) = (self.standing.clone(), self.transience.is_some());
        move || {
            if is_transient {
                return Ok(Arrival::default());
            }
            let ledger = file::read(&env, &path)?;
            // The epoch is read after the ledger, because the keeper may be writing a newer one to this disk.
            let relation = match marker::last_start(&env, &path) {
                // A release without epochs has used the disk since its ledger was written.
                Some(start) if start_of(file::read(&env, &path)?.number()) < start => Relation::Unlabelled,
                _ => standing.borrow().proposed.relation(disk, &ledger),
            };
            if relation != Relation::Known {
                aside::set_aside(&env, &path)?;
            }
            wishes.send_modify(|wish| wish.number_seen = wish.number_seen.max(ledger.number()));
            let asides = aside::list(&env, &path)?;
            let alien = ledger.epoch.filter(|_| relation == Relation::Alien && asides.is_empty());
            let has_mirror = meta_engine::may_be_mirror(&env, &meta_directory(&path));
            Ok(Arrival { has_mirror, asides, alien: alien.map(|epoch| DoubtId(epoch.id)) })
        }
    }

    /// Returns the blocking check whether the closed `disk` at `path` has run apart from this node's history.
    pub(crate) fn has_run_apart(&self, disk: DiskId, path: &Path) -> impl FnOnce() -> bool + Send + use<> {
        let (env, path) = (self.context.env.clone(), path.to_path_buf());
        let epoch = self.standing.borrow().proposed.clone();
        move || file::read(&env, &path).is_ok_and(|ledger| epoch.relation(disk, &ledger) == Relation::Alien)
    }

    /// Lists the slow mirrors again, so that a start can use any mirror. Call it before the metadata is closed.
    pub(crate) async fn prepare_stop(&self) {
        self.wish(|wish| (wish.is_stopping, wish.renewals) = (true, wish.renewals + 1)).await;
    }

    /// Makes an epoch although nothing has changed. A start then recognizes earlier images of a disk, and corrupt
    /// ledgers are rewritten.
    pub(crate) async fn renew(&self) {
        self.wish(|wish| wish.renewals += 1).await;
    }

    /// Waits until the keeper has ended. Call it after the metadata is closed, and before the disks are.
    pub(crate) async fn join(&self) {
        let keeper = self.keeper.lock().take();
        if let Some(keeper) = keeper
            && let Err(error) = keeper.stop().await
        {
            tracing::error!(%error, "the keeper of the epochs failed");
        }
    }

    /// Returns the count of the start.
    pub(crate) fn proof(&self) -> &Proof {
        &self.proof
    }

    /// Returns whether all changes of this node stay in memory.
    pub(crate) fn is_transient(&self) -> bool {
        self.transience.is_some()
    }

    pub(crate) fn is_witness(&self, disk: DiskId) -> bool {
        self.standing.borrow().committed.witnesses.contains(&disk)
    }

    /// Returns the witnesses.
    pub(crate) fn all(&self) -> BTreeSet<DiskId> {
        self.standing.borrow().committed.witnesses.clone()
    }

    /// Returns the disks whose mirrors have every acknowledged record.
    pub(crate) fn mirrors(&self) -> BTreeSet<DiskId> {
        let standing = self.standing.borrow();
        &standing.committed.mirrors & &standing.proposed.mirrors
    }

    /// Returns the number of this start.
    pub(crate) fn start(&self) -> u64 {
        start_of(self.standing.borrow().committed.number)
    }

    /// Returns the doubt from the last time that an operator accepted unproven metadata.
    pub(crate) fn doubt(&self) -> Option<DoubtId> {
        self.standing.borrow().committed.doubt
    }

    /// Returns what this node may have promised to other voters, and forgotten.
    pub(crate) fn floor(&self) -> Floor {
        self.standing.borrow().committed.floor.unwrap_or_default()
    }

    /// Returns why the node accepts no changes although a current mirror works, with the remedy.
    pub(crate) fn read_only(&self) -> Option<String> {
        if let Some(transience) = &self.transience {
            return transience.message.clone();
        }
        let Standing { proposed, committed, remaining, .. } = self.standing.borrow().clone();
        let remaining = remaining?;
        // Every remaining disk has passed all writes, so it holds the last epoch that reached pass 2.
        let source = *(&(&remaining & &committed.mirrors) & &proposed.mirrors).first()?;
        let proof = Proof::new(Verdict::Half, [&*committed, &*proposed].into_iter(), &remaining);
        Some(proof.read_only(&copy_id(source, proposed.id, false), &self.config))
    }

    /// Returns whether the node has stopped writing for lack of witnesses.
    pub(crate) fn is_read_only(&self) -> bool {
        self.is_transient() || self.standing.borrow().remaining.is_some()
    }
}
