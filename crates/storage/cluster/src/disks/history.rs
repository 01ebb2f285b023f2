//! The error totals and recent events of a node's disks (`docs/formats/cluster-documents.md`). Performs no I/O.

use std::collections::BTreeMap;

use env::UnixMillis;
use placement::{DiskId, NodeId};
use serde::{Deserialize, Serialize};

use crate::documents::Document;
use crate::error::Result;
use crate::membership::nodes::{decode, encode};

/// The number of events that are kept for each disk.
const EVENTS_MAX: usize = 10;
/// The maximum size of the detail of an event, in bytes.
const DETAIL_SIZE_MAX: usize = 200;

/// The numbers of errors on a disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskErrors {
    /// Calls to the file system that failed.
    pub io: u64,
    /// Shards and other records that did not match their checksums.
    pub corrupt: u64,
}

/// A change in the condition of a disk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskEvent {
    /// The time at which the disk's node noticed the change, in milliseconds since 1970.
    pub time: u64,
    /// `added`, `replaced`, `rebuilt`, `errors`, `full`, or the state that the disk has entered.
    pub kind: String,
    /// The ID of the replaced disk, the reason for a failure, or an empty string.
    pub detail: String,
}

/// The properties of a disk whose changes are events.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Condition {
    pub(crate) path: String,
    /// The state that operators see, or `full`.
    pub(crate) state: String,
    pub(crate) is_rebuilding: bool,
}

/// One observation of a disk.
#[derive(Clone, Debug, Default)]
pub(crate) struct Observation {
    /// The state is empty while the disk is between two states.
    pub(crate) condition: Condition,
    /// The reason for a failure.
    pub(crate) reason: String,
    /// Whether a drain was ordered. The state of a failed disk does not show that.
    pub(crate) is_draining: bool,
    /// The errors since the previous observation.
    pub(crate) errors: DiskErrors,
}

/// The history of one disk.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskHistory {
    condition: Condition,
    /// The errors since the history began.
    pub errors: DiskErrors,
    /// The recent events, newest first.
    pub events: Vec<DiskEvent>,
}

impl DiskHistory {
    fn observe(&mut self, now: UnixMillis, Observation { condition, reason, is_draining, errors }: Observation) {
        if errors != DiskErrors::default() {
            self.errors.io = self.errors.io.saturating_add(errors.io);
            self.errors.corrupt = self.errors.corrupt.saturating_add(errors.corrupt);
            // Only the latest errors have an event, so that a failing disk does not displace its other events.
            self.events.retain(|event| event.kind != "errors");
            self.add(now, "errors", "");
        }
        if condition.state.is_empty() {
            return;
        }
        if condition.state != self.condition.state {
            self.add(now, &condition.state, &reason);
        } else if condition.state == "in" && self.condition.is_rebuilding && !condition.is_rebuilding {
            self.add(now, "rebuilt", "");
        }
        let mut since_service = self.events.iter().take_while(|event| event.kind != "in");
        if is_draining && condition.state == "absent" && since_service.all(|event| event.kind != "draining") {
            self.add(now, "draining", "");
        }
        self.condition = condition;
    }

    fn add(&mut self, now: UnixMillis, kind: &str, detail: &str) {
        let detail = detail[..detail.floor_char_boundary(DETAIL_SIZE_MAX)].to_owned();
        self.events.insert(0, DiskEvent { time: now.0, kind: kind.to_owned(), detail });
        self.events.truncate(EVENTS_MAX);
    }
}

/// The history of each disk in the roster of one node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Histories(pub(crate) BTreeMap<DiskId, DiskHistory>);

impl Histories {
    /// Returns the name of the document of `node`.
    pub(crate) fn name(node: NodeId) -> String {
        format!("node/{}/disk-history", node.0)
    }

    /// Records the differences to the previous observation. `disks` has all disks of the roster.
    pub(crate) fn observe(&mut self, now: UnixMillis, disks: BTreeMap<DiskId, Observation>) {
        // The disks of the first observation may have joined long ago, under an earlier release.
        let is_first = self.0.is_empty();
        let replaced = self.0.iter().filter(|(id, _)| !disks.contains_key(id));
        let replaced: BTreeMap<_, _> = replaced.map(|(id, old)| (old.condition.path.clone(), *id)).collect();
        self.0.retain(|id, _| disks.contains_key(id));
        for (id, observation) in disks {
            let begin = || {
                let condition = Condition { state: "in".to_owned(), ..observation.condition.clone() };
                let mut history = DiskHistory { condition, ..DiskHistory::default() };
                match replaced.get(&history.condition.path) {
                    Some(old) => history.add(now, "replaced", &old.to_string()),
                    None if is_first => {}
                    None => history.add(now, "added", ""),
                }
                history
            };
            self.0.entry(id).or_insert_with(begin).observe(now, observation);
        }
    }
}

impl Document for Histories {
    const WHAT: &'static str = "history of disks";

    fn encode(&self) -> Vec<u8> {
        encode(self)
    }

    fn decode(bytes: &[u8]) -> Result<Self> {
        decode(bytes, Self::WHAT)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn observe(histories: &mut Histories, state: &str, errors: DiskErrors) {
        let condition = Condition { path: "/a".to_owned(), state: state.to_owned(), is_rebuilding: false };
        let observation = Observation { condition, errors, ..Observation::default() };
        histories.observe(UnixMillis(300), BTreeMap::from([(DiskId(9), observation)]));
    }

    #[test]
    fn a_failing_disk_has_a_bounded_history() {
        let mut histories = Histories::default();
        for state in ["in", "suspect"].repeat(50) {
            observe(&mut histories, state, DiskErrors { io: 1, corrupt: 0 });
        }
        let history = &histories.0[&DiskId(9)];
        assert_eq!((history.errors.io, history.events.len()), (100, EVENTS_MAX));
        assert_eq!(history.events.iter().filter(|event| event.kind == "errors").count(), 1);
    }

    #[test]
    fn golden_disk_history() {
        let mut histories = Histories::default();
        observe(&mut histories, "in", DiskErrors { io: 2, corrupt: 3 });
        assert_eq!(Histories::decode(&histories.encode()).unwrap(), histories);
        let mut samples = golden::Samples::new("disk-history");
        samples.add(7, "errors", histories.encode());
        samples.check();
    }
}
