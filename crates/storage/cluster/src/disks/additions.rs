//! Adds storage directories to a running node. The node that owns the directory validates and performs the request.

use std::path::{Path, PathBuf};
use std::time::Duration;

use meta::{Consensus, level};
use placement::{DiskId, NodeId};
use serde::{Deserialize, Serialize};
use tokio::sync::{mpsc, oneshot};

use crate::cluster::Cluster;
use crate::disks::monitor::{Monitor, with_timeout};
use crate::disks::{Found, Site, check_disk_kind, look, resolve};
use crate::error::{Error, Result};
use crate::membership::fleet::Fleet;
use crate::rpc::{Call, Handler, HandlerFuture, Method, Response};

/// Timeout for a remote node to add a disk.
const DEADLINE: Duration = Duration::from_secs(60);

/// Maximum number of requests to add a directory that are queued for the disk monitor.
const QUEUE_LENGTH: usize = 16;

/// A request to add a directory, with the channel for its result.
pub(crate) struct Addition {
    path: PathBuf,
    kind: Option<String>,
    outcome: oneshot::Sender<Outcome>,
}

/// The ID of the added disk, or an error message for the operator.
type Outcome = std::result::Result<DiskId, String>;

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
        let (outcome, decided) = oneshot::channel();
        let stopping = |_| "the node is stopping".to_owned();
        self.0.send(Addition { path, kind, outcome }).await.map_err(|_| "the node is stopping".to_owned())?;
        decided.await.map_err(stopping)?
    }
}

impl Handler for Additions {
    fn handle(&self, _: NodeId, call: Call) -> HandlerFuture<'_> {
        Box::pin(async move {
            let (path, kind) = match call.method {
                Method::AddDiskOfKind => call.parse().map(|KindRequest { path, kind }| (path, Some(kind)))?,
                _ => call.parse().map(|Request { path }| (path, None))?,
            };
            Some(Response::new(&self.add(path, kind).await))
        })
    }
}

impl Monitor {
    /// Adds a directory and sends the result to the requester.
    pub(crate) async fn handle_addition(&mut self, addition: Addition) {
        let Addition { path, kind, outcome } = addition;
        let added = self.add(path, kind).await.map_err(|error| error.with_causes());
        // Sending the result fails if the requester has timed out. An added disk stays added.
        drop(outcome.send(added));
    }

    async fn add(&mut self, path: PathBuf, kind: Option<String>) -> Result<DiskId> {
        kind.as_deref().map_or(Ok(()), check_disk_kind)?;
        if !path.is_absolute() {
            return Err(Error::RelativePath { path });
        }
        let view = self.consensus.read().await?.view;
        // Run a round of disk monitoring first, which releases any disk that was just removed.
        self.look().await?;
        let (env, named, start) = (self.env.clone(), path.clone(), self.witnesses.start());
        let looked = self.env.blocking(move || look(&env, &resolve(&env, &named), start));
        let silent = || disk::Error::Failed { path: path.clone(), reason: "the disk is not responding".to_owned() };
        let site = with_timeout(&self.env, looked).await.ok_or_else(silent)??;
        let formatted = self.refuse(&Fleet::read(view.as_ref())?, &site)?;
        let replaces = self.disks.roster().at(&site.path).map(|(disk, _)| disk).filter(|disk| Some(*disk) != formatted);
        let (disk, cluster_disk) = self.disks.add(site.path.clone(), formatted, replaces, kind).await?;
        if !self.directories.contains(&site.path) {
            self.directories.push(site.path);
        }
        self.take_in(disk, cluster_disk).await?;
        Ok(disk)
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

/// Returns whether one directory contains the other.
fn nests(one: &Path, other: &Path) -> bool {
    one.starts_with(other) || other.starts_with(one)
}

impl Cluster {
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
        let view = self.consensus.read().await?.view;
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
        samples.add_postcard(1, "refused", &Outcome::Err("reason".to_owned()));
        let request = KindRequest { path: PathBuf::from("/disk"), kind: "hdd".to_owned() };
        samples.add_postcard(level::CLASSES, "request-with-kind", &request);
        samples.check();
    }
}
