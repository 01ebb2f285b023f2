//! Address announcements, which are gossiped without consensus. A node that has moved must be found before a quorum can
//! form.
//!
//! 1. An address is only a hint. The node there authenticates with its certificate, so a wrong address costs time but
//!    never data.
//! 2. Only a node itself announces its address. It signs the announcement with its certificate's key, and any node may
//!    relay it.
//! 3. Of two announcements of a node, the one with the higher sequence number applies, regardless of arrival order.
//! 4. The initial sequence number is the wall clock at startup. A node that receives its own announcement with a higher
//!    number issues a new one above it. An announcement from an earlier run therefore prevails for at most one round,
//!    even if the clock was set back.
//! 5. A node sends all announcements that it knows to every known address, including `--join`, and receives the peer's
//!    in response. Nodes that know one common address therefore find each other.
//! 6. The announced address is dialled first. After a failure, it alternates with the address in the list of nodes.
//! 7. Announcements are kept only in memory, and change neither the list of nodes nor the voters. A node updates its
//!    own address in the list once it has rejoined.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use env::Env;
use futures_util::future::join_all;
use parking_lot::Mutex;
use placement::NodeId;
use tokio::sync::watch;

use crate::error::Result;
use crate::membership::discovery::resolve;
use crate::rpc::{Call, DoorFault, Handler, HandlerFuture, Method, Peers, Response, Tls};
use crate::security::{Announcement, NodeCredentials};

/// Timeout for a node to respond to an exchange of address announcements.
const DEADLINE: Duration = Duration::from_secs(3);

/// The short and the long interval between rounds of address announcements. The short one applies at first, while all
/// nodes may be starting. Later, a starting node announces itself to this one.
const INTERVALS: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(15)];

/// The number of rounds of address announcements that use the short interval.
const EAGER_ROUNDS: u32 = 60;

/// The number of announcement rounds to skip an address that rejects the call as unknown, as release 0.1 does.
const DEAF_ROUNDS: u32 = 20;

/// Maximum number of address announcements accepted from one message, more than any cluster has nodes.
const ANNOUNCEMENTS_MAX: usize = 1024;

/// The latest known address announcement of every node, including this one.
pub(crate) struct Directory {
    env: Env,
    /// Locked before `announcements`, and for as long as a verified announcement is not yet entered.
    credentials: Mutex<NodeCredentials>,
    address: String,
    peers: Arc<Peers>,
    announcements: Mutex<BTreeMap<NodeId, Announcement>>,
}

impl Directory {
    /// Creates an address directory with the announcement that the node of `credentials` is at `address`.
    ///
    /// # Errors
    ///
    /// [`crate::Error::Certificate`].
    pub(crate) fn new(env: &Env, credentials: &NodeCredentials, address: &str, peers: Arc<Peers>) -> Result<Arc<Self>> {
        let announcement = Announcement::sign(credentials, env.clock.now().0, address)?;
        let announcements = Mutex::new([(credentials.node, announcement)].into());
        Ok(Arc::new(Self {
            env: env.clone(),
            credentials: Mutex::new(credentials.clone()),
            address: address.to_owned(),
            peers,
            announcements,
        }))
    }

    /// Announces this node's address with new `credentials`, and forgets the announcements that they do not accept.
    ///
    /// # Errors
    ///
    /// [`crate::Error::Certificate`].
    pub(crate) fn renew(&self, credentials: &NodeCredentials) -> Result<()> {
        let mut current = self.credentials.lock();
        current.clone_from(credentials);
        let mut announcements = self.announcements.lock();
        let number = announcements.get(&credentials.node).map_or(0, |own| own.number.saturating_add(1));
        announcements.retain(|_, announcement| announcement.is_genuine(&self.env, credentials));
        announcements.insert(credentials.node, Announcement::sign(credentials, number, &self.address)?);
        Ok(())
    }

    fn announcements(&self) -> Vec<Announcement> {
        self.announcements.lock().values().cloned().collect()
    }

    /// Merges address announcements received from a peer.
    fn hear(&self, heard: Vec<Announcement>) -> Result<()> {
        let credentials = self.credentials.lock();
        let own = credentials.node;
        let mut moved = false;
        for announcement in heard.into_iter().take(ANNOUNCEMENTS_MAX) {
            let node = announcement.node;
            // Most announcements are already known, so this check precedes the expensive signature verification.
            let is_news = self.announcements.lock().get(&node).is_none_or(|known| {
                let contradicts =
                    node == own && known.number == announcement.number && known.address != announcement.address;
                known.number < announcement.number || contradicts
            });
            if !is_news || !announcement.is_genuine(&self.env, &credentials) {
                continue;
            }
            let announcement = match node == own {
                true => Announcement::sign(&credentials, announcement.number.saturating_add(1), &self.address)?,
                false => announcement,
            };
            moved |= enter(&mut self.announcements.lock(), announcement) && node != own;
        }
        if moved {
            let announcements = self.announcements.lock();
            let others = announcements.values().filter(|announcement| announcement.node != own);
            self.peers
                .set_announced(others.map(|announcement| (announcement.node, announcement.address.clone())).collect());
        }
        Ok(())
    }

    async fn respond(&self, call: Call) -> Option<Response> {
        let heard = call.parse()?;
        if let Err(error) = self.hear(heard) {
            tracing::warn!(%error, "cannot announce this node's address");
        }
        Some(Response::new(&self.announcements()))
    }
}

/// Stores `announcement` if it is newer than the known announcement of its node. Returns whether it was.
fn enter(announcements: &mut BTreeMap<NodeId, Announcement>, announcement: Announcement) -> bool {
    let is_news = announcements.get(&announcement.node).is_none_or(|known| known.number < announcement.number);
    if is_news {
        tracing::debug!(node = announcement.node.0, address = announcement.address, "received an address announcement");
        announcements.insert(announcement.node, announcement);
    }
    is_news
}

