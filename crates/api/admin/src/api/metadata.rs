//! Routes for the doubts about the metadata, and for the claim of a copied store.

use std::collections::{BTreeMap, BTreeSet};

use admin_wire::metadata::{Claimed, Doubt, Doubts, MetadataConfirmation};
use admin_wire::request;
use axum::Json;
use axum::extract::State;
use cluster::DoubtId;

use super::{AdminState, ApiResult, Sent};
use crate::refused::Refused;

/// Lists the open doubts, which are signs that the metadata may lack acknowledged changes.
#[utoipa::path(get, path = request::list_doubts::PATH, tag = "cluster", responses((status = 200, body = Doubts)))]
pub(crate) async fn list_doubts(State(state): State<AdminState>) -> ApiResult<Doubts> {
    Ok(Json(listed(cluster::Doubts::current(&state.cluster).await?.open)))
}

/// Accepts the metadata despite the given doubts, and returns those of them that were open.
///
/// The metadata mirrors that were set aside under these ids are deleted. Once no doubt holds garbage collection, all
/// data that the metadata does not reference is deleted permanently.
#[utoipa::path(
    post,
    path = request::confirm_metadata::PATH,
    tag = "cluster",
    request_body = MetadataConfirmation,
    responses((status = 200, body = Doubts))
)]
pub(crate) async fn confirm_metadata(
    State(state): State<AdminState>,
    Sent(MetadataConfirmation { ids }): Sent<MetadataConfirmation>,
) -> ApiResult<Doubts> {
    let mut parsed = BTreeSet::new();
    for id in &ids {
        parsed.insert(DoubtId::parse(id).ok_or_else(|| Refused::invalid(format!("{id:?} is not the id of a doubt")))?);
    }
    Ok(Json(listed(cluster::Doubts::confirm(&state.cluster, &parsed).await?)))
}

/// Declares that this store is the only remaining copy, so that it replicates and deletes data at its tiers again.
#[utoipa::path(post, path = request::claim_store::PATH, tag = "cluster", responses((status = 200, body = Claimed)))]
pub(crate) async fn claim_store(State(state): State<AdminState>) -> ApiResult<Claimed> {
    Ok(Json(Claimed { was_copy: state.store.tiers().claim().await? }))
}

fn listed(doubts: BTreeMap<DoubtId, cluster::Doubt>) -> Doubts {
    let doubt = |(id, cluster::Doubt { reason, holds_collection }): (DoubtId, cluster::Doubt)| Doubt {
        id: id.to_string(),
        reason,
        holds_collection,
    };
    Doubts { doubts: doubts.into_iter().map(doubt).collect() }
}
