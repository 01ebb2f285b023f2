//! Routes for event notification targets.

use admin_wire::notify::{Discard, NotifyTarget, NotifyTargets, NotifyTest};
use admin_wire::refusal::Code;
use admin_wire::request;
use axum::Json;
use axum::extract::{Path, State};
use http::StatusCode;
use notify::{Error, TargetStatus};
use store::events::Backlog;

use super::{AdminState, ApiResult, Sent};
use crate::refused::Refused;

/// Lists the notification targets and their queued events.
#[utoipa::path(get, path = request::notify_status::PATH, tag = "notify", responses((status = 200, body = NotifyTargets)))]
pub(crate) async fn notify_status(State(state): State<AdminState>) -> ApiResult<NotifyTargets> {
    let target = |(name, TargetStatus { server, backlog, lag })| {
        let arn = format!("arn:stonecrop:sqs::{name}");
        let Backlog { count: waiting, error, dropped, .. } = backlog;
        NotifyTarget { name, arn, server, waiting, lag_seconds: lag.as_secs(), error, dropped }
    };
    Ok(Json(NotifyTargets {
        targets: state.notifier.status().await.map_err(refused)?.into_iter().map(target).collect(),
    }))
}

/// Connects from this node to a target, and sends it a test event unless it is a database.
#[utoipa::path(
    post,
    path = request::test_target::PATH,
    tag = "notify",
    params(("target" = String, Path, description = "The target, as NAME or NAME:kind")),
    responses((status = 200, body = NotifyTest))
)]
pub(crate) async fn test_target(State(state): State<AdminState>, Path(name): Path<String>) -> ApiResult<NotifyTest> {
    match state.notifier.test(&name).await {
        Ok(()) => Ok(Json(NotifyTest { error: None })),
        Err(Error::Undelivered { reason }) => Ok(Json(NotifyTest { error: Some(reason) })),
        Err(error) => Err(refused(error)),
    }
}

/// Discards the oldest queued events of a target. They are never delivered.
#[utoipa::path(
    post,
    path = request::discard_events::PATH,
    tag = "notify",
    params(("target" = String, Path, description = "The target, as NAME or NAME:kind")),
    request_body = Discard,
    responses((status = 200, body = Discard))
)]
pub(crate) async fn discard_events(
    State(state): State<AdminState>,
    Path(name): Path<String>,
    Sent(Discard { count }): Sent<Discard>,
) -> ApiResult<Discard> {
    Ok(Json(Discard { count: state.notifier.discard(&name, count.min(Discard::COUNT_MAX)).await.map_err(refused)? }))
}

fn refused(error: Error) -> Refused {
    match error {
        Error::Store(error) => error.into(),
        Error::NoSuchTarget => Refused::new(StatusCode::NOT_FOUND, Code::NoSuchTarget, error.to_string()),
        Error::Name | Error::Url { .. } | Error::Undelivered { .. } => Refused::invalid(error.to_string()),
    }
}
