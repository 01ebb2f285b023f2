//! One write that is authorized on a lagging node's state (decision 0092).
//!
//! Two records, such as an access key and a bucket policy, must both allow the write. They change at any time, and may
//! return to an earlier value. The request reads the first record twice. A proposal may get no response, and is then
//! applied at any later time or never.

use stateright::{Model, Property};

use crate::{check_fails, check_holds};

const EFFECT: &str = "an effect rests on records that were current during the request";
const RESPONSE: &str = "a response rests on records that were current during the request";
const ONCE: &str = "the write takes effect at most once";
const TRUTHFUL: &str = "only an acknowledged write or one with an unknown outcome takes effect";

/// The records that the request looks up, in order.
const LOOKUPS: [usize; 3] = [0, 1, 0];
const CHANGES_MAX: usize = 4;
const LOSSES_MAX: u8 = 2;

/// Whether each record allows the write.
type Records = [bool; 2];

/// A planted violation of one rule.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Bug {
    LookupNotRecorded,
    SecondResultIgnored,
    RefusalUnconfirmed,
    SideEffectUnconfirmed,
    CheckWithoutRound,
    ConditionBeforeGuard,
    FailedGuardIsFinal,
    RepeatAfterTimeout,
}

#[derive(Clone, Copy, Debug, Hash, PartialEq)]
enum Response {
    Stored,
    Denied,
    PreconditionFailed,
    Unavailable,
}

#[derive(Clone, Copy, Debug, Hash, PartialEq)]
enum Phase {
    Unsent,
    Reading,
    Proposing,
    Stale,
    Responded(Response),
}

#[derive(Clone, Debug, Hash, PartialEq)]
struct State {
    /// The records after each log entry.
    log: Vec<Records>,
    /// The last entry that the node has applied.
    applied: usize,
    /// The last entry when the request arrived.
    arrived: usize,
    /// Whether the request's `If-Match` holds.
    matches: bool,
    phase: Phase,
    /// The results of the lookups, on which the request decides.
    seen: Vec<bool>,
    guard: [Option<bool>; 2],
    losses: u8,
    /// The proposals without a response that were not applied yet.
    delayed: u8,
    is_remembered: bool,
    writes: u8,
    has_stale_effect: bool,
    has_stale_response: bool,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Action {
    Change(usize),
    Replicate,
    Arrive,
    LookUp,
    Refuse,
    CallKeyService,
    Commit,
    LoseResponse,
    ApplyDelayed,
    TimeOut,
    Repeat,
}

struct Speculation(Option<Bug>);

impl State {
    fn newest(&self) -> Records {
        self.log[self.log.len() - 1]
    }

    /// `Guard::holds`.
    fn guard_holds(&self, records: Records) -> bool {
        self.guard.iter().zip(records).all(|(read, record)| read.is_none_or(|read| read == record))
    }

    /// Returns whether no state since the request's arrival explains all of its lookups.
    fn has_seen_stale(&self) -> bool {
        !self.log[self.arrived..].iter().any(|records| self.seen == LOOKUPS.map(|record| records[record]))
    }

    fn respond(&mut self, response: Response) {
        self.has_stale_response |= response != Response::Unavailable && self.has_seen_stale();
        self.phase = Phase::Responded(response);
    }

    /// An unguarded command with a write id of its own.
    fn write(&mut self) -> Response {
        self.writes += u8::from(self.matches);
        if self.matches { Response::Stored } else { Response::PreconditionFailed }
    }
}

impl Speculation {
    fn has(&self, bug: Bug) -> bool {
        self.0 == Some(bug)
    }

    /// `RecordedView::get`.
    fn look_up(&self, state: &mut State) {
        let record = LOOKUPS[state.seen.len()];
        let value = state.log[state.applied][record];
        state.seen.push(value);
        if record == 1 && self.has(Bug::LookupNotRecorded) {
            return;
        }
        if *state.guard[record].get_or_insert(value) != value && !self.has(Bug::SecondResultIgnored) {
            state.phase = Phase::Stale;
        }
    }

    /// `Speculation::confirm`.
    fn confirm(&self, state: &mut State) -> bool {
        if !self.has(Bug::CheckWithoutRound) {
            state.applied = state.log.len() - 1;
        }
        state.guard_holds(state.log[state.applied])
    }

    /// `meta::apply`. Returns `None` if the guard fails.
    fn apply(&self, state: &mut State) -> Option<Response> {
        if state.is_remembered {
            return Some(Response::Stored);
        }
        let skips_guard = !state.matches && self.has(Bug::ConditionBeforeGuard);
        if !skips_guard && !state.guard_holds(state.newest()) {
            return None;
        }
        state.is_remembered = state.matches;
        state.has_stale_effect |= state.matches && state.has_seen_stale();
        Some(state.write())
    }

