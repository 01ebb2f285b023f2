//! Group commit: combines the commands that queued up since the previous batch was started.
//! The batch is proposed locally or forwarded to the leader.

use std::sync::Arc;
use std::time::Duration;

use env::{Bug, Clock, CoveragePoint, Priority};
use meta::{Command, Outcome};
use parking_lot::Mutex;
use placement::NodeId;
use tokio::sync::{mpsc, oneshot};

use super::forward::{Forwarded, ForwardedReply, Refused};
use super::leader::LeaderWatch;
use super::merger::Merger;
use super::outcome::{ProposalOutcome, settled};
use super::pace::{Pace, Window};
use crate::rpc::{Call, Method, Peers};

/// Maximum number of metadata commands that are queued for commit. Each holds at most an inline object or a manifest.
pub(crate) const QUEUE_LENGTH: usize = 1024;

/// Limits on the commands in one Raft log entry: their number and their size.
pub(super) const COMMANDS_MAX: usize = 512;
pub(super) const BYTES_MAX: usize = 4 << 20;

/// Maximum size of a command. The log accepts entries of twice this size.
pub(crate) const COMMAND_BYTES_MAX: usize = 32 << 20;

/// Maximum timeout for a batch of commands that is forwarded to the leader. After it, the batch's outcome is unknown.
const FORWARD_DEADLINE: Duration = Duration::from_secs(10);

/// How long the response of a deposed leader is awaited. After a transfer, it arrives and makes the outcome certain.
const DEPOSED_GRACE: Duration = Duration::from_millis(100);

/// After a command of normal priority, commands of low priority wait this long to share the flush of the next one. A
/// flush of their own would make a client with one connection wait for two flushes.
const ANTICIPATION: Duration = Duration::from_millis(2);

/// A command that waits to be committed.
pub(crate) struct Proposal {
    pub(crate) command: Command,
    pub(crate) encoded: Vec<u8>,
    /// The proposer's deadline, on the monotonic clock.
    pub(crate) expires: Duration,
    pub(crate) priority: Priority,
    /// Whether an earlier attempt to commit the command had an unknown outcome, and may take effect.
    pub(crate) attempted: bool,
    /// The channel for the command's result. The proposer may have dropped the receiver.
    pub(crate) responder: oneshot::Sender<meta::Result<Outcome>>,
}

/// The outcome of one attempt to commit a batch of commands.
enum Attempt {
    /// The result of each command in the batch, in order.
    Results(Vec<meta::Result<Outcome>>),
    /// The batch had no effect and never will. It can be retried at the current leader.
    Nothing,
    /// The batch may take effect, now or later.
    Unknown,
}

/// The task that batches commands and gets them committed.
pub(crate) struct Batcher {
    pub(super) merger: Merger,
    pub(super) pace: Pace,
    pub(super) clock: Arc<dyn Clock>,
    pub(super) node: NodeId,
    pub(super) peers: Arc<Peers>,
    pub(super) leaders: LeaderWatch,
}

impl Batcher {
    /// Proposes the commands from `queue` until all senders are gone. On return, every command has its result.
    pub(crate) async fn run(self, mut queue: mpsc::Receiver<Proposal>) {
        let anticipated_until = Mutex::new(Duration::ZERO);
        let propose = |proposals: Vec<Proposal>| async {
            let has_normal = proposals.iter().any(|proposal| proposal.priority == Priority::Normal);
            self.propose(proposals).await;
            if has_normal {
                *anticipated_until.lock() = self.clock.monotonic() + ANTICIPATION;
            }
        };
        let mut window = Window::new(self.clock.as_ref());
        let mut held_over = None;
        loop {
            let first = match held_over.take() {
                Some(proposal) => Some(proposal),
                None => window.beside(queue.recv()).await,
            };
            let Some(first) = first else { return window.finish().await };
            let until = *anticipated_until.lock();
            let (proposals, rest) = window.beside(gather(&*self.clock, first, &mut queue, until)).await;
            held_over = rest;
            window.start(propose(proposals), self.pace.commit_latency()).await;
        }
    }

