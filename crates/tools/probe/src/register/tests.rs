//! Checks the register against seeded histories of a model store, with and without faults.

use env::{Entropy, SeededEntropy};

use super::Value::{Absent, Object};
use super::*;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Fault {
    StaleRead,
    LostWrite,
    Rollback,
    IgnoredCondition,
    FalseConflict,
    RejectedButApplied,
}

/// A request or a response in the network.
enum Message {
    Read(Tick),
    Write(usize, Value, Option<Value>),
    Returned(Tick, Value),
    Acknowledged(usize),
    Rejected(usize),
    Unsent(usize),
}

/// A store that executes each request atomically, behind a network that reorders messages.
struct Model {
    entropy: SeededEntropy,
    fault: Option<Fault>,
    register: Register,
    /// Every value that the key has had.
    values: Vec<Value>,
    last_read: Value,
    network: Vec<Message>,
    /// Writes that have timed out and may still be executed.
    late: Vec<Message>,
}

impl Model {
    fn below(&self, limit: usize) -> usize {
        let mut bytes = [0; 2];
        self.entropy.fill(&mut bytes);
        usize::from(u16::from_le_bytes(bytes)) % limit
    }

    fn injects(&self, fault: Fault) -> bool {
        self.fault == Some(fault) && self.below(3) == 0
    }

    fn send(&mut self, timeout_percent: usize) {
        let (number, value, condition) = match self.below(8) {
            0 => (self.register.begin_delete(), Absent, None),
            choice @ 1..=3 => {
                let condition = [None, Some(Absent), Some(self.last_read)][choice - 1];
                let number = self.register.begin_put(condition);
                (number, Object(number), condition)
            }
            _ => return self.network.push(Message::Read(self.register.tick())),
        };
        if self.below(100) < timeout_percent {
            self.late.push(Message::Write(number, value, condition));
        } else if self.below(20) == 0 {
            self.network.push(Message::Unsent(number));
        } else {
            self.network.push(Message::Write(number, value, condition));
        }
    }

    fn execute(&mut self, request: &Message) -> Message {
        if 1 < self.values.len() && self.injects(Fault::Rollback) {
            self.values.pop();
        }
        let last = self.values.len() - 1;
        match *request {
            Message::Read(began) => {
                Message::Returned(began, self.values[last.saturating_sub(self.injects(Fault::StaleRead).into())])
            }
            Message::Write(number, value, condition) => {
                let is_true = |expected| expected == self.values[last] && !self.injects(Fault::FalseConflict);
                let passes = condition.is_none_or(is_true) || self.injects(Fault::IgnoredCondition);
                if (passes && !self.injects(Fault::LostWrite)) || self.injects(Fault::RejectedButApplied) {
                    self.values.push(value);
                }
                if passes { Message::Acknowledged(number) } else { Message::Rejected(number) }
            }
            _ => unreachable!("responses are not executed"),
        }
    }

    fn deliver(&mut self) -> Result<(), Anomaly> {
        match self.network.swap_remove(self.below(self.network.len())) {
            Message::Returned(began, value) => {
                self.last_read = value;
                self.register.read(began, value)?;
            }
            Message::Acknowledged(number) => self.register.apply(number)?,
            Message::Rejected(number) => self.register.reject(number)?,
            Message::Unsent(number) => self.register.withdraw(number),
            request => {
                let response = self.execute(&request);
                self.network.push(response);
            }
        }
        Ok(())
    }
}

fn check(seed: u64, fault: Option<Fault>, timeout_percent: usize, steps: usize) -> Result<(), Anomaly> {
    let (entropy, register) = (SeededEntropy::new(seed), Register::new());
    let mut model =
        Model { entropy, fault, register, values: vec![Absent], last_read: Absent, network: vec![], late: vec![] };
    let concurrency = 1 + model.below(6);
    for _ in 0..steps {
        if !model.late.is_empty() && model.below(25) == 0 {
            let write = model.late.swap_remove(model.below(model.late.len()));
            model.execute(&write);
        } else if model.network.len() <= model.below(concurrency) {
            model.send(timeout_percent);
        } else {
            model.deliver()?;
        }
    }
    Ok(())
}

#[test]
fn linearizable_histories_pass_however_late_their_writes_take_effect() {
    for seed in 0..2000 {
        for timeout_percent in [0, 10, 60] {
            assert_eq!(check(seed, None, timeout_percent, 300), Ok(()), "seed {seed}, {timeout_percent} % timeouts");
        }
    }
}

#[test]
fn each_fault_is_found_in_every_history() {
    use Fault::*;
    for fault in [StaleRead, LostWrite, Rollback, IgnoredCondition, FalseConflict, RejectedButApplied] {
        // A single write with an unknown outcome can explain any conflict.
        let timeout_percent = if fault == FalseConflict { 0 } else { 10 };
        for seed in 0..200 {
            assert!(check(seed, Some(fault), timeout_percent, 10_000).is_err(), "{fault:?}, seed {seed}");
        }
    }
}

#[test]
fn a_write_that_timed_out_takes_effect_at_most_once() {
    let mut register = Register::new();
    let late = register.begin_put(None);
    for expected in [Ok(()), Err(Anomaly::Stale)] {
        let newer = register.begin_put(None);
        register.apply(newer).unwrap();
        let began = register.tick();
        assert_eq!(register.read(began, Object(late)), expected);
    }
}

#[test]
fn a_value_that_was_read_cannot_vanish_while_its_write_is_in_flight() {
    let mut register = Register::new();
    let write = register.begin_put(None);
    let (first, concurrent) = (register.tick(), register.tick());
    register.read(first, Object(write)).unwrap();
    let later = register.tick();
    assert_eq!(register.read(concurrent, Absent), Ok(()));
    assert_eq!(register.read(later, Absent), Err(Anomaly::Missing));
}

#[test]
fn a_race_has_at_most_one_winner_and_not_only_losers() {
    let race = || {
        let mut register = Register::new();
        (register.begin_put(Some(Absent)), register.begin_put(Some(Absent)), register)
    };
    let (one, other, mut register) = race();
    assert_eq!((register.apply(one), register.apply(other)), (Ok(()), Err(Anomaly::ConditionIgnored)));
    let (one, other, mut register) = race();
    assert_eq!((register.reject(one), register.reject(other)), (Ok(()), Err(Anomaly::FalseConflict)));
}
