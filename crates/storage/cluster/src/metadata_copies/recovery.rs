//! [`MetadataCopy`]: makes a metadata node from the copy of a storage node, after the loss of all metadata nodes.
//!
//! The new node takes the ID of a lost one, which the storage nodes already know. It takes over with a doubt, because
//! it lacks the writes since the copy.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use env::{Env, UnixMillis};
use futures_util::future::BoxFuture;
use meta::{level, query};
use meta_engine::{MetaConfig, MetaEngine, Opened, PageRequest, PageSource, PagesFuture, SnapshotHeader};
use placement::NodeId;

use super::directory;
use crate::config::ClusterConfig;
use crate::disks::marker::mark;
use crate::disks::opening::survey_all;
use crate::disks::{check_format, format, meta_directory};
use crate::documents;
use crate::error::{Error, Result};
use crate::links::Links;
use crate::membership::bootstrap::keep_node_file;
use crate::membership::nodes::{NODES, Nodes};
use crate::membership::recovery::{StoppedNode, TERMS};
use crate::membership::role::Role;
use crate::security::{AUTHORITY, Authorities, NodeFile, NodeKey};
use crate::witness::{Position, count_objects, first_copy_id, transient};

/// A copy of the metadata, which is open for reading.
pub struct MetadataCopy {
    /// The cluster ID.
    pub cluster_id: u128,
    /// The number of take-overs before the copy, and its log index. Of two copies, the higher pair is the newer one.
    pub position: (u64, u64),
    /// The time of the last change in the copy.
    pub changed_at: Option<UnixMillis>,
    /// The number of current objects.
    pub object_count: u64,
    /// The lost node whose place the new one takes.
    pub node: NodeId,
    /// The role of that node.
    pub role: Role,
    /// The address that the node had.
    pub address: String,
    /// The other metadata nodes, which the operator deletes afterwards.
    pub others: Vec<NodeId>,
    path: PathBuf,
    engine: Arc<MetaEngine>,
    header: SnapshotHeader,
    file: NodeFile,
}