    /// Commits `proposals` and sends their results. Proposals that are safe to retry are retried until they expire.
    async fn propose(&self, mut proposals: Vec<Proposal>) {
        let mut leaders = self.leaders.clone();
        loop {
            proposals = self.without_expired(proposals);
            if proposals.is_empty() {
                return;
            }
            match self.commit(&proposals).await {
                Attempt::Results(responses) => {
                    assert_eq!(responses.len(), proposals.len(), "every command in a batch has an outcome");
                    for (proposal, response) in proposals.into_iter().zip(responses) {
                        // Sending the result fails if the proposer has stopped waiting.
                        let _ = proposal.responder.send(settled(response, proposal.attempted));
                    }
                    return;
                }
                Attempt::Nothing => {}
                Attempt::Unknown => {
                    let (again, unknown): (Vec<_>, Vec<_>) =
                        proposals.into_iter().partition(|proposal| proposal.command.is_replayable());
                    for proposal in unknown {
                        let _ = proposal.responder.send(Err(meta::Error::OutcomeUnknown));
                    }
                    proposals = again;
                    proposals.iter_mut().for_each(|proposal| proposal.attempted = true);
                    if !proposals.is_empty() {
                        CoveragePoint::ProposedAgain.note();
                    }
                }
            }
            leaders.back_off().await;
        }
    }

    /// Fails the proposals that have expired or were abandoned, and returns the rest.
    fn without_expired(&self, proposals: Vec<Proposal>) -> Vec<Proposal> {
        let now = self.clock.monotonic();
        let (expired, waiting): (Vec<_>, Vec<_>) =
            proposals.into_iter().partition(|proposal| proposal.expires <= now || proposal.responder.is_closed());
        for proposal in expired {
            let error = if proposal.attempted { meta::Error::OutcomeUnknown } else { meta::Error::NoQuorum };
            let _ = proposal.responder.send(Err(error));
        }
        waiting
    }

    async fn commit(&self, proposals: &[Proposal]) -> Attempt {
        assert!(
            proposals.iter().all(|proposal| !proposal.attempted || proposal.command.is_replayable()),
            "only an idempotent command is proposed again after an unknown outcome"
        );
        let now = self.clock.monotonic();
        let latest = proposals.iter().map(|proposal| proposal.expires).max().unwrap_or(now);
        let mut expired = self.leaders.expiry(latest.saturating_sub(now));
        let mut leaders = self.leaders.clone();
        let leader = tokio::select! {
            biased;
            leader = leaders.known() => leader,
            () = &mut expired => return Attempt::Nothing,
        };
        let Some(leader) = leader else {
            return Attempt::Results(proposals.iter().map(|_| Err(meta::Error::Unavailable)).collect());
        };
        if leader == self.node { self.write(proposals, expired).await } else { self.forward(leader, proposals).await }
    }

    async fn write(&self, proposals: &[Proposal], expired: impl Future<Output = ()>) -> Attempt {
        let copy = |proposal: &Proposal| (proposal.command.clone(), proposal.encoded.clone());
        let commands = proposals.iter().map(copy).collect();
        let outcome = tokio::select! {
            biased;
            outcome = self.merger.commit(commands) => outcome,
            // The outcome is unknown after the timeout: a leader without a quorum never gets a result, and the next
            // leader commits or discards the entry.
            () = expired => return Attempt::Unknown,
        };
        match outcome {
            ProposalOutcome::Committed(outcomes) if Bug::AnswersSwapped.is_injected() => {
                Attempt::Results(outcomes.into_iter().rev().map(Ok).collect())
            }
            ProposalOutcome::Committed(outcomes) => Attempt::Results(outcomes.into_iter().map(Ok).collect()),
            ProposalOutcome::Nothing => Attempt::Nothing,
            ProposalOutcome::Unknown => Attempt::Unknown,
            ProposalOutcome::Failed(reason) => {
                tracing::error!(reason, commands = proposals.len(), "Raft rejected a batch of commands");
                // Other voters may have received the entry, and can commit it without this node.
                if self.leaders.metrics.borrow().membership_config.voter_ids().any(|voter| voter != self.node.0) {
                    return Attempt::Unknown;
                }
                Attempt::Results(proposals.iter().map(|_| Err(meta::Error::Unavailable)).collect())
            }
        }
    }

