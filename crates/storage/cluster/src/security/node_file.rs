//! The node file on each disk, which stores the identity and key of its node (`docs/formats/node-file.md`).

use std::path::Path;

use env::{Env, Files};
use placement::NodeId;
use serde::{Deserialize, Serialize};

use super::certificate_authority::PublicKey;
use super::identity::{NodeCredentials, NodeKey, Trust};
use crate::disks::small_file;
use crate::error::{Error, Result};

const NAME: &str = "node";
const MAGIC: [u8; 8] = *b"SCNODE\r\n";
/// The format until the first rotation of the CA. [`VERSION`] appends the [`Trust`].
const FIRST_VERSION: u8 = 1;
const VERSION: u8 = 2;
/// The format of a storage node, which appends the key of its join to [`VERSION`].
const STORAGE_VERSION: u8 = 3;
const CONTEXT: &str = "stonecrop 2026 node file v1";
const HASH_SIZE: usize = 32;

/// Returns whether `disk` is known to belong to a node of a cluster. Blocks.
pub fn is_of_cluster(files: &dyn Files, disk: &Path) -> bool {
    files.exists(&disk.join(NAME)).unwrap_or(false)
}

/// The information that a node needs before it can read any metadata.
#[derive(Clone, Debug)]
pub(crate) struct NodeFile {
    /// The node's key and certificates.
    pub(crate) credentials: NodeCredentials,
    /// Lineage id of the metadata, which all nodes share.
    pub(crate) lineage_id: u128,
    /// Addresses of other nodes, `HOST:PORT`, as known when the file was written. A storage node also has its own.
    pub(crate) peers: Vec<(NodeId, String)>,
    /// The key with which a storage node has joined. `None` for a metadata node.
    pub(crate) storage_key: Option<PublicKey>,
}

/// The stored content of the node file. The order of the fields is part of the format.
#[derive(Serialize, Deserialize)]
struct Body {
    cluster_id: u128,
    node: u64,
    key: Vec<u8>,
    certificate: Vec<u8>,
    authority: Vec<u8>,
    lineage_id: u128,
    peers: Vec<(u64, String)>,
}

/// Reads the node file of the disk at `disk`. Returns `None` if it is missing or torn, in which case another disk has a
/// copy. Blocks.
///
/// # Errors
///
/// [`Error::Io`]; [`Error::UnknownFormat`] for a file of a later release.
pub(crate) fn read_node_file(env: &Env, disk: &Path) -> Result<Option<NodeFile>> {
    let failed = |source| Error::Io { operation: "read", path: disk.join(NAME), source };
    small_file::read(env, disk, NAME).map_err(failed)?.map_or(Ok(None), |bytes| decode(&bytes))
}

/// Writes the node file of the disk at `disk`, readable by its owner alone. Durable on return. Blocks.
///
/// # Errors
///
/// [`Error::Io`].
pub(crate) fn write_node_file(env: &Env, disk: &Path, content: &NodeFile) -> Result<()> {
    let failed = |source| Error::Io { operation: "write", path: disk.join(NAME), source };
    small_file::replace(env, disk, NAME, &encode(content)).map_err(failed)
}

fn encode(content: &NodeFile) -> Vec<u8> {
    let NodeCredentials { cluster_id, node, key, certificate, authority, trust } = &content.credentials;
    let body = Body {
        cluster_id: *cluster_id,
        node: node.0,
        key: key.pkcs8().to_vec(),
        certificate: certificate.clone(),
        authority: authority.clone(),
        lineage_id: content.lineage_id,
        peers: content.peers.iter().map(|(node, address)| (node.0, address.clone())).collect(),
    };
    let mut bytes = MAGIC.to_vec();
    let encoded = match content.storage_key {
        Some(key) => postcard::to_vec(&(STORAGE_VERSION, body, trust, key)),
        None if trust.has_rotated() => postcard::to_vec(&(VERSION, body, trust)),
        None => postcard::to_vec(&(FIRST_VERSION, body)),
    };
    bytes.extend(encoded.expect("plain values always encode"));
    let hash = blake3::derive_key(CONTEXT, &bytes);
    bytes.extend_from_slice(&hash);
    bytes
}

fn decode(bytes: &[u8]) -> Result<Option<NodeFile>> {
    let Some((content, hash)) = bytes.split_last_chunk::<HASH_SIZE>() else { return Ok(None) };
    if blake3::derive_key(CONTEXT, content) != *hash {
        return Ok(None);
    }
    const WHAT: &str = "node file";
    let decoded = match content.strip_prefix(&MAGIC).and_then(<[u8]>::split_first) {
        Some((&FIRST_VERSION, body)) => postcard::from_bytes(body).map(|body| (body, Trust::default(), None)),
        Some((&VERSION, body)) => postcard::from_bytes(body).map(|(body, trust)| (body, trust, None)),
        Some((&STORAGE_VERSION, body)) => postcard::from_bytes(body).map(|(body, trust, key)| (body, trust, Some(key))),
        Some((&found, _)) => return Err(Error::UnknownFormat { what: WHAT, found, known: STORAGE_VERSION }),
        None => return Err(Error::Damaged { what: WHAT, reason: "invalid file header" }),
    };
    let (body, trust, storage_key): (Body, Trust, _) =
        decoded.map_err(|_| Error::Damaged { what: WHAT, reason: "invalid encoding" })?;
    let credentials = NodeCredentials {
        cluster_id: body.cluster_id,
        node: NodeId(body.node),
        key: NodeKey::from_pkcs8(body.key),
        certificate: body.certificate,
        authority: body.authority,
        trust,
    };
    let peers = body.peers.into_iter().map(|(node, address)| (NodeId(node), address)).collect();
    Ok(Some(NodeFile { credentials, lineage_id: body.lineage_id, peers, storage_key }))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample() -> NodeFile {
        let credentials = NodeCredentials {
            cluster_id: 9,
            node: NodeId(3),
            key: NodeKey::from_pkcs8(vec![1; 80]),
            certificate: vec![2; 300],
            authority: vec![3; 300],
            trust: Trust::default(),
        };
        NodeFile { credentials, lineage_id: 4, peers: vec![(NodeId(1), "10.0.0.1:9002".to_owned())], storage_key: None }
    }

    #[test]
    fn a_node_file_is_read_as_written_and_damage_is_noticed() {
        let bytes = encode(&sample());
        let read = decode(&bytes).unwrap().unwrap();
        assert_eq!(encode(&read), bytes);
        for position in 0..bytes.len() {
            let mut damaged = bytes.clone();
            damaged[position] ^= 1;
            assert!(decode(&damaged).unwrap().is_none(), "at {position}");
            assert!(decode(&bytes[..position]).unwrap().is_none(), "cut at {position}");
        }
    }

    #[test]
    fn golden_node_file() {
        let mut samples = golden::Samples::new("file-node");
        samples.add(1, "node", encode(&sample()));
        let mut rotated = sample();
        rotated.credentials.trust = Trust { serial: 300, others: [vec![4; 9]].into() };
        assert_eq!(decode(&encode(&rotated)).unwrap().unwrap().credentials.trust, rotated.credentials.trust);
        samples.add(8, "rotated", encode(&rotated));
        let storage = NodeFile { storage_key: Some(PublicKey([5; 32])), ..sample() };
        assert_eq!(decode(&encode(&storage)).unwrap().unwrap().storage_key, storage.storage_key);
        samples.add(8, "storage", encode(&storage));
        samples.check();
    }
}
