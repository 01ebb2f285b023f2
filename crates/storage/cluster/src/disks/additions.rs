//! Adds storage directories to a running node. The node that owns the directory validates and performs the request.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use meta::{Consensus, View, level};
use placement::{DiskId, NodeId};
use serde::{Deserialize, Serialize};
use tokio::sync::{mpsc, oneshot};

use crate::cluster::Cluster;
use crate::disks::candidate::Candidate;
use crate::disks::location::locate;
use crate::disks::monitor::{Monitor, with_timeout};
use crate::disks::opening::close_disks;
use crate::disks::relief::{Relief, is_outgrown};
use crate::disks::replacement::ReplacementCheck;
use crate::disks::wipe::second_use;
use crate::disks::{Entry, Found, Site, check_disk_kind, look, resolve};
use crate::error::{Error, Result};
use crate::membership::fleet::Fleet;
use crate::metadata_access::{LocalCopy, MetadataAccess};
use crate::rpc::{Call, Handler, HandlerFuture, Method, Response};
use crate::witness::Place;

/// Timeout for a remote node to add a disk.
const DEADLINE: Duration = Duration::from_secs(60);

/// The time for which a request waits until a stalled node has caught up on its new disk.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(40);
/// The interval between two flushes and reads of such a node.
const CATCH_UP_INTERVAL: Duration = Duration::from_millis(500);

/// Maximum number of requests to add a directory that are queued for the disk monitor.
const QUEUE_LENGTH: usize = 16;

/// A request to add a directory with a kind, or to inspect one, with the channel for its result.
pub(crate) enum Addition {
    Add(PathBuf, Option<String>, oneshot::Sender<Outcome>),
    Inspect(PathBuf, oneshot::Sender<Outcome<Candidate>>),
}

/// The ID of the added disk, or an error message for the operator.
type Outcome<T = DiskId> = std::result::Result<T, String>;

/// Sends requests to add a directory to this node's disk monitor.
pub(crate) struct Additions(mpsc::Sender<Addition>);

/// The request head of the RPC [`Method::AddDisk`], which adds a directory as a disk. The response is an [`Outcome`].
#[derive(Serialize, Deserialize)]
struct Request {
    path: PathBuf,
}

/// The request head of the RPC [`Method::AddDiskOfKind`]. The response is an [`Outcome`].
#[derive(Serialize, Deserialize)]
struct KindRequest {
    path: PathBuf,
    kind: String,
}

impl Additions {
    /// Creates the queue of requests to add a directory. The receiver is for the disk monitor.
    pub(crate) fn queue() -> (Self, mpsc::Receiver<Addition>) {
        let (sender, receiver) = mpsc::channel(QUEUE_LENGTH);
        (Self(sender), receiver)
    }

    async fn add(&self, path: PathBuf, kind: Option<String>) -> Outcome {
        self.send(|outcome| Addition::Add(path, kind, outcome)).await
    }

    async fn inspect(&self, path: PathBuf) -> Outcome<Candidate> {
        self.send(|outcome| Addition::Inspect(path, outcome)).await
    }

    async fn send<T>(&self, request: impl FnOnce(oneshot::Sender<Outcome<T>>) -> Addition) -> Outcome<T> {
        let (outcome, decided) = oneshot::channel();
        let stopping = |_| "the node is stopping".to_owned();
        self.0.send(request(outcome)).await.map_err(|_| "the node is stopping".to_owned())?;
        decided.await.map_err(stopping)?
    }
}

impl Handler for Additions {
    fn handle(&self, _: NodeId, call: Call) -> HandlerFuture<'_> {
        Box::pin(async move {
            let (path, kind) = match call.method {
                Method::AddDiskOfKind => call.parse().map(|KindRequest { path, kind }| (path, Some(kind)))?,
                Method::InspectDirectory => {
                    return Some(Response::new(&self.inspect(call.parse::<Request>()?.path).await));
                }
                _ => call.parse().map(|Request { path }| (path, None))?,
            };
            Some(Response::new(&self.add(path, kind).await))
        })
    }
}

impl Monitor {
    /// Adds or inspects a directory, and sends the result to the requester.
    pub(crate) async fn handle_addition(&mut self, addition: Addition) {
        // Sending the result fails if the requester has timed out. An added disk stays added.
        match addition {
            Addition::Add(path, kind, to) => drop(to.send(self.add(path, kind).await.map_err(|it| it.with_causes()))),
            Addition::Inspect(path, to) => drop(to.send(self.candidate(path).await.map_err(|it| it.with_causes()))),
        }
    }

