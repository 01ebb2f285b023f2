//! The rewriter's call between nodes (`docs/formats/node-calls.md`), and the limits that it derives from the responses.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use cluster::Topic;
use env::Bug;
use futures_util::FutureExt;
use meta::level;
use meta::query::Classes;
use meta::record::PoolState;
use placement::{NodeId, PoolId, Table};
use serde::{Deserialize, Serialize};

use super::Rewriter;
use super::pace::read_rate;
use super::pass::Failures;
use super::space::CrowdedDisks;
use super::survey::{Homes, Share, Survey};
use super::tier_audit::TierFindings;
use crate::error::{Error, Result};

/// The time for which the rate limit and the list of crowded disks are used: at least the minimum, and longer in large
/// clusters, because each node queries all others.
const LIFETIME_MIN: Duration = Duration::from_secs(1);
const LIFETIME_PER_NODE: Duration = Duration::from_millis(100);

/// A request to the rewriter of another node. The response is always a [`NodeReport`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Question {
    /// Requests only the report.
    Report,
    /// Also makes the leader audit the tiers.
    AuditTiers,
}

/// The state of one node, as far as rewriting depends on it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct NodeReport {
    /// The newest log index that all working metadata mirrors of the node have; 0 if no mirror works.
    pub(super) mirrored_index: u64,
    /// The pools to which the node may still write: those of its running writes, and those that it knows as open.
    pub(super) pools_in_use: BTreeSet<PoolId>,
    pub(super) has_mirrors: bool,
    pub(super) survey: Option<Survey>,
    pub(super) bytes_per_second: u64,
    pub(super) yields_to_repair: bool,
    pub(super) failures: Failures,
    pub(super) deletion_obstacle: Option<String>,
    pub(super) tier_findings: BTreeMap<PoolId, TierFindings>,
}

/// The reports of all nodes that respond.
#[derive(Clone, Debug, Default)]
pub(super) struct NodeReports {
    /// The log index at which the list of nodes was read.
    pub(super) index: u64,
    pub(super) reports: BTreeMap<NodeId, NodeReport>,
    /// The nodes that have to be waited for. A node that was told to leave is not among them.
    pub(super) staying: BTreeSet<NodeId>,
    /// The cluster's rate limit, in bytes per second.
    pub(super) rate_max: Option<u64>,
}

impl NodeReports {
    /// Returns the staying nodes that did not respond.
    pub(super) fn silent(&self) -> impl Iterator<Item = NodeId> {
        self.staying.iter().copied().filter(|node| !self.reports.contains_key(node))
    }

    /// Returns the reports of the staying nodes that responded.
    pub(super) fn of_staying(&self) -> impl Iterator<Item = &NodeReport> {
        self.staying.iter().filter_map(|node| self.reports.get(node))
    }

    /// Corrects the reports on metadata mirrors. A node that does not know all open pools of `classes` yet may have
    /// compared its mirrors with a lower target, so its mirrors do not count as complete.
    fn correct_mirrors(&mut self, classes: &Classes) {
        for report in self.reports.values_mut() {
            report.has_mirrors &= open_pools(classes).all(|pool| report.pools_in_use.contains(&pool));
        }
    }

    /// Returns the last survey of each node that has one.
    pub(super) fn surveys(&self) -> impl Iterator<Item = &Survey> {
        self.reports.values().filter_map(|report| report.survey.as_ref())
    }

    /// Returns the reports of the nodes whose last survey was taken under `homes`.
    pub(super) fn under<'a>(&'a self, homes: &'a Homes) -> impl Iterator<Item = &'a NodeReport> {
        self.reports.values().filter(move |report| report.survey.as_ref().is_some_and(|survey| survey.homes == *homes))
    }
}

impl Rewriter {
    /// Registers the handler for the queries of other nodes.
    pub(crate) fn register_query_handler(&self) {
        let shared = Arc::downgrade(&self.shared);
        let respond = move |question: Vec<u8>| {
            let rewriter = shared.upgrade().map(|shared| Self { shared });
            async move {
                let question = postcard::from_bytes(&question).ok()?;
                let report = rewriter?.respond(question);
                Some(postcard::to_vec(&report).expect("reports are plain values, which always encode"))
            }
            .boxed()
        };
        self.store().cluster().queries(Topic::Layouts).respond(Arc::new(respond));
    }

    fn respond(&self, question: Question) -> NodeReport {
        if question == Question::AuditTiers {
            self.shared.audit_requests.notify_one();
        }
        // The classes are read before the running writes. A request registers its pool before it checks that the pool
        // is open, so it appears in one of the two.
        let (store, classes) = (self.store(), self.classes());
        let pools_in_use = open_pools(&classes).chain(store.metadata().writes().pools()).collect();
        let (mirrored_index, has_mirrors) =
            (store.cluster().engine().mirrored_index().unwrap_or(0), store.cluster().mirrors().is_complete());
        let state = self.shared.state.lock();
        NodeReport {
            mirrored_index,
            pools_in_use,
            has_mirrors,
            survey: state.survey.clone(),
            bytes_per_second: state.meter.rate(self.monotonic()).unwrap_or(0),
            yields_to_repair: self.shared.pacer.yields_to_repair(),
            failures: state.failures.still_valid(&store.cluster().topology()),
            deletion_obstacle: state.deletion_obstacle.clone(),
            tier_findings: state.tier_findings.clone(),
        }
    }

