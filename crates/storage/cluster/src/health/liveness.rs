//! Failure detection with SWIM (Das et al., DSN 2002), using the `foca` library over the RPC layer.
//!
//! The result is only a hint: a node that is considered down receives no new shards. Placement and voters change only
//! through Raft entries, which the controller proposes after longer outages.

use std::collections::{BTreeMap, BTreeSet};
use std::num::{NonZeroU8, NonZeroUsize};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use env::{Bug, Env};
use foca::{Codec, Foca, Header, Identity, NoCustomBroadcast, Notification, PostcardCodec, Runtime, Timer};
use futures_util::StreamExt;
use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;
use placement::NodeId;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;
use serde::{Deserialize, Serialize};
use tokio::sync::{mpsc, watch};

use crate::remote_metadata::ClusterState;
use crate::rpc::{Call, Handler, HandlerFuture, Method, Peers, Response};

/// Maximum number of queued incoming gossip messages. Further messages are dropped, which the SWIM protocol tolerates.
const QUEUE_LENGTH: usize = 256;

/// Maximum number of outgoing gossip messages in flight.
const SENDING_MAX: usize = 64;

/// Timeout of a gossip message. A later delivery would be useless.
const SEND_DEADLINE: Duration = Duration::from_millis(800);

/// Interval at which the failure detector announces this node to nodes that are not known to be up.
const ANNOUNCE_PERIOD: Duration = Duration::from_secs(2);

/// A node that has not been seen within this time after startup is considered down.
const START_GRACE: Duration = Duration::from_secs(8);

/// The amount, one day, that a node adds to its incarnation number (generation) when others have declared it dead. The
/// initial generation is the wall clock at startup in milliseconds, and that clock may have been set back. [`outlive`]
/// handles a clock that was set back by more than a day.
const GENERATION_STEP: u64 = 24 * 3600 * 1000;

/// One incarnation of a node's process.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Life {
    node: u64,
    /// The incarnation number. It rises with each restart, and when the node refutes its own death.
    generation: u64,
}

impl Identity for Life {
    type Addr = u64;

    fn renew(&self) -> Option<Self> {
        Some(Self { node: self.node, generation: self.generation.saturating_add(GENERATION_STEP) })
    }

    fn addr(&self) -> u64 {
        self.node
    }

    fn win_addr_conflict(&self, adversary: &Self) -> bool {
        adversary.generation < self.generation
    }
}

type Swim = Foca<Life, PostcardCodec, ChaCha8Rng, NoCustomBroadcast>;

/// The actions that the SWIM library foca requests after a step of the protocol.
#[derive(Default)]
struct Effects {
    messages: Vec<(NodeId, Bytes)>,
    timers: Vec<(Duration, Timer<Life>)>,
    up: Vec<NodeId>,
    down: Vec<NodeId>,
}

impl Runtime<Life> for &mut Effects {
    fn notify(&mut self, notification: Notification<'_, Life>) {
        match notification {
            Notification::MemberUp(life) => self.up.push(NodeId(life.node)),
            Notification::MemberDown(life) => self.down.push(NodeId(life.node)),
            _ => {}
        }
    }

    fn send_to(&mut self, to: Life, data: &[u8]) {
        self.messages.push((NodeId(to.node), Bytes::copy_from_slice(data)));
    }

    fn submit_after(&mut self, event: Timer<Life>, after: Duration) {
        self.timers.push((after, event));
    }
}

/// Receives gossip messages from other nodes.
pub(crate) struct GossipHandler(mpsc::Sender<Bytes>);

impl Handler for GossipHandler {
    fn handle(&self, _from: NodeId, call: Call) -> HandlerFuture<'_> {
        // The gossip message is dropped if the queue is full. SWIM tolerates lost messages.
        let _ = self.0.try_send(call.head);
        Box::pin(async { Some(Response::default()) })
    }
}

