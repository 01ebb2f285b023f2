//! The join protocol: a new node presents a token to any member, and receives a node ID and a certificate.

use std::sync::Arc;
use std::time::Duration;

use env::{Env, UnixMillis};
use meta::Consensus;
use meta::level::{self, FeatureLevel};
use placement::NodeId;
use serde::{Deserialize, Serialize};

use crate::config::NodeConfig;
use crate::documents;
use crate::error::{Error, Result};
use crate::membership::discovery::resolve;
use crate::membership::fleet::Fleet;
use crate::membership::nodes::{NODES, NodeRecord, Nodes, TOKENS, Tokens};
use crate::membership::role::Role;
use crate::rpc::{
    Call, CallError, DoorFault, FeatureLevels, Handler, HandlerFuture, Method, Peers, Response, call_stranger,
};
use crate::security::{
    AUTHORITY, Authorities, CertificateAuthority, ClusterSecret, JoinToken, NodeCredentials, NodeFile, NodeKey,
    PublicKey, Stage, Trust,
};

/// Timeout for a member to respond to a join request.
const DEADLINE: Duration = Duration::from_secs(15);

/// Backoff before all seed addresses are tried again.
const RETRY_BACKOFF: Duration = Duration::from_secs(1);

/// Timeout for probing the member that is registered at the joining node's address.
const TWIN_DEADLINE: Duration = Duration::from_secs(3);

/// How long a join is retried before the startup fails.
const TIMEOUT: Duration = Duration::from_secs(120);

/// The refusal of a role that the cluster cannot record yet.
const NEEDS_UPGRADE: &str =
    "--role needs release 0.8 on all nodes: upgrade them, and run `stonecrop admin upgrade finish`";

/// A join request.
#[derive(Serialize, Deserialize)]
struct Request {
    secret: [u8; 32],
    public_key: PublicKey,
    address: String,
    rack: String,
    /// The role, which [`Method::JoinWithRole`] sends after the request.
    #[serde(skip)]
    role: Role,
}

/// The response to a join request.
#[derive(Serialize, Deserialize)]
enum Reply {
    Admitted(Admission),
    /// The join is refused permanently, and every member would repeat the refusal.
    Refused(String),
    /// The join failed temporarily. The request can be retried.
    Later(String),
    /// Replaces `Admitted` from the first rotation of the CA on.
    AdmittedWithTrust(Admission, Trust),
}

#[derive(Serialize, Deserialize)]
struct Admission {
    node: NodeId,
    certificate: Vec<u8>,
    authority: Vec<u8>,
    lineage_id: u128,
    peers: Vec<(NodeId, String)>,
}

/// The joining node's side of the join protocol.
pub(crate) struct JoinClient<'a> {
    pub(crate) token: &'a JoinToken,
    pub(crate) seeds: &'a [String],
    pub(crate) node: &'a NodeConfig,
    pub(crate) key: NodeKey,
}

