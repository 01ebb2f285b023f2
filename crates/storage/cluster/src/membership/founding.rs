//! Decides whether a start continues a store, joins a cluster or creates a store.
//!
//! 1. Disks with a valid node file are that member. Without one, their metadata shows what they are ([`Occupant`]).
//! 2. A node that is told to join never serves a store of its own. An unused store is set aside. A used one is refused,
//!    unless discovery makes it the first node of the cluster. The only member of a cluster counts as such a store if
//!    its token or the listed machines belong to another cluster. Without a token or a secret it cannot tell, and is
//!    refused unless it has had other members.
//! 3. Empty directories that had a store ([`StoreRecord`](crate::StoreRecord)) never get a new one. They may join a
//!    running cluster, unless a file system that had a disk is not mounted.
//! 4. The record of a single node does not hinder a start with `--join`, which gives that store up on purpose.
//!    Nor does it hinder a start on another port, if its directories were deleted from mounted file systems.
//!
//! Invariant: a store is created only on empty directories, with a new cluster ID.

use std::path::{Path, PathBuf};

use env::Env;

use crate::config::{ClusterConfig, Entry, NodeConfig, Purpose};
use crate::disks::opening::survey_all;
use crate::disks::{Site, marker};
use crate::error::{Error, Result};
use crate::links::Links;
use crate::membership::bootstrap::{BOOTSTRAP_NODE, Identity, cluster_of, create, join, node_file, refuse_unreadable};
use crate::membership::discovery::{Holding, find_entry, is_outsider};
use crate::membership::give_way::{give_way, resume};
use crate::membership::occupant::Occupant;
use crate::membership::role::Role;
use crate::membership::second_store::SecondStore;
use crate::security::{JoinToken, NodeFile, is_of_cluster};
use crate::store_record::Remembered;

/// Inspects the storage directories, and determines this node's identity. Formats blank directories when the node
/// creates or joins a cluster. After an interruption, the next start resumes from the state on the disks.
pub(super) async fn identify(env: &Env, config: &mut ClusterConfig, links: &Links) -> Result<(Vec<Site>, Identity)> {
    loop {
        config.follow_record(env).await;
        let mut sites = survey_all(env, config).await?;
        if config.purpose == Purpose::Serve && resume(env, &sites).await? {
            continue;
        }
        let records = recall(env, config, &sites).await?;
        let mut start = Start { env, config: &mut *config, links, records };
        let identity = match cluster_of(&sites) {
            Some((cluster_id, path)) => start.on_disks(&sites, cluster_id, path).await?,
            None => start.on_blank(&mut sites).await?,
        };
        if let Some(identity) = identity {
            return Ok((sites, identity));
        }
    }
}

/// Returns the records of the stores that `sites` had. Fails if such a store is absent and a disk of it is not mounted.
async fn recall(env: &Env, config: &ClusterConfig, sites: &[Site]) -> Result<Vec<Remembered>> {
    let Some(record) = config.record.clone() else { return Ok(Vec::new()) };
    let (read_env, present) = (env.clone(), cluster_of(sites).map(|(cluster_id, _)| cluster_id));
    env.blocking(move || {
        let others = if present.is_none() { record.overlapping(&read_env) } else { Vec::new() };
        let mut records = Vec::from_iter(record.own(&read_env).into_iter().chain(others));
        for Remembered { file, content } in &records {
            if let Some(content) = content.as_ref().filter(|content| Some(content.cluster_id) != present)
                && let Some(mount_point) = content.unmounted(read_env.files.as_ref())
            {
                return Err(
                    SecondStore::Unmounted { mount_point, disks: content.directories(), record: file.clone() }.into()
                );
            }
        }
        records.retain(|it| it.content.as_ref().is_none_or(|it| !record.supersedes(read_env.files.as_ref(), it)));
        Ok(records)
    })
    .await
}

/// One attempt to determine the identity. Its methods return `None` if the directories must be inspected again.
struct Start<'a> {
    env: &'a Env,
    config: &'a mut ClusterConfig,
    links: &'a Links,
    records: Vec<Remembered>,
}

