//! Routes that report and control background work: repair, rebalancing and scrubbing.

use admin_wire::query::Continuation;
use admin_wire::query::ReclaimScope;
use admin_wire::refusal::Code;
use admin_wire::request;
use admin_wire::work::{
    Compaction, Done, HealStatus, Held, HeldSnapshot, LostVersion, LostVersions, Ordered, RebalanceStatus, Reclaimed,
    ReclaimedMembers, ScrubStatus,
};
use axum::Json;
use axum::extract::{Query, State};
use cluster::Work;
use http::StatusCode;
use store::{BundleSelection, CompactionPhase, CompactionReport, VersionCursor};

use super::{AdminState, ApiResult};
use crate::refused::Refused;
use crate::{disk_report, report};

/// Reports the missing shards and the progress of their repair.
#[utoipa::path(get, path = request::heal_status::PATH, tag = "work", responses((status = 200, body = HealStatus)))]
pub(crate) async fn heal_status(State(state): State<AdminState>) -> ApiResult<HealStatus> {
    Ok(Json(report::heal(state.maintenance.heal_report().await?, disk_report::heal_obstacle(&state.cluster))))
}

/// Returns the cursor that `decode` finds in `after`, or the default without it.
pub(super) fn cursor<C: Default>(query: Continuation, decode: fn(&[u8]) -> Option<C>) -> Result<C, Refused> {
    let cursor = query.after.map_or_else(|| Some(C::default()), |text| decode(&hex::decode(text).ok()?));
    cursor.ok_or_else(|| Refused::invalid("`after` must be the value of `next` from a previous page"))
}

/// Lists the versions of all buckets that lack more shards than their parity, or whose data at a tier is lost.
///
/// The versions that a snapshot has and its bucket no longer has follow those of the buckets.
#[utoipa::path(
    get,
    path = request::lost_versions::PATH,
    tag = "work",
    params(Continuation),
    responses((status = 200, body = LostVersions))
)]
pub(crate) async fn lost_versions(
    State(state): State<AdminState>,
    Query(query): Query<Continuation>,
) -> ApiResult<LostVersions> {
    let after = cursor(query, VersionCursor::decode)?;
    let store::LostVersions { versions, unavailable_tiers, next } = state.maintenance.lost_versions(after).await?;
    let version = |store::LostVersion { bucket, snapshot, key, version, is_latest }| LostVersion {
        bucket,
        snapshot,
        key,
        version: version.to_string(),
        latest: is_latest,
    };
    Ok(Json(LostVersions {
        versions: versions.into_iter().map(version).collect(),
        unavailable_tiers: unavailable_tiers.into_iter().collect(),
        next: next.map(|next| hex::encode(next.encode())),
    }))
}

/// Resumes repair if it was stopped, and starts a shard audit on all nodes.
#[utoipa::path(post, path = request::start_heal::PATH, tag = "work", responses((status = 200, body = Ordered)))]
pub(crate) async fn start_heal(State(state): State<AdminState>) -> ApiResult<Ordered> {
    let nodes = state.maintenance.begin_heal_everywhere().await?;
    Ok(Json(Ordered { silent: report::silent(&nodes) }))
}

/// Stops background repair and rebuilding until they are started again. The setting persists across restarts.
#[utoipa::path(post, path = request::stop_heal::PATH, tag = "work", responses((status = 200, body = Done)))]
pub(crate) async fn stop_heal(State(state): State<AdminState>) -> ApiResult<Done> {
    state.cluster.pause(Work::Repair).await?;
    Ok(Json(Done {}))
}

/// Starts garbage collection of deleted small objects, and of the data that only deleted snapshots referenced.
///
/// Without this request, the data is found within minutes, or within a day in large clusters. The response is sent
/// after at most 20 seconds, and unfinished work continues in the background.
#[utoipa::path(post, path = request::reclaim::PATH, tag = "work", params(ReclaimScope), responses((status = 200, body = Reclaimed)))]
pub(crate) async fn reclaim(
    State(state): State<AdminState>,
    Query(scope): Query<ReclaimScope>,
) -> ApiResult<Reclaimed> {
    refuse_read_only(&state)?;
    let selection = if scope.all { BundleSelection::All } else { BundleSelection::Due };
    let done = if scope.detach {
        state.maintenance.request_reclaim(selection);
        None
    } else {
        state.maintenance.reclaim(selection).await?
    };
    if scope.all { reclaim_progress(State(state)).await } else { reclaimed(&state, done).await.map(Json) }
}