    /// Sends `question` to all nodes, including this one. Below the feature level of the call, only this node counts.
    pub(super) async fn query_nodes(&self, question: Question) -> Result<NodeReports> {
        let (cluster, metadata) = (self.store().cluster(), self.store().metadata());
        let reading = metadata.read().await?;
        let mut nodes =
            NodeReports { index: reading.index, staying: [cluster.node()].into(), ..NodeReports::default() };
        if level::CLASSES <= reading.view.level() {
            nodes.staying = cluster.staying_nodes(reading.view.as_ref()).map_err(|error| Error::metadata(&error))?;
            nodes.rate_max = metadata.query_small(reading, read_rate).await?;
            let request = postcard::to_vec(&question).expect("queries are plain values, which always encode");
            let classes = self.classes();
            for (node, response) in cluster.queries(Topic::Layouts).query_reports(&request).await {
                let report = response.ok().and_then(|bytes| postcard::from_bytes(&bytes).ok());
                nodes.reports.extend(report.map(|report| (node, report)));
            }
            nodes.correct_mirrors(&classes);
        }
        nodes.reports.insert(cluster.node(), self.respond(question));
        Ok(nodes)
    }

    /// Updates this node's rate limit and the list of crowded disks. Returns its share among the nodes that respond.
    pub(super) async fn refresh_limits(&self) -> Result<Share> {
        let cluster = self.store().cluster();
        let (nodes, file_systems) = tokio::join!(self.query_nodes(Question::Report), cluster.file_system_space());
        let NodeReports { reports, rate_max, .. } = nodes?;
        self.shared.pacer.set_limit(rate_max.map(|rate| rate.div_ceil(reports.len() as u64)));
        let topology = cluster.topology();
        let tables: Vec<&Table> = topology.tables().map(Arc::as_ref).collect();
        let crowded = CrowdedDisks::new(file_systems, &tables);
        let mut state = self.shared.state.lock();
        state.crowded = crowded;
        state.share = Share { position: reports.range(..cluster.node()).count(), node_count: reports.len() };
        if Bug::StorageNodesShareRewrite.is_injected() {
            state.share.node_count = cluster.queries(Topic::Work).other_count() + 1;
        }
        state.limits_expire = self.monotonic() + lifetime(state.share);
        Ok(state.share)
    }

    /// Calls [`Rewriter::refresh_limits`] if the limits have expired.
    pub(super) async fn refresh_limits_if_stale(&self) -> Result<()> {
        let is_stale = self.shared.state.lock().limits_expire <= self.monotonic();
        if is_stale { self.refresh_limits().await.map(drop) } else { Ok(()) }
    }

    /// Returns the time for which the limits are used after a refresh.
    pub(super) fn limits_lifetime(&self) -> Duration {
        lifetime(self.shared.state.lock().share)
    }
}

fn open_pools(classes: &Classes) -> impl Iterator<Item = PoolId> {
    classes.pools.iter().filter(|(_, pool)| pool.state == PoolState::Open).map(|(id, _)| *id)
}

fn lifetime(share: Share) -> Duration {
    LIFETIME_PER_NODE.saturating_mul(u32::try_from(share.node_count).unwrap_or(u32::MAX)).max(LIFETIME_MIN)
}

#[cfg(test)]
mod tests {
    use meta::record::{StorageClass, WriteId};

    use super::super::survey::{Amount, Position};
    use super::*;

    #[test]
    fn golden_questions_and_reports() {
        let mut samples = golden::Samples::new("call-layouts");
        let questions = golden::variants!(Question { Report: [Question::Report], AuditTiers: [Question::AuditTiers] });
        questions.iter().for_each(|(name, question)| samples.add_postcard(7, name, question));
        let position = Position { class: StorageClass::StandardIa, pool: PoolId(1), home: PoolId(2) };
        let survey = Survey {
            index: 300,
            ended: 301,
            took: Duration::ZERO,
            homes: Homes { next_pool: PoolId(3), open_pools: [(StorageClass::Standard, PoolId(2))].into() },
            sealed: [PoolId(1)].into(),
            amounts: [(position, Amount { writes: 302, bytes: 303, stored_bytes: 304 })].into(),
            own_bytes_left: [(position, 305)].into(),
        };
        let obstacle = Some("obstacle".to_owned());
        let findings = TierFindings { missing_count: 310, missing: vec![WriteId(311)], unknown_objects: 312 };
        let report = NodeReport {
            mirrored_index: 306,
            pools_in_use: [PoolId(2)].into(),
            has_mirrors: true,
            survey: Some(survey),
            bytes_per_second: 307,
            yields_to_repair: false,
            failures: Failures {
                obstacle,
                unreadable_count: 308,
                unreadable: vec![WriteId(309)],
                ..Failures::default()
            },
            deletion_obstacle: Some("deletion".to_owned()),
            tier_findings: [(PoolId(5), findings)].into(),
        };
        samples.add_postcard(7, "report", &report);
        samples.check();
    }
}
