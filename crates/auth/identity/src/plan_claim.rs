//! [`Claim`]: the record of one entry of the plans that were applied to a running store (decision 0086).

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::error::Result;
use crate::provision_state::ProvisionState;
use crate::record;

/// The plans that list an entry, and the proof that one of them created it. It never contains a plaintext secret.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Claim {
    /// The name of the entry, as in [`ProvisionState::entry`].
    pub entry: String,
    /// The plans that have listed the entry, and have not pruned it since. A claim without plans is not stored.
    pub plans: BTreeSet<String>,
    /// The incarnations of the entry that a plan has created. There are two while a value is being replaced.
    pub marks: BTreeSet<String>,
    /// The keyed digests of the secrets that plans have listed for an access key.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub secrets: BTreeSet<String>,
}

/// One application of a plan to a running store.
#[derive(Clone, Debug, Default)]
pub struct PlanRun {
    /// The name of the plan.
    pub name: String,
    /// Whether to delete the entries that the plan has created and no longer lists.
    pub prunes: bool,
    /// Whether to accept a file that has no entry in common with the plan of this name.
    pub replaces: bool,
    /// Whether to report the changes without making them.
    pub is_dry: bool,
}

/// The effect of a [`PlanRun`] on an entry. The texts are reasons.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PlanEffect {
    /// The entry is created.
    Create,
    /// The entry gets the plan's value.
    Update,
    /// The entry is deleted.
    Delete,
    /// The entry has left the plan, and is meant to stay in the store.
    Keep(String),
    /// The entry differs from the plan after the run.
    Differ(String),
    /// The entry cannot be applied, so the run changes nothing.
    Refuse(String),
}

impl Claim {
    /// The common start of the names of all claims.
    pub const PREFIX: &str = "applied/";

    /// Stands for the ID of a restored bucket in a mark, which has the form `ID.DIGEST` for the settings of buckets.
    const RESTORED: &str = "restored";

    /// Returns this claim for a store that is restored from a backup. That store has other bucket IDs, and another
    /// sealing key, under which no digest of a secret would match.
    #[must_use]
    pub fn restored(self) -> Self {
        if !self.entry.starts_with("bucket ") {
            return Self { secrets: BTreeSet::new(), ..self };
        }
        Self { marks: self.marks.iter().map(String::as_str).filter_map(Self::restored_mark).collect(), ..self }
    }

    fn restored_mark(mark: &str) -> Option<String> {
        mark.split_once('.').map(|(_, digest)| format!("{}.{digest}", Self::RESTORED))
    }

    /// Returns whether a plan has created the incarnation `mark` of the entry.
    pub fn has_mark(&self, mark: &str) -> bool {
        self.marks.contains(mark) || Self::restored_mark(mark).is_some_and(|mark| self.marks.contains(&mark))
    }

    /// Forgets all incarnations except the `current` one.
    pub fn keep_mark(&mut self, current: Option<&str>) {
        self.marks = current.filter(|mark| self.has_mark(mark)).map(str::to_owned).into_iter().collect();
    }

    /// Returns the name of the document that stores the claim of `entry`.
    pub fn document_name(entry: &str) -> String {
        format!("{}{}", Self::PREFIX, ProvisionState::digest(entry))
    }

    /// Decides on an entry that the plan no longer lists. `mark` is its current incarnation, and `startup` is its
    /// record of startup provisioning. Returns `None` if there is nothing to do or to report.
    pub fn judge_unlisted(&self, run: &PlanRun, mark: Option<&str>, startup: &ProvisionState) -> Option<PlanEffect> {
        let mark = mark?;
        Some(PlanEffect::Keep(if !run.prunes {
            "the file no longer lists it, and --prune is not set".to_owned()
        } else if let Some(other) = self.plans.iter().find(|plan| **plan != run.name) {
            format!("the plan {other} lists it")
        } else if startup.latest().is_some() {
            "a startup plan has declared it".to_owned()
        } else if !self.has_mark(mark) {
            "it was created or replaced outside the plan".to_owned()
        } else {
            return Some(PlanEffect::Delete);
        }))
    }

    /// Serializes the claim as a metadata document.
    pub fn encode(&self) -> Vec<u8> {
        record::encode(self)
    }

    /// Parses the claim in the document `name`.
    ///
    /// # Errors
    ///
    /// [`Error::Damaged`](crate::Error::Damaged).
    pub fn decode(name: &str, bytes: &[u8]) -> Result<Self> {
        record::decode(name, bytes)
    }
}
