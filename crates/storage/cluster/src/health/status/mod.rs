//! [`HealthStatus`]: the health status of the cluster, and its summary in one sentence.
//!
//! `evidence` has the observations: the placement tables, the disks and nodes that respond, the disks that hold each
//! node's metadata, and the stripes with missing or handoff shards. `assessment` computes from them how many more
//! failures are tolerated. Status output, health checks, metrics and the safety checks of commands all use that one
//! result. `findings` and `words` describe it.
//!
//! The weakest pool determines the tolerance of reads, and the weakest open pool that of writes. Readiness does not
//! depend on the pools.

mod assessment;
mod evidence;
mod findings;
mod forecast;
mod metadata;
mod tolerances;
mod unreadable;
mod words;

use placement::{FaultTolerance, Losses};

pub(crate) use evidence::Evidence;
pub use findings::too_few;
pub use unreadable::UnreadableObjects;
use words::{
    BEING_REBUILT, DECLARED, RECONNECT, REMOVED, UNDECLARED, WAITING_FOR_REPAIR, first_of, outlook, outlook_of_new,
};

/// The health state of the cluster, ordered from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum HealthState {
    /// All nodes and disks are available.
    Healthy,
    /// Something is missing or failing, but another disk failure is tolerated.
    Degraded,
    /// All requests are served, but one more disk failure would make objects unreadable.
    AtRisk,
    /// Objects can be read, but some or all cannot be written.
    Unwritable,
    /// Some objects cannot be read.
    Unavailable,
    /// Some objects cannot be read, and no disk has the shards to repair them.
    Lost,
}

impl HealthState {
    /// Returns the machine-readable name of the health state.
    pub fn word(self) -> &'static str {
        match self {
            Self::Healthy => "healthy",
            Self::Degraded => "degraded",
            Self::AtRisk => "at-risk",
            Self::Unwritable => "unwritable",
            Self::Unavailable => "unavailable",
            Self::Lost => "lost",
        }
    }

    /// Returns the label of the health state, such as `DEGRADED`, that starts the one-line health status.
    fn title(self) -> &'static str {
        match self {
            Self::Healthy => "HEALTHY",
            Self::Degraded => "DEGRADED",
            Self::AtRisk => "AT RISK",
            Self::Unwritable => "WRITES FAIL",
            Self::Unavailable => "UNAVAILABLE",
            Self::Lost => "LOST",
        }
    }
}

/// The health status of the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HealthStatus {
    /// The overall state.
    pub state: HealthState,
    /// The further failures after which all pools can be read, and those after which all open pools can be written.
    pub tolerance: FaultTolerance,
    /// Whether `tolerance` is exact. Otherwise it is a lower bound, which counts only what is known so far.
    pub is_tolerance_known: bool,
    /// The tolerance of the open pool of the class STANDARD, if it differs from `tolerance`.
    pub tolerance_of_new: Option<FaultTolerance>,
    /// Descriptions of the unavailable nodes, disks and slots.
    pub missing: Vec<String>,
    /// Background work that fails while objects are served, as phrases.
    pub warnings: Vec<String>,
    /// The requests that cannot be served, as a phrase that names no node or disk.
    pub shortfall: Option<String>,
    /// Whether the cluster has too few disks in total to write large objects.
    pub is_incomplete: bool,
    /// Whether this node is stalled: it cannot read the current metadata, although other nodes may.
    pub is_stalled: bool,
    /// Whether some objects lack more shards than their parity. `tolerance` refers to the other objects.
    pub has_unreadable: bool,
    /// Whether the operator has declared the volumes of all nodes redundant. `tolerance` does not depend on it.
    pub has_redundant_volumes: bool,
    /// Whether nothing is missing, and yet the loss of a disk is not tolerated. A declaration lifts only this risk.
    relies_on_volumes: bool,
    /// Whether a quorum of voters is available.
    has_quorum: bool,
    /// Whether this node has left the cluster, so that its observations say nothing about the cluster.
    is_removed: bool,
    /// Why the metadata is read-only, with the remedy. Anonymous health checks must not show it.
    read_only: Option<String>,
    /// How many objects lack more shards than their parity, as a phrase.
    unreadable: String,
    /// A phrase about the objects that are still in closed pools, or an empty string.
    rewriting: String,
    /// Remarks on the configuration that are not faults.
    notes: Vec<String>,
    /// A description of the further failures that the cluster tolerates, as complete sentences.
    outlook: String,
}

