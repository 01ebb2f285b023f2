//! Settings for a node in a multi-node cluster.

use std::path::PathBuf;

use clap::Args;
use cluster::{ClusterSecret, Discovery, Entry, NodeConfig, Role};
use env::Files;
use keyring::KeyPair;
use serde::Deserialize;

use super::machines::{Machines, own_address};
use super::{Error, secret};

const RACK_SIZE_MAX: usize = 64;

/// Minimum length of the cluster secret. Shorter secrets can be guessed.
const CLUSTER_SECRET_SIZE_MIN: usize = 12;

#[derive(Debug, Default, Args, Deserialize)]
#[command(next_help_heading = "Several nodes")]
#[serde(default)]
pub(super) struct NodeSettings {
    /// Run as a cluster node that other nodes reach at this address.
    ///
    /// The node also listens on this address. With --cluster-secret, the default is this machine's entry in --join.
    #[arg(long, value_name = "HOST:PORT", env = "STONECROP_NODE_ADDRESS")]
    node_address: Option<String>,

    /// Create a cluster, or turn a single node into one, and print the command with which other nodes join.
    ///
    /// A single node keeps its data. Use the flag for one start only: the server refuses it for a node that already
    /// belongs to a cluster. Requires --node-address.
    #[arg(long, conflicts_with_all = ["join", "token", "token_file"])]
    init: bool,

    /// Join the cluster through the members at these node addresses.
    ///
    /// A new node also needs a join token or the cluster secret. With a token, one address is enough. An existing
    /// member uses the addresses to find the other members after all addresses have changed. Repeat the flag, or
    /// separate several addresses with commas. Requires --node-address or --cluster-secret.
    #[arg(long, value_name = "HOST:PORT", env = "STONECROP_JOIN", value_delimiter = ',')]
    join: Option<Vec<String>>,

    /// Join the cluster with this token, which the first node or `stonecrop admin token` prints.
    ///
    /// A new node also needs --join and --node-address. Prefer the environment variable, because other users of the
    /// machine can read flags.
    #[arg(long, value_name = "TOKEN", env = "STONECROP_JOIN_TOKEN", hide_env_values = true)]
    token: Option<String>,

    /// Read the join token from this file, such as a container secret, unless --token is set.
    #[arg(long, value_name = "FILE", env = "STONECROP_JOIN_TOKEN_FILE")]
    token_file: Option<PathBuf>,

    /// Admit nodes by this shared secret of at least 12 characters, instead of by join tokens.
    ///
    /// Start all machines with the same command, and list the node addresses of all in --join. The first listed node
    /// creates the cluster once all others have responded. Prefer the environment variable, because other users of the
    /// machine can read flags.
    #[arg(long, value_name = "SECRET", env = "STONECROP_CLUSTER_SECRET", hide_env_values = true)]
    cluster_secret: Option<String>,

    /// Read the cluster secret from this file, unless --cluster-secret is set.
    #[arg(long, value_name = "FILE", env = "STONECROP_CLUSTER_SECRET_FILE")]
    cluster_secret_file: Option<PathBuf>,

    /// Set the failure domain of this node: the name of its rack, room or zone, up to 64 bytes.
    ///
    /// Nodes with the same name are assumed to fail together. A start without it keeps the node in its rack, and
    /// `-` returns it to the unnamed rack.
    #[arg(long, value_name = "NAME", env = "STONECROP_RACK")]
    rack: Option<String>,

    /// Set what this node stores: `all`, `metadata` (no shards) or `storage` (only shards) [default: all].
    ///
    /// A small node with the role `metadata` lets two data nodes survive the loss of any one node. It stores all
    /// metadata, keys and objects of up to 16 KiB, and serves requests like any other node. A `storage` node adds
    /// capacity, and serves no clients. If all other nodes lose the disks with their metadata, all objects are lost. A
    /// node keeps the role with which it has joined, so later starts can omit the flag.
    #[arg(long, value_name = "ROLE", env = "STONECROP_ROLE")]
    role: Option<String>,
}

