//! Cluster discovery: machines that are started with the same secret and the same list of addresses form a cluster.
//!
//! 1. A machine is blank while none of its directories belongs to a cluster. Only blank machines run discovery.
//! 2. The machine queries every listed address. A response is accepted only if it proves knowledge of the secret.
//! 3. If a member of a cluster responds, the machine joins that cluster.
//! 4. Only the machine at the first address may create a cluster. It does so once every listed address has reported the
//!    same blank machine in two consecutive rounds, and all those machines agree that it is the first.
//! 5. Otherwise the machine retries indefinitely.
//! 6. A blank machine that remembers a cluster never agrees to a new one. A single node with data takes part only as
//!    the first machine, and its store becomes the cluster.
//! 7. The only member of a cluster is an outsider if members respond, and none is of its cluster. If no member
//!    responds, it serves once all machines that are listed before it have responded as blank. Of several such members,
//!    only the earliest in the list therefore serves.
//!
//! A machine chooses a random ID at startup and never becomes blank again while it runs. All machines were therefore
//! blank at one instant between the two rounds: no other cluster exists, and no other machine can create one. A first
//! machine that has lost its disks joins the others, and waits for them while they are down.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use disk::Disk;
use env::Env;
use futures_util::future::{BoxFuture, join_all};
use parking_lot::Mutex;
use placement::NodeId;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use crate::config::{ClusterConfig, Discovery, Entry};
use crate::disks::Site;
use crate::error::{Error, Result};
use crate::links::{Links, listen};
use crate::membership::bootstrap::refuse_unreadable;
use crate::membership::occupant::Occupant;
use crate::membership::role::Role;
use crate::membership::second_store::SecondStore;
use crate::rpc::{
    Call, DoorFault, FeatureLevels, Handler, HandlerFuture, Method, Response, Server, Tls, call_stranger,
};
use crate::security::{CertificateAuthority, ClusterSecret, JoinToken, NodeCredentials, NodeKey, Trust, fingerprint};

/// Timeout for a machine's response to a cluster discovery query, and for a DNS lookup.
const DEADLINE: Duration = Duration::from_secs(3);

/// Interval between discovery rounds.
const INTERVAL: Duration = Duration::from_secs(1);

/// The number of discovery rounds between warnings that list the missing machines.
const ROUNDS_OF_SILENCE: u32 = 10;

/// The `first` of a machine that waits by rule 7. No machine has this ID, so none creates a cluster meanwhile.
const UNDECIDED: u128 = 0;

/// The discovery state that a machine reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Standing {
    /// The machine has no cluster yet.
    Blank {
        /// The random ID that the machine chose at startup.
        machine: u128,
        /// The ID of the machine that the responder found at the first listed address.
        first: Option<u128>,
    },
    /// The machine is a member of the cluster `cluster_id`.
    Member { cluster_id: u128 },
    /// As `Blank`, for a machine with a role other than `all`.
    BlankWithRole { machine: u128, first: Option<u128>, role: Role },
}

impl Standing {
    fn blank(machine: u128, first: Option<u128>, role: Role) -> Self {
        if role == Role::All { Self::Blank { machine, first } } else { Self::BlankWithRole { machine, first, role } }
    }

    /// Returns the fields `machine` and `first`, unless the machine is a member.
    fn ids(self) -> Option<(u128, Option<u128>)> {
        match self {
            Self::Blank { machine, first } | Self::BlankWithRole { machine, first, .. } => Some((machine, first)),
            Self::Member { .. } => None,
        }
    }
}

#[derive(Serialize, Deserialize)]
struct IntroductionRequest {
    nonce: [u8; 32],
    /// The proof that the caller knows the cluster secret.
    proof: [u8; 32],
}

#[derive(Serialize, Deserialize)]
struct SignedState {
    state: Standing,
    proof: [u8; 32],
}

/// Responds to discovery queries with this machine's state.
pub(crate) struct Introduction {
    secret: ClusterSecret,
    fingerprint: [u8; 32],
    state: Mutex<Standing>,
}

