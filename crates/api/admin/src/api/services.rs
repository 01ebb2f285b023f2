//! Routes that list the replication, backups and shadows of all buckets.

use admin_wire::query::ReplicationScope;
use admin_wire::request;
use admin_wire::services::{Backups, Replications, Shadows};
use axum::Json;
use axum::extract::rejection::QueryRejection;
use axum::extract::{Query, State};
use futures_util::future::BoxFuture;
use store::bucket::Bucket;

use super::{AdminState, ApiResult, shadows};
use crate::refused::Refused;

/// Buckets listed per query.
const PAGE_SIZE: usize = 1000;

/// The reports that need the replication service. Each receives the buckets to examine.
pub trait ServiceReports: Send + Sync {
    /// Lists the sites, links and replicas.
    fn replications(&self, buckets: Vec<Bucket>) -> BoxFuture<'_, store::Result<Replications>>;

    /// Finds the last backup of each bucket.
    fn backups(&self, buckets: Vec<Bucket>) -> BoxFuture<'_, store::Result<Backups>>;
}

/// Lists the sites and the replicated buckets, with the outcome of their last rounds. No site is contacted.
#[utoipa::path(
    get,
    path = request::list_replications::PATH,
    tag = "buckets",
    params(ReplicationScope),
    responses((status = 200, body = Replications))
)]
pub(crate) async fn list_replications(
    State(state): State<AdminState>,
    scope: Result<Query<ReplicationScope>, QueryRejection>,
) -> ApiResult<Replications> {
    let Query(scope) = scope.map_err(|error| Refused::invalid(error.body_text()))?;
    let buckets = if scope.replicas == Some(false) { Vec::new() } else { all_buckets(&state).await? };
    Ok(Json(state.reports.replications(buckets).await?))
}

/// Lists the age of each bucket's last backup. The backup repositories are not checked.
#[utoipa::path(get, path = request::list_backups::PATH, tag = "buckets", responses((status = 200, body = Backups)))]
pub(crate) async fn list_backups(State(state): State<AdminState>) -> ApiResult<Backups> {
    Ok(Json(state.reports.backups(all_buckets(&state).await?).await?))
}

/// Lists the buckets that have or had a shadow.
#[utoipa::path(get, path = request::list_shadows::PATH, tag = "buckets", responses((status = 200, body = Shadows)))]
pub(crate) async fn list_shadows(State(state): State<AdminState>) -> ApiResult<Shadows> {
    let mut shadows = Vec::new();
    for bucket in all_buckets(&state).await? {
        if let Some(mut shadow) = shadows::find(&state, bucket).await? {
            shadow.previous.iter_mut().chain([&mut shadow.current]).for_each(|pass| pass.problems.clear());
            shadows.push(shadow);
        }
    }
    Ok(Json(Shadows { shadows }))
}

async fn all_buckets(state: &AdminState) -> store::Result<Vec<Bucket>> {
    let mut all = Vec::<Bucket>::new();
    loop {
        let page = state.store.buckets().list("", all.last().map(|last| last.name.as_str()), PAGE_SIZE).await?;
        let is_last = page.len() < PAGE_SIZE;
        all.extend(page);
        if is_last {
            return Ok(all);
        }
    }
}
