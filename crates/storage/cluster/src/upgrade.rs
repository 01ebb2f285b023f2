//! Raises the feature level once all nodes run a release that supports a higher one
//! (`docs/operate/rolling-upgrade.md`).
//!
//! An operator can request this at any node. The leader also does it automatically after a grace period of three days.

use std::sync::Arc;
use std::time::Duration;

use env::{Bug, CoveragePoint, Env};
use futures_util::future::join_all;
use jobs::{Group, Schedule};
use meta::command::RaiseLevel;
use meta::level::FeatureLevel;
use meta::{Command, Consensus};
use placement::NodeId;
use serde::Serialize;

use crate::cluster::Cluster;
use crate::documents;
use crate::error::{Error, Result};
use crate::membership::nodes::{NODES, Nodes};
use crate::raft::RaftConsensus;
use crate::rpc::Peers;

/// Timeout for a node to report the feature levels that it supports.
const DEADLINE: Duration = Duration::from_secs(5);

/// Interval at which the leader polls the supported feature levels of all nodes.
const PERIOD: Duration = Duration::from_secs(60);

/// The grace period before the leader raises the feature level automatically. A rollback is possible during it.
const GRACE_PERIOD: Duration = Duration::from_secs(3 * 24 * 3600);

/// The progress of a cluster's upgrade.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Upgrade {
    /// The cluster's current feature level.
    pub level: FeatureLevel,
    /// The highest feature level that the responding node supports.
    pub highest: FeatureLevel,
    /// All nodes of the cluster with their supported feature levels, ordered by ID.
    pub nodes: Vec<NodeReach>,
}

/// The feature level that one member supports.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct NodeReach {
    /// The node.
    pub node: u64,
    /// The node's highest supported feature level, or `None` if the node does not respond.
    pub highest: Option<FeatureLevel>,
}

impl Upgrade {
    /// Returns the highest feature level that all responding members support.
    fn common(&self) -> FeatureLevel {
        self.nodes.iter().filter_map(|node| node.highest).min().unwrap_or(self.highest)
    }

    /// Returns a message for each node that prevents a higher feature level.
    fn obstacles(&self) -> Vec<String> {
        let obstacle = |node: &NodeReach| match node.highest {
            Some(highest) if self.level < highest => None,
            Some(highest) => {
                Some(format!("node {} supports only feature level {highest}: start it with the new release", node.node))
            }
            None => Some(format!(
                "node {0} is not responding: start it, or remove it with `stonecrop admin node delete {0}`",
                node.node
            )),
        };
        self.nodes.iter().filter_map(obstacle).collect()
    }
}

/// Tracks how long all responding members have supported a higher feature level.
#[derive(Default)]
struct GracePeriod {
    /// The start of the grace period on the monotonic clock, and the highest feature level that all responses since
    /// then supported.
    held: Option<(Duration, FeatureLevel)>,
}

impl GracePeriod {
    /// Records the members' responses at `now`. Returns the feature level to propose, if the grace period is over.
    fn note(&mut self, now: Duration, upgrade: &Upgrade) -> Option<FeatureLevel> {
        let common = upgrade.common();
        if common <= upgrade.level {
            self.held = None;
            return None;
        }
        let (since, allowed) = self.held.unwrap_or((now, common));
        let allowed = allowed.min(common);
        self.held = Some((since, allowed));
        let all_respond = upgrade.nodes.iter().all(|node| node.highest.is_some());
        (all_respond && GRACE_PERIOD <= now.saturating_sub(since)).then_some(allowed)
    }
}

/// Queries the feature levels that the members support, and raises the cluster's level.
pub(crate) struct Upgrader {
    pub(crate) env: Env,
    pub(crate) node: NodeId,
    pub(crate) consensus: Arc<RaftConsensus>,
    pub(crate) peers: Arc<Peers>,
}

impl Upgrader {
    fn of(cluster: &Cluster) -> Self {
        Self {
            env: cluster.env.clone(),
            node: cluster.node(),
            consensus: cluster.consensus.raft().clone(),
            peers: cluster.links.peers.clone(),
        }
    }

    /// Starts the job that raises the feature level after the grace period, while this node is the leader.
    pub(crate) fn start(self, group: &Group) {
        let schedule = Schedule::every(PERIOD).starting_now();
        group.periodic("upgrade", schedule, (self, GracePeriod::default()), |(upgrader, grace), pass| {
            Box::pin(async move {
                if upgrader.consensus.is_leader() {
                    return upgrader.look_after(grace).await;
                }
                *grace = GracePeriod::default();
                pass.stand_by();
                Ok(())
            })
        });
    }