    /// `Speculation::propose`, and `settled` of the consensus.
    fn commit(&self, state: &mut State) {
        match self.apply(state) {
            Some(response) if state.losses == 0 || response == Response::Stored => state.respond(response),
            None if state.losses == 0 || self.has(Bug::FailedGuardIsFinal) => state.phase = Phase::Stale,
            _ => state.respond(Response::Unavailable),
        }
    }
}

impl Model for Speculation {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        let state = |matches| State {
            log: vec![[true; 2]],
            applied: 0,
            arrived: 0,
            matches,
            phase: Phase::Unsent,
            seen: Vec::new(),
            guard: [None; 2],
            losses: 0,
            delayed: 0,
            is_remembered: false,
            writes: 0,
            has_stale_effect: false,
            has_stale_response: false,
        };
        vec![state(true), state(false)]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        if state.log.len() <= CHANGES_MAX {
            actions.extend([Action::Change(0), Action::Change(1)]);
        }
        actions.extend((state.applied + 1 < state.log.len()).then_some(Action::Replicate));
        actions.extend((0 < state.delayed).then_some(Action::ApplyDelayed));
        actions.extend_from_slice(match state.phase {
            Phase::Unsent => &[Action::Arrive],
            Phase::Reading if state.seen.len() < LOOKUPS.len() => &[Action::LookUp],
            Phase::Reading if state.seen.contains(&false) => &[Action::Refuse],
            Phase::Reading => &[Action::Commit, Action::LoseResponse, Action::CallKeyService],
            Phase::Proposing if state.losses < LOSSES_MAX => &[Action::Commit, Action::LoseResponse, Action::TimeOut],
            Phase::Proposing => &[Action::Commit, Action::TimeOut],
            Phase::Stale => &[Action::Repeat],
            Phase::Responded(_) => &[],
        });
    }

    fn next_state(&self, state: &State, action: Action) -> Option<State> {
        let mut state = state.clone();
        match action {
            Action::Change(record) => {
                let mut records = state.newest();
                records[record] ^= true;
                state.log.push(records);
            }
            Action::Replicate => state.applied += 1,
            Action::Arrive => {
                state.arrived = state.log.len() - 1;
                state.phase = Phase::Reading;
            }
            Action::LookUp => self.look_up(&mut state),
            Action::Refuse if self.has(Bug::RefusalUnconfirmed) || self.confirm(&mut state) => {
                state.respond(Response::Denied);
            }
            Action::CallKeyService if self.has(Bug::SideEffectUnconfirmed) || self.confirm(&mut state) => {
                state.has_stale_effect |= state.has_seen_stale();
                let response = state.write();
                state.respond(response);
            }
            Action::Refuse | Action::CallKeyService => state.phase = Phase::Stale,
            Action::Commit => self.commit(&mut state),
            Action::LoseResponse => {
                state.losses += 1;
                state.delayed += 1;
                state.phase = Phase::Proposing;
            }
            Action::ApplyDelayed => {
                state.delayed -= 1;
                self.apply(&mut state);
            }
            Action::TimeOut if self.has(Bug::RepeatAfterTimeout) => state.phase = Phase::Stale,
            Action::TimeOut => state.respond(Response::Unavailable),
            // `Attempt::serve` repeats the request after a read round.
            Action::Repeat => {
                state.phase =
                    Phase::Responded(if state.newest() == [true; 2] { state.write() } else { Response::Denied });
            }
        }
        Some(state)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(EFFECT, |_, state: &State| !state.has_stale_effect),
            Property::always(RESPONSE, |_, state: &State| !state.has_stale_response),
            Property::always(ONCE, |_, state: &State| state.writes <= 1),
            Property::always(TRUTHFUL, |_, state: &State| match state.phase {
                Phase::Responded(Response::Stored) => 0 < state.writes,
                Phase::Responded(Response::Denied | Response::PreconditionFailed) => state.writes == 0,
                _ => true,
            }),
            Property::sometimes("a node that still lags acknowledges the write", |_, state: &State| {
                state.phase == Phase::Responded(Response::Stored)
                    && state.is_remembered
                    && state.applied < state.arrived
            }),
        ]
    }
}

#[test]
fn no_response_or_effect_rests_on_stale_records() {
    check_holds("speculation", Speculation(None));
}

#[test]
fn each_planted_bug_is_found() {
    for (bug, property) in [
        (Bug::LookupNotRecorded, EFFECT),
        (Bug::SecondResultIgnored, RESPONSE),
        (Bug::RefusalUnconfirmed, RESPONSE),
        (Bug::SideEffectUnconfirmed, EFFECT),
        (Bug::CheckWithoutRound, RESPONSE),
        (Bug::ConditionBeforeGuard, RESPONSE),
        (Bug::FailedGuardIsFinal, TRUTHFUL),
        (Bug::RepeatAfterTimeout, ONCE),
    ] {
        check_fails(&format!("{bug:?}"), Speculation(Some(bug)), property);
    }
}