impl Start<'_> {
    fn entry(&self) -> Option<&Entry> {
        self.config.node.as_ref().map(|node| &node.entry)
    }

    fn is_told_to_join(&self) -> bool {
        self.entry().is_some_and(|entry| !entry.seeds().is_empty())
    }

    /// Returns whether the node has a join token or the cluster secret.
    fn can_join(&self) -> bool {
        let has_secret = self.config.node.as_ref().is_some_and(|node| node.discovery.is_some());
        self.is_told_to_join() && (has_secret || matches!(self.entry(), Some(Entry::Join { .. })))
    }

    /// Returns the refusal to create a store, if a record forbids that.
    fn remembered(&self) -> Option<SecondStore> {
        let is_given_up =
            |record: &Remembered| self.is_told_to_join() && record.content.as_ref().is_some_and(|it| !it.is_member);
        let binding = Vec::from_iter(self.records.iter().filter(|record| !is_given_up(record)));
        let disks = binding.first()?.content.as_ref().map(|content| content.directories());
        let disks = disks.filter(|disks| !disks.is_empty()).unwrap_or_else(|| self.config.disks.clone());
        Some(SecondStore::Remembered { disks, records: binding.iter().map(|record| record.file.clone()).collect() })
    }

    /// Creates or joins a cluster on directories without a disk.
    async fn on_blank(&mut self, sites: &mut Vec<Site>) -> Result<Option<Identity>> {
        if self.config.purpose != Purpose::Serve {
            return Err(Error::NotMember { path: sites.swap_remove(0).path });
        }
        refuse_unreadable(sites)?;
        let remembered = self.remembered();
        let holding = remembered.as_ref().map_or(Holding::Nothing, Holding::Record);
        if !find_entry(self.env, self.config, self.links, sites, holding).await? {
            return Ok(None);
        }
        match (self.config.node.as_ref().map(|node| (node, &node.entry)), remembered) {
            (Some((node, Entry::Join { seeds, token })), _) => {
                join(self.env, self.config, self.links, sites, (node, seeds, &token.parse()?)).await.map(Some)
            }
            (_, Some(refusal)) => Err(refusal.into()),
            (Some((_, Entry::Member { .. })), None) => Err(Error::NeitherInitNorJoin),
            _ if self.config.role() == Role::Storage => Err(Error::StorageFirst),
            _ => create(self.env, self.config, self.links, sites).await.map(Some),
        }
    }

    /// Continues the cluster `cluster_id`, of which `path` has a disk, or sets its disks aside.
    async fn on_disks(&mut self, sites: &[Site], cluster_id: u128, path: PathBuf) -> Result<Option<Identity>> {
        let token_cluster = match self.entry() {
            Some(Entry::Join { token, .. }) => Some(token.parse::<JoinToken>()?.cluster_id),
            _ => None,
        };
        let file = match node_file(self.env, sites, cluster_id).await? {
            Some(file) => Some(file),
            None => match self.without_node_file(sites, cluster_id, &path).await? {
                Outcome::Changed => return Ok(None),
                Outcome::First => None,
                Outcome::Member(file) => Some(*file),
            },
        };
        let is_alone = self.config.purpose == Purpose::Serve && file.as_ref().is_none_or(|file| file.peers.is_empty());
        if token_cluster.is_some_and(|wanted| wanted != cluster_id) {
            let has_given_way = is_alone && give_way(self.env, self.config, sites).await?;
            return if has_given_way { Ok(None) } else { Err(Error::WrongCluster { path }) };
        }
        // A single node has no node file, and `--init` makes it the first node of a cluster.
        if self.entry() == Some(&Entry::Init) && self.config.purpose == Purpose::Serve && file.is_some() {
            return Err(Error::AlreadyStarted { path });
        }
        // The first node gets its node file after its metadata, so it must not create any.
        if file.as_ref().is_some_and(|file| file.credentials.node == BOOTSTRAP_NODE)
            && !self.has_any(sites, is_marked).await
            && matches!(Occupant::of(self.env, self.config, cluster_id, sites).await, Occupant::Nothing)
        {
            let (present, missing): (Vec<_>, Vec<_>) = sites.iter().partition(|site| site.disk().is_some());
            let missing = missing.iter().map(|site| site.path.clone()).collect();
            return Err(Error::MetadataMissing { present: present.len(), missing });
        }
        let names_others = |node: &NodeConfig| node.entry.seeds().iter().any(|seed| *seed != node.address);
        if is_alone
            && !self.can_join()
            && self.config.node.as_ref().is_some_and(names_others)
            && let Occupant::Founder { has_shrunk: false, .. } =
                Occupant::of(self.env, self.config, cluster_id, sites).await
        {
            let reason = "--join needs --token or --cluster-secret. This node is the only member of its own cluster: \
                          to serve that, omit --join";
            return Err(Error::NotAdmitted { reason: reason.to_owned() });
        }
        if is_alone && is_outsider(self.env, self.config, self.links, cluster_id, sites).await? {
            return self.set_aside(sites, &path).await.map(|_| None);
        }
        let node = file.as_ref().map_or(BOOTSTRAP_NODE, |file| file.credentials.node);
        Ok(Some(Identity { cluster_id, node, file }))
    }

    async fn without_node_file(&mut self, sites: &[Site], cluster_id: u128, path: &Path) -> Result<Outcome> {
        let has_damaged_file = self.has_any(sites, |env, path| is_of_cluster(env.files.as_ref(), path)).await;
        let mut contents = self.records.iter().filter_map(|record| record.content.as_ref());
        let was_member = has_damaged_file || contents.any(|it| it.is_member && it.cluster_id == cluster_id);
        let is_node = was_member || self.is_told_to_join() || self.config.role() == Role::Storage;
        let serves = self.config.purpose == Purpose::Serve;
        // A single node does not read its log twice at every start. It compares the members when it has opened the log.
        let is_single = self.config.node.is_none() && !was_member && self.config.purpose != Purpose::TakeOver;
        if is_single && (!serves || self.has_any(sites, is_marked).await) {
            return Ok(Outcome::First);
        }
        let lost = |reason: String| Err(SecondStore::NodeFileLost { path: path.into(), reason }.into());
        match Occupant::of(self.env, self.config, cluster_id, sites).await {
            Occupant::Member(file) => {
                tracing::warn!(node = file.credentials.node.0, "no disk has a valid node file: issuing a new one");
                Ok(Outcome::Member(file))
            }
            Occupant::Stranger => lost("the metadata assigns its disks to no node".to_owned()),
            Occupant::Unknown(Error::MetadataMissing { .. }) if is_node => {
                lost("none has metadata, as after a node was removed from the cluster".to_owned())
            }
            Occupant::Unknown(error) if is_node => {
                lost(format!("the metadata cannot be read: {}", error.with_causes()))
            }
            Occupant::Founder { .. } | Occupant::Unknown(_) => Ok(Outcome::First),
            _ if !serves => Ok(Outcome::First),
            Occupant::Nothing | Occupant::Unused if self.can_join() => self.set_aside(sites, path).await,
            Occupant::Nothing if has_damaged_file => lost("none has metadata".to_owned()),
            Occupant::Nothing => match self.remembered() {
                Some(refusal) => Err(refusal.into()),
                None => self.set_aside(sites, path).await,
            },
            Occupant::Unused | Occupant::Single if !self.is_told_to_join() => Ok(Outcome::First),
            Occupant::Unused => {
                Err(Error::NotAdmitted { reason: "--join needs --token or --cluster-secret".to_owned() })
            }
            Occupant::Single => {
                find_entry(self.env, self.config, self.links, sites, Holding::Store).await?;
                let is_first = self.entry() == Some(&Entry::Init);
                if is_first { Ok(Outcome::First) } else { Err(SecondStore::OwnStore { path: path.into() }.into()) }
            }
        }
    }

    /// Returns whether a disk in `sites` passes the blocking `test`.
    async fn has_any(&self, sites: &[Site], test: fn(&Env, &Path) -> bool) -> bool {
        let (env, sites) = (self.env.clone(), sites.to_vec());
        self.env.blocking(move || sites.iter().any(|site| site.disk().is_some() && test(&env, &site.path))).await
    }

    async fn set_aside(&self, sites: &[Site], path: &Path) -> Result<Outcome> {
        match give_way(self.env, self.config, sites).await? {
            true => Ok(Outcome::Changed),
            false => Err(SecondStore::OwnStore { path: path.into() }.into()),
        }
    }
}

/// Returns whether the disk at `path` may have belonged to a node with metadata. Blocks.
fn is_marked(env: &Env, path: &Path) -> bool {
    marker::is_marked(env, path).unwrap_or(true)
}

/// The identity of disks that have no valid node file.
enum Outcome {
    /// The disks were set aside.
    Changed,
    /// They are the first node of their store.
    First,
    /// They are the member with this new node file.
    Member(Box<NodeFile>),
}