    /// Describes the directory `path`, unless its addition would be refused.
    async fn candidate(&mut self, path: PathBuf) -> Result<Candidate> {
        if !path.is_absolute() {
            return Err(Error::RelativePath { path });
        }
        let fleet = Fleet::read(self.consensus.read().await?.view.as_ref())?;
        let (site, formatted) = self.check_addition(&fleet, &path).await?;
        let roster = self.disks.roster();
        let known = formatted.filter(|disk| roster.disks.contains_key(disk));
        let (env, mut devices) = (self.env.clone(), self.devices.clone());
        super::kind::inspect_devices(&env, &self.probes, &self.publisher.current(), &mut devices).await;
        let replaces = known.or(roster.at(&site.path).map(|(disk, _)| disk));
        let inspected = self.env.blocking(move || {
            formatted.map_or_else(|| super::check_format(&env, &site.path), |_| Ok(()))?;
            Candidate::inspect(&env, devices, &site.path, replaces)
        });
        let silent = || disk::Error::Failed { path, reason: "the directory is not responding".to_owned() };
        with_timeout(&self.env, inspected).await.ok_or_else(silent)?
    }

    /// Checks that the directory `path` can be added. Returns it, and the ID of the disk in it, if it is formatted.
    async fn check_addition(&mut self, fleet: &Fleet, path: &Path) -> Result<(Site, Option<DiskId>)> {
        let site = self.inspect(path).await?;
        let formatted = self.refuse(fleet, &site)?;
        self.refuse_alias(path, &site).await?;
        if formatted.is_none() && self.disks.roster().at(&site.path).is_none() {
            let working = self.disks.roster().disks.values().filter(|entry| entry.state.is_responsive());
            let kept = working.filter(|entry| !entry.state.is_draining()).map(|entry| entry.path.clone()).collect();
            super::refuse_crowded_drive(&self.env, &self.config, kept, vec![site.path.clone()]).await?;
        }
        Ok((site, formatted))
    }

    async fn add(&mut self, path: PathBuf, kind: Option<String>) -> Result<DiskId> {
        kind.as_deref().map_or(Ok(()), check_disk_kind)?;
        if !path.is_absolute() {
            return Err(Error::RelativePath { path });
        }
        let Some(view) = view_unless_outgrown(&self.consensus, self.disks.node()).await? else {
            return self.add_while_stalled(&path, kind).await;
        };
        // Run a round of disk monitoring first, which releases any disk that was just removed.
        self.look().await?;
        let fleet = Fleet::read(view.as_ref())?;
        let (site, formatted) = self.check_addition(&fleet, &path).await?;
        let was_removed = fleet.all_disks().any(|(_, id, entry)| Some(id) == formatted && entry.state.is_removed());
        if was_removed && self.consensus.local().is_none() {
            let (env, path) = (self.env.clone(), site.path.clone());
            self.env.blocking(move || second_use::mark(&env, &path)).await?;
        }
        let replaces = self.disks.roster().at(&site.path).map(|(disk, _)| disk).filter(|disk| Some(*disk) != formatted);
        let (disk, cluster_disk) = self.disks.add(site.path.clone(), formatted, replaces, kind).await?;
        if !self.directories.contains(&site.path) {
            self.directories.push(site.path);
        }
        self.take_in(disk, cluster_disk).await?;
        Ok(disk)
    }

    /// Adds a directory to a node whose metadata has outgrown its disks. The disk gets a mirror first. It then joins in
    /// a round of the monitor, as soon as the node can change its roster.
    async fn add_while_stalled(&mut self, path: &Path, kind: Option<String>) -> Result<DiskId> {
        let site = self.inspect(path).await?;
        let formatted = self.refuse(&Fleet::read(self.consensus.newest().view.as_ref())?, &site)?;
        if formatted.is_some_and(|disk| self.disks.roster().disks.contains_key(&disk)) {
            let reason = "the disk was used before, and a stalled node needs an empty directory".to_owned();
            return Err(disk::Error::Failed { path: site.path, reason }.into());
        }
        self.refuse_alias(path, &site).await?;
        let access = self.consensus.clone();
        let LocalCopy { raft: consensus, witnesses, .. } = access.local().expect("only a mirror can be outgrown");
        let relief = Relief { env: &self.env, consensus, witnesses };
        relief.check_space(&site.path).await?;
        let disk = self.disks.admit(site.path.clone(), formatted).await?;
        let (id, hook, topology) =
            (DiskId(disk.identity().disk_id), self.disk_hook.lock().clone(), self.publisher.current());
        let others = topology.local_disks().map(|disk| disk.path().to_path_buf()).collect();
        let mirrored = async {
            // A start may rely on the keys of any witness.
            if let Some(hook) = hook {
                let path = site.path.clone();
                let prepared = self.env.blocking(move || hook(&path)).await;
                prepared.map_err(|source| Error::Io { operation: "prepare", path: site.path.clone(), source })?;
            }
            let place = Place { path: site.path.clone().into(), is_mount_point: site.is_mount_point, is_added: true };
            relief.put_mirror_on(&disk, place, others).await
        };
        let mirrored = mirrored.await;
        close_disks([disk]).await;
        // Even after a failure, a witness belongs to the node.
        if mirrored.is_ok() || witnesses.is_witness(id) {
            self.disks.expect_added(id, kind);
            if !self.directories.contains(&site.path) {
                self.directories.push(site.path.clone());
            }
        }
        mirrored?;
        let catching_up = async {
            loop {
                // This call repeats a flush that has failed for lack of space.
                consensus.engine().has_space();
                let pause = self.env.clock.sleep(CATCH_UP_INTERVAL);
                if consensus.catch_up().await.is_ok() {
                    return;
                }
                pause.await;
            }
        };
        if env::timeout(self.env.clock.as_ref(), CATCH_UP_TIMEOUT, catching_up).await.is_some() {
            self.look().await?;
        }
        if self.publisher.current().disk(id).is_some() { Ok(id) } else { Err(Error::CatchingUp { path: site.path }) }
    }

