//! The cluster as a whole.

use std::time::Duration;

use admin_wire::cluster::{JoinToken, MetricsToken, Overview, Table, Upgrade};
use axum::Json;
use axum::extract::State;

use super::{AdminState, Answer};
use crate::{metrics, report};

/// How long a token admits nodes.
const TOKEN_VALIDITY: Duration = Duration::from_secs(24 * 3600);

/// Nodes, disks, health and moves under way.
#[utoipa::path(get, path = "/admin/v2/cluster", tag = "cluster", responses((status = 200, body = Overview)))]
pub(crate) async fn overview(State(state): State<AdminState>) -> Answer<Overview> {
    let mut overview = state.cluster.overview().await?;
    let metadata = async {
        // Without a majority the questions would only take their time.
        if !state.cluster.health().deciding {
            return (None, Vec::new());
        }
        let (heal, warnings) = tokio::join!(state.maintenance.heal_report(), (state.warnings)());
        (heal.ok(), warnings)
    };
    let ((heal, warnings), rebalance) = tokio::join!(metadata, state.maintenance.rebalance_report());
    overview.verdict = overview.verdict.with_warnings(warnings);
    Ok(Json(report::overview(overview, heal.as_ref(), &rebalance)))
}

/// Makes a token with which nodes can join for a day.
#[utoipa::path(post, path = "/admin/v2/join-tokens", tag = "cluster", responses((status = 200, body = JoinToken)))]
pub(crate) async fn create_join_token(State(state): State<AdminState>) -> Answer<JoinToken> {
    let token = state.cluster.create_join_token(TOKEN_VALIDITY).await?;
    Ok(Json(JoinToken { token }))
}

/// Makes a token with which scrapers read metrics that name buckets, until the root secret is changed.
#[utoipa::path(post, path = "/admin/v2/metrics-tokens", tag = "cluster", responses((status = 200, body = MetricsToken)))]
pub(crate) async fn create_metrics_token(State(state): State<AdminState>) -> Answer<MetricsToken> {
    Ok(Json(MetricsToken { token: metrics::metrics_token(&state.directory.root().credential) }))
}

/// The placement table: which disks hold the shards of each group.
#[utoipa::path(get, path = "/admin/v2/table", tag = "cluster", responses((status = 200, body = Table)))]
pub(crate) async fn table(State(state): State<AdminState>) -> Answer<Table> {
    Ok(Json(report::table(state.cluster.table_overview())))
}

/// The level of the data, and the highest one that each node reaches.
#[utoipa::path(get, path = "/admin/v2/upgrade", tag = "cluster", responses((status = 200, body = Upgrade)))]
pub(crate) async fn upgrade(State(state): State<AdminState>) -> Answer<Upgrade> {
    Ok(Json(report::upgrade(state.cluster.upgrade().await?)))
}

/// Raises the level of the data to the highest that all nodes reach.
///
/// The older release cannot be put back afterwards.
#[utoipa::path(post, path = "/admin/v2/upgrade/finish", tag = "cluster", responses((status = 200, body = Upgrade)))]
pub(crate) async fn finish_upgrade(State(state): State<AdminState>) -> Answer<Upgrade> {
    Ok(Json(report::upgrade(state.cluster.finish_upgrade().await?)))
}
