//! The status of the background jobs of all nodes, and the warning about those that fail.

use admin_wire::jobs::{ClusterJobs, Job, JobState};
use admin_wire::request;
use axum::Json;
use axum::extract::State;
use jobs::{JobStatus, Jobs};

use super::{AdminState, ApiResult};
use crate::peers::PeerQuery;

/// Returns the state, the last success and the last error of each background job on each node.
#[utoipa::path(get, path = request::list_jobs::PATH, tag = "cluster", responses((status = 200, body = ClusterJobs)))]
pub(crate) async fn list_jobs(State(state): State<AdminState>) -> ApiResult<ClusterJobs> {
    Ok(Json(of_cluster(&state).await))
}

/// Returns all warnings for the health status: the one about jobs, and those of the services.
pub(crate) async fn warnings(state: &AdminState) -> Vec<String> {
    let (all, others) = tokio::join!(of_cluster(state), (state.warnings)());
    warning(&all.jobs).into_iter().chain(super::authority::warning(state)).chain(others).collect()
}

/// Returns the warning about the jobs of this node. It needs neither a quorum nor another node.
pub(crate) fn local_warnings(state: &AdminState) -> Vec<String> {
    Vec::from_iter(warning(&of_node(state.cluster.node().0, state.cluster.jobs())))
}

async fn of_cluster(state: &AdminState) -> ClusterJobs {
    let (mut nodes, silent) = PeerQuery::Jobs.send::<Vec<Job>>(state).await;
    let node = state.cluster.node().0;
    nodes.insert(node, of_node(node, state.cluster.jobs()));
    ClusterJobs { jobs: nodes.into_values().flatten().collect(), silent }
}

/// Returns the jobs in the `registry` of `node`.
pub(crate) fn of_node(node: u64, registry: &Jobs) -> Vec<Job> {
    let convert = |status: JobStatus| Job {
        node,
        name: status.name.to_owned(),
        state: match status.state {
            jobs::JobState::Running => JobState::Running,
            jobs::JobState::Idle => JobState::Idle,
            jobs::JobState::Standby => JobState::Standby,
            jobs::JobState::Finished => JobState::Finished,
            jobs::JobState::Dead => JobState::Dead,
        },
        failing: status.is_failing,
        last_start: status.last_start.map(|time| time.0),
        last_success: status.last_success.map(|time| time.0),
        failures: status.failures,
        last_error_time: status.last_error.as_ref().map(|(time, _)| time.0),
        last_error: status.last_error.map(|(_, error)| error),
    };
    registry.statuses().into_iter().map(convert).collect()
}

/// Describes one job that is dead, or else one that keeps failing, and counts the others.
fn warning(all: &[Job]) -> Option<String> {
    let failing = || all.iter().filter(|job| job.failing);
    let job @ Job { name, node, last_error, .. } = failing().min_by_key(|job| job.state != JobState::Dead)?;
    let others = match failing().count() - 1 {
        0 => String::new(),
        count => format!(" for {count} more"),
    };
    let (condition, error) = (job.condition(), last_error.as_deref().unwrap_or_default());
    Some(format!("the job {name} on node {node} is {condition} ({error}; see `stonecrop admin jobs`{others})"))
}