impl Introduction {
    /// Creates the handler of discovery queries for a cluster member with `credentials`.
    pub(crate) fn of_member(secret: ClusterSecret, credentials: &NodeCredentials) -> Self {
        let state = Standing::Member { cluster_id: credentials.cluster_id };
        Self { secret, fingerprint: fingerprint(&credentials.authority), state: Mutex::new(state) }
    }

    fn respond(&self, call: &Call) -> Option<Response> {
        let IntroductionRequest { nonce, proof } = call.parse()?;
        if !self.secret.is_caller_proof(&nonce, &proof) {
            return None;
        }
        let state = *self.state.lock();
        Some(Response::new(&SignedState { state, proof: prove(&self.secret, &nonce, &self.fingerprint, &state) }))
    }
}

impl Handler for Introduction {
    fn handle(&self, _from: NodeId, call: Call) -> HandlerFuture<'_> {
        Box::pin(async move { self.respond(&call) })
    }
}

fn prove(secret: &ClusterSecret, nonce: &[u8; 32], fingerprint: &[u8; 32], state: &Standing) -> [u8; 32] {
    let state = postcard::to_vec(state).expect("plain values always encode");
    secret.prove(nonce, fingerprint, &state)
}

/// A verified discovery response from one address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Met {
    state: Standing,
    /// The fingerprint of the certificate authority that signed the responder's certificate.
    fingerprint: [u8; 32],
}

/// The decision after a discovery round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Join { cluster_id: u128, fingerprint: [u8; 32] },
    Begin,
    QueryAgain,
}

/// Returns the ID of the machine at the first listed host name, if it has no cluster yet and that name resolves to
/// exactly one address.
fn first_of(met: &[Vec<Option<Met>>]) -> Option<u128> {
    match met.first()?.as_slice() {
        [Some(met)] => Some(met.state.ids()?.0),
        _ => None,
    }
}

/// Applies the discovery rules of this module. `met` has a list for each listed name, with one response for each of its
/// addresses. `before` holds the responses of the previous round.
fn decide(own: u128, before: &[Vec<Option<Met>>], met: &[Vec<Option<Met>>]) -> Step {
    let mut everybody = met.iter().flatten().copied();
    let member = everybody.clone().flatten().find_map(|met| match met.state {
        Standing::Member { cluster_id } => Some(Step::Join { cluster_id, fingerprint: met.fingerprint }),
        Standing::Blank { .. } | Standing::BlankWithRole { .. } => None,
    });
    let follows = |met: Option<Met>| {
        met.and_then(|met| met.state.ids()).is_some_and(|(machine, first)| machine == own || first == Some(own))
    };
    let all_named = met.iter().all(|addresses| !addresses.is_empty());
    let may_begin = before == met && first_of(met) == Some(own) && all_named && everybody.all(follows);
    member.unwrap_or(if may_begin { Step::Begin } else { Step::QueryAgain })
}

/// Returns the number of listed names at which only blank machines without shards have responded.
fn metadata_count(met: &[Vec<Option<Met>>]) -> usize {
    let has_no_shards = |met: &Option<Met>| matches!(met, Some(Met { state: Standing::BlankWithRole { role, .. }, .. }) if !role.stores_shards());
    met.iter().filter(|addresses| addresses.iter().all(has_no_shards)).count()
}

/// Resolves each `HOST:PORT` in `listed` to its addresses. An unresolvable name gives an empty list. A name with a
/// single address is returned unchanged.
pub(crate) async fn resolve(env: &Env, listed: &[String]) -> Vec<Vec<String>> {
    let resolve = async |name: &String| {
        let Some((host, port)) = name.rsplit_once(':') else { return Vec::new() };
        let host = host.trim_start_matches('[').trim_end_matches(']').to_owned();
        let resolving = env.net.resolve(host, port.parse().unwrap_or_default());
        let found = tokio::select! {
            biased;
            found = resolving => found.unwrap_or_default(),
            () = env.clock.sleep(DEADLINE) => Vec::new(),
        };
        let found: BTreeSet<String> = found.iter().map(ToString::to_string).collect();
        if found.len() == 1 { vec![name.clone()] } else { found.into_iter().collect() }
    };
    join_all(listed.iter().map(resolve)).await
}