    async fn inspect(&mut self, path: &Path) -> Result<Site> {
        let (env, named, start) = (self.env.clone(), path.to_path_buf(), self.consensus.start_number());
        let subdirectory = self.config.subdirectory;
        let looked = self.env.blocking(move || {
            let directory = locate(env.files.as_ref(), named, subdirectory);
            look(&env, &resolve(&env, &directory), start)
        });
        let silent = || disk::Error::Failed { path: path.into(), reason: "the disk is not responding".to_owned() };
        with_timeout(&self.env, looked).await.ok_or_else(silent)?
    }

    /// Refuses to replace a needed disk under another path than its recorded one. The node that has received the
    /// command cannot resolve the path `named`, so [`Cluster::refuse_loss`] has not recognized the disk.
    async fn refuse_alias(&self, named: &Path, site: &Site) -> Result<()> {
        let is_given_up = |(disk, entry): (DiskId, &Entry)| site.disk() != Some(disk) && !entry.state.is_removed();
        if site.path.starts_with(named) || !self.disks.roster().at(&site.path).is_some_and(is_given_up) {
            return Ok(());
        }
        let silent = self.silent_disks();
        let check = ReplacementCheck { env: &self.env, metadata: &self.consensus, probes: &self.probes, silent };
        match check.are_silent_needed(self.disks.node()).await? {
            true => Err(Error::AliasOfNeeded { named: named.into(), recorded: site.path.clone() }),
            false => Ok(()),
        }
    }

    /// Checks that a directory can be added. Returns the ID of the disk in it, if it is already formatted.
    fn refuse(&self, fleet: &Fleet, site: &Site) -> Result<Option<DiskId>> {
        let path = site.path.clone();
        let topology = self.publisher.current();
        let node = self.disks.node();
        for (&disk, cluster_disk) in topology.disks().iter().filter(|(_, cluster_disk)| cluster_disk.node == node) {
            match cluster_disk.path == path {
                true if cluster_disk.local().is_some() => return Err(Error::AlreadyAdded { path, disk }),
                true => {}
                false if nests(&cluster_disk.path, &path) => {
                    return Err(Error::Nested { path, other: cluster_disk.path.clone() });
                }
                false => {}
            }
        }
        let was_mounted = self.disks.roster().at(&path).is_some_and(|(_, entry)| entry.is_mount_point);
        let identity = match &site.found {
            Found::Disk(identity) => identity,
            Found::Blank | Found::Nothing if was_mounted && !site.is_mount_point => {
                return Err(Error::Unmounted { path });
            }
            Found::Blank | Found::Nothing => return Ok(None),
            Found::Unreadable(error) => return Err(error.clone().into()),
        };
        if identity.cluster_id != self.cluster_id {
            let (found, expected) = (identity.cluster_id, self.cluster_id);
            return Err(disk::Error::AnotherCluster { path, found, expected }.into());
        }
        let disk = DiskId(identity.disk_id);
        match fleet.disks().find(|(_, id, _)| *id == disk) {
            Some((other, _, _)) if other != node => Err(Error::DiskElsewhere { path, disk, node: other }),
            Some((_, _, entry)) if topology.disk(disk).is_some() => {
                Err(Error::DuplicateDisk { first: entry.path.clone(), second: path })
            }
            Some(_) | None => Ok(Some(disk)),
        }
    }
}

