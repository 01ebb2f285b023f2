//! [`Local`]: this node's identity and open disks. Obtaining them is the first step of a start or a recovery, and needs
//! no consensus.

use disk::DiskConfig;
use env::Env;

use crate::config::ClusterConfig;
use crate::disks::opening::{OpenDisks, open_disks, survey_all};
use crate::disks::{Site, with_added_disks};
use crate::error::{Error, Result};
use crate::links::Links;
use crate::membership::bootstrap::{Identity, identify};
use crate::membership::discovery::find_entry;

/// The identity and the open disks of this node.
pub(crate) struct Local {
    pub(crate) sites: Vec<Site>,
    pub(crate) identity: Identity,
    pub(crate) disk_config: DiskConfig,
    pub(crate) open: OpenDisks,
}

impl Local {
    /// Determines this node's identity, creating or joining a cluster as `config` specifies, and opens its disks.
    pub(crate) async fn open(env: &Env, config: &mut ClusterConfig, links: &Links) -> Result<Self> {
        if config.disks.is_empty() {
            return Err(Error::NoDisks);
        }
        let mut sites = survey_all(env, config).await?;
        find_entry(env, config, links, &sites).await?;
        let identity = identify(env, config, links, &mut sites).await?;
        let (look_env, cluster_id) = (env.clone(), identity.cluster_id);
        let mut sites = env.blocking(move || with_added_disks(&look_env, sites, cluster_id)).await;
        let lineage_id = identity.file.as_ref().map_or(identity.cluster_id, |file| file.lineage_id);
        config.meta.lineage_id = Some(lineage_id);
        let disk_config = DiskConfig {
            extent_size_max: config.extent_size_max,
            open_files_max: config.disk_files_max,
            write_queue_bytes: config.disk_queue_bytes,
            read_queue_bytes: config.disk_queue_bytes,
            index_bytes_max: config.disk_index_bytes,
            maintenance: config.maintenance,
            ..DiskConfig::new(identity.cluster_id)
        };
        let open = open_disks(env, &mut sites, &disk_config).await?;
        Ok(Self { sites, identity, disk_config, open })
    }
}