/// What a machine has when it runs discovery.
#[derive(Clone, Copy)]
pub(super) enum Holding<'a> {
    /// New directories.
    Nothing,
    /// Empty directories, and the record of a cluster, which causes this refusal to create one.
    Record(&'a SecondStore),
    /// The used store of a single node.
    Store,
}

/// Runs discovery if the machine is configured for it, and sets `config` to create or to join a cluster. Returns
/// `false` if the machine has given up: its recorded disks have returned, or it has a store and is not the first.
///
/// # Errors
///
/// [`Error`](crate::Error) when a directory cannot be read, or the address cannot be bound.
pub(super) async fn find_entry(
    env: &Env,
    config: &mut ClusterConfig,
    links: &Links,
    sites: &[Site],
    holding: Holding<'_>,
) -> Result<bool> {
    let Some(node) = config.node.as_mut() else { return Ok(true) };
    let (Some(discovery), Entry::Member { .. }) = (&mut node.discovery, &node.entry) else { return Ok(true) };
    refuse_unreadable(sites)?;
    let entry = discover(env, &links.levels, (&node.address, node.role), discovery, (sites, holding)).await?;
    Ok(entry.map(|entry| node.entry = entry).is_some())
}

/// Returns whether the listed machines belong to another cluster than `cluster_id`, of which `sites` are the only
/// member. Waits until rule 7 decides that.
///
/// # Errors
///
/// [`Error`](crate::Error) when the address cannot be bound.
pub(super) async fn is_outsider(
    env: &Env,
    config: &ClusterConfig,
    links: &Links,
    cluster_id: u128,
    sites: &[Site],
) -> Result<bool> {
    let Some(node) = &config.node else { return Ok(false) };
    let Some(discovery) = &node.discovery else { return Ok(false) };
    let (own, levels) = (env.random_u128(), &links.levels);
    let earlier_count = discovery.listed.iter().take_while(|name| **name != node.address).count();
    let ask = async || {
        let met = query_all(env, levels, discovery, &resolve(env, &discovery.listed).await).await;
        judge((own, cluster_id), earlier_count, &met)
    };
    if let Some(is_outsider) = ask().await {
        return Ok(is_outsider);
    }
    // The node file may not list the other members yet.
    if matches!(Occupant::of(env, config, cluster_id, sites).await, Occupant::Member(_)) {
        return Ok(false);
    }
    let state = Standing::blank(own, Some(UNDECIDED), node.role);
    let responder = Responder::start(env, levels, &node.address, &discovery.secret, state).await?;
    let mut round = 0_u32;
    let is_outsider = loop {
        if let Some(is_outsider) = ask().await {
            break is_outsider;
        }
        if round.is_multiple_of(ROUNDS_OF_SILENCE) {
            tracing::warn!(
                machines = discovery.listed.join(" "),
                "this machine is the only member of its cluster: waiting for the machines that are listed before it, \
                 which may have another. To serve without them, start without --join"
            );
        }
        round = round.wrapping_add(1);
        env.clock.sleep(INTERVAL).await;
    };
    responder.stop().await?;
    Ok(is_outsider)
}

/// Applies rule 7 for the machine `own`. Returns whether it is an outsider, or `None` if it must ask again. Its own
/// name is not among the first `earlier_count` names, unless it is spelled differently.
fn judge((own, cluster_id): (u128, u128), earlier_count: usize, met: &[Vec<Option<Met>>]) -> Option<bool> {
    let states = met.iter().flatten().flatten().map(|met| met.state);
    let members = Vec::from_iter(states.filter(|state| state.ids().is_none()));
    if !members.is_empty() {
        return Some(!members.contains(&Standing::Member { cluster_id }));
    }
    for addresses in &met[..earlier_count] {
        // A name without an address is silent.
        addresses.first()?;
        for met in addresses {
            match met.as_ref()?.state.ids()? {
                (machine, _) if machine == own => return Some(false),
                (_, Some(UNDECIDED)) => return None,
                _ => {}
            }
        }
    }
    Some(false)
}

