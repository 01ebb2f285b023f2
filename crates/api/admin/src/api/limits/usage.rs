//! The route for the busiest and the throttled access keys of the cluster.

use std::collections::BTreeMap;

use admin_wire::limits::{ActiveKey, ActiveKeys};
use admin_wire::request;
use admission::{KeyUsage, Scope, Subject};
use axum::Json;
use axum::extract::State;

use super::subjects::{self, Found};
use crate::api::{AdminState, ApiResult};
use crate::key_ranking::{BUSIEST, SHOWN_MAX, THROTTLED, top};
use crate::peers::PeerQuery;

/// Returns the busiest and the throttled access keys of the cluster, with their usage in the last 10 to 20 seconds.
#[utoipa::path(get, path = request::active_keys::PATH, tag = "limits", responses((status = 200, body = ActiveKeys)))]
pub(crate) async fn active_keys(State(state): State<AdminState>) -> ApiResult<ActiveKeys> {
    let (mut reports, silent) = PeerQuery::Keys.send(&state).await;
    reports.insert(state.cluster.node().0, state.gate.usage());
    let nodes = reports.keys().copied().collect();
    let keys = sum(reports);
    let lists = [BUSIEST, THROTTLED].map(|figures| top(&keys, figures, SHOWN_MAX));
    let named = lists.iter().flatten().map(|usage| Subject { scope: Scope::Key, name: usage.key.clone() }).collect();
    let mut found = subjects::find_all(&state, named).await?.into_iter();
    let [busiest, throttled] =
        lists.map(|list| list.into_iter().map(|usage| describe(usage, found.next().flatten())).collect());
    Ok(Json(ActiveKeys { busiest, throttled, nodes, silent }))
}

/// Adds up the usage of each key on all nodes.
fn sum(reports: BTreeMap<u64, Vec<KeyUsage>>) -> Vec<KeyUsage> {
    let mut sums = BTreeMap::<String, KeyUsage>::new();
    for usage in reports.into_values().flatten() {
        let add = |sum: &mut KeyUsage| sum.per_second = sum.per_second.zip(usage.per_second, |sum, one| sum + one);
        sums.entry(usage.key.clone()).and_modify(add).or_insert(usage);
    }
    sums.into_values().collect()
}

fn describe(usage: &KeyUsage, found: Option<Found>) -> ActiveKey {
    let (exists, Found { account, user }) = (found.is_some(), found.unwrap_or_default());
    let rates = usage.per_second;
    ActiveKey {
        key: usage.key.clone(),
        exists,
        account: account.or_else(|| Some(usage.account.clone()).filter(|name| !name.is_empty())),
        user,
        read_requests: rates.read_requests,
        write_requests: rates.write_requests,
        read_bytes: rates.read_bytes,
        write_bytes: rates.write_bytes,
        rejected_requests: rates.rejected,
        paced_bytes: rates.paced_bytes,
        queued_requests: rates.queued,
    }
}