impl JoinClient<'_> {
    /// Tries the seed addresses until a member admits the node. A retry with the same key gets the same node ID.
    ///
    /// # Errors
    ///
    /// [`Error::NotAdmitted`] when the node is refused, all seeds belong to another cluster, or the retries time out.
    pub(crate) async fn join(&self, env: &Env, levels: &FeatureLevels) -> Result<NodeFile> {
        let started = env.clock.monotonic();
        let public_key = self.key.public_key()?;
        loop {
            let mut reasons = Vec::new();
            let mut wrong_doors = 0;
            let mut seeds = resolve(env, self.seeds).await.concat();
            if seeds.is_empty() {
                seeds = self.seeds.to_vec();
            }
            for seed in &seeds {
                let reason = match self.request(env, levels, seed, public_key).await {
                    Ok(Reply::Admitted(admission)) => {
                        return Ok(self.admitted(admission, Trust::default(), public_key));
                    }
                    Ok(Reply::AdmittedWithTrust(admission, trust)) => {
                        return Ok(self.admitted(admission, trust, public_key));
                    }
                    Ok(Reply::Refused(reason)) => return Err(Error::NotAdmitted { reason }),
                    Ok(Reply::Later(reason)) | Err(DoorFault::Failed(reason)) => reason,
                    Err(DoorFault::NotUnderstood) if self.node.role != Role::All => {
                        return Err(Error::NotAdmitted { reason: NEEDS_UPGRADE.to_owned() });
                    }
                    Err(DoorFault::NotUnderstood) => "the node runs an incompatible release".to_owned(),
                    Err(DoorFault::AnotherCluster) => {
                        wrong_doors += 1;
                        "the node belongs to another cluster, not to the token's cluster, or the token is older than \
                         the last rotation of the certificate authority"
                            .to_owned()
                    }
                };
                reasons.push(format!("{seed}: {reason}"));
            }
            let reason = reasons.join("; ");
            if wrong_doors == seeds.len() || started + TIMEOUT < env.clock.monotonic() {
                return Err(Error::NotAdmitted { reason });
            }
            tracing::warn!(reason, "cannot join the cluster yet: retrying");
            env.clock.sleep(RETRY_BACKOFF).await;
        }
    }

    async fn request(
        &self,
        env: &Env,
        levels: &FeatureLevels,
        seed: &str,
        public_key: PublicKey,
    ) -> std::result::Result<Reply, DoorFault> {
        let NodeConfig { address, rack, role, .. } = self.node.clone();
        let request = Request { secret: self.token.secret, public_key, address, rack, role };
        let call = match role {
            Role::All => Call::new(Method::Join, &request, DEADLINE),
            _ => Call::new(Method::JoinWithRole, &(request, role), DEADLINE),
        };
        let (response, _) = call_stranger(env, levels, seed, Some(self.token.fingerprint), call).await?;
        response.parse(NodeId(0)).map_err(|error| DoorFault::Failed(error.to_string()))
    }

    fn admitted(&self, admission: Admission, trust: Trust, public_key: PublicKey) -> NodeFile {
        let Admission { node, certificate, authority, lineage_id, peers } = admission;
        let cluster_id = self.token.cluster_id;
        let credentials = NodeCredentials { cluster_id, node, key: self.key.clone(), certificate, authority, trust };
        NodeFile {
            credentials,
            lineage_id,
            peers,
            storage_key: (!self.node.role.stores_metadata()).then_some(public_key),
        }
    }
}

/// Admits nodes.
pub(crate) struct JoinHandler {
    pub(crate) env: Env,
    pub(crate) cluster_id: u128,
    pub(crate) lineage_id: u128,
    pub(crate) consensus: Arc<dyn Consensus>,
    /// The cluster secret, which is accepted in place of a join token.
    pub(crate) secret: Option<ClusterSecret>,
    /// This node.
    pub(crate) node: NodeId,
    pub(crate) peers: Arc<Peers>,
}

impl JoinHandler {
    /// Handles the join request of a node whose release supports feature level `highest`.
    async fn reply(&self, request: Request, highest: FeatureLevel) -> Result<Reply> {
        let reading = self.consensus.read().await?;
        let level = reading.view.level();
        if highest < level {
            let reason =
                format!("this release does not support the cluster's feature level {level}: install a later release");
            return Ok(Reply::Refused(reason));
        }
        let tokens: Tokens = documents::read(reading.view.as_ref(), TOKENS)?;
        let now = self.env.clock.now();
        let knows_secret = self.secret.as_ref().is_some_and(|own| own.admits(self.cluster_id, &request.secret));
        let authorities: Authorities = documents::read(reading.view.as_ref(), AUTHORITY)?;
        if authorities.has_revoked(&request.secret) {
            let reason = "a rotation of the certificate authority has revoked this cluster secret: restart the members \
                          with a new --cluster-secret, or join with a token from `stonecrop admin token`";
            return Ok(Reply::Refused(reason.to_owned()));
        }
        let bound = authorities.stage.bind(&request.secret)?;
        if !knows_secret && !tokens.records.iter().any(|token| token.admits(&bound, now)) {
            return Ok(Reply::Refused(
                "the join token is not valid or has expired: create a new one with `stonecrop admin token`".to_owned(),
            ));
        }
        if request.role != Role::All && level < level::ROLES {
            return Ok(Reply::Refused(NEEDS_UPGRADE.to_owned()));
        }
        if !self.peers.trusts(authorities.stage.signer()?.certificate()) {
            let reason = "the metadata has an outdated certificate authority: see `stonecrop admin info`";
            return Ok(Reply::Later(reason.to_owned()));
        }
        let fleet = Fleet::read(reading.view.as_ref())?;
        // The key that a member joined with is on its discarded disks too.
        let has_key = |node| fleet.nodes.get(node).is_some_and(|it| it.public_key == Some(request.public_key));
        if fleet.all_disks().any(|(node, ..)| has_key(node)) {
            return Ok(Reply::Refused("a node has already joined with this key".to_owned()));
        }
        let twin = fleet.nodes.twin(&request);
        let gone = match twin {
            Some(twin) if !self.is_there(twin).await => Some(twin),
            _ => None,
        };
        // A node without disks is left over from an interrupted join, and has nothing to drain.
        let leftover = gone.filter(|gone| fleet.all_disks().all(|(node, ..)| node != *gone));
        let enter = |nodes: &mut Nodes| {
            let entered = enter(nodes, &request, gone);
            if let Some(record) = leftover.filter(|_| entered.is_ok()).and_then(|node| nodes.members.get_mut(&node.0)) {
                record.leaving = true;
            }
            Ok(entered)
        };
        let entered = documents::change(&self.consensus, NODES, enter).await?;
        let (node, nodes) = match entered {
            Ok(entered) => entered,
            Err(reason) => return Ok(Reply::Refused(reason)),
        };
        tracing::info!(node = node.0, address = request.address, role = %request.role, "node is joining the cluster");
        let others = nodes.members.into_iter().filter(|(id, _)| *id != node.0);
        // A rotation waits for the node only since its entry, so an earlier read could be several steps behind.
        let view = self.consensus.read().await?.view;
        let stage = documents::read::<Authorities>(view.as_ref(), AUTHORITY)?.stage;
        let (authority, trust) = (stage.signer()?, stage.trust()?);
        let admission = Admission {
            node,
            certificate: authority.sign(&self.env, self.cluster_id, node, &request.public_key)?,
            authority: authority.certificate().to_vec(),
            lineage_id: self.lineage_id,
            peers: others.map(|(id, record)| (NodeId(id), record.address)).collect(),
        };
        Ok(if trust.has_rotated() { Reply::AdmittedWithTrust(admission, trust) } else { Reply::Admitted(admission) })
    }