impl NodeSettings {
    /// Configures cluster discovery among `machines`. Without a cluster secret, one is derived from the root
    /// credentials.
    pub(super) fn gather(&mut self, machines: Machines, root: Option<&KeyPair>) -> Result<(), Error> {
        if self.node_address.is_some() || self.join.is_some() || self.init {
            let message = "disk URLs already specify all node addresses: omit --node-address, --join and --init";
            return Err(Error::Together(message));
        }
        if self.cluster_secret.is_none() && self.cluster_secret_file.is_none() {
            let root = root.ok_or(Error::Together(
                "a cluster that is specified by disk URLs needs the same root credentials on all machines: set \
                 STONECROP_ACCESS_KEY and STONECROP_SECRET_KEY",
            ))?;
            self.cluster_secret = Some(format!("{} {}", root.access_key.as_str(), root.secret_key.expose()));
        }
        self.node_address = Some(machines.own);
        self.join = Some(machines.listed);
        Ok(())
    }

    /// Returns whether the operator has named a role.
    pub(super) fn has_role(&self) -> bool {
        self.role.as_ref().is_some_and(|name| !name.is_empty())
    }

    /// Validates the node settings. Returns `None` for a standalone node. Only a new node needs both seed addresses and
    /// a join token.
    pub(super) fn check(self, files: &dyn Files) -> Result<Option<NodeConfig>, Error> {
        let rack = self.rack.unwrap_or_default();
        let role = match self.role.filter(|name| !name.is_empty()) {
            Some(name) => (Role::ALL.into_iter().find(|role| role.name() == name))
                .ok_or_else(|| Error::value("--role takes all, metadata or storage", name))?,
            None => Role::All,
        };
        let token = secret(files, self.token, self.token_file)?;
        let shared = secret(files, self.cluster_secret, self.cluster_secret_file)?;
        if shared.as_ref().is_some_and(|secret| secret.chars().count() < CLUSTER_SECRET_SIZE_MIN) {
            let message = "--cluster-secret takes 12 characters or more: generate a secret with `openssl rand -hex 32`";
            return Err(Error::Together(message));
        }
        if shared.is_some() && self.join.is_none() && !self.init {
            let message = "--cluster-secret needs the node addresses of all machines: add --join, as in \
                           --join node1:9002,node2:9002";
            return Err(Error::Together(message));
        }
        let address = match (self.node_address, &shared, &self.join) {
            (None, Some(_), Some(listed)) => Some(own_address(listed)?),
            (address, ..) => address,
        };
        let Some(address) = address else {
            // An empty `STONECROP_JOIN` or `join = []` names no cluster.
            let is_alone = !self.init
                && self.join.as_ref().is_none_or(|seeds| seeds.iter().all(String::is_empty))
                && rack.is_empty()
                && role == Role::All;
            let message =
                "--init, --join, --rack and --role apply only to a cluster node: add --node-address HOST:PORT";
            return if is_alone { Ok(None) } else { Err(Error::Together(message)) };
        };
        check_node_address(&address)?;
        if RACK_SIZE_MAX < rack.len() {
            return Err(Error::value("--rack takes a name of up to 64 bytes", rack));
        }
        let seeds = self.join.unwrap_or_default();
        seeds.iter().try_for_each(|seed| check_node_address(seed))?;
        let entry = match token {
            Some(_) if self.init && !seeds.is_empty() => {
                let message = "a node either creates a cluster (--init) or joins a cluster (--join): choose one";
                return Err(Error::Together(message));
            }
            _ if self.init => Entry::Init,
            Some(token) if !seeds.is_empty() => Entry::Join { seeds, token },
            _ => Entry::Member { seeds },
        };
        let discovery = |secret: String| {
            let secret = ClusterSecret::new(&secret);
            Discovery { secret, listed: entry.seeds().to_vec(), metadata_count: 0 }
        };
        let discovery = shared.map(discovery);
        Ok(Some(NodeConfig { address, rack, role, entry, discovery }))
    }
}

fn check_node_address(value: &str) -> Result<(), Error> {
    let takes = "--node-address and --join take addresses with a port such as node1.example.com:9002";
    let is_valid = value.rsplit_once(':').is_some_and(|(host, port)| {
        !host.is_empty() && port.parse::<u16>().is_ok_and(|port| 0 < port) && !value.contains(char::is_whitespace)
    });
    if is_valid { Ok(()) } else { Err(Error::value(takes, value)) }
}
