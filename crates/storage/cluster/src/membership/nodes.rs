//! The metadata documents for the list of nodes, the join tokens and other shared values
//! (`docs/formats/cluster-documents.md`).

use std::collections::BTreeMap;

use placement::{NodeId, RackId};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::admin::DiskCommand;
use crate::disks::state::DesiredState;
use crate::documents::Document;
use crate::error::{Error, Result};
use crate::membership::role::Role;
use crate::security::{PublicKey, TokenRecord};

/// Name of the document that lists the [`Nodes`].
pub(crate) const NODES: &str = "cluster/nodes";

/// Name of the document that lists the valid [`Tokens`].
pub(crate) const TOKENS: &str = "cluster/tokens";

/// Format version of the metadata documents for nodes, join tokens and other cluster-wide values.
const VERSION: u8 = 1;
/// The version of the list of nodes that appends their roles. It is written only if a node has a role other than `all`.
const WITH_ROLES: u8 = 2;

/// One node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct NodeRecord {
    /// The `HOST:PORT` at which other nodes reach the node. Empty for a standalone node.
    pub(crate) address: String,
    /// The node's failure domain: the name of a rack, a room or a zone.
    pub(crate) rack: String,
    /// The public key that the node joined with. A repeated join request with this key gets the same node ID.
    pub(crate) public_key: Option<PublicKey>,
    /// Whether the node's removal was requested. It is removed once its disks are empty.
    pub(crate) leaving: bool,
    /// The role, which [`WITH_ROLES`] stores after the list.
    #[serde(skip)]
    pub(crate) role: Role,
}

/// The cluster's nodes by ID. IDs are never reused.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Nodes {
    /// The current members.
    pub(crate) members: BTreeMap<u64, NodeRecord>,
    /// The IDs of former members.
    pub(crate) removed: Vec<u64>,
}

/// The tokens with which nodes may join.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Tokens {
    /// The join tokens that had not expired when the latest one was created.
    pub(crate) records: Vec<TokenRecord>,
}

/// An opaque value that all nodes share, or `None` until it is set. The caller defines its format.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Agreed(pub(crate) Option<Vec<u8>>);

impl Nodes {
    pub(crate) fn get(&self, node: NodeId) -> Option<&NodeRecord> {
        self.members.get(&node.0)
    }

    pub(crate) fn ids(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.members.keys().copied().map(NodeId)
    }

    /// Returns whether the disks of `node` hold shards.
    pub(crate) fn stores_shards(&self, node: NodeId) -> bool {
        self.get(node).is_none_or(|node| node.role.stores_shards())
    }

    /// Returns the IDs of the nodes that store the metadata.
    pub(crate) fn metadata_ids(&self) -> impl Iterator<Item = NodeId> {
        self.members.iter().filter(|(_, node)| node.role.stores_metadata()).map(|(id, _)| NodeId(*id))
    }

    /// Returns the IDs of the storage nodes.
    pub(crate) fn storage_ids(&self) -> impl Iterator<Item = NodeId> {
        self.members.iter().filter(|(_, node)| !node.role.stores_metadata()).map(|(id, _)| NodeId(*id))
    }

    /// Refuses a start of `node` with the role `wanted` if it has joined with another one.
    ///
    /// # Errors
    ///
    /// [`Error::RoleChanged`].
    pub(crate) fn check_role(&self, node: NodeId, wanted: Role) -> Result<()> {
        match self.get(node) {
            Some(record) if record.role != wanted => Err(Error::RoleChanged { node, existing: record.role, wanted }),
            _ => Ok(()),
        }
    }

    /// Returns the effective desired state of a disk of `node`, given the disk's own desired state `disk`. A leaving
    /// node drains all its disks.
    pub(crate) fn desired_state(&self, node: NodeId, disk: DesiredState) -> DesiredState {
        let leaves = self.get(node).is_some_and(|node| node.leaving);
        if leaves { disk.after(DiskCommand::Drain) } else { disk }
    }

    /// Removes `node` if it is still marked as leaving. Returns whether it was removed.
    pub(crate) fn remove_if_leaving(&mut self, node: NodeId) -> bool {
        let leaves = self.get(node).is_some_and(|node| node.leaving);
        if leaves {
            self.members.remove(&node.0);
            self.removed.push(node.0);
        }
        leaves
    }

    /// Returns a node ID that has never been used.
    pub(crate) fn next_id(&self) -> NodeId {
        let used = self.members.keys().chain(&self.removed).max().copied().unwrap_or(0);
        NodeId(used + 1)
    }

