//! Checks the linearizability of the operations on one key (Wing & Gong, JPDC 1993; with the cache of Lowe, CCPE 2017).

use std::collections::BTreeSet;

/// Identifies a written object body. Each write has its own number.
pub(super) type Version = u32;

/// The precondition of a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Condition {
    Always,
    /// `If-None-Match: *`
    Absent,
    /// `If-Match`
    Is(Version),
}

impl Condition {
    fn holds(self, state: Option<Version>) -> bool {
        match self {
            Self::Always => true,
            Self::Absent => state.is_none(),
            Self::Is(version) => state == Some(version),
        }
    }
}

/// The effect of a client operation on its key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Effect {
    /// A write that puts `version`, or deletes the key if `version` is `None`.
    Write { version: Option<Version>, condition: Condition },
    /// A write whose precondition failed.
    Refused { condition: Condition },
    /// A read that returned this version, or found no object.
    Read(Option<Version>),
}

/// An operation on one key. Its start and end are event sequence numbers.
#[derive(Clone, Copy, Debug)]
pub(super) struct Operation {
    pub(super) begun: u64,
    /// The sequence number of the response, or `None` if there was none. The operation may then take effect at any time
    /// after its start, or never.
    pub(super) ended: Option<u64>,
    pub(super) effect: Effect,
}

/// Maximum number of operations in one linearizability check.
pub(super) const OPERATIONS_MAX: usize = 128;

/// Returns whether some order of the operations respects real time and explains all responses.
///
/// # Panics
///
/// Panics with more than [`OPERATIONS_MAX`] operations.
pub(super) fn is_linearizable(operations: &[Operation]) -> bool {
    assert!(operations.len() <= OPERATIONS_MAX, "a check supports at most {OPERATIONS_MAX} operations");
    let mask = |filter: &dyn Fn(&Operation) -> bool| {
        let chosen = operations.iter().enumerate().filter(|(_, operation)| filter(operation));
        chosen.fold(0_u128, |mask, (number, _)| mask | 1 << number)
    };
    let responded = mask(&|operation| operation.ended.is_some());
    // An operation must follow all operations that completed before it started.
    let earlier: Vec<u128> =
        operations.iter().map(|later| mask(&|other| other.ended.is_some_and(|ended| ended < later.begun))).collect();
    let mut seen = BTreeSet::new();
    let mut open = vec![(0_u128, None)];
    while let Some((done, state)) = open.pop() {
        if done & responded == responded {
            return true;
        }
        if !seen.insert((done, state)) {
            continue;
        }
        for (number, operation) in operations.iter().enumerate() {
            let is_next = done & (1 << number) == 0 && earlier[number] & !done == 0;
            if is_next && let Some(after) = apply(operation, state) {
                open.push((done | 1 << number, after));
            }
        }
    }
    false
}

/// Returns the key's state after `operation`, or `None` if the operation's result is impossible in `state`.
fn apply(operation: &Operation, state: Option<Version>) -> Option<Option<Version>> {
    match operation.effect {
        Effect::Write { version, condition } => condition.holds(state).then_some(version),
        Effect::Refused { condition } => (!condition.holds(state)).then_some(state),
        Effect::Read(found) => (found == state).then_some(state),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write(begun: u64, ended: Option<u64>, version: Option<Version>) -> Operation {
        Operation { begun, ended, effect: Effect::Write { version, condition: Condition::Always } }
    }

    fn read(begun: u64, ended: u64, found: Option<Version>) -> Operation {
        Operation { begun, ended: Some(ended), effect: Effect::Read(found) }
    }

    #[test]
    fn a_stale_read_is_refused_and_a_concurrent_one_is_not() {
        let stale = [write(0, Some(1), Some(1)), write(2, Some(3), Some(2)), read(4, 5, Some(1))];
        assert!(!is_linearizable(&stale));
        let concurrent = [write(0, Some(1), Some(1)), write(2, Some(5), Some(2)), read(3, 4, Some(1))];
        assert!(is_linearizable(&concurrent));
    }

    #[test]
    fn an_unanswered_write_may_happen_late_or_never_but_not_come_and_go() {
        let unanswered = write(0, None, Some(1));
        assert!(is_linearizable(&[unanswered, read(1, 2, None)]));
        assert!(is_linearizable(&[unanswered, read(1, 2, None), read(3, 4, Some(1))]));
        assert!(!is_linearizable(&[unanswered, read(1, 2, Some(1)), read(3, 4, None)]));
    }

    #[test]
    fn lost_and_resurrected_writes_are_refused() {
        assert!(!is_linearizable(&[write(0, Some(1), Some(1)), read(2, 3, None)]));
        let resurrected = [write(0, Some(1), Some(1)), write(2, Some(3), None), read(4, 5, Some(1))];
        assert!(!is_linearizable(&resurrected));
    }

    #[test]
    fn of_two_concurrent_creations_one_is_refused() {
        let create = |version, effect_holds: bool| {
            let condition = Condition::Absent;
            let effect = if effect_holds {
                Effect::Write { version: Some(version), condition }
            } else {
                Effect::Refused { condition }
            };
            Operation { begun: 0, ended: Some(9), effect }
        };
        assert!(is_linearizable(&[create(1, true), create(2, false)]));
        assert!(!is_linearizable(&[create(1, true), create(2, true)]));
        assert!(!is_linearizable(&[create(1, false), create(2, false)]));
    }
}
