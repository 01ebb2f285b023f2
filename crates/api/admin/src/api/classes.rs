//! Routes for storage classes, the rewriter and tiers.

use admin_wire::class_change::{ANY_DISK, AUTO_ERASURE, ClassPlan, NewClass, Sweep, Swept, Tier};
use admin_wire::classes::{CLASS_NAMES, Classes, RewriteRate};
use admin_wire::query::ChangeOptions;
use admin_wire::request;
use admin_wire::work::Done;
use axum::Json;
use axum::extract::{Path, Query, State};
use store::Freshness;
use store::class::{ClassRequest, Consent, DiskRequest, Profile, StorageClass};
use store::tier::{SweepMode, SweepReport, TierRequest};

use super::{AdminState, ApiResult, Sent};
use crate::class_report;
use crate::permission::{Caller, Permission};
use crate::refused::Refused;

/// Lists the storage classes and their closed pools with the sizes of the last count, and the progress of the rewrite.
#[utoipa::path(get, path = request::list_classes::PATH, tag = "classes", responses((status = 200, body = Classes)))]
pub(crate) async fn list_classes(State(state): State<AdminState>) -> ApiResult<Classes> {
    list(&state, Freshness::LastPass).await
}

/// Counts the data of all pools, and then lists the storage classes.
///
/// After 10 seconds, the response has the sizes of the last completed count, and the count continues in the background.
#[utoipa::path(post, path = request::count_pools::PATH, tag = "classes", responses((status = 200, body = Classes)))]
pub(crate) async fn count_pools(State(state): State<AdminState>) -> ApiResult<Classes> {
    list(&state, Freshness::Now).await
}

async fn list(state: &AdminState, freshness: Freshness) -> ApiResult<Classes> {
    let report = state.maintenance.rewriter().report(freshness).await?;
    Ok(Json(class_report::classes(&report, &state.store)))
}

/// Defines a storage class or changes its settings. Existing data is rewritten in the background.
///
/// A request that sets a remote tier also requires admin:SetTier.
#[utoipa::path(
    put,
    path = request::set_class::PATH,
    tag = "classes",
    params(("class" = String, Path, description = "The name of the storage class"), ChangeOptions),
    request_body = NewClass,
    responses((status = 200, body = ClassPlan))
)]
pub(crate) async fn set_class(
    State(state): State<AdminState>,
    Path(class): Path<String>,
    Query(options): Query<ChangeOptions>,
    caller: Caller,
    Sent(new): Sent<NewClass>,
) -> ApiResult<ClassPlan> {
    if new.tier.is_some() {
        caller.require(Permission::AnyOf(&[iam::Action::AdminSetTier]))?;
    }
    change(&state, &class, &class_request(new)?, options).await
}

/// Removes a storage class. Its data is moved to the pool of `STANDARD` in the background.
#[utoipa::path(
    delete,
    path = request::remove_class::PATH,
    tag = "classes",
    params(("class" = String, Path, description = "The name of the storage class"), ChangeOptions),
    responses((status = 200, body = ClassPlan))
)]
pub(crate) async fn remove_class(
    State(state): State<AdminState>,
    Path(class): Path<String>,
    Query(options): Query<ChangeOptions>,
) -> ApiResult<ClassPlan> {
    change(&state, &class, &ClassRequest::Remove, options).await
}

async fn change(
    state: &AdminState,
    name: &str,
    request: &ClassRequest,
    options: ChangeOptions,
) -> ApiResult<ClassPlan> {
    let class = StorageClass::from_name(name).ok_or_else(|| {
        Refused::invalid(format!("{name:?} is not a storage class: use one of {}", CLASS_NAMES.join(", ")))
    })?;
    let consent = if options.lower_tolerance { Consent::LowerTolerance } else { Consent::Absent };
    let classes = state.store.classes();
    let plan = match options.dry_run {
        true => classes.plan(class, request).await?,
        false => classes.set(class, request, consent).await?,
    };
    let removed = matches!(request, ClassRequest::Remove);
    Ok(Json(ClassPlan { dry_run: options.dry_run, removed, ..class_report::plan(plan) }))
}