impl MetadataCopy {
    /// Opens the copy in `path`, which is its directory or the storage directory above. No byte there changes.
    ///
    /// # Errors
    ///
    /// [`Error::NoCopy`], [`Error::Meta`].
    pub fn open(env: &Env, path: PathBuf) -> BoxFuture<'_, Result<Self>> {
        Box::pin(async move {
            let (look_env, named) = (env.clone(), path.clone());
            let is_disk = env.blocking(move || directory::exists(&look_env, &named)).await?;
            let path = if is_disk { directory::of(&path) } else { path };
            let (look_env, named) = (env.clone(), path.clone());
            if !env.blocking(move || meta_engine::may_be_mirror(&look_env, &named)).await {
                return Err(no_copy(
                    &path,
                    "it has no copy of the metadata: look for `meta-copy*` on each storage node",
                ));
            }
            let config =
                MetaConfig { is_transient: true, is_proven_current: true, mirror_count: 1, ..Default::default() };
            let opened = MetaEngine::open(&transient(env), std::slice::from_ref(&path), config).await;
            let opened = opened.map_err(|error| damaged(&path, error))?;
            let (engine, read_env) = (opened.engine.clone(), env.clone());
            let copy = match engine.snapshot().await {
                Ok(Some(header)) => env.blocking(move || Self::read(&read_env, path, &opened, header)).await,
                Ok(None) => Err(no_copy(&path, "this copy is unfinished: use another directory `meta-copy*`")),
                Err(error) => Err(error.into()),
            };
            if copy.is_err() {
                engine.close().await;
            }
            copy
        })
    }

    /// Describes the `opened` copy, and chooses the node to replace. One without shards is preferred. Blocks.
    fn read(env: &Env, path: PathBuf, opened: &Opened, header: SnapshotHeader) -> Result<Self> {
        let (view, members) = (opened.engine.view(), Position::read(opened)?.members);
        let nodes: Nodes = documents::read(view.as_ref(), NODES)?;
        let candidates = nodes.members.iter().filter(|(id, record)| members.contains_key(id) && !record.leaving);
        let chosen = candidates.min_by_key(|(_, record)| record.role.stores_shards());
        let (&id, record) = chosen.ok_or_else(|| no_copy(&path, "the copy lists no metadata node"))?;
        let stage = documents::read::<Authorities>(view.as_ref(), AUTHORITY)?.stage;
        let (node, cluster_id) = (NodeId(id), stage.signer()?.cluster_id()?);
        let others = nodes.members.iter().filter(|(other, _)| **other != id);
        Ok(Self {
            cluster_id,
            position: (header.applied().term / TERMS, header.applied().index),
            changed_at: query::last_change(view.as_ref())?,
            object_count: count_objects(view.as_ref())?,
            node,
            role: record.role,
            address: record.address.clone(),
            others: nodes.metadata_ids().filter(|other| *other != node).collect(),
            path,
            engine: opened.engine.clone(),
            header,
            file: NodeFile {
                credentials: stage.issue(env, cluster_id, node, NodeKey::generate(env))?,
                lineage_id: opened.engine.lineage_id(),
                peers: others.map(|(id, record)| (NodeId(*id), record.address.clone())).collect(),
                storage_key: None,
            },
        })
    }

    /// Makes the empty `directories` those of the only voter, in a new generation. Verifies every page of the copy.
    /// Durable on return. No server serves from the directories that an interruption leaves without further consent.
    ///
    /// # Errors
    ///
    /// [`Error::NotEmpty`], [`Error::MetadataNodeLeft`], [`Error::NoCopy`]; as [`StoppedNode::take_over`].
    pub fn restore<'a>(&'a self, env: &'a Env, directories: Vec<PathBuf>) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let config = ClusterConfig::new(directories);
            let sites = survey_all(env, &config).await?;
            let paths = Vec::from_iter(sites.into_iter().map(|site| site.path));
            let (look_env, all) = (env.clone(), paths.clone());
            if let Some(path) =
                env.blocking(move || all.into_iter().find(|it| check_format(&look_env, it).is_err())).await
            {
                return Err(Error::NotEmpty { path });
            }
            self.refuse_survivors(env).await?;
            // The marker keeps a start from creating metadata, and the mirror gets its name only when it is complete.
            let (format_env, all, cluster_id) = (env.clone(), paths.clone(), self.cluster_id);
            let prepare =
                move |path: &PathBuf| format(&format_env, path, cluster_id).and_then(|()| mark(&format_env, path, 0));
            env.blocking(move || all.iter().try_for_each(prepare)).await?;
            keep_node_file(env, paths.clone(), self.file.clone()).await?;
            let first = survey_all(env, &config).await?.into_iter().find_map(|site| Some((site.disk()?, site.path)));
            let (disk, path) = first.ok_or(Error::NoDisks)?;
            let meta = MetaConfig { lineage_id: Some(self.file.lineage_id), mirror_count: 1, ..config.meta };
            let engine = MetaEngine::open(env, &[directory::of(&path)], meta).await?.engine;
            let restored = engine.restore_from_peer(&self.header, self).await;
            engine.close().await;
            restored.map_err(|error| damaged(&self.path, error))?;
            let rename_env = env.clone();
            env.blocking(move || directory::rename(&rename_env, &path, &meta_directory(&path))).await?;
            StoppedNode::take_over(env, paths, Some(first_copy_id(disk))).await
        })
    }

    /// Fails if a metadata node responds, because the new generation would supersede its newer metadata.
    async fn refuse_survivors(&self, env: &Env) -> Result<()> {
        let links = Links::new(env, jobs::Jobs::new(env), level::HIGHEST, Vec::new(), None);
        let others = self.file.peers.iter().filter(|(node, _)| self.others.contains(node)).cloned();
        for (node, address) in others.chain([(self.node, self.address.clone())]) {
            if links.is_running(&self.file.credentials, node, &address).await? {
                return Err(Error::MetadataNodeLeft { node, address });
            }
        }
        Ok(())
    }

    /// Closes the copy.
    pub async fn close(self) {
        self.engine.close().await;
    }
}

impl PageSource for MetadataCopy {
    fn pages(&self, request: PageRequest) -> PagesFuture<'_> {
        Box::pin(self.engine.serve(request))
    }
}

fn no_copy(path: &Path, reason: &str) -> Error {
    Error::NoCopy { path: path.to_owned(), reason: reason.to_owned() }
}

fn damaged(path: &Path, error: meta_engine::Error) -> Error {
    no_copy(path, &format!("{}. If this copy is incomplete or damaged, use another", Error::from(error).with_causes()))
}
