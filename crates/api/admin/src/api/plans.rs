//! Provisioning of a running store.

use admin_wire::plans::{NewPlan, PlanAction, PlanChange, PlanReport};
use admin_wire::refusal::Code;
use admin_wire::request;
use axum::Json;
use axum::extract::State;
use http::StatusCode;
use identity::{PlanEffect, PlanRun};
use provision::{Error, Plan};

use super::{AdminState, ApiResult, Sent};
use crate::refused::Refused;

/// Applies a provisioning file.
///
/// The request can be repeated. Check `matches` in the response.
#[utoipa::path(
    post,
    path = request::apply_plan::PATH,
    tag = "accounts",
    request_body = NewPlan,
    responses((status = 200, body = PlanReport))
)]
pub(crate) async fn apply_plan(State(state): State<AdminState>, Sent(new): Sent<NewPlan>) -> ApiResult<PlanReport> {
    let NewPlan { name, content, file_name, secrets, prune, replace, dry_run } = new;
    let AdminState { env, cluster, store, directory, lifecycle_day, .. } = state;
    let read = move || {
        Plan::read(&file_name, content.as_bytes(), lifecycle_day, &mut |source| {
            secrets.get(&source.to_string()).cloned().ok_or_else(|| "`secrets` of the request lacks it".to_owned())
        })
    };
    let plan = env.blocking(read).await.map_err(|faults| Refused::invalid(faults.to_string()))?;
    let run = PlanRun { name, prunes: prune, replaces: replace, is_dry: dry_run };
    let applied = plan.apply(&env, &store, cluster.consensus().as_ref(), &directory, &run).await.map_err(refused)?;
    let matches = applied.matches();
    let unknown = (prune && !applied.was_known).then(|| {
        let reason =
            "the store has no record of this plan, so nothing is pruned. A restore from a backup loses that record";
        ("all unlisted entries".to_owned(), PlanEffect::Keep(reason.to_owned()))
    });
    let changes = applied.effects.into_iter().chain(unknown).map(change).collect();
    Ok(Json(PlanReport { name: run.name, applied: applied.is_written, matches, changes }))
}

fn change((entry, effect): (String, PlanEffect)) -> PlanChange {
    let (action, reason) = match effect {
        PlanEffect::Create => (PlanAction::Create, None),
        PlanEffect::Update => (PlanAction::Update, None),
        PlanEffect::Delete => (PlanAction::Delete, None),
        PlanEffect::Keep(reason) => (PlanAction::Keep, Some(reason)),
        PlanEffect::Differ(reason) => (PlanAction::Differs, Some(reason)),
        PlanEffect::Refuse(reason) => (PlanAction::Refused, Some(reason)),
    };
    PlanChange { entry: entry.trim_end().to_owned(), action, reason }
}

fn refused(error: Error) -> Refused {
    match error {
        Error::InvalidName | Error::Ambiguous(_) => Refused::invalid(error.to_string()),
        Error::Unrelated { .. } => Refused::new(StatusCode::CONFLICT, Code::ConfirmationNeeded, error.to_string()),
        Error::Buckets(error @ store::Error::UpgradeUnfinished) => error.into(),
        _ => {
            let cause = std::error::Error::source(&error).map(|cause| format!(": {cause}")).unwrap_or_default();
            let message = format!("{error}{cause}. A part of the plan may be in effect: apply it again");
            Refused::new(StatusCode::SERVICE_UNAVAILABLE, Code::Unavailable, message)
        }
    }
}
