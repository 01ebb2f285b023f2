//! [`Confirmation`]: collects the majority that confirms the leader for one round of reads.
//!
//! A round first asks only the voters that formed the previous majority. It asks the others as soon as one of those
//! fails or is late. Only the responses of the current round count, so this choice affects cost and never safety.

use std::collections::BTreeSet;
use std::pin::pin;
use std::sync::atomic::{AtomicU64, Ordering};

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use parking_lot::Mutex;

/// Every round with a multiple of this number asks all voters, to find the fastest ones again.
const SURVEY_PERIOD: u64 = 32;

/// The memory of earlier rounds.
#[derive(Default)]
pub(super) struct Confirmation {
    round_count: AtomicU64,
    /// The voters that confirmed the last successful round.
    last_majority: Mutex<BTreeSet<u64>>,
}

impl Confirmation {
    /// Asks voters until a majority of each configuration in `voters` accepts `leader`. `ask` resolves to the voter if
    /// it accepts. Returns the unfinished calls, or `None` if no majority accepts.
    pub(super) async fn collect<F: Future<Output = Option<u64>>>(
        &self,
        leader: u64,
        voters: &[BTreeSet<u64>],
        ask: impl Fn(u64) -> F,
        late: impl Future<Output = ()>,
    ) -> Option<FuturesUnordered<F>> {
        let round_count = self.round_count.fetch_add(1, Ordering::Relaxed) + 1;
        let last_majority = self.last_majority.lock().clone();
        let asks_all = round_count.is_multiple_of(SURVEY_PERIOD) || !is_majority(voters, &last_majority);
        let others = voters.iter().flatten().copied().filter(|node| *node != leader);
        let (first, mut spare): (BTreeSet<_>, _) = others.partition(|it| asks_all || last_majority.contains(it));
        let mut calls: FuturesUnordered<F> = first.into_iter().map(&ask).collect();
        let (mut accepting, mut late) = (BTreeSet::from([leader]), pin!(late));
        while !is_majority(voters, &accepting) {
            let accepted = tokio::select! {
                biased;
                response = calls.next() => response?,
                () = &mut late, if !spare.is_empty() => None,
            };
            match accepted {
                Some(node) => drop(accepting.insert(node)),
                None => calls.extend(std::mem::take(&mut spare).into_iter().map(&ask)),
            }
        }
        *self.last_majority.lock() = accepting;
        Some(calls)
    }
}

/// Returns whether `nodes` are a majority of each configuration in `voters`.
pub(super) fn is_majority(voters: &[BTreeSet<u64>], nodes: &BTreeSet<u64>) -> bool {
    voters.iter().all(|config| config.len() < 2 * config.intersection(nodes).count())
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;
    use std::future::pending;

    use super::*;

    /// Runs a round of leader 1. Returns whether it succeeded, and the voters that were asked.
    async fn round(state: &Confirmation, voters: &[&[u64]], refusing: &[u64], hung: &[u64]) -> (bool, Vec<u64>) {
        let voters: Vec<_> = voters.iter().map(|config| config.iter().copied().collect()).collect();
        let asked = RefCell::new(Vec::new());
        let ask = |node| {
            asked.borrow_mut().push(node);
            async move { if hung.contains(&node) { pending().await } else { (!refusing.contains(&node)).then_some(node) } }
        };
        let late = async {
            if hung.is_empty() {
                pending::<()>().await
            }
        };
        (state.collect(1, &voters, ask, late).await.is_some(), asked.take())
    }

    #[tokio::test]
    async fn other_voters_are_asked_only_after_a_refusal_or_a_delay() {
        let (state, voters) = (&Confirmation::default(), &[&[1, 2, 3][..]]);
        assert_eq!(round(state, voters, &[], &[]).await, (true, vec![2, 3]));
        assert_eq!(round(state, voters, &[], &[]).await, (true, vec![2]));
        assert_eq!(round(state, voters, &[], &[2]).await, (true, vec![2, 3]));
        assert_eq!(round(state, voters, &[], &[2]).await, (true, vec![3]));
        assert_eq!(round(state, voters, &[3], &[]).await, (true, vec![3, 2]));
    }

    #[tokio::test]
    async fn only_the_current_responses_decide_in_every_configuration() {
        let state = &Confirmation::default();
        let memberships: [&[&[u64]]; 4] = [&[&[1, 2, 3]], &[&[1, 2, 3], &[3, 4, 5]], &[&[1, 2, 3, 4, 5]], &[&[1]]];
        let cases = || memberships.into_iter().flat_map(|voters| (0..16_u64).map(move |mask| (voters, mask)));
        for (voters, mask) in cases().flat_map(|before| cases().flat_map(move |after| [before, after])) {
            let refusing: Vec<u64> = (2..6).filter(|node| mask >> (node - 2) & 1 == 1).collect();
            let accepts = |config: &&[u64]| 2 * config.iter().filter(|it| refusing.contains(it)).count() < config.len();
            assert_eq!(
                round(state, voters, &refusing, &[]).await.0,
                voters.iter().all(accepts),
                "{voters:?} {refusing:?}"
            );
        }
    }
}
