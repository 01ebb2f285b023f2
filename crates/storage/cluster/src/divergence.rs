//! Divergence detection (I17): periodically checks that this node applied the log with the same effects as the others.
//! A node that has diverged stops serving.
//!
//! The majority of the voters is assumed to be correct. A node that differs from a majority stops, even if it is the
//! leader. If neither side has a majority because voters do not respond, a node that differs from the leader stops.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use env::Env;
use futures_util::future::join_all;
use jobs::JobHandle;
use meta_engine::{Agreement, EffectsMark};
use placement::NodeId;
use tokio::sync::watch;

use crate::raft::RaftConsensus;
use crate::rpc::{Call, Handler, HandlerFuture, Method, Peers, Response};

/// Interval between comparisons.
const PERIOD: Duration = Duration::from_secs(20);

/// Timeout for another node to report the hashes for divergence detection.
const DEADLINE: Duration = Duration::from_secs(5);

/// Reports the hashes of the effects of the log entries that this node has applied, for divergence detection.
pub(crate) struct MarksHandler(pub(crate) Arc<RaftConsensus>);

impl Handler for MarksHandler {
    fn handle(&self, _from: NodeId, _call: Call) -> HandlerFuture<'_> {
        let marks = self.0.engine().effects_marks();
        Box::pin(async move { Some(Response::new(&marks)) })
    }
}

/// The divergence detector, which checks that this node has applied the log with the same effects as the other nodes.
pub(crate) struct Comparison {
    pub(crate) env: Env,
    pub(crate) node: NodeId,
    pub(crate) consensus: Arc<RaftConsensus>,
    pub(crate) peers: Arc<Peers>,
}

/// The result of comparing the effects of the applied log entries on this node with those on the voters.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Tally {
    voters: usize,
    /// The number of voters on which the log had the same effects as on this node, including this node if it votes.
    like: usize,
    /// The number of voters on which the log had different effects than on this node.
    unlike: usize,
    /// Whether the leader is another node, on which the log had different effects than on this node.
    differs_from_leader: bool,
}

impl Tally {
    /// Returns whether this node is presumed to be the one that has diverged.
    fn condemns(self) -> bool {
        let is_majority = |count: usize| self.voters < 2 * count;
        is_majority(self.unlike) || (self.differs_from_leader && !is_majority(self.like))
    }
}

impl Comparison {
    /// Compares this node with the voters periodically, until `stopping` is set or this node has diverged.
    pub(crate) async fn run(self, job: JobHandle, mut stopping: watch::Receiver<bool>) {
        loop {
            tokio::select! {
                biased;
                _ = stopping.wait_for(|stopping| *stopping) => return,
                () = self.env.clock.sleep(PERIOD) => {}
            }
            if self.compare().await.condemns() {
                tracing::error!(
                    "this node's metadata has diverged from the other nodes, so it no longer serves requests. Stop the \
                     node, keep its disks for inspection, and run the cluster without it"
                );
                job.abandon(&"this node's metadata has diverged from the other nodes");
                self.consensus.condemn().await;
                return;
            }
            job.succeed();
        }
    }

    /// Compares the effects of the applied log entries on this node with those on each other voter.
    async fn compare(&self) -> Tally {
        let (voters, leader): (BTreeSet<NodeId>, Option<NodeId>) = {
            let metrics = self.consensus.metrics();
            let metrics = metrics.borrow();
            let voters = metrics.membership_config.voter_ids().map(NodeId).collect();
            (voters, metrics.current_leader.map(NodeId))
        };
        let like = usize::from(voters.contains(&self.node));
        let mut tally = Tally { voters: voters.len(), like, ..Tally::default() };
        let others = voters.into_iter().filter(|voter| *voter != self.node);
        let found = join_all(others.map(|other| async move { (other, self.compare_with(other).await) })).await;
        for (other, agreement) in found {
            match agreement {
                Agreement::Equal { .. } => tally.like += 1,
                Agreement::Diverged { index } => {
                    tracing::error!(
                        index,
                        other = other.0,
                        "metadata diverged: two nodes applied the same log entries with different results"
                    );
                    tally.unlike += 1;
                    tally.differs_from_leader |= leader == Some(other);
                }
                Agreement::Unknown => {}
            }
        }
        tally
    }

