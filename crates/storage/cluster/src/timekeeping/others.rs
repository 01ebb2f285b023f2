//! Polls the clocks of the other nodes every ten seconds. With several voting machines, the majority sets the time.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use env::{Clock, Env};
use futures_util::future::join_all;
use placement::NodeId;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use super::{CONFIRMED_FROM, ERROR_MILLIS, Others, Shown, Times, millis};
use crate::raft::RaftConsensus;
use crate::rpc::{Call, Handler, HandlerFuture, Method, Peers, Response};

/// The polling interval.
const PERIOD: Duration = Duration::from_secs(10);

/// Interval between polls of the other nodes' clocks while no time is confirmed.
const PERIOD_AT_FIRST: Duration = Duration::from_secs(1);

/// Timeout for reading a remote clock. The clock may appear to be behind by up to this much.
const DEADLINE: Duration = Duration::from_secs(5);

/// Interval between repeated warnings about a wrong clock.
const REMINDER: Duration = Duration::from_secs(24 * 3600);

/// Minimum interval between leadership handovers by a node with a wrong clock. Each handover leaves the cluster without
/// a leader for a second or two, and the node's entries carry the correct time anyway.
const HANDOVER_INTERVAL: Duration = Duration::from_secs(3600);

/// The response to a clock query: the node's clock and its machine's boot ID. From release 0.9 on, its confirmed
/// time or 0 follows, then its ceiling, and whether an operator has just set that.
#[derive(Serialize, Deserialize)]
struct ClockRead {
    clock: u64,
    boot: Option<u128>,
}

/// Reports this node's clock to other nodes.
pub(crate) struct ClockHandler {
    clock: Arc<dyn Clock>,
    boot: Option<u128>,
    consensus: Arc<RaftConsensus>,
}

impl ClockHandler {
    pub(crate) fn new(clock: Arc<dyn Clock>, consensus: Arc<RaftConsensus>) -> Self {
        Self { boot: clock.boot_id(), clock, consensus }
    }
}

impl Handler for ClockHandler {
    fn handle(&self, _from: NodeId, _call: Call) -> HandlerFuture<'_> {
        let read = ClockRead { clock: self.clock.now().0, boot: self.boot };
        let confirmed = if self.consensus.timekeeper().is_credible() { self.consensus.times().confirmed.0 } else { 0 };
        let ceiling = self.consensus.timekeeper().ceiling().unwrap_or_default();
        Box::pin(async move { Some(Response::new(&(read, confirmed, ceiling))) })
    }
}

/// Polls the other nodes' clocks, and warns if the local clock is wrong.
pub(crate) struct ClockReader {
    env: Env,
    node: NodeId,
    consensus: Arc<RaftConsensus>,
    peers: Arc<Peers>,
    boot: Option<u128>,
    /// The times of the last warning and of the last leadership handover, on the monotonic clock.
    warned_at: Option<Duration>,
    handed_over_at: Option<Duration>,
}

impl ClockReader {
    pub(crate) fn new(env: Env, node: NodeId, consensus: Arc<RaftConsensus>, peers: Arc<Peers>) -> Self {
        let boot = env.clock.boot_id();
        Self { env, node, consensus, peers, boot, warned_at: None, handed_over_at: None }
    }

    /// Polls the other nodes' clocks until `stopping` is set.
    pub(crate) async fn run(mut self, mut stopping: watch::Receiver<bool>) {
        loop {
            tokio::select! {
                biased;
                _ = stopping.wait_for(|stopping| *stopping) => return,
                () = self.round() => {}
            }
        }
    }

    async fn round(&mut self) {
        self.query().await;
        let times = self.consensus.times();
        let offset = times.offset(self.env.clock.now());
        self.report(times, offset);
        self.hand_over(offset).await;
        self.env.clock.sleep(if times.confirmed.0 == 0 { PERIOD_AT_FIRST } else { PERIOD }).await;
    }

