//! Raises the feature level once all nodes run a release that supports a higher one (`docs/operations.md`, "Upgrade").
//!
//! An operator can request this at any node. The leader also does it automatically after a grace period of three days.

use std::sync::Arc;
use std::time::Duration;

use env::{Bug, Env, Moment};
use futures_util::future::join_all;
use meta::command::RaiseLevel;
use meta::level::Level;
use meta::{Command, Consensus};
use placement::NodeId;
use serde::Serialize;
use tokio::sync::watch;

use crate::cluster::Cluster;
use crate::documents;
use crate::error::{Error, Result};
use crate::membership::nodes::{NODES, Nodes};
use crate::raft::RaftConsensus;
use crate::rpc::Peers;

/// How long a node may take to answer.
const DEADLINE: Duration = Duration::from_secs(5);

/// How often the leader asks all nodes.
const PERIOD: Duration = Duration::from_secs(60);

/// How long nothing may have spoken against it before the leader proposes a higher level by itself: as long as the
/// older release can be put back.
const PATIENCE: Duration = Duration::from_secs(3 * 24 * 3600);

/// How far the upgrade of a cluster is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Upgrade {
    /// The level of the data.
    pub level: Level,
    /// The highest that the release of the node reaches that was asked.
    pub highest: Level,
    /// All members, by number.
    pub nodes: Vec<NodeReach>,
}

/// What the release of a member reaches.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct NodeReach {
    /// The node.
    pub node: u64,
    /// The highest level; `None` when it does not answer.
    pub highest: Option<Level>,
}

impl Upgrade {
    /// The highest level that all members reach which answer.
    fn common(&self) -> Level {
        self.nodes.iter().filter_map(|node| node.highest).min().unwrap_or(self.highest)
    }

    /// Why the level cannot rise, node by node.
    fn obstacles(&self) -> Vec<String> {
        let obstacle = |node: &NodeReach| match node.highest {
            Some(highest) if self.level < highest => None,
            Some(highest) => Some(format!("node {} reaches level {highest}: start it with the new release", node.node)),
            None => Some(format!(
                "node {0} does not answer: start it, or remove it with `stonecrop admin node remove {0}`",
                node.node
            )),
        };
        self.nodes.iter().filter_map(obstacle).collect()
    }
}

/// Since when nothing speaks against a higher level.
#[derive(Default)]
struct GracePeriod {
    /// The beginning, on the monotonic clock, and the highest level that all answers since then allowed.
    held: Option<(Duration, Level)>,
}

impl GracePeriod {
    /// Takes what the members answered at `now`; returns the level that is to be proposed, if any.
    fn note(&mut self, now: Duration, upgrade: &Upgrade) -> Option<Level> {
        let common = upgrade.common();
        if common <= upgrade.level {
            self.held = None;
            return None;
        }
        let (since, allowed) = self.held.unwrap_or((now, common));
        let allowed = allowed.min(common);
        self.held = Some((since, allowed));
        let all_answer = upgrade.nodes.iter().all(|node| node.highest.is_some());
        (all_answer && PATIENCE <= now.saturating_sub(since)).then_some(allowed)
    }
}

/// Asks the members which levels they reach, and raises the level.
pub(crate) struct Upgrader {
    pub(crate) env: Env,
    pub(crate) node: NodeId,
    pub(crate) consensus: Arc<RaftConsensus>,
    pub(crate) peers: Arc<Peers>,
}

impl Upgrader {
    /// Proposes a higher level wherever this node leads, once its time has come; until `stopping` says so.
    pub(crate) async fn run(self, mut stopping: watch::Receiver<bool>) {
        let mut grace = GracePeriod::default();
        loop {
            tokio::select! {
                biased;
                _ = stopping.wait_for(|stopping| *stopping) => return,
                () = self.round(&mut grace) => {}
            }
        }
    }

    async fn round(&self, grace: &mut GracePeriod) {
        if !self.consensus.is_leader() {
            *grace = GracePeriod::default();
        } else if let Err(error) = self.look_after(grace).await {
            tracing::warn!(%error, "the level of the data could not be looked after: trying again");
        }
        self.env.clock.sleep(PERIOD).await;
    }

    async fn look_after(&self, grace: &mut GracePeriod) -> Result<()> {
        let upgrade = self.ask().await?;
        match grace.note(self.env.clock.monotonic(), &upgrade) {
            Some(level) => self.raise(level).await,
            None => Ok(()),
        }
    }

    /// Which level the data has, and which ones the members reach.
    async fn ask(&self) -> Result<Upgrade> {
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

    async fn raise(&self, to: Level) -> Result<()> {
        let raised = self.consensus.propose(Command::RaiseLevel(RaiseLevel { to })).await?;
        raised.map_err(|refusal| Error::Refused { what: "level", refusal })?;
        Moment::LevelRaised.note();
        tracing::info!(level = to, "the data has a higher level: releases that do not reach it cannot be put back");
        Ok(())
    }

    async fn finish(&self) -> Result<Upgrade> {
        let upgrade = self.ask().await?;
        if Bug::LevelUnasked.is_planted() {
            self.raise(upgrade.highest).await?;
            return self.ask().await;
        }
        // Also when it was finished before: an order that is repeated is no mistake.
        if upgrade.level == upgrade.highest && upgrade.nodes.iter().all(|node| node.highest >= Some(upgrade.level)) {
            return Ok(upgrade);
        }
        let obstacles = upgrade.obstacles();
        if !obstacles.is_empty() {
            return Err(Error::NotFinished { obstacles: obstacles.join("; ") });
        }
        self.raise(upgrade.common()).await?;
        self.ask().await
    }
}

impl Cluster {
    fn upgrader(&self) -> Upgrader {
        Upgrader {
            env: self.env.clone(),
            node: self.node(),
            consensus: self.consensus.clone(),
            peers: self.links.peers.clone(),
        }
    }

    /// How far the upgrade of the cluster is: asks all members.
    ///
    /// # Errors
    ///
    /// [`Error::Meta`].
    pub async fn upgrade(&self) -> Result<Upgrade> {
        self.upgrader().ask().await
    }

    /// Raises the level of the data to the highest that all members reach, after which no older release can be put
    /// back. Changes nothing where this release reaches no higher one, and all members that level. Durable on return.
    ///
    /// # Errors
    ///
    /// [`Error::NotFinished`] names the members because of which it cannot rise; [`Error::Meta`].
    pub async fn finish_upgrade(&self) -> Result<Upgrade> {
        self.upgrader().finish().await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn upgrade(level: Level, nodes: &[Option<Level>]) -> Upgrade {
        let nodes = (1..).zip(nodes).map(|(node, highest)| NodeReach { node, highest: *highest }).collect();
        Upgrade { level, highest: 3, nodes }
    }

    #[test]
    fn nodes_that_hold_the_level_down_are_named() {
        let obstacles = upgrade(1, &[Some(3), Some(1), None, Some(2)]).obstacles();
        let expected = [
            "node 2 reaches level 1: start it with the new release",
            "node 3 does not answer: start it, or remove it with `stonecrop admin node remove 3`",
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
            // What does not answer speaks not against it, but has to be there in the end.
            (72, silent, None),
            (73, ready, Some(2)),
            // One goes back to the older release: the days begin anew.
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
