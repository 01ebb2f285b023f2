//! Settings for a node in a multi-node cluster.

use std::path::PathBuf;

use clap::Args;
use cluster::{ClusterSecret, Entry, Gathering, NodeConfig};
use env::Files;
use serde::Deserialize;

use super::machines::{Machines, own_address};
use super::{Error, KeyPair, secret};

const RACK_SIZE_MAX: usize = 64;

/// Shorter secrets can be guessed.
const CLUSTER_SECRET_SIZE_MIN: usize = 12;

#[derive(Debug, Default, Args, Deserialize)]
#[command(next_help_heading = "Several nodes")]
#[serde(default)]
pub(super) struct NodeSettings {
    /// Address for other nodes, and where they reach this one: makes it one of several.
    #[arg(long, value_name = "HOST:PORT", env = "STONECROP_NODE_ADDRESS")]
    node_address: Option<String>,

    /// Begin a cluster that other nodes can join; prints a join token. For the first start of the first node.
    #[arg(long, conflicts_with_all = ["join", "token", "token_file"])]
    init: bool,

    /// Node addresses of members: a new node joins through them, with a token, and a member finds the others there
    /// after all have moved. One of them is enough.
    #[arg(long, value_name = "HOST:PORT", env = "STONECROP_JOIN", value_delimiter = ',')]
    join: Option<Vec<String>>,

    /// Token to join with, as the first node or `stonecrop admin token` printed it. Prefer the environment variable.
    #[arg(long, value_name = "TOKEN", env = "STONECROP_JOIN_TOKEN", hide_env_values = true)]
    token: Option<String>,

    /// File with the token, as containers get secrets.
    #[arg(long, value_name = "FILE", env = "STONECROP_JOIN_TOKEN_FILE")]
    token_file: Option<PathBuf>,

    /// What only the machines of the cluster know: with it all of them are started by the same command, with --join and
    /// the node addresses of all. The first one listed begins the cluster once every other has answered.
    #[arg(long, value_name = "SECRET", env = "STONECROP_CLUSTER_SECRET", hide_env_values = true)]
    cluster_secret: Option<String>,

    /// File with the cluster secret.
    #[arg(long, value_name = "FILE", env = "STONECROP_CLUSTER_SECRET_FILE")]
    cluster_secret_file: Option<PathBuf>,

    /// What fails together with this node: the name of its rack, room or zone.
    #[arg(long, value_name = "NAME", env = "STONECROP_RACK")]
    rack: Option<String>,
}

impl NodeSettings {
    /// Configures cluster discovery among `machines`. Without a cluster secret, one is derived from the root
    /// credentials.
    pub(super) fn gather(&mut self, machines: Machines, root: Option<&KeyPair>) -> Result<(), Error> {
        if self.node_address.is_some() || self.join.is_some() || self.init {
            let message = "http://… says where all machines are: leave out --node-address, --join and --init";
            return Err(Error::Together(message));
        }
        if self.cluster_secret.is_none() && self.cluster_secret_file.is_none() {
            let root = root.ok_or(Error::Together(
                "machines that are to become a cluster by themselves need root credentials, the same for all: set \
                 STONECROP_ACCESS_KEY and STONECROP_SECRET_KEY",
            ))?;
            self.cluster_secret = Some(format!("{} {}", root.access_key.as_str(), root.secret_key.expose()));
        }
        self.node_address = Some(machines.own);
        self.join = Some(machines.listed);
        Ok(())
    }

    /// Validates the node settings. Returns `None` for a standalone node. Only a new node needs both seed addresses and
    /// a join token.
    pub(super) fn check(self, files: &dyn Files) -> Result<Option<NodeConfig>, Error> {
        let rack = self.rack.unwrap_or_default();
        let token = secret(files, self.token, self.token_file)?;
        let shared = secret(files, self.cluster_secret, self.cluster_secret_file)?;
        if shared.as_ref().is_some_and(|secret| secret.chars().count() < CLUSTER_SECRET_SIZE_MIN) {
            let takes = "--cluster-secret takes 12 characters or more, such as `openssl rand -hex 32` prints";
            return Err(Error::value(takes, "fewer"));
        }
        if shared.is_some() && self.join.is_none() && !self.init {
            let message = "--cluster-secret is for machines that look for each other: add --join with the node \
                           addresses of all, as in --join node1:9002,node2:9002";
            return Err(Error::Together(message));
        }
        let address = match (self.node_address, &shared, &self.join) {
            (None, Some(_), Some(listed)) => Some(own_address(listed)?),
            (address, ..) => address,
        };
        let Some(address) = address else {
            let is_alone = !self.init && self.join.zip(token).is_none() && rack.is_empty();
            let message = "--init, --join and --rack are for a node that others reach: add --node-address HOST:PORT";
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
                let message = "a node either begins a cluster (--init) or joins one (--join): choose one of them";
                return Err(Error::Together(message));
            }
            _ if self.init => Entry::Init,
            Some(token) if !seeds.is_empty() => Entry::Join { seeds, token },
            _ => Entry::Member { seeds },
        };
        let gathering = |secret: String| {
            let secret = ClusterSecret::new(&secret);
            Gathering { secret, listed: entry.seeds().to_vec() }
        };
        let gathering = shared.map(gathering);
        Ok(Some(NodeConfig { address, rack, entry, gathering }))
    }
}

fn check_node_address(value: &str) -> Result<(), Error> {
    let takes = "--node-address and --join take addresses with a port such as node1.example.com:9002";
    let is_valid = value.rsplit_once(':').is_some_and(|(host, port)| {
        !host.is_empty() && port.parse::<u16>().is_ok_and(|port| 0 < port) && !value.contains(char::is_whitespace)
    });
    if is_valid { Ok(()) } else { Err(Error::value(takes, value)) }
}