/// Returns the current metadata, or `None` if `node`, which is this node, cannot read it for lack of space.
async fn view_unless_outgrown(consensus: &MetadataAccess, node: NodeId) -> Result<Option<Arc<dyn View>>> {
    if is_outgrown(consensus, node) {
        return Ok(None);
    }
    match consensus.read().await {
        Ok(reading) => Ok(Some(reading.view)),
        Err(_) if is_outgrown(consensus, node) => Ok(None),
        Err(error) => Err(error.into()),
    }
}

/// Returns whether one directory contains the other.
fn nests(one: &Path, other: &Path) -> bool {
    one.starts_with(other) || other.starts_with(one)
}

impl Cluster {
    /// Lets `node` inspect its directory `path`, and fails as [`Cluster::add_disk`] would.
    pub(crate) async fn inspect_directory(&self, node: NodeId, path: &Path) -> Result<Candidate> {
        let outcome = if self.node() == node {
            self.additions.inspect(path.to_owned()).await
        } else {
            let call = Call::new(Method::InspectDirectory, &Request { path: path.to_owned() }, DEADLINE);
            let outcome = self.links.peers.call(node, call).await.and_then(|response| response.parse(node));
            outcome.unwrap_or_else(|error| Err(error.to_string()))
        };
        outcome.map_err(|reason| Error::NotAdded { node: node.0, reason })
    }

    /// Adds the directory `path` on `node` as a disk, and returns the disk's ID. Durable on return.
    ///
    /// The directory may be blank or missing, or contain a removed or absent disk of this cluster. The disk is used
    /// immediately and after every restart, even if the node's settings do not list it. Without `kind`, the disk
    /// keeps its former kind, or that of the disk that it replaces, or gets the kind that the kernel reports.
    ///
    /// # Errors
    ///
    /// [`Error::NoSuchNode`]; [`Error::InvalidDiskKind`]; [`Error::NotAdded`] with the node's reason; [`Error::Meta`].
    pub async fn add_disk(&self, node: u64, path: &Path, kind: Option<&str>) -> Result<String> {
        let view = view_unless_outgrown(&self.consensus, self.node()).await?;
        let view = view.unwrap_or_else(|| self.consensus.newest().view);
        if let Some(kind) = kind {
            level::require(view.as_ref(), level::CLASSES)?;
            check_disk_kind(kind)?;
        }
        let fleet = Fleet::read(view.as_ref())?;
        drop(view);
        let (path, kind) = (path.to_path_buf(), kind.map(str::to_owned));
        if !fleet.nodes.members.contains_key(&node) {
            return Err(Error::NoSuchNode { node });
        }
        let outcome = if self.node().0 == node {
            self.additions.add(path, kind).await
        } else {
            let call = match kind {
                Some(kind) => Call::new(Method::AddDiskOfKind, &KindRequest { path, kind }, DEADLINE),
                None => Call::new(Method::AddDisk, &Request { path }, DEADLINE),
            };
            let response = self.links.peers.call(NodeId(node), call).await;
            let outcome = response.and_then(|response| response.parse::<Outcome>(NodeId(node)));
            outcome.unwrap_or_else(|error| Err(error.to_string()))
        };
        let disk = outcome.map_err(|reason| Error::NotAdded { node, reason })?;
        // The disk is added in any case. After a failure here, this node's topology shows it a moment later.
        drop(self.publish_changes().await);
        Ok(disk.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn directories_that_contain_each_other_are_told_from_neighbours() {
        let cases = [("/a/b", "/a", true), ("/a", "/a/b", true), ("/a/b", "/a/c", false), ("/a/b", "/a/bc", false)];
        for (one, other, expected) in cases {
            assert_eq!(nests(Path::new(one), Path::new(other)), expected, "{one} and {other}");
        }
    }

    #[test]
    fn golden_call_to_add_a_disk() {
        let mut samples = golden::Samples::new("call-add-disk");
        samples.add_postcard(1, "request", &Request { path: PathBuf::from("/disk") });
        samples.add_postcard(1, "added", &Outcome::Ok(DiskId(1 << 100)));
        samples.add_postcard(1, "refused", &<Outcome>::Err("reason".to_owned()));
        let request = KindRequest { path: PathBuf::from("/disk"), kind: "hdd".to_owned() };
        samples.add_postcard(level::CLASSES, "request-with-kind", &request);
        let (kind, [file_system_of, drive_of, replaces]) = (Some(request.kind), [1, 2, 3].map(|id| Some(DiskId(id))));
        let candidate = Candidate { weight: 300, free: 301, kind, file_system_of, drive_of, replaces };
        samples.add_postcard(9, "inspected", &Outcome::Ok(candidate));
        samples.check();
    }
}
