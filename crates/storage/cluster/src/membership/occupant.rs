//! [`Occupant`]: what disks without a valid node file belong to, according to their metadata.

use std::collections::BTreeSet;

use env::Env;
use meta::{View, query};
use placement::{DiskId, NodeId};

use crate::code_choice::CodeChoice;
use crate::config::ClusterConfig;
use crate::disks::Site;
use crate::documents;
use crate::error::{Error, Result};
use crate::membership::bootstrap::BOOTSTRAP_NODE;
use crate::membership::fleet::Fleet;
use crate::security::{AUTHORITY, Authorities, NodeFile, NodeKey};
use crate::witness::{Position, Stored};

/// The prefixes of the documents that a server writes by itself, or for a login of the root user. Any other document
/// shows that the store is in use.
const OWN_DOCUMENTS: [&str; 9] =
    ["agreed/", "cluster/", "intent-epoch/", "node/", "scrub/", "iam/seal", "iam/stamp", "iam/token-salt", "iam/used/"];

/// More documents than an unused store has.
const DOCUMENT_COUNT_MAX: usize = 256;

/// The owner of disks that have no valid node file.
pub(super) enum Occupant {
    /// The disks were formatted by an interrupted first start or join, and have never had any state.
    Nothing,
    /// A single node with all its disks, and without a bucket, an identity, a storage class or any other setting.
    Unused,
    /// Any other single node.
    Single,
    /// The node that has created a cluster, and is still its only member. It issues its own node file.
    Founder {
        /// Whether it would be [`Self::Unused`] as a single node.
        is_unused: bool,
        /// Whether other nodes have joined and left.
        has_shrunk: bool,
    },
    /// A member of a cluster, with a new node file from the certificate authority in its metadata.
    Member(Box<NodeFile>),
    /// The metadata of a cluster in which no node has these disks.
    Stranger,
    /// The metadata is missing or unreadable, as on a storage node.
    Unknown(Error),
}

impl Occupant {
    /// Examines the disks of the cluster `cluster_id` in `sites`, without changing them.
    pub(super) async fn of(env: &Env, config: &ClusterConfig, cluster_id: u128, sites: &[Site]) -> Self {
        let stored = match Stored::open(env, config.meta, cluster_id, sites).await {
            Ok(Some(stored)) => stored,
            Ok(None) => return Self::Nothing,
            Err(error) => return Self::Unknown(error),
        };
        let (read_env, engine) = (env.clone(), stored.opened.engine.clone());
        let disks = sites.iter().filter_map(Site::disk).collect();
        let address = config.node.as_ref().map(|node| node.address.clone());
        let read = env.blocking(move || Self::read(&read_env, cluster_id, &stored, &disks, address)).await;
        engine.close().await;
        read.unwrap_or_else(Self::Unknown)
    }

    /// Examines the metadata on `disks`, for a node that starts at `address`. Blocks.
    fn read(
        env: &Env,
        cluster_id: u128,
        stored: &Stored,
        disks: &BTreeSet<DiskId>,
        address: Option<String>,
    ) -> Result<Self> {
        let view = stored.opened.engine.view();
        let (fleet, members) = (Fleet::read(view.as_ref())?, Position::read(&stored.opened)?.members);
        let listed = || fleet.nodes.members.iter().map(|(id, record)| (NodeId(*id), record.address.clone()));
        let nodes = Vec::from_iter(listed().chain(members.into_iter().map(|(id, address)| (NodeId(id), address))));
        // A disk that was removed from one node may have been added to another.
        let entries = fleet.all_disks().filter(|(_, id, _)| disks.contains(id));
        let owner = entries.min_by_key(|(_, _, entry)| entry.state.is_lost()).map(|(node, ..)| node);
        if nodes.iter().any(|(node, _)| *node != BOOTSTRAP_NODE) {
            let Some(node) = owner else { return Ok(Self::Stranger) };
            let stage = documents::read::<Authorities>(view.as_ref(), AUTHORITY)?.stage;
            return Ok(Self::Member(Box::new(NodeFile {
                credentials: stage.issue(env, cluster_id, node, NodeKey::generate(env))?,
                lineage_id: stored.opened.engine.lineage_id(),
                peers: listed().filter(|(other, _)| *other != node).collect(),
                storage_key: None,
            })));
        }
        let is_complete = stored.is_complete && fleet.all_disks().all(|(_, disk, _)| disks.contains(&disk));
        let is_unused = is_complete && !is_used(view.as_ref())?;
        if nodes.iter().any(|(_, address)| !address.is_empty()) {
            // A joining node may have received only the founder's first entries.
            let is_own = owner.is_some() || nodes.iter().any(|(_, known)| Some(known) == address.as_ref());
            let has_shrunk = !fleet.nodes.removed.is_empty();
            return Ok(if is_own { Self::Founder { is_unused, has_shrunk } } else { Self::Stranger });
        }
        Ok(match is_unused {
            true if nodes.is_empty() => Self::Nothing,
            true => Self::Unused,
            false if nodes.is_empty() => Self::Stranger,
            false => Self::Single,
        })
    }
}

/// Returns whether the state has anything that a user or an operator has created.
fn is_used(view: &dyn View) -> Result<bool> {
    let documents = query::documents(view, "", None, DOCUMENT_COUNT_MAX)?;
    let is_own = |name: &str| OWN_DOCUMENTS.iter().any(|prefix| name.starts_with(prefix));
    let classes = query::classes(view)?;
    Ok(documents.len() == DOCUMENT_COUNT_MAX
        || documents.iter().any(|(name, _)| !is_own(name))
        || !query::list_buckets_and_deleted(view, "", 1)?.buckets.is_empty()
        || classes.has_several()
        || !(classes.is_initial() || CodeChoice::read(view).follows()))
}
