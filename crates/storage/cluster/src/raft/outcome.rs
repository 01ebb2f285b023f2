//! Determines the outcome of a proposal that is reported to its proposer. An outcome is unknown unless it is certain.
//!
//! 1. An attempt ends with a result, with certainly no effect, or with an unknown outcome. Only results come from the
//!    state machine.
//! 2. An attempt had no effect if it was not sent, was refused before processing, or was never appended to a log.
//! 3. An entry that a new leader overwrote may survive in a third log and be committed by a later leader (Ongaro's
//!    thesis, §3.6.2). The same holds for an entry that the leader has sent, but failed to write to its own log.
//! 4. After an unknown outcome, the command may be applied at any time: before, between or after later attempts.
//! 5. Only an idempotent command ([`Command::is_replayable`]) is then proposed again.
//! 6. Two results of a later attempt are final: success, which the state records, and a refusal that no later state can
//!    lift.
//! 7. Any other result, including 'full' and 'no quorum', applies only to its own attempt. The proposer gets
//!    `OutcomeUnknown`.
//! 8. The shards of a write are deleted immediately only after a final refusal. Otherwise they are kept until the
//!    write's intent epoch has passed, after which it cannot be committed.

use env::{Bug, CoveragePoint};
#[cfg(doc)]
use meta::Command;
use meta::{Outcome, Refusal};
use openraft::errors::{ClientWriteError, RaftError};

use super::entry::Batch;
use super::types::Raft;

/// The outcome of a batch that was proposed to the local Raft instance.
#[derive(Clone)]
pub(super) enum ProposalOutcome {
    /// The batch was committed, with these results in order.
    Committed(Vec<Outcome>),
    /// The batch had no effect and never will, because this node is not the leader or is stepping down.
    Nothing,
    /// The batch may take effect, now or later.
    Unknown,
    /// The consensus has failed for this reason. The batch's outcome is unknown.
    Failed(String),
}

/// Proposes `batch` to the local Raft instance, and waits for the outcome.
pub(super) async fn commit(raft: &Raft, batch: Batch) -> ProposalOutcome {
    match raft.client_write(batch).await {
        Ok(response) => ProposalOutcome::Committed(response.data.0),
        Err(RaftError::APIError(ClientWriteError::ForwardToLeader(_))) => ProposalOutcome::Nothing,
        Err(RaftError::APIError(ClientWriteError::LogEntryDiscarded(_))) => {
            CoveragePoint::EntryLost.note();
            if Bug::LostEntriesForgotten.is_injected() { ProposalOutcome::Nothing } else { ProposalOutcome::Unknown }
        }
        Err(error) => ProposalOutcome::Failed(error.to_string()),
    }
}

/// Returns the result to report to the proposer. If an earlier attempt may take effect (`attempted`), results that are
/// not final become `OutcomeUnknown`.
pub(super) fn settled(result: meta::Result<Outcome>, attempted: bool) -> meta::Result<Outcome> {
    if !attempted || Bug::RefusalsFinal.is_injected() {
        return result;
    }
    match result {
        Ok(Ok(reply)) => Ok(Ok(reply)),
        // A refusal for a used write ID is not final: it most likely means that the earlier attempt was applied.
        Ok(Err(refusal)) if !refusal.may_be_lifted() && refusal != Refusal::WriteIdUsed => Ok(Err(refusal)),
        Ok(Err(_)) | Err(_) => Err(meta::Error::OutcomeUnknown),
    }
}

#[cfg(test)]
mod tests {
    use env::{Entropy, SeededEntropy};
    use meta::Reply;
    use meta::record::IntentEpoch;

    use super::*;

    /// A model state machine that applies one command at most once, unless a condition refuses it.
    #[derive(Default)]
    struct State {
        taken: bool,
        /// Whether a temporary condition makes the model refuse the command.
        forbids: bool,
        /// Whether a permanent condition makes the model refuse the command.
        is_over: bool,
    }

    impl State {
        fn apply(&mut self) -> Outcome {
            match () {
                () if self.taken => {}
                () if self.is_over => return Err(Refusal::IntentEpochPassed { minimum: IntentEpoch(1) }),
                () if self.forbids => return Err(Refusal::PreconditionFailed),
                () => self.taken = true,
            }
            Ok(Reply::Done)
        }

        /// Applies random concurrent changes to the model state machine, and delivers some delayed attempts of the
        /// command.
        fn live(&mut self, rng: &mut impl FnMut(u64) -> u64, on_their_way: &mut u32) {
            self.forbids = rng(2) == 0;
            self.is_over |= rng(8) == 0;
            while 0 < *on_their_way && rng(3) == 0 {
                *on_their_way -= 1;
                // The proposer never receives the result of a delayed attempt.
                let _ = self.apply();
            }
        }
    }

    /// Proposes one command among random events until the proposer gets a result, then delivers all delayed attempts.
    fn history(rng: &mut impl FnMut(u64) -> u64) -> (meta::Result<Outcome>, bool) {
        let (mut state, mut on_their_way, mut attempted) = (State::default(), 0, false);
        let told = loop {
            state.live(rng, &mut on_their_way);
            let result = match rng(6) {
                0 | 1 => {
                    on_their_way += 1;
                    attempted = true;
                    continue;
                }
                2 => Err(meta::Error::Full),
                3 => Err(meta::Error::Overloaded),
                _ => Ok(state.apply()),
            };
            break settled(result, attempted);
        };
        while 0 < on_their_way {
            state.live(rng, &mut on_their_way);
        }
        (told, state.taken)
    }

    #[test]
    fn whatever_is_told_stays_true_when_earlier_attempts_arrive() {
        let entropy = SeededEntropy::new(5);
        let mut rng = |bound: u64| {
            let mut bytes = [0; 8];
            entropy.fill(&mut bytes);
            u64::from_le_bytes(bytes) % bound
        };
        let mut counts = [0; 3];
        for round in 0..20_000 {
            let (told, taken) = history(&mut rng);
            let kind = match told {
                Ok(Ok(_)) => {
                    assert!(taken, "round {round}: told success, and it is not there");
                    0
                }
                Err(meta::Error::OutcomeUnknown) => 1,
                told => {
                    assert!(!taken, "round {round}: told {told:?}, and it was taken");
                    2
                }
            };
            counts[kind] += 1;
        }
        assert!(counts.iter().all(|count| 1000 < *count), "successes, unknown and refusals: {counts:?}");
    }

    #[test]
    fn a_first_attempt_is_told_what_it_was_answered() {
        assert!(matches!(settled(Ok(Err(Refusal::PreconditionFailed)), false), Ok(Err(Refusal::PreconditionFailed))));
        assert!(matches!(settled(Err(meta::Error::Full), false), Err(meta::Error::Full)));
        assert!(matches!(settled(Err(meta::Error::Full), true), Err(meta::Error::OutcomeUnknown)));
        assert!(matches!(settled(Ok(Err(Refusal::WriteIdUsed)), true), Err(meta::Error::OutcomeUnknown)));
        assert!(matches!(settled(Ok(Err(Refusal::NoSuchBucket)), true), Ok(Err(Refusal::NoSuchBucket))));
    }
}