/// Reports the progress or the result of the latest garbage collection with `all` that this node has received.
///
/// The response has no `compaction` if there was none since the node started.
#[utoipa::path(get, path = request::reclaim_progress::PATH, tag = "work", responses((status = 200, body = Reclaimed)))]
pub(crate) async fn reclaim_progress(State(state): State<AdminState>) -> ApiResult<Reclaimed> {
    let Some((done, report)) = state.maintenance.reclaim_progress()? else {
        return reclaimed(&state, None).await.map(Json);
    };
    let CompactionReport { phase, freed_bytes, reclaimable_bytes, obstacles } = report;
    let activity = match phase {
        _ if done.is_some() => "finished",
        CompactionPhase::Collecting => "collecting garbage",
        CompactionPhase::Deleting => "waiting for deletions",
        CompactionPhase::Compacting => "compacting",
    };
    let (finished, activity) = (done.is_some(), activity.to_owned());
    let compaction = Some(Compaction { finished, activity, freed_bytes, reclaimable_bytes, obstacles });
    Ok(Json(Reclaimed { compaction, ..reclaimed(&state, done).await? }))
}

async fn reclaimed(state: &AdminState, done: Option<store::Reclaimed>) -> Result<Reclaimed, Refused> {
    let is_bundling = state.maintenance.packer().report().await?.is_bundling;
    let small_objects = done.filter(|_| is_bundling).map(|done| ReclaimedMembers {
        bodies: done.retired.members,
        rewritten_bundles: done.rewritten.bundles,
        unreadable_bundles: done.rewritten.unreadable,
    });
    Ok(Reclaimed { writes: done.map(|done| done.retired.writes), small_objects, compaction: None })
}

/// Reports how much space each snapshot retains for data that its bucket no longer contains.
#[utoipa::path(get, path = request::held::PATH, tag = "work", responses((status = 200, body = Held)))]
pub(crate) async fn held(State(state): State<AdminState>) -> ApiResult<Held> {
    let now = state.cluster.confirmed_time();
    let told = |store::snapshot::Held { snapshot, bytes }| HeldSnapshot {
        bytes,
        locked_until: snapshot.locked_until.filter(|until| now < *until).map(|until| until.0),
        snapshot: snapshot.bucket.name,
        taken: snapshot.bucket.created.0,
    };
    let snapshots: Vec<_> = state.store.snapshots().held().await?.into_iter().map(told).collect();
    Ok(Json(Held { bytes: snapshots.iter().map(|held| held.bytes).fold(0, u64::saturating_add), snapshots }))
}

/// Reports the progress of rebalancing.
#[utoipa::path(get, path = request::rebalance_status::PATH, tag = "work", responses((status = 200, body = RebalanceStatus)))]
pub(crate) async fn rebalance_status(State(state): State<AdminState>) -> ApiResult<RebalanceStatus> {
    Ok(Json(report::rebalance(state.maintenance.rebalance_report().await)))
}

/// Pauses rebalancing until it is resumed.
///
/// The setting persists across restarts. New objects are still written to their assigned disks.
#[utoipa::path(post, path = request::pause_rebalance::PATH, tag = "work", responses((status = 200, body = Done)))]
pub(crate) async fn pause_rebalance(State(state): State<AdminState>) -> ApiResult<Done> {
    state.cluster.pause(Work::Rebalance).await?;
    Ok(Json(Done {}))
}

/// Resumes rebalancing after a pause.
#[utoipa::path(post, path = request::resume_rebalance::PATH, tag = "work", responses((status = 200, body = Done)))]
pub(crate) async fn resume_rebalance(State(state): State<AdminState>) -> ApiResult<Done> {
    state.cluster.resume(Work::Rebalance).await?;
    Ok(Json(Done {}))
}

/// Reports the scrub progress of each disk, the corruptions found, and the time of the next pass.
#[utoipa::path(get, path = request::scrub_status::PATH, tag = "work", responses((status = 200, body = ScrubStatus)))]
pub(crate) async fn scrub_status(State(state): State<AdminState>) -> ApiResult<ScrubStatus> {
    Ok(Json(report::scrub(state.maintenance.work_reports().await)))
}

/// Restarts the scrub of all disks from the beginning, without a rate limit.
#[utoipa::path(post, path = request::start_scrub::PATH, tag = "work", responses((status = 200, body = Ordered)))]
pub(crate) async fn start_scrub(State(state): State<AdminState>) -> ApiResult<Ordered> {
    refuse_read_only(&state)?;
    let nodes = state.maintenance.begin_scrub_everywhere().await;
    Ok(Json(Ordered { silent: report::silent(&nodes) }))
}

/// Refuses background work on a node that serves only reads. It could record no result.
fn refuse_read_only(state: &AdminState) -> Result<(), Refused> {
    let reason = cluster::LocalMetadata::of(&state.cluster).disks().read_only;
    reason.map_or(Ok(()), |reason| Err(Refused::new(StatusCode::CONFLICT, Code::Conflict, reason)))
}