impl HealthStatus {
    /// Computes the health status from `evidence`.
    pub(crate) fn of(evidence: &Evidence) -> Self {
        let tolerances = evidence.tolerances();
        let (tolerance, expected) =
            (tolerances.weakest(|pool| pool.tolerance), tolerances.weakest(|pool| pool.expected));
        // A figure of zero equals its lower bound, although requests may already fail if a silent node is down.
        let awaits_node = expected.reads.is_some() && evidence.silent_nodes().any(|node| !evidence.is_down(node));
        let is_tolerance_known = tolerance == expected && !awaits_node;
        let standard = tolerances.standard.assessment.tolerance;
        let mut missing = evidence.missing();
        if expected != tolerances.weakest(|pool| pool.of_slots) {
            missing.push(WAITING_FOR_REPAIR.to_owned());
        }
        let (nodes, racks) = (evidence.node_count(), evidence.rack_count());
        let of_new = outlook_of_new(standard, nodes, racks).filter(|_| standard.reads != tolerance.reads);
        let outlook = [outlook(tolerance, !missing.is_empty(), nodes, racks), of_new.unwrap_or_default()].join(" ");
        let state = health_state(evidence, expected, missing.is_empty());
        let is_intact = missing.is_empty() && !evidence.has_unreadable();
        let relies_on_volumes =
            state == HealthState::AtRisk && is_intact && !evidence.tolerates_disk_with_all_mirrors();
        let has_redundant_volumes = evidence.has_redundant_volumes();
        Self {
            state: if relies_on_volumes && has_redundant_volumes { HealthState::Healthy } else { state },
            has_redundant_volumes,
            relies_on_volumes,
            outlook: if is_tolerance_known { outlook.trim() } else { "The fault tolerance is unknown." }.to_owned(),
            missing,
            warnings: Vec::new(),
            shortfall: evidence.shortfall_of(&tolerances),
            has_unreadable: evidence.has_unreadable(),
            has_quorum: evidence.has_majority(),
            is_removed: false,
            read_only: evidence.read_only().map(|reason| reason.trim_end_matches('.').to_owned()),
            is_incomplete: evidence.is_incomplete(),
            is_stalled: evidence.metadata.is_stalled_here(),
            unreadable: String::new(),
            rewriting: tolerances.weaker_closed_pools(),
            notes: tolerances.weaker_classes().chain(evidence.notes()).collect(),
            tolerance,
            is_tolerance_known,
            tolerance_of_new: (standard != tolerance).then_some(standard),
        }
    }

    /// Replaces the findings of a node that has left the cluster. The other nodes refuse its calls, and are not faulty.
    pub(crate) fn with_node_removed(self) -> Self {
        Self {
            state: HealthState::Unavailable,
            missing: vec![REMOVED.to_owned()],
            is_tolerance_known: false,
            is_removed: true,
            ..self
        }
    }

    /// Corrects the remark about a rebuild for a cluster whose repair is paused.
    fn with_repair_paused(mut self) -> Self {
        for phrase in self.missing.iter_mut().filter(|phrase| *phrase == BEING_REBUILT) {
            *phrase = format!("repair is paused and no {BEING_REBUILT}");
        }
        self
    }

    /// Replaces the remark about objects in closed pools with `progress`, a phrase that has the rewriter's figures. The
    /// health state does not change.
    #[must_use]
    pub fn with_rewriting(mut self, progress: String) -> Self {
        self.rewriting = progress;
        self
    }

    /// Adds the number of `stripes` that wait for repair to the health status. Any such stripe makes the status at
    /// least degraded.
    #[must_use]
    pub fn with_waiting_stripes(mut self, stripes: u64) -> Self {
        if 0 < stripes && !self.missing.iter().any(|phrase| phrase == WAITING_FOR_REPAIR) {
            self.missing.push(WAITING_FOR_REPAIR.to_owned());
            self.state =
                self.state.max(if self.relies_on_volumes { HealthState::AtRisk } else { HealthState::Degraded });
            self.relies_on_volumes = false;
        }
        self
    }