    /// Returns whether `node` can be reached. A slow node counts as reachable.
    async fn is_there(&self, node: NodeId) -> bool {
        let pending = self.peers.call(node, Call::new(Method::OldestReader, &(), TWIN_DEADLINE));
        node == self.node || !matches!(pending.await, Err(CallError::Unreachable { .. }))
    }

    async fn respond(&self, call: Call) -> Option<Response> {
        let request = match call.method {
            Method::JoinWithRole => call.parse().map(|(request, role): (Request, Role)| Request { role, ..request })?,
            _ => call.parse()?,
        };
        let reply = self.reply(request, call.reaches).await.unwrap_or_else(|error| Reply::Later(error.to_string()));
        Some(Response::new(&reply))
    }
}

impl Handler for JoinHandler {
    fn handle(&self, _from: NodeId, call: Call) -> HandlerFuture<'_> {
        Box::pin(self.respond(call))
    }
}

impl Nodes {
    /// Returns a different member that is registered at the joining node's address.
    fn twin(&self, request: &Request) -> Option<NodeId> {
        let has_address = |node: &NodeRecord| node.address == request.address;
        let twin =
            self.members.iter().find(|(_, node)| has_address(node) && node.public_key != Some(request.public_key));
        twin.map(|(id, _)| NodeId(*id))
    }
}

/// Adds the joining node to the list of nodes, or returns the reason for a refusal. If the unreachable node `gone` has
/// the same address, its address is cleared: a machine that has lost its disks returns as a new node.
fn enter(nodes: &mut Nodes, request: &Request, gone: Option<NodeId>) -> std::result::Result<(NodeId, Nodes), String> {
    match nodes.twin(request) {
        Some(twin) if Some(twin) == gone => {
            if let Some(former) = nodes.members.get_mut(&twin.0) {
                if former.role != request.role && !former.leaving {
                    return Err(format!(
                        "node {0} at this address has the role {1}: start with --role {1}, or first run `stonecrop \
                         admin node delete {0}`",
                        twin.0, former.role
                    ));
                }
                tracing::warn!(
                    node = twin.0,
                    address = former.address,
                    "a joining node took over the address of an unreachable node"
                );
                former.address.clear();
            }
        }
        Some(NodeId(id)) => {
            return Err(format!(
                "node {id} already has the address {}: remove that node first, or choose another address",
                request.address
            ));
        }
        None => {}
    }
    let key = Some(request.public_key);
    let known = nodes.members.iter().find(|(_, node)| node.public_key == key).map(|(id, _)| NodeId(*id));
    let node = known.unwrap_or_else(|| nodes.next_id());
    let record = NodeRecord {
        address: request.address.clone(),
        rack: request.rack.clone(),
        public_key: key,
        leaving: false,
        role: request.role,
    };
    debug_assert!(!nodes.removed.contains(&node.0), "the ID of a removed node is never used again");
    let replaced = nodes.members.insert(node.0, record);
    assert_eq!(replaced.is_some(), known.is_some(), "a joining node replaces only its own record");
    Ok((node, nodes.clone()))
}

