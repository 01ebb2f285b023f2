//! Determines this node's identity: reads it from the disks, or obtains one by creating or joining a cluster.

use disk::Disk;
use env::Env;
use placement::{NodeId, Profile};

use crate::config::{ClusterConfig, NodeConfig, Purpose};
use crate::disks::opening::survey_all;
use crate::disks::{Found, Site, format, refuse_crowded_drive};
use crate::error::{Error, Result};
use crate::links::Links;
use crate::membership::founding::identify;
use crate::membership::join::JoinClient;
use crate::membership::role::Role;
use crate::security::{JoinToken, NodeFile, NodeKey, PublicKey, read_node_file, write_node_file};
use crate::witness::refuse_lost_directory;

/// The ID of the node that creates a cluster.
pub(crate) const BOOTSTRAP_NODE: NodeId = NodeId(1);

/// The identity of this node.
#[derive(Clone)]
pub(crate) struct Identity {
    pub(crate) cluster_id: u128,
    pub(crate) node: NodeId,
    /// The identity file (node file) from the node's disks. `None` for a node that has always run standalone.
    pub(crate) file: Option<NodeFile>,
}

impl Identity {
    /// Returns the key with which this node has joined, if it is a storage node.
    pub(crate) fn storage_key(&self) -> Option<PublicKey> {
        self.file.as_ref()?.storage_key
    }

    /// Adopts the newest node file on the disks of `sites`. A disk that has missed a rotation of the CA has credentials
    /// that the other nodes refuse.
    ///
    /// # Errors
    ///
    /// [`Error::Certificate`].
    pub(crate) async fn refresh(&mut self, env: &Env, links: &Links, sites: &[Site]) -> Result<()> {
        let Some(file) = &mut self.file else { return Ok(()) };
        let paths: Vec<_> = sites.iter().filter(|site| site.disk().is_some()).map(|site| site.path.clone()).collect();
        let (read_env, known) = (env.clone(), file.clone());
        let read = move |path: std::path::PathBuf| read_node_file(&read_env, &path).ok().flatten();
        let newest = env.blocking(move || paths.into_iter().filter_map(read).fold(known, newer)).await;
        if newest.credentials.trust != file.credentials.trust {
            links.renew(&newest.credentials)?;
            *file = newest;
        }
        Ok(())
    }
}

/// Inspects the storage directories, and determines this node's identity. Runs discovery if they are blank.
///
/// # Errors
///
/// An [`Error`] that tells the operator what to do.
pub(crate) async fn enter(env: &Env, config: &mut ClusterConfig, links: &Links) -> Result<(Vec<Site>, Identity)> {
    if config.disks.is_empty() {
        return Err(Error::NoDisks);
    }
    let (sites, identity) = Box::pin(identify(env, config, links)).await?;
    let (node, wanted) = (identity.node, config.role());
    match identity.storage_key() {
        Some(_) if config.purpose != Purpose::Serve => Err(Error::NoMetadata { node }),
        Some(_) if wanted != Role::Storage => Err(Error::RoleChanged { node, existing: Role::Storage, wanted }),
        _ => Ok((sites, identity)),
    }
}

/// Returns the cluster of the disks in `sites`, and the directory of one of them.
pub(super) fn cluster_of(sites: &[Site]) -> Option<(u128, std::path::PathBuf)> {
    sites.iter().find_map(|site| match &site.found {
        Found::Disk(identity) => Some((identity.cluster_id, site.path.clone())),
        _ => None,
    })
}