    /// Returns the timeout for forwarding `proposals` to the leader. A message may be lost, so half of the remaining
    /// time is reserved for a retry if all commands are idempotent.
    fn forward_deadline(&self, proposals: &[Proposal]) -> Duration {
        let now = self.clock.monotonic();
        let left = proposals.iter().map(|proposal| proposal.expires.saturating_sub(now)).max().unwrap_or_default();
        let may_repeat = proposals.iter().all(|proposal| proposal.command.is_replayable());
        if may_repeat { left / 2 } else { left }.min(FORWARD_DEADLINE)
    }

    async fn forward(&self, leader: NodeId, proposals: &[Proposal]) -> Attempt {
        let commands = proposals.iter().map(|proposal| proposal.encoded.clone()).collect();
        let call = Call::new(Method::Propose, &Forwarded { commands }, self.forward_deadline(proposals));
        let deposed = async {
            self.leaders.clone().deposed(leader).await;
            self.clock.sleep(self.peers.timeout(leader, DEPOSED_GRACE)).await;
        };
        let result = tokio::select! {
            biased;
            result = self.peers.call(leader, call) => result,
            () = deposed => return Attempt::Unknown,
        };
        match result.and_then(|response| response.parse::<ForwardedReply>(leader)) {
            Ok(ForwardedReply::Decided(responses)) if responses.len() == proposals.len() => {
                Attempt::Results(responses.into_iter().map(|response| response.map_err(Refused::into)).collect())
            }
            Ok(ForwardedReply::Decided(_) | ForwardedReply::NotLeader | ForwardedReply::Unknown) => Attempt::Unknown,
            Err(error) if error.may_have_effect() => {
                tracing::debug!(%error, "outcome of a forwarded batch is unknown");
                Attempt::Unknown
            }
            Err(_) => Attempt::Nothing,
        }
    }
}

/// Takes queued proposals up to the limits of one log entry. Also returns the first proposal that did not fit.
/// While all of them have low priority, it waits for more until `anticipated_until`.
async fn gather(
    clock: &dyn Clock,
    first: Proposal,
    queue: &mut mpsc::Receiver<Proposal>,
    anticipated_until: Duration,
) -> (Vec<Proposal>, Option<Proposal>) {
    let (mut bytes, mut may_wait) = (first.encoded.len(), first.priority == Priority::Low);
    let mut proposals = vec![first];
    while proposals.len() < COMMANDS_MAX {
        let next = if may_wait && clock.monotonic() < anticipated_until {
            tokio::select! {
                biased;
                next = queue.recv() => next,
                () = async { clock.sleep(anticipated_until.saturating_sub(clock.monotonic())).await } => None,
            }
        } else {
            queue.try_recv().ok()
        };
        let Some(next) = next else { break };
        may_wait &= next.priority == Priority::Low;
        bytes += next.encoded.len();
        if BYTES_MAX < bytes {
            return (proposals, Some(next));
        }
        proposals.push(next);
    }
    (proposals, None)
}

#[cfg(test)]
mod tests {
    use env::Priority::{Low, Normal};
    use env::{ManualClock, UnixMillis};
    use meta::command::RaiseLevel;

    use super::*;

    fn proposal(priority: Priority) -> Proposal {
        let (command, responder) = (Command::RaiseLevel(RaiseLevel { to: 2 }), oneshot::channel().0);
        Proposal { command, encoded: Vec::new(), expires: Duration::MAX, priority, attempted: false, responder }
    }

    #[tokio::test]
    async fn only_a_batch_of_low_priority_waits_for_an_anticipated_command() {
        for (first, second, anticipated_until, waits) in [
            (Low, Low, ANTICIPATION, true),
            (Low, Low, Duration::ZERO, false),
            (Low, Normal, ANTICIPATION, false),
            (Normal, Low, ANTICIPATION, false),
        ] {
            let (clock, (sender, mut queue)) = (ManualClock::new(UnixMillis(0)), mpsc::channel(1));
            assert!(sender.try_send(proposal(second)).is_ok());
            let (batch, _) = gather(&clock, proposal(first), &mut queue, anticipated_until).await;
            assert_eq!((batch.len(), clock.monotonic()), (2, ANTICIPATION * u32::from(waits)), "{first:?} {second:?}");
        }
    }
}