/// The listener that responds to discovery queries before the machine serves as a member.
struct Responder {
    introduction: Arc<Introduction>,
    stopping: watch::Sender<bool>,
    ended: BoxFuture<'static, Result<()>>,
}

impl Responder {
    async fn start(
        env: &Env,
        levels: &Arc<FeatureLevels>,
        address: &str,
        secret: &ClusterSecret,
        state: Standing,
    ) -> Result<Self> {
        let credentials = passing_credentials(env)?;
        let introduction = Arc::new(Introduction {
            secret: secret.clone(),
            fingerprint: fingerprint(&credentials.authority),
            state: Mutex::new(state),
        });
        let server = Server::new(env.clone(), levels.clone(), Arc::new(Tls::new(env, &credentials)?));
        server.register(&[Method::Introduce], introduction.clone());
        let listener = listen(env, address).await?;
        let stopping = watch::Sender::new(false);
        let listener = env.spawn.task("discovery", Box::pin(server.run(listener, stopping.subscribe())));
        let ended = Box::pin(async move { listener.join().await.map_err(Error::from) });
        Ok(Self { introduction, stopping, ended })
    }

    async fn stop(self) -> Result<()> {
        self.stopping.send_replace(true);
        self.ended.await
    }
}

/// Queries the addresses of the listed `names`.
async fn query_all(
    env: &Env,
    levels: &FeatureLevels,
    discovery: &Discovery,
    names: &[Vec<String>],
) -> Vec<Vec<Option<Met>>> {
    let query = |address: &String| query(env, levels, &discovery.secret, address.clone());
    join_all(names.iter().map(|addresses| join_all(addresses.iter().map(query)))).await
}

