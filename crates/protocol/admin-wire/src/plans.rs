//! Provisioning files that are applied to a running store.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::words::words;

/// A request to apply a provisioning file.
#[derive(Clone, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewPlan {
    /// The name under which the store records the plan's entries.
    pub name: String,
    /// The text of the file.
    pub content: String,
    /// The name of the file. Its extension selects the format, which is otherwise detected.
    #[serde(default)]
    pub file_name: String,
    /// The secrets that the file refers to, by `file:PATH` or `env:NAME`. The server reads no file and no variable.
    #[serde(default)]
    pub secrets: BTreeMap<String, String>,
    /// Whether to delete the entries that the plan has created and no longer lists.
    #[serde(default)]
    pub prune: bool,
    /// Whether to accept a file that has no entry in common with the plan of this name.
    #[serde(default)]
    pub replace: bool,
    /// Whether to report the changes without making them.
    #[serde(default)]
    pub dry_run: bool,
}

/// The result of applying a provisioning file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PlanReport {
    /// The name of the plan.
    pub name: String,
    /// Whether the changes were made. They are not in a dry run, or if an entry is refused.
    pub applied: bool,
    /// Whether the store now agrees with the plan.
    pub matches: bool,
    /// The entries that did not agree with the file.
    pub changes: Vec<PlanChange>,
}

/// The effect of a plan on one entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PlanChange {
    /// The entry, such as `user ann` or `bucket photos quota`.
    pub entry: String,
    /// The effect on the entry.
    pub action: PlanAction,
    /// The reason for `keep`, `differs` and `refused`.
    pub reason: Option<String>,
}

words! {
    /// The kind of a plan's effect on an entry.
    PlanAction {
        /// The entry is created.
        Create = "create",
        /// The entry gets the value of the file.
        Update = "update",
        /// The entry is deleted.
        Delete = "delete",
        /// The entry has left the file, and is meant to stay in the store.
        Keep = "keep",
        /// The entry differs from the plan after the run.
        Differs = "differs",
        /// The entry cannot be applied, so the run changes nothing.
        Refused = "refused",
    }
}