    async fn compare_with(&self, other: NodeId) -> Agreement {
        let response = self.peers.call(other, Call::new(Method::EffectsMarks, &(), DEADLINE)).await;
        match response.and_then(|response| response.parse::<Vec<EffectsMark>>(other)) {
            Ok(theirs) => self.consensus.engine().compare_effects(&theirs),
            Err(_) => Agreement::Unknown,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::path::{Path, PathBuf};
    use std::sync::atomic::{AtomicBool, Ordering};

    use env::{ManualClock, SimFiles, UnixMillis};
    use futures_util::FutureExt;
    use meta::command::CreateBucket;
    use meta::{Command, Consensus};
    use meta_engine::{MetaConfig, MetaEngine};

    use super::*;
    use crate::testing::{CLUSTER, Door, Listening};

    #[test]
    fn the_minority_stops_or_without_a_majority_the_nodes_that_differ_from_the_leader() {
        let tally = |voters, like, unlike, differs_from_leader| Tally { voters, like, unlike, differs_from_leader };
        for (name, tally, expected) in [
            ("all agree", tally(3, 3, 0, false), false),
            ("one other of three differs", tally(3, 2, 1, false), false),
            ("the leader of three differs from both others", tally(3, 2, 1, true), false),
            ("this leader differs from both others", tally(3, 1, 2, false), true),
            ("this follower differs from both others", tally(3, 1, 2, true), true),
            ("one of three is down, this follower differs from the leader", tally(3, 1, 1, true), true),
            ("one of three is down, this leader differs from the follower", tally(3, 1, 1, false), false),
            ("a learner differs from the only voter", tally(1, 0, 1, true), true),
            ("a learner agrees with two of three, not with the leader", tally(3, 2, 1, true), false),
            ("no other node responds", tally(5, 1, 0, false), false),
            ("two of five differ", tally(5, 3, 2, true), false),
            ("three of five differ", tally(5, 2, 3, false), true),
        ] {
            assert_eq!(tally.condemns(), expected, "{name}");
        }
    }

    /// A test handler that reports the hashes of the log's effects like [`MarksHandler`], but wrong ones while `lies`
    /// is set.
    struct Liar {
        marks: MarksHandler,
        lies: Arc<AtomicBool>,
    }

    impl Handler for Liar {
        fn handle(&self, _from: NodeId, _call: Call) -> HandlerFuture<'_> {
            let mut marks = self.marks.0.engine().effects_marks();
            if self.lies.load(Ordering::SeqCst) {
                marks.iter_mut().for_each(|mark| mark.effects[0] ^= 1);
            }
            Box::pin(async move { Some(Response::new(&marks)) })
        }
    }

    struct Node {
        listening: Listening,
        consensus: Arc<RaftConsensus>,
        comparison: Comparison,
        lies: Arc<AtomicBool>,
    }

    /// Starts three voters. The first is the leader.
    async fn three_nodes() -> Vec<Node> {
        let door = Door::open(Env::real());
        let ids = [1, 2, 3].map(NodeId);
        let mut listening = Vec::new();
        for id in ids {
            listening.push(Listening::start(&door, id).await);
        }
        let addresses: Vec<String> = listening.iter().map(|node| node.address.clone()).collect();
        let known: Vec<(NodeId, &str)> = ids.into_iter().zip(addresses.iter().map(String::as_str)).collect();
        let mut nodes = Vec::new();
        for (id, listening) in ids.into_iter().zip(listening) {
            let files = SimFiles::new(id.0);
            files.mount(Path::new("/disk"));
            let env = Env { files: Arc::new(files), ..door.env.clone() };
            let config = MetaConfig { lineage_id: Some(CLUSTER), ..MetaConfig::default() };
            let opened = MetaEngine::open(&env, &[PathBuf::from("/disk/meta")], config).await.unwrap();
            let peers = door.peers(id, &known);
            let consensus = RaftConsensus::start(
                (&env, &jobs::Jobs::new(&env)),
                opened,
                id,
                peers.clone(),
                Duration::from_secs(10),
                None,
            )
            .await
            .unwrap();
            consensus.serve(&listening.server);
            let lies = Arc::new(AtomicBool::new(false));
            let liar = Liar { marks: MarksHandler(consensus.clone()), lies: lies.clone() };
            listening.server.register(&[Method::EffectsMarks], Arc::new(liar));
            let clock = Arc::new(ManualClock::new(UnixMillis(0)));
            let comparison = Comparison { env: Env { clock, ..env }, node: id, consensus: consensus.clone(), peers };
            nodes.push(Node { listening, consensus, comparison, lies });
        }
        nodes[0].consensus.begin(&addresses[0]).await.unwrap();
        for id in [2, 3] {
            nodes[0].consensus.add_learner(NodeId(id), &addresses[usize::try_from(id).unwrap() - 1]).await.unwrap();
        }
        nodes[0].consensus.set_voters(ids.into()).await.unwrap();
        nodes
    }

    async fn create_bucket(consensus: &RaftConsensus, name: &str) -> meta::Result<()> {
        let bucket = CreateBucket {
            name: name.to_owned(),
            owner: "owner".to_owned(),
            region: None,
            has_lock: false,
            configurations: Default::default(),
        };
        consensus.propose(Command::CreateBucket(bucket)).await.map(drop)
    }

    #[tokio::test]
    async fn a_leader_that_differs_from_the_others_stops_and_the_others_go_on() {
        let mut nodes = three_nodes().await;
        create_bucket(&nodes[0].consensus, "before").await.unwrap();
        // After a linearizable read, each node has applied the log entry that created the bucket.
        for node in &nodes {
            node.consensus.read().await.unwrap();
        }
        for node in &nodes {
            let tally = node.comparison.compare().await;
            assert_eq!(tally, Tally { voters: 3, like: 3, unlike: 0, differs_from_leader: false });
        }

        // One follower reports different effects of the log, and the other nodes continue.
        nodes[2].lies.store(true, Ordering::SeqCst);
        assert!(!nodes[0].comparison.compare().await.condemns());
        assert!(!nodes[1].comparison.compare().await.condemns());

        // Both followers now report different effects than the leader, which must stop serving.
        nodes[1].lies.store(true, Ordering::SeqCst);
        let Node { listening, consensus, comparison, .. } = nodes.remove(0);
        let stopping = watch::Sender::new(false);
        let job = JobHandle::unlisted(&comparison.env);
        comparison.run(job, stopping.subscribe()).await;
        let refused = create_bucket(&consensus, "after").await;
        assert!(matches!(refused, Err(meta::Error::Inconsistent(_))), "{refused:?}");
        assert!(consensus.read().await.is_err() && !consensus.can_commit());
        // The diverged node must not exit: after a restart, it would serve wrong data.
        assert!(consensus.failed().now_or_never().is_none(), "it is to stay as it is, for inspection");
        // Retry until the other nodes have elected a new leader. Commands sent to the former leader have an unknown
        // outcome.
        let goes_on = async { while create_bucket(&nodes[0].consensus, "after").await.is_err() {} };
        assert!(tokio::time::timeout(Duration::from_secs(30), goes_on).await.is_ok(), "the others elect nobody");
        for node in nodes {
            let _closed = node.consensus.close().await;
            node.listening.stop().await;
        }
        listening.stop().await;
    }
}