/// Joins the cluster of `token` through `seeds`, and formats the blank `sites`.
pub(super) async fn join(
    env: &Env,
    config: &ClusterConfig,
    links: &Links,
    sites: &mut Vec<Site>,
    (node, seeds, token): (&NodeConfig, &[String], &JoinToken),
) -> Result<Identity> {
    refuse_crowded_drive(env, config, Vec::new(), sites.iter().map(|site| site.path.clone()).collect()).await?;
    let key = NodeKey::generate(env);
    links.bind(&node.address).await?;
    let file = JoinClient { token, seeds, node, key }.join(env, &links.levels).await?;
    tracing::info!(node = file.credentials.node.0, "this node was admitted to the cluster");
    if let Some(record) = &config.record {
        record.note_admission(env, token.cluster_id).await;
    }
    format_all(env, config, sites, token.cluster_id, Some(file.clone())).await?;
    Ok(Identity { cluster_id: token.cluster_id, node: file.credentials.node, file: Some(file) })
}

/// Formats the blank `sites` as the disks of a new cluster.
pub(super) async fn create(
    env: &Env,
    config: &ClusterConfig,
    links: &Links,
    sites: &mut Vec<Site>,
) -> Result<Identity> {
    let (look_env, blank) = (env.clone(), sites.clone());
    env.blocking(move || refuse_lost_directory(&look_env, &blank)).await?;
    refuse_crowded_drive(env, config, Vec::new(), sites.iter().map(|site| site.path.clone()).collect()).await?;
    let profile = initial_profile(config, sites.len())?;
    if let Some(node) = &config.node {
        links.bind(&node.address).await?;
    }
    let cluster_id = env.random_u128();
    let cluster = format!("{cluster_id:032x}");
    tracing::info!(cluster, disks = sites.len(), %profile, "creating a new cluster");
    format_all(env, config, sites, cluster_id, None).await?;
    Ok(Identity { cluster_id, node: BOOTSTRAP_NODE, file: None })
}

/// Returns the erasure coding profile for a new cluster. A cluster node may start with too few disks and wait for those
/// of the other nodes.
///
/// # Errors
///
/// [`Error::TooFewDisks`], [`Error::ProfileNeeded`].
pub(crate) fn initial_profile(config: &ClusterConfig, disks: usize) -> Result<Profile> {
    if !config.role().stores_shards() {
        return config.profile.ok_or(Error::ProfileNeeded);
    }
    let discovery = config.node.as_ref().and_then(|node| node.discovery.as_ref());
    let (nodes, metadata_count) = discovery.map_or((1, 0), |all| (all.listed.len().max(1), all.metadata_count));
    // Assume that the other data nodes have as many disks as this one, because all are started with the same command.
    let mut disk_counts = vec![disks; nodes - metadata_count];
    disk_counts.resize(nodes, 0);
    let profile = config.first_profile(&disk_counts)?;
    let waits = config.node.is_some() && (config.profile.is_some() || 1 < nodes);
    if disks < profile.shards() && !waits { Err(Error::TooFewDisks { profile, disks }) } else { Ok(profile) }
}

/// Writes the node file to every disk that is present. Durable on return.
///
/// Blank directories are skipped, because they could not be formatted with a file in them.
///
/// # Errors
///
/// [`Error::Io`] when the write fails on every disk.
pub(crate) async fn keep_node_file(env: &Env, paths: Vec<std::path::PathBuf>, file: NodeFile) -> Result<()> {
    let write_env = env.clone();
    env.blocking(move || {
        let mut failed = None;
        let mut kept = 0;
        for path in paths.into_iter().filter(|path| Disk::inspect(&write_env, path).is_ok()) {
            match write_node_file(&write_env, &path, &file) {
                Ok(()) => kept += 1,
                Err(error) => {
                    tracing::warn!(path = %path.display(), %error, "cannot write a copy of the node file");
                    failed = Some(error);
                }
            }
        }
        match (kept, failed) {
            (0, Some(error)) => Err(error),
            _ => Ok(()),
        }
    })
    .await
}