/// The failure detector: the task that runs the SWIM gossip protocol.
pub(crate) struct Liveness {
    env: Env,
    node: NodeId,
    peers: Arc<Peers>,
    members: watch::Receiver<BTreeSet<NodeId>>,
    down: watch::Sender<BTreeSet<NodeId>>,
    received: mpsc::Receiver<Bytes>,
    foca: Swim,
    /// Pending timers, ordered by their due time on the monotonic clock.
    timers: BTreeMap<(Duration, u64), Timer<Life>>,
    timer_count: u64,
    /// The nodes that the SWIM library foca reports as up.
    up: BTreeSet<NodeId>,
    /// The nodes that the SWIM library foca has reported as down since they were last up.
    gone: BTreeSet<NodeId>,
    begun: Duration,
    /// The cluster state of a storage node.
    state: Option<Arc<ClusterState>>,
}

impl Liveness {
    /// Creates a failure detector for `members`, which include this `node`. Also returns the handler of
    /// [`Method::Gossip`] and a receiver for the set of nodes that are down.
    pub(crate) fn new(
        env: &Env,
        node: NodeId,
        peers: Arc<Peers>,
        members: watch::Receiver<BTreeSet<NodeId>>,
    ) -> (Self, GossipHandler, watch::Receiver<BTreeSet<NodeId>>) {
        let mut seed = [0; 32];
        env.entropy.fill(&mut seed);
        let life = Life { node: node.0, generation: env.clock.now().0 };
        let foca = Foca::new(life, config(), ChaCha8Rng::from_seed(seed), PostcardCodec);
        let (sender, received) = mpsc::channel(QUEUE_LENGTH);
        let down = watch::Sender::new(BTreeSet::new());
        let watched = down.subscribe();
        let begun = env.clock.monotonic();
        let (timers, up, gone) = (BTreeMap::new(), BTreeSet::new(), BTreeSet::new());
        let env = env.clone();
        let liveness = Self {
            env,
            node,
            peers,
            members,
            down,
            received,
            foca,
            timers,
            timer_count: 0,
            up,
            gone,
            begun,
            state: None,
        };
        (liveness, GossipHandler(sender), watched)
    }

    /// Makes a storage node silent while its `state` is not recent. Other storage nodes would otherwise vouch for a
    /// node that no metadata node reaches, and its slots would be neither filled nor replaced.
    pub(crate) fn depend_on(&mut self, state: Arc<ClusterState>) {
        self.state = Some(state);
    }

    fn is_silent(&self) -> bool {
        self.state.as_ref().is_some_and(|state| !state.is_recent()) && !Bug::StaleNodeGossips.is_injected()
    }

    /// Runs the failure detector until `stopping` is set. When `leaving` is set, it notifies the other nodes and
    /// returns.
    pub(crate) async fn run(mut self, mut stopping: watch::Receiver<bool>, mut leaving: watch::Receiver<bool>) {
        let mut sending = FuturesUnordered::new();
        let mut announce_at = Duration::ZERO;
        loop {
            let now = self.env.clock.monotonic();
            let mut effects = Effects::default();
            if announce_at <= now {
                self.announce(&mut effects);
                announce_at = now + ANNOUNCE_PERIOD;
            }
            self.fire(now, &mut effects);
            self.carry_out(now, &mut effects);
            self.publish(now);
            for (node, data) in effects.messages {
                if sending.len() < SENDING_MAX && !self.is_silent() {
                    let peers = self.peers.clone();
                    let call = Call { head: data, ..Call::new(Method::Gossip, &(), SEND_DEADLINE) };
                    sending.push(async move { peers.call(node, call).await });
                }
            }
            let due = self.timers.keys().next().map_or(announce_at, |(due, _)| (*due).min(announce_at));
            let delay = self.env.clock.sleep(due.saturating_sub(now).max(Duration::from_millis(1)));
            tokio::select! {
                biased;
                () = async { drop(stopping.wait_for(|stopping| *stopping).await) } => return,
                () = async { drop(leaving.wait_for(|leaving| *leaving).await) } => return self.leave().await,
                Some(data) = self.received.recv() => self.receive(&data).await,
                // The result of sending a gossip message is ignored, because the SWIM protocol detects failures by
                // itself.
                Some(_) = sending.next() => {}
                () = delay => {}
            }
        }
    }

