//! [`TokenBucket`]: one node's share of a limit for the whole cluster.

use std::time::Duration;

/// The weight of all nodes without demand together, as a fraction of the limit. It lets an idle node start serving.
const RESERVE: f64 = 0.05;

/// The smallest burst of a node, as a fraction of the limit. It serves new clients until the next exchange.
const BURST_MIN: f64 = 1.0 / 3.0;

/// The weight of the last measurement in the demand. With less, a node keeps its share too long after its clients have
/// moved to another node.
const DEMAND_WEIGHT: f64 = 0.75;

/// The factor by which a node that had to refuse or delay overstates its use, so that its share grows.
const SHORTAGE_FACTOR: f64 = 2.0;

/// A token bucket that holds the tokens of one second. A charge may leave it in debt.
pub(super) struct TokenBucket {
    /// The tokens per second of the whole cluster.
    limit: f64,
    /// This node's fraction of `limit`.
    share: f64,
    tokens: f64,
    filled_at: Duration,
    /// The tokens that were charged since the last measurement.
    used: f64,
    /// Whether the bucket was found empty since the last measurement.
    was_short: bool,
    /// The moving average of the tokens per second that this node needs.
    demand: f64,
}

impl TokenBucket {
    /// Creates a full bucket with an equal share for each of `nodes` nodes.
    pub(super) fn new(limit: u64, nodes: usize, now: Duration) -> Self {
        let (limit, share) = (limit as f64, 1.0 / nodes as f64);
        Self { limit, share, tokens: f64::MAX, filled_at: now, used: 0.0, was_short: false, demand: 0.0 }
    }

    /// Changes the limit. A debt keeps its duration, so that a much lower limit does not stall transfers.
    pub(super) fn set_limit(&mut self, limit: u64) {
        let limit = limit as f64;
        self.tokens = self.tokens.max(self.tokens.min(0.0) * limit / self.limit);
        (self.limit, self.demand) = (limit, self.demand.min(SHORTAGE_FACTOR * limit));
    }

    /// Returns the tokens per second of this node.
    pub(super) fn rate(&self) -> f64 {
        self.limit * self.share
    }

    /// Returns the time until a token is available, or `None` if one is available now.
    pub(super) fn shortage(&mut self, now: Duration) -> Option<Duration> {
        self.fill(now);
        self.was_short |= self.tokens < 1.0;
        (self.tokens < 1.0).then(|| Duration::try_from_secs_f64((1.0 - self.tokens) / self.rate()).unwrap_or_default())
    }

    /// Takes `amount` tokens. A negative amount returns them.
    pub(super) fn charge(&mut self, amount: f64, now: Duration) {
        self.fill(now);
        self.tokens -= amount;
        self.used += amount;
    }

    /// Ends a measurement that has lasted `span`, and returns the demand in tokens per second.
    pub(super) fn measure(&mut self, span: Duration) -> f64 {
        let used = std::mem::take(&mut self.used).max(0.0) / span.as_secs_f64().max(0.001);
        let wanted = if std::mem::take(&mut self.was_short) { SHORTAGE_FACTOR * used.max(self.rate()) } else { used };
        self.demand += DEMAND_WEIGHT * (wanted - self.demand);
        if wanted == 0.0 && self.demand < self.limit / 1000.0 {
            self.demand = 0.0;
        }
        self.demand
    }

    /// Sets this node's share in proportion to its demand. `others` is the total demand of the other nodes.
    pub(super) fn divide(&mut self, others: f64, nodes: usize, now: Duration) {
        self.fill(now);
        let reserve = RESERVE * self.limit;
        self.share = (self.demand + reserve / nodes as f64) / (self.demand + others + reserve);
    }

    fn fill(&mut self, now: Duration) {
        // With room for only one token, each fraction that arrives before the next request would be lost.
        let capacity = (self.limit * self.share.max(BURST_MIN)).max(2.0);
        self.tokens = capacity.min(self.tokens + self.rate() * now.saturating_sub(self.filled_at).as_secs_f64());
        self.filled_at = self.filled_at.max(now);
    }
}
