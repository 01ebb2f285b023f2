//! What is known of the fate of a command, and what its proposer is told. Whatever is not proven is unknown:
//!
//! 1. An attempt ends with an answer, proven to have no effect, or unknown. Only an answer comes from the state
//!    machine.
//! 2. It had no effect if it was not sent, if it was refused before it was looked at, or if no log was given it.
//! 3. An entry that a leader lost to another leader's may live on in a third log, and be decided under a later leader
//!    (Ongaro's thesis, §3.6.2). So openraft's `ForwardToLeader` proves nothing about an entry that was given to the
//!    log.
//! 4. After an unknown attempt a command may be applied at any time: before, between and after the attempts that
//!    follow.
//! 5. Only a command whose repetition changes nothing ([`Command::is_replayable`]) is proposed again then.
//! 6. Of its later answers two are final: success, which the state remembers, and a refusal that no later state lifts.
//! 7. Any other one, 'full' and 'no majority' too, speaks for its own attempt alone: the proposer is told 'undecided'.
//! 8. The shards of a write are deleted at once only after a final refusal. Otherwise they are kept until its intent
//!    epoch has passed, after which it cannot be committed.

use env::{Bug, Moment};
#[cfg(doc)]
use meta::Command;
use meta::{Outcome, Refusal};
use openraft::Raft;
use openraft::error::{ClientWriteError, RaftError};

use super::entry::{Batch, Types};

/// What became of a batch that this node was to decide.
pub(super) enum Fate {
    /// These are the answers, in order.
    Decided(Vec<Outcome>),
    /// It has had no effect and never will: somebody else leads.
    Nothing,
    /// It may have an effect, now or later.
    Unknown,
    /// The consensus has failed, for this reason; what became of the batch is unknown.
    Failed(String),
}

/// Has the consensus of this node decide `batch`, if it leads.
pub(super) async fn decide(raft: &Raft<Types>, batch: Batch) -> Fate {
    match raft.client_write(batch.clone()).await {
        Ok(response) => Fate::Decided(response.data.0),
        Err(RaftError::APIError(ClientWriteError::ForwardToLeader(_))) => {
            if !batch.was_logged() {
                return Fate::Nothing;
            }
            Moment::EntryLost.note();
            if Bug::LostEntriesForgotten.is_planted() { Fate::Nothing } else { Fate::Unknown }
        }
        Err(error) => Fate::Failed(error.to_string()),
    }
}

/// What the proposer of a command is told that may have an effect from an attempt before, if it was `attempted`.
pub(super) fn settled(answer: meta::Result<Outcome>, attempted: bool) -> meta::Result<Outcome> {
    if !attempted || Bug::RefusalsFinal.is_planted() {
        return answer;
    }
    match answer {
        Ok(Ok(reply)) => Ok(Ok(reply)),
        // A used write id is its own most likely.
        Ok(Err(refusal)) if !refusal.may_be_lifted() && refusal != Refusal::WriteIdUsed => Ok(Err(refusal)),
        Ok(Err(_)) | Err(_) => Err(meta::Error::Undecided),
    }
}

#[cfg(test)]
mod tests {
    use env::{Entropy, SeededEntropy};
    use meta::Reply;
    use meta::record::IntentEpoch;

    use super::*;

    /// A state that a command of one kind meets: it takes the command once, unless something forbids it.
    #[derive(Default)]
    struct State {
        taken: bool,
        /// May change back.
        forbids: bool,
        /// Does not.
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

        /// Others change it, and attempts of which nothing was heard arrive.
        fn live(&mut self, dice: &mut impl FnMut(u64) -> u64, on_their_way: &mut u32) {
            self.forbids = dice(2) == 0;
            self.is_over |= dice(8) == 0;
            while 0 < *on_their_way && dice(3) == 0 {
                *on_their_way -= 1;
                // Nobody hears the answer.
                let _ = self.apply();
            }
        }
    }

    /// Proposes one command among random events until its proposer is told something; then lets everything arrive.
    fn history(dice: &mut impl FnMut(u64) -> u64) -> (meta::Result<Outcome>, bool) {
        let (mut state, mut on_their_way, mut attempted) = (State::default(), 0, false);
        let told = loop {
            state.live(dice, &mut on_their_way);
            let answer = match dice(6) {
                0 | 1 => {
                    on_their_way += 1;
                    attempted = true;
                    continue;
                }
                2 => Err(meta::Error::Full),
                3 => Err(meta::Error::Overloaded),
                _ => Ok(state.apply()),
            };
            break settled(answer, attempted);
        };
        while 0 < on_their_way {
            state.live(dice, &mut on_their_way);
        }
        (told, state.taken)
    }

    #[test]
    fn whatever_is_told_stays_true_when_earlier_attempts_arrive() {
        let entropy = SeededEntropy::new(5);
        let mut dice = |bound: u64| {
            let mut bytes = [0; 8];
            entropy.fill(&mut bytes);
            u64::from_le_bytes(bytes) % bound
        };
        let mut counts = [0; 3];
        for round in 0..20_000 {
            let (told, taken) = history(&mut dice);
            let kind = match told {
                Ok(Ok(_)) => {
                    assert!(taken, "round {round}: told success, and it is not there");
                    0
                }
                Err(meta::Error::Undecided) => 1,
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
        assert!(matches!(settled(Err(meta::Error::Full), true), Err(meta::Error::Undecided)));
        assert!(matches!(settled(Ok(Err(Refusal::WriteIdUsed)), true), Err(meta::Error::Undecided)));
        assert!(matches!(settled(Ok(Err(Refusal::NoSuchBucket)), true), Ok(Err(Refusal::NoSuchBucket))));
    }
}