async fn discover(
    env: &Env,
    levels: &Arc<FeatureLevels>,
    (address, role): (&str, Role),
    discovery: &mut Discovery,
    (sites, holding): (&[Site], Holding<'_>),
) -> Result<Option<Entry>> {
    let own = env.random_u128();
    let responder = Responder::start(env, levels, address, &discovery.secret, Standing::blank(own, None, role)).await?;
    let machines = discovery.listed.join(" ");
    match holding {
        Holding::Nothing => tracing::info!(machines, "storage directories are new: starting cluster discovery"),
        Holding::Record(refusal) => tracing::warn!(machines, "waiting to join a running cluster, because {refusal}"),
        Holding::Store => tracing::warn!(
            machines,
            "this machine has a store of its own, which becomes the cluster only if it is listed first and all other \
             machines have empty directories"
        ),
    }
    let entry = agree(env, levels, discovery, (own, role), &responder.introduction, (sites, holding)).await;
    responder.stop().await?;
    Ok(entry)
}

/// Runs discovery rounds until the machine can create or join a cluster.
async fn agree(
    env: &Env,
    levels: &FeatureLevels,
    discovery: &mut Discovery,
    (own, role): (u128, Role),
    introduction: &Introduction,
    (sites, holding): (&[Site], Holding<'_>),
) -> Option<Entry> {
    let mut before = Vec::new();
    for round in 0_u32.. {
        let names = resolve(env, &discovery.listed).await;
        let met = query_all(env, levels, discovery, &names).await;
        let first = match (holding, first_of(&met)) {
            (Holding::Record(_), _) if has_disk(env, sites).await => return None,
            (Holding::Record(_), _) => None,
            (Holding::Store, Some(first)) if first != own => return None,
            (_, first) => first,
        };
        *introduction.state.lock() = Standing::blank(own, first, role);
        match decide(own, &before, &met) {
            Step::Begin if first.is_some() => {
                discovery.metadata_count = metadata_count(&met);
                return Some(Entry::Init);
            }
            Step::Join { cluster_id, fingerprint } => {
                let token = JoinToken { cluster_id, fingerprint, secret: discovery.secret.admission(cluster_id) };
                let members = names.iter().flatten().zip(met.iter().flatten());
                let is_member = |met: &Option<Met>| matches!(met, Some(Met { state: Standing::Member { .. }, .. }));
                let seeds = members.filter(|(_, met)| is_member(met)).map(|(address, _)| address.clone()).collect();
                return Some(Entry::Join { seeds, token: token.to_string() });
            }
            Step::Begin | Step::QueryAgain => {}
        }
        if round % ROUNDS_OF_SILENCE == 2 {
            let is_silent = |met: &Vec<Option<Met>>| met.is_empty() || met.contains(&None);
            let silent = discovery.listed.iter().zip(&met).filter(|(_, met)| is_silent(met));
            let silent: Vec<&str> = silent.map(|(name, _)| name.as_str()).collect();
            if let Holding::Record(refusal) = holding {
                tracing::warn!(silent = silent.join(" "), "waiting to join a running cluster, because {refusal}");
            } else if silent.is_empty() {
                tracing::info!(
                    "all machines have responded: waiting until they agree on the machine that creates the cluster"
                );
            } else {
                tracing::warn!(
                    silent = silent.join(" "),
                    "waiting for all machines: the cluster is created when all have responded"
                );
            }
        }
        before = met;
        env.clock.sleep(INTERVAL).await;
    }
    unreachable!("the discovery loop has no last round")
}

/// Returns whether one of the directories has a disk by now.
async fn has_disk(env: &Env, sites: &[Site]) -> bool {
    let (look_env, sites) = (env.clone(), sites.to_vec());
    env.blocking(move || sites.iter().any(|site| Disk::inspect(&look_env, &site.path).is_ok())).await
}

/// Sends a discovery query to the machine at `address`. Returns `None` unless it responds and proves knowledge of the
/// cluster secret.
async fn query(env: &Env, levels: &FeatureLevels, secret: &ClusterSecret, address: String) -> Option<Met> {
    let mut nonce = [0; 32];
    env.entropy.fill(&mut nonce);
    let call =
        Call::new(Method::Introduce, &IntroductionRequest { nonce, proof: secret.caller_proof(&nonce) }, DEADLINE);
    let (response, fingerprint) = match call_stranger(env, levels, &address, None, call).await {
        Ok(result) => result,
        Err(DoorFault::Failed(reason)) => {
            tracing::debug!(address, reason, "no response to cluster discovery");
            return None;
        }
        Err(DoorFault::AnotherCluster | DoorFault::NotUnderstood) => {
            tracing::warn!(address, "server at this address has a different cluster secret, or none");
            return None;
        }
    };
    let signed_state: SignedState = response.parse(NodeId(0)).ok()?;
    let is_authentic = prove(secret, &nonce, &fingerprint, &signed_state.state) == signed_state.proof;
    if !is_authentic {
        tracing::warn!(address, "machine at this address has a different cluster secret");
    }
    is_authentic.then_some(Met { state: signed_state.state, fingerprint })
}

/// Creates temporary TLS credentials for discovery. They identify no node of any cluster.
fn passing_credentials(env: &Env) -> Result<NodeCredentials> {
    let (key, authority) = (NodeKey::generate(env), CertificateAuthority::create(env, 0)?);
    let certificate = authority.sign(env, 0, NodeId(0), &key.public_key()?)?;
    let authority = authority.certificate().to_vec();
    Ok(NodeCredentials { cluster_id: 0, node: NodeId(0), key, certificate, authority, trust: Trust::default() })
}

#[cfg(test)]
mod tests {
    use env::{Entropy, SeededEntropy};

    use super::*;

    fn met(state: Standing) -> Option<Met> {
        Some(Met { state, fingerprint: [0; 32] })
    }

    fn blank(machine: u128, first: u128) -> Option<Met> {
        met(Standing::Blank { machine, first: Some(first) })
    }

    #[test]
    fn only_the_first_begins_and_only_when_everybody_has_agreed() {
        let member = met(Standing::Member { cluster_id: 9 });
        let unsure = met(Standing::Blank { machine: 2, first: None });
        let join = Step::Join { cluster_id: 9, fingerprint: [0; 32] };
        let cases = [
            (vec![vec![blank(1, 1)], vec![blank(2, 1)]], Step::Begin, "all agree"),
            (vec![vec![blank(1, 1)]], Step::Begin, "it is alone"),
            (vec![vec![blank(1, 1)], vec![unsure]], Step::QueryAgain, "one does not know the first"),
            (vec![vec![blank(1, 1)], vec![blank(2, 2)]], Step::QueryAgain, "one has another list"),
            (vec![vec![blank(2, 2)], vec![blank(1, 2)]], Step::QueryAgain, "another is the first"),
            (vec![vec![blank(1, 1)], vec![None]], Step::QueryAgain, "one is silent"),
            (vec![vec![blank(1, 1)], vec![]], Step::QueryAgain, "a name has no address yet"),
            (vec![vec![blank(1, 1), blank(2, 1)]], Step::QueryAgain, "the first name is that of two machines"),
            (vec![vec![blank(1, 1)], vec![blank(2, 1), None]], Step::QueryAgain, "one of a name's machines is silent"),
            (vec![vec![blank(1, 1)], vec![None], vec![member]], join, "there is a cluster"),
            (vec![], Step::QueryAgain, "nobody is listed"),
        ];
        for (met, expected, name) in cases {
            assert_eq!(decide(1, &met, &met), expected, "{name}");
        }
        let another = [vec![blank(1, 1)], vec![blank(3, 1)]];
        assert_eq!(decide(1, &another, &[vec![blank(1, 1)], vec![blank(2, 1)]]), Step::QueryAgain, "one is new");
    }

    #[test]
    fn the_only_member_of_a_cluster_serves_once_the_earlier_machines_are_blank() {
        let [ours, theirs] = [9, 8].map(|cluster_id| met(Standing::Member { cluster_id }));
        let own = blank(1, UNDECIDED);
        for (earlier_count, met, expected, name) in [
            (0, vec![vec![None], vec![None]], Some(false), "it is the first"),
            (0, vec![vec![None], vec![theirs]], Some(true), "a later one has a cluster"),
            (1, vec![vec![None], vec![own]], None, "the first is silent"),
            (1, vec![vec![], vec![own]], None, "the first has no address"),
            (1, vec![vec![blank(2, UNDECIDED)], vec![own]], None, "the first waits too"),
            (1, vec![vec![blank(2, 2)], vec![own], vec![None]], Some(false), "the first is blank"),
            (1, vec![vec![theirs], vec![own], vec![ours]], Some(false), "another has joined it"),
            (2, vec![vec![own], vec![None]], Some(false), "its name is spelled differently"),
        ] {
            assert_eq!(judge((1, 9), earlier_count, &met), expected, "{name}");
        }
    }

    #[derive(Clone, Copy)]
    struct Machine {
        number: u128,
        first: Option<u128>,
        cluster: Option<u128>,
        is_up: bool,
    }

    impl Machine {
        fn respond(&self) -> Option<Met> {
            let blank = Standing::Blank { machine: self.number, first: self.first };
            self.is_up.then(|| met(self.cluster.map_or(blank, |cluster_id| Standing::Member { cluster_id })))?
        }
    }

    /// Machines start, stop and lose their disks at random, and their queries interleave. A second cluster may be
    /// created only when no member of the first is left.
    #[test]
    fn in_random_histories_there_is_never_a_second_cluster() {
        let entropy = SeededEntropy::new(5);
        let rng = |bound: usize| {
            let mut bytes = [0; 8];
            entropy.fill(&mut bytes);
            usize::from_le_bytes(bytes) % bound
        };
        let mut begun = 0;
        for _ in 0..3000 {
            let count = 1 + rng(4);
            let mut number = 100;
            let mut new = || {
                number += 1;
                Machine { number, first: None, cluster: None, is_up: false }
            };
            let mut machines: Vec<Machine> = (0..count).map(|_| new()).collect();
            // The responses that each machine has received in its current and its previous discovery round.
            let mut rounds: Vec<[Vec<Vec<Option<Met>>>; 2]> = vec![Default::default(); count];
            for _ in 0..120 {
                let at = rng(count);
                match rng(12) {
                    0 => {
                        // Simulate a start or stop of the machine. A machine without a cluster gets a new ID.
                        let machine = machines[at];
                        machines[at] = Machine {
                            is_up: !machine.is_up,
                            ..if machine.cluster.is_some() { machine } else { new() }
                        };
                        rounds[at] = Default::default();
                    }
                    1 if rng(3) == 0 => {
                        machines[at] = new();
                        rounds[at] = Default::default();
                    }
                    _ if !machines[at].is_up || machines[at].cluster.is_some() => {}
                    _ if rounds[at][0].len() < count => {
                        let response = machines[rounds[at][0].len()].respond();
                        rounds[at][0].push(vec![response]);
                    }
                    _ => {
                        let heard = std::mem::take(&mut rounds[at][0]);
                        let before = std::mem::replace(&mut rounds[at][1], heard.clone());
                        machines[at].first = first_of(&heard);
                        match decide(machines[at].number, &before, &heard) {
                            Step::Begin => {
                                assert!(machines.iter().all(|machine| machine.cluster.is_none()), "a second cluster");
                                machines[at].cluster = Some(machines[at].number);
                                begun += 1;
                            }
                            Step::Join { cluster_id, .. } => machines[at].cluster = Some(cluster_id),
                            Step::QueryAgain => {}
                        }
                    }
                }
            }
        }
        assert!(1000 < begun, "{begun}");
    }

    /// A mock DNS server in which one name has two addresses.
    struct Names;

    impl env::Net for Names {
        fn resolve(&self, host: String, port: u16) -> env::NetFuture<'static, Vec<std::net::SocketAddr>> {
            let address = |last: u8| ([192, 0, 2, last], port).into();
            let found = match host.as_str() {
                "all" => Ok(vec![address(2), address(1), address(2)]),
                "one" => Ok(vec![address(1)]),
                _ => Err(std::io::ErrorKind::NotFound.into()),
            };
            Box::pin(async move { found })
        }

        fn connect(&self, _: String) -> env::NetFuture<'static, Box<dyn env::Stream>> {
            unreachable!("names are only resolved")
        }

        fn listen(&self, _: String) -> env::NetFuture<'static, Box<dyn env::Listener>> {
            unreachable!("names are only resolved")
        }
    }

    #[tokio::test]
    async fn a_name_may_stand_for_many_machines() {
        let env = Env { net: Arc::new(Names), ..Env::real() };
        let listed = ["one:9002", "all:9002", "nobody:9002", "nonsense"].map(str::to_owned);
        let expected = [vec!["one:9002"], vec!["192.0.2.1:9002", "192.0.2.2:9002"], vec![], vec![]];
        assert_eq!(resolve(&env, &listed).await, expected);
    }

    #[test]
    fn golden_introductions() {
        let mut samples = golden::Samples::new("calls-introduce");
        samples.add_postcard(3, "question", &IntroductionRequest { nonce: [7; 32], proof: [6; 32] });
        let states = golden::variants!(Standing {
            Blank: [
                Standing::Blank { machine: 1 << 100, first: Some(300) },
                Standing::Blank { machine: 5, first: None }
            ],
            Member: [Standing::Member { cluster_id: 1 << 100 }],
            BlankWithRole: [Standing::blank(5, Some(300), Role::Metadata)],
        });
        for (name, state) in states {
            samples.add_postcard(
                if matches!(state, Standing::BlankWithRole { .. }) { 8 } else { 3 },
                &name,
                &SignedState { state, proof: [8; 32] },
            );
        }
        samples.check();
    }
}
