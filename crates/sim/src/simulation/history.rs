//! The history of client operations and their results, and the hash of the event trace.

use std::collections::BTreeMap;
use std::time::Duration;

use store::Etag;

use super::classes::ClassChanges;
use super::linear::{Effect, OPERATIONS_MAX, Operation, Version, is_linearizable};
use crate::oracle::{Violation, Written};

/// Operations per key after which clients move to another key. The rest of the linearizability check's limit is
/// reserved for the final verification.
const OPERATIONS_WANTED: usize = OPERATIONS_MAX - 28;
/// Operations without a response after which clients move to another key. Each one doubles the orderings to check.
const UNANSWERED_WANTED: usize = 8;

/// The history of a simulation run, as seen by the clients.
pub(super) struct History {
    keys: BTreeMap<String, KeyHistory>,
    /// Number of client operations that are counted, but not recorded in the history of any key.
    pub(super) others: usize,
    pub(super) class_changes: ClassChanges,
    events: u64,
    trace: blake3::Hasher,
    lines: Option<Vec<String>>,
}

#[derive(Default)]
struct KeyHistory {
    operations: Vec<Operation>,
    /// The bodies that were or may have been written, indexed by version.
    bodies: Vec<(Written, Etag)>,
}

/// A handle to a client operation whose start is recorded in the history.
#[derive(Clone)]
pub(super) struct Begun {
    key: String,
    number: usize,
}

impl History {
    /// Creates an empty history. With `is_verbose`, it keeps a line of text for each event.
    pub(super) fn new(is_verbose: bool) -> Self {
        Self {
            keys: BTreeMap::new(),
            others: 0,
            class_changes: ClassChanges::default(),
            events: 0,
            trace: blake3::Hasher::new(),
            lines: is_verbose.then(Vec::new),
        }
    }

    /// Records an event at virtual time `now`.
    pub(super) fn note(&mut self, now: Duration, what: &str) {
        let line = format!("{:>9.3} {what}", now.as_secs_f64());
        tracing::debug!("{line}");
        self.trace.update(line.as_bytes());
        self.trace.update(b"\n");
        if let Some(lines) = &mut self.lines {
            lines.push(line);
        }
    }

    /// Returns the hash of all events of the simulation run.
    pub(super) fn trace_hash(&self) -> String {
        self.trace.finalize().to_hex()[..32].to_owned()
    }

    /// Takes the text lines of the recorded events, if they were kept.
    pub(super) fn take_lines(&mut self) -> Vec<String> {
        self.lines.take().unwrap_or_default()
    }

    /// Returns the total number of operations, and the number without a response.
    pub(super) fn counts(&self) -> (usize, usize) {
        let all = || self.keys.values().flat_map(|key| &key.operations);
        (all().count() + self.others, all().filter(|operation| operation.ended.is_none()).count())
    }

    /// Returns whether the history of `key` has space for more operations.
    pub(super) fn has_space(&self, key: &str) -> bool {
        self.keys.get(key).is_none_or(|key| {
            let unanswered = key.operations.iter().filter(|operation| operation.ended.is_none()).count();
            key.operations.len() < OPERATIONS_WANTED && unanswered < UNANSWERED_WANTED
        })
    }

    pub(super) fn keys(&self) -> Vec<String> {
        self.keys.keys().cloned().collect()
    }

    /// Registers a body that is about to be written under `key`.
    pub(super) fn add_version(&mut self, key: &str, written: Written, etag: Etag) -> Version {
        let bodies = &mut self.keys.entry(key.to_owned()).or_default().bodies;
        bodies.push((written, etag));
        Version::try_from(bodies.len() - 1).expect("runs are short")
    }

    /// Returns the version of `key` with this ETag.
    ///
    /// # Errors
    ///
    /// Fails if no such version was ever written.
    pub(super) fn version_of(&self, key: &str, etag: &Etag) -> Result<Version, Violation> {
        let bodies = self.keys.get(key).map(|key| &key.bodies[..]).unwrap_or_default();
        let position = bodies.iter().position(|(_, written)| written == etag);
        let position = position.ok_or_else(|| Violation(format!("{key}: no write has the ETag {etag:?}")))?;
        Ok(Version::try_from(position).expect("runs are short"))
    }

    /// Returns the body and ETag of `version` of `key`.
    pub(super) fn written(&self, key: &str, version: Version) -> (Written, Etag) {
        self.keys[key].bodies[version as usize].clone()
    }

    /// Returns a version of `key` for use in a precondition. `choose` selects it.
    pub(super) fn some_version(&self, key: &str, choose: impl FnOnce(u64) -> u64) -> Option<Version> {
        let count = self.keys.get(key)?.bodies.len();
        (0 < count).then(|| Version::try_from(choose(count as u64)).expect("an index fits"))
    }

    /// Records the start of an operation on `key` with the intended `effect`.
    pub(super) fn begin(&mut self, key: &str, effect: Effect) -> Begun {
        self.events += 1;
        let operations = &mut self.keys.entry(key.to_owned()).or_default().operations;
        operations.push(Operation { begun: self.events, ended: None, effect });
        Begun { key: key.to_owned(), number: operations.len() - 1 }
    }

    /// Records the response to an operation, and its actual `effect`.
    pub(super) fn end(&mut self, begun: &Begun, effect: Effect) {
        self.events += 1;
        let now = self.events;
        let operation = &mut self.key_of(begun).operations[begun.number];
        operation.effect = effect;
        operation.ended = Some(now);
    }

    /// Records that an operation certainly had no effect and read nothing.
    pub(super) fn forget(&mut self, begun: &Begun) {
        self.events += 1;
        let now = self.events;
        let operation = &mut self.key_of(begun).operations[begun.number];
        // Turn the operation into a read without a response, which the linearizability check ignores.
        operation.effect = Effect::Read(None);
        operation.ended = None;
        operation.begun = now;
    }

    fn key_of(&mut self, begun: &Begun) -> &mut KeyHistory {
        self.keys.get_mut(&begun.key).expect("an operation has started on this key")
    }

    /// Checks that the history of every key is linearizable.
    ///
    /// # Errors
    ///
    /// Fails for the first key whose history is not linearizable.
    pub(super) fn check(&self) -> Result<(), Violation> {
        for (key, history) in &self.keys {
            let matters =
                |operation: &&Operation| operation.ended.is_some() || matches!(operation.effect, Effect::Write { .. });
            let operations: Vec<Operation> = history.operations.iter().filter(matters).copied().collect();
            if !is_linearizable(&operations) {
                let lines: Vec<String> = operations.iter().map(|operation| format!("    {operation:?}")).collect();
                return Err(Violation(format!("{key}: the history is not linearizable\n{}", lines.join("\n"))));
            }
        }
        Ok(())
    }
}
