//! The call `node/master-key` between nodes (`docs/formats/node-calls.md`).

use std::sync::Arc;

use admin_wire::master_key::NodeMasterKey;
use cluster::Topic;
use encryption::MasterKey;
use futures_util::FutureExt;

use super::MasterKeys;

/// The request for all keys of the history that a node has.
const FETCH: &[u8] = b"fetch";

/// The step that a node performs before it reports its keys.
pub(super) enum Step {
    /// Nothing.
    Report,
    /// It checks that none of its disks is suspect.
    Prepare,
    /// It writes this key to its disks.
    Stage(MasterKey),
    /// It loads the current history.
    Load,
}

impl Step {
    fn encode(&self) -> String {
        match self {
            Self::Report => "report".to_owned(),
            Self::Prepare => "prepare".to_owned(),
            Self::Stage(key) => format!("stage {}", key.encode().as_str()),
            Self::Load => "load".to_owned(),
        }
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        match str::from_utf8(bytes).ok()? {
            "report" => Some(Self::Report),
            "prepare" => Some(Self::Prepare),
            "load" => Some(Self::Load),
            text => MasterKey::parse(text.strip_prefix("stage ")?).ok().map(Self::Stage),
        }
    }
}

impl MasterKeys {
    pub(super) fn respond_to_nodes(self: &Arc<Self>) {
        let weak = Arc::downgrade(self);
        self.keyring.cluster.queries(Topic::MasterKey).respond(Arc::new(move |request: Vec<u8>| {
            let this = weak.upgrade();
            async move { this?.respond(&request).await }.boxed()
        }));
    }

    async fn respond(&self, request: &[u8]) -> Option<Vec<u8>> {
        if request != FETCH {
            return serde_json::to_vec(&self.take(&Step::decode(request)?).await).ok();
        }
        // This node may itself be starting, and may not have read its disks yet.
        let history = self.keyring.history().await.ok()??.history;
        self.search_disks(&history).await.ok()?;
        let essential = history.essential(&self.opened(&history));
        Some(essential.values().flat_map(|key| [key.encode().as_bytes(), b"\n"].concat()).collect())
    }

    /// Learns the keys of the other nodes. Returns the nodes that have not responded.
    pub(super) async fn fetch(&self) -> Vec<u64> {
        let mut silent = Vec::new();
        for (node, response) in self.keyring.cluster.queries(Topic::MasterKey).query_others(FETCH).await {
            match response {
                Ok(keys) => {
                    String::from_utf8_lossy(&keys).lines().flat_map(MasterKey::parse).for_each(|key| self.learn(key));
                }
                Err(_) => silent.push(node.0),
            }
        }
        silent
    }

    /// Takes `step` on every node that is a member at the time of the call.
    pub(super) async fn take_everywhere(&self, step: &Step) -> anyhow::Result<Vec<NodeMasterKey>> {
        let mut nodes = vec![self.take(step).await];
        let queries = self.keyring.cluster.queries(Topic::MasterKey);
        for (node, response) in queries.query_members(step.encode().as_bytes()).await? {
            let response = response.and_then(|bytes| serde_json::from_slice(&bytes).map_err(|error| error.to_string()));
            let advice = "try again when it responds; `stonecrop admin node delete` removes a lost node";
            nodes.push(response.unwrap_or_else(|error| failed(node.0, format!("{error} ({advice})"))));
        }
        nodes.sort_by_key(|it| it.node);
        Ok(nodes)
    }

    /// Takes `step` on this node.
    pub(super) async fn take(&self, step: &Step) -> NodeMasterKey {
        let node = self.keyring.cluster.node().0;
        let loaded = match step {
            Step::Report => self.loaded(),
            Step::Prepare => self.keyring.check_disks().and_then(|()| self.loaded()),
            Step::Stage(key) => {
                self.learn(key.clone());
                self.keyring
                    .stage(key.clone())
                    .await
                    .and_then(|()| self.keyring.check_disks())
                    .and_then(|()| self.loaded())
            }
            Step::Load => self.load().await,
        };
        match loaded {
            Ok(loaded) => NodeMasterKey {
                node,
                active: Some(loaded.history.active().to_owned()),
                newest: Some(loaded.history.newest().to_owned()),
                sse_s3_key: self.s3_key.clone(),
                error: None,
            },
            Err(error) => failed(node, format!("{error:#}")),
        }
    }
}

fn failed(node: u64, error: String) -> NodeMasterKey {
    NodeMasterKey { node, error: Some(error), ..NodeMasterKey::default() }
}
