//! Timestamps batches of commands and proposes them to the local Raft instance.
//!
//! From feature level 2 on, each entry carries the confirmed time, and nothing expires or is unlocked before it. Level
//! 1 uses the log's clock, as release 0.1 does, and that clock may be ahead. At level 1 the leader therefore refuses
//! commands that the log's clock would allow too early.
//!
//! The leader also refuses a small PUT whose guard does not hold. Its body may lack the encryption that the bucket now
//! requires, and the log would store it on every node (decision 0092). The check must see every change of a default
//! encryption that precedes the PUT in the log, so the leader first waits until those are applied.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use env::{Env, UnixMillis};
use meta::{Command, InMemory, Outcome, Refusal, View, early, query};
use meta_engine::MetaEngine;
use openraft::ServerState;

use super::entry::Batch;
use super::heartbeats::Heartbeats;
use super::outcome::{self, ProposalOutcome};
use super::types::{MetricsWatch, Raft, has_applied_own_term};
use crate::timekeeping::{CONFIRMED_FROM, ERROR_MILLIS, Timekeeper, Times};

/// Commands, each paired with its encoding.
type Commands = Vec<(Command, Vec<u8>)>;

/// The positions and the refusals of the commands that do not enter the log.
type Held = Vec<(usize, Outcome)>;

/// Proposes batches of commands to Raft while this node is the leader. Clones share their state.
#[derive(Clone)]
pub(super) struct Proposer {
    pub(super) env: Env,
    pub(super) raft: Raft,
    pub(super) engine: Arc<MetaEngine>,
    pub(super) timekeeper: Arc<Timekeeper>,
    pub(super) heartbeats: Arc<Heartbeats>,
    pub(super) encryption_changes: Arc<EncryptionChanges>,
}

/// Counts the entries of this node that change a default encryption.
#[derive(Default)]
pub(super) struct EncryptionChanges {
    proposed: AtomicU64,
    /// The number of the first ones that are known to be applied or lost.
    settled: AtomicU64,
}

impl Proposer {
    /// Proposes `commands` as one Raft log entry.
    pub(super) async fn commit(&self, commands: Commands) -> ProposalOutcome {
        let has_guards = commands.iter().any(|(command, _)| command.body_guard().is_some());
        let changes_encryption = commands.iter().any(|(command, _)| command.changes_encryption());
        let EncryptionChanges { proposed, settled } = &*self.encryption_changes;
        if (has_guards && !(self.catch_up().await && self.settle_encryption().await))
            || self.heartbeats.steps_aside.is_set()
        {
            return ProposalOutcome::Nothing;
        }
        let times @ Times { confirmed, date, .. } = self.times();
        // The commands that a quota limits are those that create versions. A deletion can make one noncurrent.
        if commands.iter().any(|(command, _)| command.is_limited_by_quota() || command.deletion().is_some()) {
            self.timekeeper.note_dated(times);
        }
        let command_count = commands.len();
        let (seen, view) = (settled.load(Relaxed), self.engine.view());
        let is_confirmed = CONFIRMED_FROM <= view.level();
        let sorted = match (is_confirmed, has_guards) {
            (false, _) => self.without_early(view, commands, date, confirmed).await,
            (true, true) => {
                self.without_stale(view, commands, || changes_encryption || seen < proposed.load(Relaxed)).await
            }
            (true, false) => Ok((commands, Vec::new())),
        };
        let (commands, held) = match sorted {
            Ok(sorted) => sorted,
            Err(error) => return ProposalOutcome::Failed(error.to_string()),
        };
        if commands.is_empty() && !held.is_empty() {
            return ProposalOutcome::Committed(held.into_iter().map(|(_, refused)| refused).collect());
        }
        let batch = if is_confirmed { Batch::confirmed(date, confirmed, commands) } else { Batch::new(date, commands) };
        let number = if changes_encryption { proposed.fetch_add(1, Relaxed) + 1 } else { 0 };
        match outcome::commit(&self.raft, batch).await {
            ProposalOutcome::Committed(mut outcomes) => {
                settled.fetch_max(number, Relaxed);
                held.into_iter().for_each(|(position, refused)| outcomes.insert(position, refused));
                assert_eq!(outcomes.len(), command_count, "every command is either held back or applied");
                ProposalOutcome::Committed(outcomes)
            }
            outcome => outcome,
        }
    }