    async fn query(&self) {
        // Release 0.1 does not support clock queries, so none is sent at its feature level.
        if self.consensus.engine().view().level() < CONFIRMED_FROM {
            return;
        }
        let (voters, members): (BTreeSet<u64>, BTreeSet<u64>) = {
            let metrics = self.consensus.metrics();
            let metrics = metrics.borrow();
            let membership = &metrics.membership_config;
            (membership.voter_ids().collect(), membership.nodes().map(|(node, _)| *node).collect())
        };
        let others = members.into_iter().filter(|member| *member != self.node.0);
        let mut responses = join_all(others.map(|other| async move { (other, self.read_clock(other).await) })).await;
        responses.sort_by_key(|(other, _)| !voters.contains(other));
        let (mut votes, mut silent) = (voters.contains(&self.node.0), 0);
        let (mut voting, mut following) = (Vec::new(), Vec::new());
        let confirmed = responses.iter().filter_map(|(_, response)| Some(response.as_ref()?.2)).max();
        let confirmation = responses.iter().filter_map(|(_, response)| response.as_ref()?.3).max();
        let mut machines = BTreeSet::from([self.boot]);
        for (other, response) in responses {
            let is_voter = voters.contains(&other);
            match response {
                // Nodes on the same machine share one clock, which counts once.
                Some((boot, ..)) if boot.is_some() && !machines.insert(boot) => votes |= is_voter && boot == self.boot,
                Some((_, shown, ..)) if is_voter => voting.push(shown),
                Some((_, shown, ..)) => following.push(shown),
                None => silent += usize::from(is_voter),
            }
        }
        let is_alone = voters == BTreeSet::from([self.node.0]);
        let machines = usize::from(votes) + voting.len() + silent;
        let others = Others { is_alone, machines, votes, voting, following };
        self.consensus.timekeeper().hear(others, confirmed.filter(|time| *time != 0));
        if let Some(time) = confirmation {
            self.consensus.timekeeper().follow(time);
        }
    }

    /// Returns the boot ID of `node`, its clock, its confirmed time, and a ceiling that an operator has just set.
    async fn read_clock(&self, node: u64) -> Option<(Option<u128>, Shown, u64, Option<u64>)> {
        let response = self.peers.call(NodeId(node), Call::new(Method::ReadClock, &(), DEADLINE)).await.ok()?;
        let (ClockRead { clock, boot }, rest) = postcard::take_from_bytes(&response.head).ok()?;
        let (confirmed, ceiling, is_set) = postcard::from_bytes::<(u64, u64, bool)>(rest).unwrap_or_default();
        let shown = Shown { node, clock, date: ceiling.max(clock), boot_millis: millis(self.env.clock.boot_time()) };
        Some((boot, shown, confirmed, is_set.then_some(ceiling)))
    }

    /// Updates the clock metrics. Warns about a wrong or unconfirmed clock, immediately and then daily.
    fn report(&mut self, times: Times, offset: i64) {
        let unconfirmed = times.date.0.saturating_sub(times.confirmed.0);
        metrics::gauge!("stonecrop_clock_offset_seconds").set(seconds(offset));
        metrics::gauge!("stonecrop_clock_unproven_seconds").set(seconds(unconfirmed.try_into().unwrap_or(i64::MAX)));
        // Without a quorum no time is confirmed. That is reported elsewhere, and causes no clock warning.
        let is_confirmed = times.confirmed.0 == 0 || unconfirmed <= ERROR_MILLIS;
        if offset.unsigned_abs() <= ERROR_MILLIS && is_confirmed {
            self.warned_at = None;
            return;
        }
        let now = self.env.clock.monotonic();
        if self.warned_at.is_none_or(|warned_at| warned_at + REMINDER <= now) {
            self.warned_at = Some(now);
            tracing::warn!(
                offset_seconds = offset / 1000,
                unproven_seconds = unconfirmed / 1000,
                "this node's clock is wrong or unconfirmed: retention and lifecycle expiry are delayed. See \
                 docs/operate/time.md"
            );
        }
    }

    /// Gives up leadership if the local clock is wrong and all voters respond.
    async fn hand_over(&mut self, offset: i64) {
        let now = self.env.clock.monotonic();
        let is_wrong = ERROR_MILLIS < offset.unsigned_abs() && self.consensus.timekeeper().hears_all();
        if is_wrong && self.consensus.is_leader() && may_hand_over(self.handed_over_at, now) {
            self.handed_over_at = Some(now);
            tracing::info!("transferring leadership because this node's clock is wrong");
            self.consensus.step_aside().await;
        }
    }
}

#[expect(clippy::cast_precision_loss, reason = "exact up to 2^53")]
fn seconds(millis: i64) -> f64 {
    millis as f64 / 1000.0
}

/// Returns whether enough time has passed since the previous leadership handover, `before`.
fn may_hand_over(before: Option<Duration>, now: Duration) -> bool {
    before.is_none_or(|before| before + HANDOVER_INTERVAL <= now)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_that_is_elected_again_and_again_hands_over_once_an_hour() {
        let (mut before, mut count) = (None, 0);
        for second in 0..=3 * 3600 {
            let now = Duration::from_secs(second);
            if may_hand_over(before, now) {
                (before, count) = (Some(now), count + 1);
            }
        }
        assert_eq!(count, 4);
    }

    #[test]
    fn golden_call_to_read_a_clock() {
        let mut samples = golden::Samples::new("call-clock");
        let read = ClockRead { clock: 1_700_000_000_000, boot: Some(1 << 100) };
        samples.add_postcard(2, "answer", &read);
        samples.add_postcard(9, "answer-with-confirmed-time", &(read, 1_600_000_000_000_u64, (5_u64, true)));
        samples.check();
    }
}
