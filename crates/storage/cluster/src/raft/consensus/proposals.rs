//! The path of a command from its proposer to the batcher.

use std::time::Duration;

use meta::{Command, InMemory, Outcome, Refusal, level, query};
use tokio::sync::oneshot;

use super::{RaftConsensus, leads_alone};
use crate::raft::batcher::{self, Proposal};

/// The pause before a command is sent again after the leader has refused it for lack of space.
const REFUSAL_PAUSE: Duration = Duration::from_millis(100);

impl RaftConsensus {
    /// Commits `command`, and returns its outcome.
    pub(super) async fn enqueue(&self, mut command: Command) -> meta::Result<Outcome> {
        let (clock, grace) = (self.env.clock.as_ref(), self.deadline / 2);
        let grace_end = clock.monotonic() + grace;
        loop {
            self.admit(&command, grace).await?;
            // No earlier round had an effect: the batcher reports an unknown outcome if any attempt may have had one.
            command = self.counted(command).await?;
            if !command.adds() && !command.has_remembered_result() {
                return self.submit(command).await;
            }
            let may_repeat = || clock.monotonic() < grace_end;
            match self.submit(command.clone()).await {
                // The leader can know of a shortage of space before this node does.
                Err(meta::Error::Full) if may_repeat() => clock.sleep(REFUSAL_PAUSE).await,
                // The counts came from a state that was far behind the leader's.
                Ok(Err(Refusal::ResultForgotten)) if may_repeat() => self.catch_up().await?,
                Ok(Err(Refusal::ResultForgotten)) => return Err(meta::Error::Overloaded),
                outcome => return outcome,
            }
        }
    }

    /// Attaches this node's present result counts to a command whose result is remembered. They limit its replays.
    async fn counted(&self, command: Command) -> meta::Result<Command> {
        if !command.has_remembered_result() {
            return Ok(command);
        }
        let view = self.engine.view();
        if view.level() < level::REPLAY_LIMIT {
            return Ok(command);
        }
        let counts = match query::result_counts(&InMemory(view.as_ref())) {
            Err(meta::Error::NotInMemory) => self.env.blocking(move || query::result_counts(view.as_ref())).await,
            counts => counts,
        };
        Ok(command.counted_from(counts?))
    }

    /// Checks that `command` may enter the log. It waits for space during the first `grace` of a shortage.
    async fn admit(&self, command: &Command, grace: Duration) -> meta::Result<()> {
        self.queues()?;
        // Other nodes may not support the command until the feature level is raised.
        if !matches!(command, Command::RaiseLevel(_)) && self.engine.view().level() < command.level() {
            return Err(meta::Error::UpgradeUnfinished);
        }
        if !self.engine.is_writable() && leads_alone(&self.metrics().borrow()) {
            return Err(meta::Error::Unavailable);
        }
        if self.admission.is_overloaded() {
            return Err(meta::Error::Overloaded);
        }
        if command.adds() && !self.admission.wait_for_space(self.env.clock.as_ref(), grace).await {
            return Err(meta::Error::Full);
        }
        Ok(())
    }

    async fn submit(&self, command: Command) -> meta::Result<Outcome> {
        let queue = self.queues()?.proposals;
        let encoded =
            postcard::to_vec(&command).map_err(|_| meta::Error::Inconsistent("a command cannot be encoded"))?;
        if batcher::COMMAND_BYTES_MAX < encoded.len() {
            return Err(meta::Error::Inconsistent("a command is too large for the log"));
        }
        metrics::counter!("stonecrop_commands_proposed_total").increment(1);
        let (responder, pending) = oneshot::channel();
        let mut expired = self.env.clock.sleep(self.deadline);
        let expires = self.env.clock.monotonic() + self.deadline;
        let proposal =
            Proposal { command, encoded, expires, priority: env::Priority::current(), attempted: false, responder };
        tokio::select! {
            biased;
            sent = queue.send(proposal) => sent.map_err(|_| meta::Error::Unavailable)?,
            () = &mut expired => return Err(meta::Error::Overloaded),
        }
        tokio::select! {
            biased;
            response = pending => response.unwrap_or(Err(meta::Error::Unavailable)),
            () = &mut expired => Err(meta::Error::OutcomeUnknown),
        }
    }
}