    /// Adds to the health status the `objects` that lack more shards than their parity. The node's readiness does not
    /// change.
    #[must_use]
    pub fn with_unreadable(mut self, objects: &UnreadableObjects) -> Self {
        if objects.count == 0 {
            return self;
        }
        self.state = self.state.max(HealthState::Unavailable);
        if objects.are_lost() {
            self.state = HealthState::Lost;
            // Do not report a rebuild: a slot with a lost shard never finishes rebuilding, and must not look like a
            // repair in progress.
            self.missing.retain(|phrase| !phrase.ends_with(BEING_REBUILT));
        }
        self.unreadable = objects.phrase();
        self.shortfall = self.shortfall.filter(|_| self.tolerance.reads.is_some());
        self.tolerance.reads = self.tolerance.reads.map(|_| Losses::default());
        self.outlook.clear();
        self.relies_on_volumes = false;
        self
    }

    /// Adds warnings about failing replication, notifications or backups to the health status. The node's readiness
    /// does not change.
    #[must_use]
    pub fn with_warnings(mut self, warnings: Vec<String>) -> Self {
        if !warnings.is_empty() {
            self.state = self.state.max(HealthState::Degraded);
        }
        self.warnings = if self.is_removed { Vec::new() } else { warnings };
        self
    }

    /// Adds remarks that are not faults. The health state does not change.
    #[must_use]
    pub fn with_notes(mut self, notes: &[String]) -> Self {
        self.notes.extend_from_slice(notes);
        self
    }

    /// Returns whether the node can serve clients: it can read the metadata, and the cluster has enough disks for its
    /// write quorum, whether or not they are available. Unreadable objects do not matter. They are unreadable on every
    /// node, so all nodes would turn away the requests for the other objects.
    pub fn is_ready(&self) -> bool {
        self.has_quorum && !self.is_incomplete && !self.is_stalled
    }

    /// Returns the status as one line, such as `DEGRADED: node 3 has been down for 12 s. Tolerates the loss of 1 more
    /// disk. Does not tolerate the loss of a node.`
    pub fn sentence(&self) -> String {
        if self.is_removed {
            return format!(
                "{}: {REMOVED}. It erases its disks and exits. Ask another node for the status.",
                self.state.title()
            );
        }
        let shortfall = self.shortfall.iter().filter(|phrase| *phrase != findings::READ_ONLY).chain(&self.read_only);
        let shortfall = shortfall.map(String::as_str).collect::<Vec<_>>().join("; ");
        let (missing, warnings) = (self.missing.join(", "), first_of(&self.warnings));
        let parts =
            [self.unreadable.clone(), missing, shortfall, warnings, self.rewriting.clone(), self.notes.join(", ")];
        let parts: Vec<String> = parts.into_iter().filter(|part| !part.is_empty()).collect();
        let findings = if parts.is_empty() { String::new() } else { format!("{}. ", parts.join("; ")) };
        let outlook = match (self.has_redundant_volumes, self.relies_on_volumes) {
            _ if self.state == HealthState::Unavailable && self.is_ready() => RECONNECT.to_owned(),
            (true, true) => format!("{DECLARED} Does not tolerate the loss of a whole volume."),
            (true, false) if self.state == HealthState::Healthy => format!("{} {DECLARED}", self.outlook),
            (false, true) if self.tolerance_of_new.is_none() => format!("{} {UNDECLARED}", self.outlook),
            _ => self.outlook.clone(),
        };
        format!("{}: {findings}{outlook}", self.state.title()).trim_end().to_owned()
    }
}

fn health_state(evidence: &Evidence, tolerance: FaultTolerance, is_complete: bool) -> HealthState {
    match (tolerance.reads, tolerance.writes) {
        // A cluster that never had a write quorum has no large objects that could be unreadable.
        (_, None) if evidence.is_incomplete() && evidence.has_majority() => HealthState::Unwritable,
        (None, _) => HealthState::Unavailable,
        (_, None) => HealthState::Unwritable,
        (Some(Losses { disks: 0, .. }), _) => HealthState::AtRisk,
        _ if is_complete => HealthState::Healthy,
        _ => HealthState::Degraded,
    }
}

#[cfg(test)]
mod tests;