impl Handler for Directory {
    fn handle(&self, _from: NodeId, call: Call) -> HandlerFuture<'_> {
        Box::pin(self.respond(call))
    }
}

/// Gossips the known address announcements until `stopping` is set. `seeds` are additional addresses to contact.
pub(crate) async fn announce(
    directory: Arc<Directory>,
    tls: Arc<Tls>,
    seeds: Vec<String>,
    mut stopping: watch::Receiver<bool>,
) {
    let mut deaf: BTreeMap<String, u32> = BTreeMap::new();
    // The announcements last sent to each address, and when.
    let mut announced_at: BTreeMap<String, (Vec<Announcement>, Duration)> = BTreeMap::new();
    for round in 0_u32.. {
        let seeds = resolve(&directory.env, &seeds).await.concat();
        let known = directory.peers.all_addresses().into_iter().chain(seeds);
        let targets: BTreeSet<String> = known.filter(|address| *address != directory.address).collect();
        deaf.retain(|_, until| round < *until);
        let announcements = directory.announcements();
        let started = directory.env.clock.monotonic();
        // An address that has already been sent the same announcements is skipped until the long interval has passed,
        // to save the TLS handshake.
        let rest = directory.peers.spread(INTERVALS[1]);
        announced_at.retain(|_, (known, at)| *known == announcements && started < *at + rest);
        let tell = |address: String| {
            let (directory, tls, call) = (&directory, &tls, Call::new(Method::Addresses, &announcements, DEADLINE));
            async move { (tls.call_member(&directory.env, directory.peers.levels(), &address, call).await, address) }
        };
        let telling = join_all(
            targets.into_iter().filter(|it| !deaf.contains_key(it) && !announced_at.contains_key(it)).map(tell),
        );
        let told = tokio::select! {
            biased;
            _ = stopping.wait_for(|stopping| *stopping) => return,
            told = telling => told,
        };
        for (response, address) in told {
            match response.map(|response| response.parse(NodeId(0))) {
                Ok(Ok(heard)) => {
                    announced_at.insert(address, (announcements.clone(), started));
                    if let Err(error) = directory.hear(heard) {
                        tracing::warn!(%error, "cannot announce this node's address");
                    }
                }
                Ok(Err(error)) => tracing::debug!(%error, address, "invalid response to an address announcement"),
                Err(DoorFault::Failed(reason)) => {
                    tracing::debug!(reason, address, "address announcement was not delivered")
                }
                // A certificate of another cluster is expected in the first rounds: during cluster discovery, machines
                // use temporary self-issued certificates.
                Err(DoorFault::AnotherCluster) if round < EAGER_ROUNDS => {}
                Err(DoorFault::AnotherCluster) => {
                    tracing::warn!(
                        address,
                        "address belongs to a node of another cluster, or one node has missed a CA rotation"
                    )
                }
                Err(DoorFault::NotUnderstood) => drop(deaf.insert(address, round + DEAF_ROUNDS)),
            }
        }
        let interval = INTERVALS[usize::from(EAGER_ROUNDS <= round)];
        tokio::select! {
            biased;
            _ = stopping.wait_for(|stopping| *stopping) => return,
            () = directory.env.clock.sleep(interval) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use env::{Entropy, SeededEntropy};

    use super::*;
    use crate::testing::Door;

    /// Nodes move and gossip at random, with clocks that jump. After full gossip rounds, every node knows all
    /// addresses.
    #[test]
    fn however_nodes_move_and_meet_the_last_announcement_of_each_remains() {
        const NODES: u64 = 4;
        let door = Door::open(Env::real());
        let entropy = SeededEntropy::new(9);
        let rng = |bound: u64| {
            let mut bytes = [0; 8];
            entropy.fill(&mut bytes);
            u64::from_le_bytes(bytes) % bound
        };
        for _ in 0..20 {
            let start = |node: u64, place: u64| {
                let peers = door.peers(NodeId(node), &[]);
                let credentials = door.credentials(NodeId(node));
                let directory = Directory::new(&door.env, &credentials, &format!("place-{place}:1"), peers).unwrap();
                // The announcement's random sequence number simulates an arbitrary wall clock.
                let announcement = Announcement::sign(&credentials, rng(50), &directory.address).unwrap();
                directory.announcements.lock().insert(NodeId(node), announcement);
                directory
            };
            let mut nodes: Vec<Arc<Directory>> = (0..NODES).map(|node| start(node, node)).collect();
            let meet = |one: &Directory, other: &Directory| {
                other.hear(one.announcements()).unwrap();
                one.hear(other.announcements()).unwrap();
            };
            for step in 0..30 {
                let (one, other) = (rng(NODES), rng(NODES));
                match rng(4) {
                    0 => nodes[usize::try_from(one).unwrap()] = start(one, 100 + step),
                    _ => meet(&nodes[usize::try_from(one).unwrap()], &nodes[usize::try_from(other).unwrap()]),
                }
            }
            // Run several full gossip rounds: a node learns of its outdated announcement in one round, and supersedes
            // it in the next.
            for _ in 0..3 {
                for (one, other) in nodes.iter().flat_map(|one| nodes.iter().map(move |other| (one, other))) {
                    meet(one, other);
                }
            }
            for (directory, node) in nodes.iter().flat_map(|one| nodes.iter().map(move |node| (one, node))) {
                let known = directory.announcements.lock()[&node.credentials.lock().node].address.clone();
                assert_eq!(known, node.address, "what node {} knows", directory.credentials.lock().node.0);
            }
        }
    }
}
