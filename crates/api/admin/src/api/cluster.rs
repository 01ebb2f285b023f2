//! Cluster-wide routes.

use std::time::Duration;

use admin_wire::cluster::{ClockConfirmation, JoinToken, MetricsToken, Overview, Table, Upgrade};
use admin_wire::request;
use axum::Json;
use axum::extract::State;
use store::Freshness;

use super::{AdminState, ApiResult, Sent, bundles};
use crate::permission::Caller;
use crate::refused::Refused;
use crate::{class_report, disk_report, metrics, report, start_command};

/// The validity period of a join token.
const TOKEN_VALIDITY: Duration = Duration::from_secs(24 * 3600);

/// Returns the nodes, disks, health status and background work of the cluster.
#[utoipa::path(get, path = request::overview::PATH, tag = "cluster", responses((status = 200, body = Overview)))]
pub(crate) async fn overview(State(state): State<AdminState>) -> ApiResult<Overview> {
    let mut overview = state.cluster.overview().await?;
    let metadata = async {
        // Skip the queries for background work and warnings: without a quorum, they would only time out.
        if !state.cluster.health().can_commit {
            return (None, None, super::jobs::local_warnings(&state));
        }
        let rewriter = state.maintenance.rewriter();
        let (heal, rewrite, warnings) = tokio::join!(
            state.maintenance.heal_report(),
            rewriter.report(Freshness::LastPass),
            super::jobs::warnings(&state)
        );
        (heal.ok(), rewrite.ok(), warnings)
    };
    let small_objects = bundles::small_objects(state.maintenance.packer(), state.cluster.health().can_commit);
    let ((heal, rewrite, warnings), rebalance, small_objects) =
        tokio::join!(metadata, state.maintenance.rebalance_report(), small_objects);
    // The removal of this node makes the calls above wait for their timeouts, and it may exit before the next request.
    if state.cluster.is_removed().await? {
        overview = state.cluster.overview().await?;
    }
    overview.health_status = overview.health_status.with_warnings(warnings).with_notes(&(state.notes)());
    if let Some(rewrite) = &rewrite {
        overview.health_status = rewrite.add_to(overview.health_status);
    }
    let suggestion = class_report::suggestion(&state.store);
    let mut overview = report::overview(overview, heal.as_ref(), rewrite.as_ref(), &rebalance);
    overview.heal.paused = state.cluster.paused_work().repair;
    // Raft remembers its last leader after the quorum is lost.
    let leader = overview.leader.filter(|_| state.cluster.health().can_commit);
    let heal_obstacle = disk_report::heal_obstacle(&state.cluster);
    let start_command = start_command::of_own_node(&state);
    let profile_follows = state.store.classes().follows_hardware();
    Ok(Json(Overview { profile_follows, leader, heal_obstacle, suggestion, small_objects, start_command, ..overview }))
}

/// Creates a token with which nodes can join the cluster for 24 hours.
#[utoipa::path(post, path = request::create_join_token::PATH, tag = "cluster", responses((status = 200, body = JoinToken)))]
pub(crate) async fn create_join_token(State(state): State<AdminState>) -> ApiResult<JoinToken> {
    let token = state.cluster.create_join_token(TOKEN_VALIDITY).await?;
    Ok(Json(JoinToken { token }))
}

/// Creates a token for scraping metrics that contain bucket names.
///
/// The token is valid while the access key that requested it keeps its secret, is valid and has the permission.
#[utoipa::path(post, path = request::create_metrics_token::PATH, tag = "cluster", responses((status = 200, body = MetricsToken)))]
pub(crate) async fn create_metrics_token(caller: Caller) -> ApiResult<MetricsToken> {
    let signer = caller.known;
    if signer.is_temporary() {
        return Err(Refused::denied("a metrics token requires a long-term access key, not temporary credentials"));
    }
    Ok(Json(MetricsToken { token: metrics::metrics_token(&signer.credential) }))
}

/// Returns the placement table, which assigns the shards of each placement group to disks.
#[utoipa::path(get, path = request::table::PATH, tag = "cluster", responses((status = 200, body = Table)))]
pub(crate) async fn table(State(state): State<AdminState>) -> ApiResult<Table> {
    Ok(Json(report::table(state.cluster.table_overview())))
}

/// Returns the feature level of the cluster, and the highest level that each node supports.
#[utoipa::path(get, path = request::upgrade::PATH, tag = "cluster", responses((status = 200, body = Upgrade)))]
pub(crate) async fn upgrade(State(state): State<AdminState>) -> ApiResult<Upgrade> {
    Ok(Json(report::upgrade(state.cluster.upgrade().await?)))
}

/// Confirms the cluster's current time, and returns it. Every retention and expiry that is due by then takes effect.
///
/// The request has the time of the caller's clock, and is refused if that differs by more than a minute.
#[utoipa::path(
    post,
    path = request::confirm_clock::PATH,
    tag = "cluster",
    request_body = ClockConfirmation,
    responses((status = 200, body = ClockConfirmation))
)]
pub(crate) async fn confirm_clock(
    State(state): State<AdminState>,
    Sent(ClockConfirmation { time }): Sent<ClockConfirmation>,
) -> ApiResult<ClockConfirmation> {
    let confirmed = state.cluster.confirm_clock(env::UnixMillis(time)).ok_or_else(|| {
        Refused::invalid("a voter's clock differs from yours by more than a minute, or too few voters respond")
    })?;
    Ok(Json(ClockConfirmation { time: confirmed.0 }))
}

/// Raises the feature level of the cluster to the highest level that all nodes support.
///
/// A downgrade to the previous release is not possible afterwards.
#[utoipa::path(post, path = request::finish_upgrade::PATH, tag = "cluster", responses((status = 200, body = Upgrade)))]
pub(crate) async fn finish_upgrade(State(state): State<AdminState>) -> ApiResult<Upgrade> {
    Ok(Json(report::upgrade(state.cluster.finish_upgrade().await?)))
}