    /// Notifies all live members at once that this incarnation is leaving.
    async fn leave(mut self) {
        let members = NonZeroUsize::new(self.up.len()).unwrap_or(NonZeroUsize::MIN);
        let mut effects = Effects::default();
        let told = self.foca.set_config(foca::Config { num_indirect_probes: members, ..config() });
        if let Err(error) = told.and_then(|()| self.foca.leave_cluster(&mut effects)) {
            tracing::debug!(%error, "cannot announce the shutdown to the other nodes");
        }
        let farewells = effects.messages.into_iter().map(|(node, data)| {
            let call = Call { head: data, ..Call::new(Method::Gossip, &(), SEND_DEADLINE) };
            self.peers.call(node, call)
        });
        drop(join_all(farewells).await);
    }

    async fn receive(&mut self, data: &[u8]) {
        if self.is_silent() {
            return;
        }
        let mut effects = Effects::default();
        let handled =
            outlive(&mut self.foca, data, &mut effects).and_then(|()| self.foca.handle_data(data, &mut effects));
        if let Err(error) = handled {
            tracing::debug!(%error, "cannot process a gossip message");
        }
        let now = self.env.clock.monotonic();
        self.carry_out(now, &mut effects);
        self.publish(now);
        let replies = effects.messages.into_iter().map(|(node, data)| {
            let call = Call { head: data, ..Call::new(Method::Gossip, &(), SEND_DEADLINE) };
            let peers = self.peers.clone();
            async move { peers.call(node, call).await }
        });
        // Each reply gets its own task, so that a slow node cannot delay the replies to other probes.
        for reply in replies {
            self.env.spawn.task("gossip-reply", Box::pin(async move { drop(reply.await) }));
        }
    }

    fn announce(&mut self, effects: &mut Effects) {
        let members = self.members.borrow().clone();
        for node in members {
            if node != self.node && !self.up.contains(&node) {
                let greeted = self.foca.announce(last_life(&self.foca, node), &mut *effects);
                if let Err(error) = greeted {
                    tracing::debug!(%error, "cannot send a gossip announcement to a node");
                }
            }
        }
    }

    fn fire(&mut self, now: Duration, effects: &mut Effects) {
        while let Some(entry) = self.timers.first_entry() {
            if now < entry.key().0 {
                return;
            }
            if let Err(error) = self.foca.handle_timer(entry.remove(), &mut *effects) {
                tracing::debug!(%error, "cannot process a gossip timer");
            }
        }
    }

    fn carry_out(&mut self, now: Duration, effects: &mut Effects) {
        for (after, timer) in effects.timers.drain(..) {
            self.timer_count += 1;
            self.timers.insert((now + after, self.timer_count), timer);
        }
        for node in effects.up.drain(..) {
            self.gone.remove(&node);
            self.up.insert(node);
        }
        for node in effects.down.drain(..) {
            self.up.remove(&node);
            self.gone.insert(node);
        }
    }

    /// Publishes the nodes that are down: all other members that are not up. During the grace period after startup,
    /// only nodes that the SWIM protocol has reported as down count.
    fn publish(&self, now: Duration) {
        let is_early = now < self.begun + START_GRACE;
        let is_down = |node: &NodeId| if is_early { self.gone.contains(node) } else { !self.up.contains(node) };
        let members = self.members.borrow();
        let down: BTreeSet<NodeId> =
            members.iter().copied().filter(|node| *node != self.node && is_down(node)).collect();
        self.down.send_if_modified(|before| {
            for node in down.difference(before) {
                tracing::warn!(node = node.0, "node is down");
            }
            for node in before.difference(&down) {
                tracing::info!(node = node.0, "node is no longer down");
            }
            let changed = *before != down;
            *before = down.clone();
            changed
        });
    }
}

/// Returns the last known incarnation of `node`, dead or alive. Announcements are addressed to it, so that the node can
/// supersede it with a higher incarnation number ([`outlive`]).
fn last_life(foca: &Swim, node: NodeId) -> Life {
    let known = foca.iter_membership_state().map(|member| member.id()).find(|life| life.node == node.0);
    known.cloned().unwrap_or(Life { node: node.0, generation: 0 })
}