fn class_request(new: NewClass) -> Result<ClassRequest, Refused> {
    let NewClass { erasure, disk_kind, compress, survive_rack, tier } = new;
    if let Some(tier) = tier {
        if erasure.is_some() || disk_kind.is_some() || compress.is_some() || survive_rack.is_some() {
            return Err(Refused::invalid("`tier` cannot be combined with the settings for disks"));
        }
        return Ok(ClassRequest::Tier(tier_request(tier)));
    }
    let unpins = erasure.as_ref().is_some_and(|text| text.eq_ignore_ascii_case(AUTO_ERASURE));
    let profile = erasure.filter(|_| !unpins).map(|text| text.parse::<Profile>()).transpose();
    Ok(ClassRequest::Disks(DiskRequest {
        profile: profile.map_err(|error| Refused::invalid(error.to_string()))?,
        unpins,
        disk_kind: disk_kind.map(|kind| Some(kind).filter(|kind| kind != ANY_DISK)),
        is_compressed: compress,
        survives_rack: survive_rack,
    }))
}

fn tier_request(Tier { url, region, access_key, secret_key }: Tier) -> TierRequest {
    TierRequest { url, region, access_key, secret_key }
}

/// Sets the rate limit of the rewriter for the whole cluster. The setting persists across restarts.
#[utoipa::path(
    put,
    path = request::set_rewrite_rate::PATH,
    tag = "classes",
    request_body = RewriteRate,
    responses((status = 200, body = Done))
)]
pub(crate) async fn set_rewrite_rate(
    State(state): State<AdminState>,
    Sent(RewriteRate { rate }): Sent<RewriteRate>,
) -> ApiResult<Done> {
    state.maintenance.rewriter().set_rate((0 < rate).then_some(rate)).await?;
    Ok(Json(Done {}))
}

/// Deletes this cluster's objects at a tier that no data refers to. Crashes can leave such objects.
///
/// A copy of a store refuses the request, because it would delete the data of the original.
#[utoipa::path(
    post,
    path = request::sweep_tier::PATH,
    tag = "classes",
    request_body = Sweep,
    responses((status = 200, body = Swept))
)]
pub(crate) async fn sweep_tier(
    State(state): State<AdminState>,
    Sent(Sweep { tier, dry_run }): Sent<Sweep>,
) -> ApiResult<Swept> {
    let mode = if dry_run { SweepMode::DryRun } else { SweepMode::Delete };
    let SweepReport { objects, bytes, kept, recent } = state.store.tiers().sweep(&tier_request(tier), mode).await?;
    if !dry_run {
        // A new audit clears the warning about unknown objects.
        state.maintenance.rewriter().request_tier_audit().await;
    }
    Ok(Json(Swept { dry_run, objects, bytes, kept, recent }))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(json: &str) -> Result<ClassRequest, Refused> {
        class_request(serde_json::from_str(json).unwrap())
    }

    #[test]
    fn the_api_lists_every_storage_class() {
        assert_eq!(StorageClass::ALL.map(StorageClass::name), CLASS_NAMES);
    }

    #[test]
    fn an_omitted_disk_kind_differs_from_any_kind() {
        for (json, expected) in
            [("{}", None), (r#"{"disk_kind": "any"}"#, Some(None)), (r#"{"disk_kind": "hdd"}"#, Some(Some("hdd")))]
        {
            let Ok(ClassRequest::Disks(request)) = parse(json) else { panic!("{json} is a request for disks") };
            assert_eq!(request.disk_kind.as_ref().map(Option::as_deref), expected);
        }
    }

    #[test]
    fn a_tier_rejects_the_settings_for_disks() {
        let tier = r#""tier": {"url": "http://cold/b", "access_key": "a", "secret_key": "s"}"#;
        assert!(matches!(parse(&format!("{{{tier}}}")), Ok(ClassRequest::Tier(_))));
        for more in [r#""erasure": "4+2""#, r#""disk_kind": "any""#, r#""compress": false"#, r#""survive_rack": true"#]
        {
            assert!(parse(&format!("{{{tier}, {more}}}")).is_err(), "{more}");
        }
    }
}
