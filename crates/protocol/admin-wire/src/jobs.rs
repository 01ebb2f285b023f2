//! The status of background jobs. Times are in milliseconds since 1970.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::words::words;
use crate::work::SilentNode;

/// The background jobs of all nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ClusterJobs {
    /// The jobs, ordered by node and name.
    pub jobs: Vec<Job>,
    /// The nodes that did not respond, or whose release does not report jobs.
    pub silent: Vec<SilentNode>,
}

/// One background job on one node, since the start of that node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Job {
    /// The node number.
    pub node: u64,
    /// The name of the job.
    pub name: String,
    /// The state of the job.
    pub state: JobState,
    /// Whether the job is dead or keeps failing.
    pub failing: bool,
    /// The start of the last pass. For a job that runs continuously, the start of the job.
    pub last_start: Option<u64>,
    /// The end of the last round that succeeded.
    pub last_success: Option<u64>,
    /// The number of consecutive rounds that failed while the node had a quorum.
    pub failures: u32,
    /// The last error. A later success does not remove it.
    pub last_error: Option<String>,
    /// The time of the last error.
    pub last_error_time: Option<u64>,
}

words! {
    /// The state of a background job.
    JobState {
        /// A pass is in progress, or the job runs continuously.
        Running = "running",
        /// The job waits for its next pass.
        Idle = "idle",
        /// The job has no duty on this node at present. For example, the node is not the leader.
        Standby = "standby",
        /// The job has completed its work.
        Finished = "finished",
        /// The job has panicked or cannot continue. Only a restart of the node starts it again.
        Dead = "dead",
    }
}

impl Job {
    /// Returns the state, or `failing` for a job that is alive and keeps failing.
    pub fn condition(&self) -> &str {
        if self.failing && self.state != JobState::Dead { "failing" } else { self.state.as_str() }
    }
}