/// Writes `file` to the disk at `path`, unless the disk's copy has the same key and CAs. Durable on return.
///
/// # Errors
///
/// [`Error::Io`], [`Error::Disk`].
pub(crate) async fn ensure_node_file(env: &Env, path: std::path::PathBuf, file: NodeFile) -> Result<()> {
    let write_env = env.clone();
    env.blocking(move || {
        Disk::inspect(&write_env, &path)?;
        let found = read_node_file(&write_env, &path).ok().flatten().map(|found| found.credentials);
        let wanted = &file.credentials;
        if !found.is_some_and(|found| found.key.pkcs8() == wanted.key.pkcs8() && found.trust == wanted.trust) {
            return write_node_file(&write_env, &path, &file);
        }
        // The write of this copy may have failed after its rename.
        write_env.files.sync_directory(&path).map_err(|source| Error::Io { operation: "sync", path, source })
    })
    .await
}

/// Copies the newest node file of `others` to the disk at `path`, so that the node can start from that disk alone. A
/// failure is only logged, because the next certificate renewal writes the file again.
pub(crate) async fn copy_node_file(env: &Env, others: Vec<std::path::PathBuf>, path: std::path::PathBuf) {
    let copy_env = env.clone();
    let copied = env.blocking(move || {
        let file = others
            .iter()
            .chain([&path])
            .filter_map(|other| read_node_file(&copy_env, other).ok().flatten())
            .reduce(newer);
        file.map_or(Ok(()), |file| write_node_file(&copy_env, &path, &file))
    });
    if let Err(error) = copied.await {
        tracing::warn!(%error, "cannot write a copy of the node file");
    }
}

/// Fails if any directory is unreadable.
///
/// # Errors
///
/// The error of the first unreadable directory.
pub(crate) fn refuse_unreadable(sites: &[Site]) -> Result<()> {
    for site in sites {
        if let Found::Unreadable(error) = &site.found {
            return Err(error.clone().into());
        }
    }
    Ok(())
}

/// Formats all storage directories as disks of the cluster, and inspects them again.
async fn format_all(
    env: &Env,
    config: &ClusterConfig,
    sites: &mut Vec<Site>,
    cluster_id: u128,
    file: Option<NodeFile>,
) -> Result<()> {
    for site in sites.iter() {
        let (format_env, path, file) = (env.clone(), site.path.clone(), file.clone());
        env.blocking(move || {
            format(&format_env, &path, cluster_id)?;
            file.map_or(Ok(()), |file| write_node_file(&format_env, &path, &file))
        })
        .await?;
    }
    *sites = survey_all(env, config).await?;
    Ok(())
}

/// Returns `other` if it is a later file of the same node, and otherwise `first`.
fn newer(first: NodeFile, other: NodeFile) -> NodeFile {
    let (known, found) = (&first.credentials, &other.credentials);
    let is_same_node = (known.cluster_id, known.node) == (found.cluster_id, found.node);
    if is_same_node && known.trust.serial < found.trust.serial { other } else { first }
}

/// Reads the node file from the first disk that has one. [`Identity::refresh`] looks for a newer copy.
pub(super) async fn node_file(env: &Env, sites: &[Site], cluster_id: u128) -> Result<Option<NodeFile>> {
    let is_disk = |site: &&Site| matches!(site.found, Found::Disk(_));
    let paths: Vec<_> = sites.iter().filter(is_disk).map(|site| site.path.clone()).collect();
    let read_env = env.clone();
    env.blocking(move || {
        let mut outcome = Ok(None);
        for path in paths {
            let watch = read_env.files.watch(&path);
            match read_node_file(&read_env, &path) {
                Ok(Some(file)) if file.credentials.cluster_id == cluster_id => return Ok(Some(file)),
                Ok(_) => {}
                Err(error @ Error::UnknownFormat { .. }) => return Err(error),
                // The disk may respond again during this start, which must not take the node for a standalone one.
                Err(error) if watch.is_missed() => outcome = Err(error),
                Err(error) => tracing::warn!(path = %path.display(), %error, "cannot read a copy of the node file"),
            }
        }
        outcome
    })
    .await
}