    /// Returns the rack ID of each node. Racks are numbered in the order of their names.
    pub(crate) fn racks(&self) -> BTreeMap<NodeId, RackId> {
        let mut names: Vec<&str> = self.members.values().map(|node| node.rack.as_str()).collect();
        names.sort_unstable();
        names.dedup();
        let rack = |name: &str| names.iter().position(|other| *other == name).and_then(|at| u32::try_from(at).ok());
        self.members.iter().map(|(&id, node)| (NodeId(id), RackId(rack(&node.rack).unwrap_or(0)))).collect()
    }
}

impl Document for Nodes {
    const WHAT: &'static str = "list of nodes";

    fn encode(&self) -> Vec<u8> {
        let roles: BTreeMap<u64, Role> =
            self.members.iter().map(|(id, node)| (*id, node.role)).filter(|(_, role)| *role != Role::All).collect();
        if roles.is_empty() {
            return encode(self);
        }
        postcard::to_vec(&(WITH_ROLES, self, roles)).expect("plain values always encode")
    }

    fn decode(bytes: &[u8]) -> Result<Self> {
        let damaged = |reason| Error::Damaged { what: Self::WHAT, reason };
        let (mut nodes, roles): (Self, BTreeMap<u64, Role>) = match bytes.split_first() {
            Some((&WITH_ROLES, body)) => postcard::from_bytes(body).map_err(|_| damaged("invalid encoding"))?,
            Some((&found, _)) if WITH_ROLES < found => {
                return Err(Error::UnknownFormat { what: Self::WHAT, found, known: WITH_ROLES });
            }
            _ => return decode(bytes, Self::WHAT),
        };
        for (id, role) in roles {
            nodes.members.get_mut(&id).ok_or(damaged("the role of an unknown node"))?.role = role;
        }
        Ok(nodes)
    }
}

impl Document for Tokens {
    const WHAT: &'static str = "list of join tokens";

    fn encode(&self) -> Vec<u8> {
        encode(self)
    }

    fn decode(bytes: &[u8]) -> Result<Self> {
        decode(bytes, Self::WHAT)
    }
}

impl Document for Agreed {
    const WHAT: &'static str = "agreement";

    fn encode(&self) -> Vec<u8> {
        self.0.clone().unwrap_or_default()
    }

    fn decode(bytes: &[u8]) -> Result<Self> {
        Ok(Self(Some(bytes.to_vec())))
    }
}

pub(crate) fn encode(value: &impl Serialize) -> Vec<u8> {
    let mut bytes = vec![VERSION];
    bytes.extend(postcard::to_vec(value).expect("plain values always encode"));
    bytes
}

pub(crate) fn decode<T: DeserializeOwned>(bytes: &[u8], what: &'static str) -> Result<T> {
    match bytes.split_first() {
        Some((&VERSION, body)) => {
            postcard::from_bytes(body).map_err(|_| Error::Damaged { what, reason: "invalid encoding" })
        }
        Some((&found, _)) => Err(Error::UnknownFormat { what, found, known: VERSION }),
        None => Err(Error::Damaged { what, reason: "no content" }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(rack: &str) -> NodeRecord {
        NodeRecord { address: "10.0.0.1:9002".into(), rack: rack.into(), ..NodeRecord::default() }
    }

    #[test]
    fn nodes_round_trip_and_numbers_are_not_used_again() {
        let mut nodes = Nodes { members: [(1, node("b")), (2, node("a"))].into(), removed: vec![7] };
        assert_eq!(Nodes::decode(&Document::encode(&nodes)).unwrap(), nodes);
        assert_eq!(nodes.next_id(), NodeId(8));
        nodes.removed.clear();
        assert_eq!(nodes.next_id(), NodeId(3));
        assert_eq!(nodes.racks(), [(NodeId(1), RackId(1)), (NodeId(2), RackId(0))].into());
        assert!(matches!(Nodes::decode(&[3]), Err(Error::UnknownFormat { found: 3, .. })));
        assert!(matches!(Nodes::decode(&[1, 9]), Err(Error::Damaged { .. })));
    }

    #[test]
    fn golden_nodes_with_roles() {
        let members = [(1, node("a")), (300, NodeRecord { role: Role::Metadata, ..node("b") })].into();
        let mut nodes = Nodes { members, removed: vec![7] };
        let bytes = Document::encode(&nodes);
        assert_eq!(Nodes::decode(&bytes).unwrap(), nodes);
        assert!((1..bytes.len()).all(|size| matches!(Nodes::decode(&bytes[..size]), Err(Error::Damaged { .. }))));
        nodes.members.remove(&300);
        assert_eq!(Document::encode(&nodes)[0], VERSION);
        let mut samples = golden::Samples::new("document-node-roles");
        samples.add(meta::level::ROLES, "nodes", bytes);
        samples.check();
    }
}