/// Raises this node's incarnation number if `message` is addressed to an earlier incarnation with a higher one. After a
/// start with a clock that is far behind, the other nodes would otherwise discard all its messages as stale.
fn outlive(foca: &mut Swim, message: &[u8], effects: &mut Effects) -> Result<(), foca::Error> {
    let own = foca.identity();
    match Codec::<Life>::decode_header(&mut PostcardCodec, message) {
        Ok(Header { dst, .. }) if dst.node == own.node && own.generation < dst.generation => {
            foca.change_identity(Life { generation: dst.generation.saturating_add(1), ..dst }, effects)
        }
        _ => Ok(()),
    }
}

fn config() -> foca::Config {
    foca::Config {
        probe_period: Duration::from_secs(1),
        probe_rtt: Duration::from_millis(500),
        num_indirect_probes: NonZeroUsize::new(3).expect("3 is not 0"),
        max_transmissions: NonZeroU8::new(10).expect("10 is not 0"),
        suspect_to_down_after: Duration::from_secs(3),
        // A node that was partitioned learns that it was declared down, and starts a new incarnation.
        notify_down_members: true,
        ..foca::Config::simple()
    }
}

#[cfg(test)]
mod tests {
    use foca::{Member, Message, State};

    use super::*;

    type Said = Message<Life>;

    fn life(node: u64) -> Life {
        Life { node, generation: 1_700_000_000_000 }
    }

    /// Returns the first two gossip messages that two nodes exchange, with their encoded headers and members.
    fn greeting() -> Vec<Bytes> {
        let [mut one, mut other] =
            [1, 2].map(|node| Foca::new(life(node), config(), ChaCha8Rng::from_seed([7; 32]), PostcardCodec));
        let (mut asked, mut responded) = (Effects::default(), Effects::default());
        one.announce(life(2), &mut asked).unwrap();
        other.handle_data(&asked.messages[0].1, &mut responded).unwrap();
        [asked, responded].into_iter().flat_map(|effects| effects.messages).map(|(_, message)| message).collect()
    }

    #[test]
    fn a_node_that_starts_in_1970_is_up_after_the_next_greeting() {
        let [mut one, mut other] = [life(1), Life { node: 2, generation: 5 }]
            .map(|life| Foca::new(life, config(), ChaCha8Rng::from_seed([7; 32]), PostcardCodec));
        one.apply_many([Member::new(life(2), 0, State::Down)].into_iter(), false, &mut Effects::default()).unwrap();
        let [mut asked, mut responded, mut heard] = [(); 3].map(|()| Effects::default());
        one.announce(last_life(&one, NodeId(2)), &mut asked).unwrap();
        outlive(&mut other, &asked.messages[0].1, &mut responded).unwrap();
        other.handle_data(&asked.messages[0].1, &mut responded).unwrap();
        one.handle_data(&responded.messages[0].1, &mut heard).unwrap();
        assert_eq!(heard.up, [NodeId(2)]);
    }

    #[test]
    fn golden_gossip() {
        let mut samples = golden::Samples::new("call-gossip");
        let (target, origin, probe_number) = (life(3), life(4), 5);
        let messages = golden::variants!(Said {
            Ping: [Said::Ping(probe_number)],
            Ack: [Said::Ack(probe_number)],
            PingReq: [Said::PingReq { target: target.clone(), probe_number }],
            IndirectPing: [Said::IndirectPing { origin: origin.clone(), probe_number }],
            IndirectAck: [Said::IndirectAck { target, probe_number }],
            ForwardedAck: [Said::ForwardedAck { origin, probe_number }],
            Announce: [Said::Announce],
            Feed: [Said::Feed],
            Gossip: [Said::Gossip],
            Broadcast: [Said::Broadcast],
            TurnUndead: [Said::TurnUndead],
        });
        for (name, message) in messages {
            samples.add_postcard(1, &name, &Header { src: life(1), src_incarnation: 300, dst: life(2), message });
        }
        let states = golden::variants!(State { Alive: [State::Alive], Suspect: [State::Suspect], Down: [State::Down] });
        states.iter().for_each(|(name, state)| samples.add_postcard(1, name, &Member::new(life(1), 300, *state)));
        greeting().iter().enumerate().for_each(|(at, said)| samples.add(1, &format!("greeting-{at}"), said.to_vec()));
        samples.check();
    }
}