/// Creates a join token that is valid for `valid_for`, and deletes the tokens that had expired by the confirmed time
/// `confirmed`. Durable on return.
///
/// # Errors
///
/// [`Error::Meta`]; [`Error::NotJoinable`] when the cluster has no certificate authority yet.
pub(crate) async fn create_token(
    env: &Env,
    cluster_id: u128,
    consensus: &Arc<dyn Consensus>,
    valid_for: Duration,
    confirmed: UnixMillis,
) -> Result<JoinToken> {
    let reading = consensus.read().await?;
    let stage = documents::read::<Authorities>(reading.view.as_ref(), AUTHORITY)?.stage;
    let token = JoinToken::generate(env, cluster_id, stage.signer()?.certificate());
    let record = JoinToken { secret: stage.bind(&token.secret)?, ..token }.record(env, valid_for);
    let remember = |tokens: &mut Tokens| {
        tokens.records.retain(|token| !token.is_expired(confirmed));
        tokens.records.push(record.clone());
        Ok(())
    };
    documents::change(consensus, TOKENS, remember).await?;
    Ok(token)
}

/// Returns the stage of the cluster's certificate authority, creating it if there is none. Durable on return.
///
/// # Errors
///
/// [`Error::Meta`], [`Error::Certificate`].
pub(crate) async fn authority(env: &Env, cluster_id: u128, consensus: &Arc<dyn Consensus>) -> Result<Stage> {
    let first = CertificateAuthority::create(env, cluster_id)?;
    let initialize = |document: &mut Authorities| {
        document.initialize(&first);
        Ok(document.stage.clone())
    };
    documents::change(consensus, AUTHORITY, initialize).await
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(key: u8, address: &str) -> Request {
        Request {
            secret: [0; 32],
            public_key: PublicKey([key; 32]),
            address: address.into(),
            rack: String::new(),
            role: Role::All,
        }
    }

    #[test]
    fn golden_calls_to_join() {
        let mut samples = golden::Samples::new("calls-join");
        samples.add_postcard(1, "request", &Request { rack: "rack".to_owned(), ..request(7, "a:1") });
        samples.add_postcard(level::ROLES, "request-with-role", &(request(7, "a:1"), Role::Metadata));
        let admission = || Admission {
            node: NodeId(300),
            certificate: b"certificate".to_vec(),
            authority: b"authority".to_vec(),
            lineage_id: 1 << 100,
            peers: vec![(NodeId(1), "a:1".to_owned())],
        };
        let replies = golden::variants!(Reply {
            Admitted: [Reply::Admitted(admission())],
            Refused: [Reply::Refused("reason".to_owned())],
            Later: [Reply::Later("reason".to_owned())],
            AdmittedWithTrust: [Reply::AdmittedWithTrust(admission(), Trust { serial: 300, others: [vec![4]].into() })],
        });
        for (name, reply) in &replies {
            samples.add_postcard(if matches!(reply, Reply::AdmittedWithTrust(..)) { 8 } else { 1 }, name, reply);
        }
        samples.check();
    }

    #[test]
    fn a_node_that_asks_again_keeps_its_number_and_addresses_are_not_shared() {
        let mut nodes = Nodes::default();
        let mut enter = |key, address, gone| enter(&mut nodes, &request(key, address), gone).map(|(node, _)| node);
        assert_eq!(enter(1, "a:1", None), Ok(NodeId(1)));
        assert_eq!(enter(2, "b:1", None), Ok(NodeId(2)));
        assert_eq!(enter(2, "c:1", None), Ok(NodeId(2)));
        assert!(enter(3, "a:1", None).is_err() && enter(3, "a:1", Some(NodeId(2))).is_err());
        assert_eq!(enter(3, "a:1", Some(NodeId(1))), Ok(NodeId(3)));
        let addresses: Vec<&str> = nodes.members.values().map(|node| node.address.as_str()).collect();
        assert_eq!(addresses, ["", "c:1", "a:1"]);
    }
}