    /// Returns the current and the confirmed time. At feature level 1, a node uses only its own clock, because release
    /// 0.1 cannot report its clock.
    pub(super) fn times(&self) -> Times {
        let metrics = MetricsWatch::of(&self.raft);
        let is_only_voter = {
            let metrics = metrics.borrow();
            metrics.membership_config.voter_ids().eq([metrics.id])
        };
        self.timekeeper.times(is_only_voter || self.engine.view().level() < CONFIRMED_FROM)
    }

    /// Waits until this node has applied every acknowledged change. Returns `false` if it is not the leader.
    async fn catch_up(&self) -> bool {
        let mut metrics = MetricsWatch::of(&self.raft);
        let caught_up = metrics.find(|metrics| match metrics.state {
            ServerState::Leader => has_applied_own_term(metrics).then_some(true),
            _ => Some(false),
        });
        caught_up.await == Some(true)
    }

    /// Waits until the proposed changes of default encryptions are applied, by committing an empty entry after them.
    /// Returns `false` if that fails.
    async fn settle_encryption(&self) -> bool {
        let EncryptionChanges { proposed, settled } = &*self.encryption_changes;
        let number = proposed.load(Relaxed);
        if settled.load(Relaxed) < number {
            let Times { confirmed, date, .. } = self.times();
            let outcome = outcome::commit(&self.raft, Batch::confirmed(date, confirmed, Vec::new())).await;
            if !matches!(outcome, ProposalOutcome::Committed(_)) {
                return false;
            }
            settled.fetch_max(number, Relaxed);
        }
        true
    }

    /// Removes the commands with a body whose guard does not hold in `view`, or all of them if the view `is_outdated`
    /// after that check.
    async fn without_stale(
        &self,
        view: Arc<dyn View>,
        commands: Commands,
        is_outdated: impl Fn() -> bool,
    ) -> meta::Result<(Commands, Held)> {
        let (commands, mut refusals) = self.refusals(view, commands, stale_guard).await?;
        if is_outdated() {
            refusals = commands.iter().map(|(command, _)| command.body_guard().map(|_| Refusal::GuardFailed)).collect();
        }
        Ok(without(commands, refusals))
    }

    /// Removes the commands that would be allowed too early because the log's timestamps are ahead of the confirmed
    /// time.
    async fn without_early(
        &self,
        view: Arc<dyn View>,
        commands: Commands,
        date: UnixMillis,
        confirmed: UnixMillis,
    ) -> meta::Result<(Commands, Held)> {
        let log = query::last_change(view.as_ref())?.map_or(date, |last| last.max(date));
        if log.0 <= confirmed.0.saturating_add(ERROR_MILLIS) {
            return Ok((commands, Vec::new()));
        }
        let check = move |view: &dyn View, command: &Command| early(view, command, date, confirmed);
        let (commands, refusals) = self.refusals(view, commands, check).await?;
        Ok(without(commands, refusals))
    }

    /// Returns the result of `check` for each command. It runs on a blocking thread only if it needs the disks.
    async fn refusals(
        &self,
        view: Arc<dyn View>,
        commands: Commands,
        check: impl Fn(&dyn View, &Command) -> meta::Result<Option<Refusal>> + Send + 'static,
    ) -> meta::Result<(Commands, Vec<Option<Refusal>>)> {
        let refusals = move |view: &dyn View, commands: &Commands| -> meta::Result<Vec<Option<Refusal>>> {
            commands.iter().map(|(command, _)| check(view, command)).collect()
        };
        let (refusals, commands) = match refusals(&InMemory(view.as_ref()), &commands) {
            Err(meta::Error::NotInMemory) => {
                self.env.blocking(move || (refusals(view.as_ref(), &commands), commands)).await
            }
            refusals => (refusals, commands),
        };
        Ok((commands, refusals?))
    }
}

/// Removes the commands that have a refusal.
fn without(commands: Commands, refusals: Vec<Option<Refusal>>) -> (Commands, Held) {
    let (mut passed, mut held) = (Vec::with_capacity(commands.len()), Vec::new());
    for (position, (command, refusal)) in commands.into_iter().zip(refusals).enumerate() {
        match refusal {
            Some(refusal) => held.push((position, Err(refusal))),
            None => passed.push(command),
        }
    }
    (passed, held)
}

/// Refuses a command with a body unless its guard holds. A request with an unreadable guard runs again without one.
fn stale_guard(view: &dyn View, command: &Command) -> meta::Result<Option<Refusal>> {
    match command.body_guard().map(|guard| guard.holds(view)) {
        None | Some(Ok(true)) => Ok(None),
        Some(Err(meta::Error::NotInMemory)) => Err(meta::Error::NotInMemory),
        Some(Ok(false) | Err(_)) => Ok(Some(Refusal::GuardFailed)),
    }
}
