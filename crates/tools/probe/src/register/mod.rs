//! [`Register`]: an online linearizability check for one key, without I/O.
//!
//! 1. Time is the order in which the probe sends requests and receives responses.
//! 2. Each write is sent once. Each PUT has a unique value. Deletions and the initial state have the value "absent".
//! 3. A write is *applied* once it is acknowledged, or once it is the only explanation of a response.
//! 4. Until then it may take effect at any time or never, unless it was rejected or never sent.
//! 5. A write is *replaced* once a request that began after it was applied has written or read something else.
//! 6. The *candidates* of a request are the writes that are not rejected, and were not replaced before it began.
//! 7. A read must return the value of a candidate.
//! 8. An applied conditional write must match a candidate that no other conditional write has matched.
//! 9. A rejected conditional write needs a candidate that does not match, and must never be applied.
//! 10. If several deletions explain a response, nothing is concluded about any of them.
//!
//! Every linearizable history satisfies these rules. Some other histories do too, so the check is sound but incomplete.

#[cfg(test)]
mod tests;

use crate::Anomaly;

/// A logical time.
pub(crate) type Tick = u64;

/// The state of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Value {
    Absent,
    /// The object of the write with this number.
    Object(usize),
}

struct Write {
    value: Value,
    /// The value that the key must have for the write to take effect.
    condition: Option<Value>,
    began: Tick,
    applied: Option<Tick>,
    replaced: Option<Tick>,
    is_rejected: bool,
    is_matched: bool,
}

/// The writes of one key. It grows with each write, so its owner must move to a new key from time to time.
pub(crate) struct Register {
    writes: Vec<Write>,
    now: Tick,
}

impl Register {
    /// Creates the register of a key that was never written.
    pub(crate) fn new() -> Self {
        let mut register = Self { writes: Vec::new(), now: 0 };
        let initial = register.begin_delete();
        register.writes[initial].applied = Some(register.now);
        register
    }

    /// Advances the time and returns it. A read calls this before it is sent.
    pub(crate) fn tick(&mut self) -> Tick {
        self.now += 1;
        self.now
    }

    /// Records a PUT before it is sent, and returns its number. An unknown outcome needs no further call.
    pub(crate) fn begin_put(&mut self, condition: Option<Value>) -> usize {
        self.begin(Value::Object(self.writes.len()), condition)
    }

    /// Records a deletion before it is sent, and returns its number.
    pub(crate) fn begin_delete(&mut self) -> usize {
        self.begin(Value::Absent, None)
    }

    /// Records that a write was never sent.
    pub(crate) fn withdraw(&mut self, number: usize) {
        self.writes[number].is_rejected = true;
    }

    /// Records that a write has taken effect.
    pub(crate) fn apply(&mut self, number: usize) -> Result<(), Anomaly> {
        let Write { began, condition, applied: None, .. } = self.writes[number] else { return Ok(()) };
        self.writes[number].applied = Some(self.now);
        self.replace_all_except(&[number], began);
        let Some(expected) = condition else { return Ok(()) };
        match self.candidates(began, &|write| write.value == expected && !write.is_matched)[..] {
            [] => Err(Anomaly::ConditionIgnored),
            [matched] => {
                self.writes[matched].is_matched = true;
                self.writes[matched].replaced.get_or_insert(self.now);
                self.apply(matched)
            }
            _ => Ok(()),
        }
    }

    /// Records that the store found the condition of a write false.
    pub(crate) fn reject(&mut self, number: usize) -> Result<(), Anomaly> {
        let Write { began, condition, applied: None, .. } = self.writes[number] else {
            return Err(Anomaly::ConditionIgnored);
        };
        self.withdraw(number);
        let conflicts = self.candidates(began, &|write| Some(write.value) != condition);
        if conflicts.is_empty() { Err(Anomaly::FalseConflict) } else { Ok(()) }
    }

    /// Records that a read, which was sent at `began`, has returned `value`.
    pub(crate) fn read(&mut self, began: Tick, value: Value) -> Result<(), Anomaly> {
        let sources = self.candidates(began, &|write| write.value == value);
        if sources.is_empty() {
            let Value::Object(number) = value else { return Err(Anomaly::Missing) };
            return Err(match self.writes.get(number).filter(|write| write.value == value) {
                None => Anomaly::Corrupt,
                Some(write) if write.is_rejected => Anomaly::ConditionIgnored,
                Some(_) => Anomaly::Stale,
            });
        }
        self.replace_all_except(&sources, began);
        if let [source] = sources[..] { self.apply(source) } else { Ok(()) }
    }

    fn begin(&mut self, value: Value, condition: Option<Value>) -> usize {
        let began = self.tick();
        let (applied, replaced) = (None, None);
        self.writes.push(Write { value, condition, began, applied, replaced, is_rejected: false, is_matched: false });
        self.writes.len() - 1
    }

    fn candidates(&self, began: Tick, is_wanted: &dyn Fn(&Write) -> bool) -> Vec<usize> {
        let is_candidate = |write: &Write| !write.is_rejected && write.replaced.is_none_or(|time| began <= time);
        let writes = self.writes.iter().enumerate();
        writes.filter(|(_, write)| is_candidate(write) && is_wanted(write)).map(|(number, _)| number).collect()
    }

    fn replace_all_except(&mut self, current: &[usize], began: Tick) {
        for (number, write) in self.writes.iter_mut().enumerate() {
            if write.applied.is_some_and(|time| time < began) && !current.contains(&number) {
                write.replaced.get_or_insert(self.now);
            }
        }
    }
}