    async fn look_after(&self, grace: &mut GracePeriod) -> Result<()> {
        let upgrade = self.query().await?;
        match grace.note(self.env.clock.monotonic(), &upgrade) {
            Some(level) => self.raise(level).await,
            None => Ok(()),
        }
    }

    /// Returns the current feature level, and queries the levels that the members support.
    async fn query(&self) -> Result<Upgrade> {
        let view = self.consensus.read().await?.view;
        let nodes: Nodes = documents::read(view.as_ref(), NODES)?;
        let own = self.consensus.engine().highest_level();
        let reach = |node: NodeId| async move {
            let highest = match node == self.node {
                true => Some(own),
                false => self.peers.highest_level_of(node, DEADLINE).await,
            };
            NodeReach { node: node.0, highest }
        };
        Ok(Upgrade { level: view.level(), highest: own, nodes: join_all(nodes.ids().map(reach)).await })
    }

    async fn raise(&self, to: FeatureLevel) -> Result<()> {
        let raised = self.consensus.propose(Command::RaiseLevel(RaiseLevel { to })).await?;
        raised.map_err(|refusal| Error::Refused { what: "feature level", refusal })?;
        CoveragePoint::LevelRaised.note();
        tracing::info!(
            level = to,
            "feature level raised: a downgrade to a release that does not support it is no longer possible"
        );
        Ok(())
    }

    async fn finish(&self) -> Result<Upgrade> {
        let upgrade = self.query().await?;
        if Bug::LevelUnasked.is_injected() {
            self.raise(upgrade.highest).await?;
            return self.query().await;
        }
        // Finishing an upgrade is idempotent.
        if upgrade.level == upgrade.highest && upgrade.nodes.iter().all(|node| node.highest >= Some(upgrade.level)) {
            return Ok(upgrade);
        }
        let obstacles = upgrade.obstacles();
        if !obstacles.is_empty() {
            return Err(Error::NotFinished { obstacles: obstacles.join("; ") });
        }
        self.raise(upgrade.common()).await?;
        self.query().await
    }
}

impl Cluster {
    /// Queries all members and returns the progress of the upgrade.
    ///
    /// # Errors
    ///
    /// [`Error::Meta`].
    pub async fn upgrade(&self) -> Result<Upgrade> {
        Upgrader::of(self).query().await
    }

    /// Raises the feature level to the highest that all members support. Afterwards, a rollback to an older release is
    /// impossible. Durable on return.
    ///
    /// Does nothing if the cluster is already at this release's highest level, and all members support it.
    ///
    /// # Errors
    ///
    /// [`Error::NotFinished`], with the members that prevent it; [`Error::Meta`].
    pub async fn finish_upgrade(&self) -> Result<Upgrade> {
        Upgrader::of(self).finish().await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn upgrade(level: FeatureLevel, nodes: &[Option<FeatureLevel>]) -> Upgrade {
        let nodes = (1..).zip(nodes).map(|(node, highest)| NodeReach { node, highest: *highest }).collect();
        Upgrade { level, highest: 3, nodes }
    }

    #[test]
    fn nodes_that_hold_the_level_down_are_named() {
        let obstacles = upgrade(1, &[Some(3), Some(1), None, Some(2)]).obstacles();
        let expected = [
            "node 2 supports only feature level 1: start it with the new release",
            "node 3 is not responding: start it, or remove it with `stonecrop admin node delete 3`",
        ];
        assert_eq!(obstacles, expected);
        assert_eq!(upgrade(1, &[Some(3), Some(2)]).obstacles(), Vec::<String>::new());
        assert_eq!(upgrade(1, &[Some(3), Some(2)]).common(), 2);
    }

    #[test]
    fn the_leader_waits_until_all_answers_of_three_days_have_allowed_it() {
        const DAY: Duration = Duration::from_secs(24 * 3600);
        let mut grace = GracePeriod::default();
        let (ready, silent, old) = ([Some(3), Some(2)], [Some(3), None], [Some(3), Some(1)]);
        for (hours, nodes, expected) in [
            (0, ready, None),
            (71, ready, None),
            // An unresponsive node does not reset the grace period, but it must respond before the level is raised.
            (72, silent, None),
            (73, ready, Some(2)),
            // A node is rolled back, which restarts the grace period.
            (74, old, None),
            (75, ready, None),
            (146, ready, None),
            (147, [Some(3), Some(3)], Some(2)),
        ] {
            let now = DAY / 24 * hours;
            assert_eq!(grace.note(now, &upgrade(1, &nodes)), expected, "after {hours} hours");
        }
        assert_eq!(grace.note(8 * DAY, &upgrade(2, &ready)), None, "it has risen");
        assert_eq!(grace.note(9 * DAY, &upgrade(2, &[Some(3), Some(3)])), None, "the next one takes as long");
    }
}
