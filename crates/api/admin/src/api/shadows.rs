//! Routes for shadows, which migrate a bucket from another object store while serving it.

use admin_wire::refusal::Code;
use admin_wire::request;
use admin_wire::shadows::{NewShadow, Shadow, ShadowPace, ShadowPass, ShadowProblem, ShadowState};
use axum::Json;
use axum::extract::{Path, State};
use http::StatusCode;
use store::bucket::Bucket;
use store::shadow::{Outcome, Pass, Source};

use super::{AdminState, ApiResult, Sent};
use crate::refused::Refused;

/// Returns the progress of a bucket's shadow, or the outcome of its last shadow.
#[utoipa::path(
    get,
    path = request::shadow_status::PATH,
    tag = "buckets",
    params(("bucket" = String, Path, description = "The bucket name")),
    responses((status = 200, body = Shadow))
)]
pub(crate) async fn shadow_status(State(state): State<AdminState>, Path(name): Path<String>) -> ApiResult<Shadow> {
    let bucket = state.store.buckets().find(&name).await?;
    Ok(Json(find(&state, bucket).await?.ok_or_else(no_shadow)?))
}

/// Returns the status of a bucket's last shadow, if it ever had one.
pub(super) async fn find(state: &AdminState, bucket: Bucket) -> store::Result<Option<Shadow>> {
    let shadows = state.store.shadows();
    let Some(progress) = shadows.progress(&bucket).await? else { return Ok(None) };
    let source = shadows.source(&bucket).await?;
    let state = match progress.outcome {
        Some(Outcome::Complete) => ShadowState::Complete,
        Some(Outcome::Abandoned) => ShadowState::Abandoned,
        None if source.as_ref().is_some_and(|source| source.is_paused) => ShadowState::Paused,
        None => ShadowState::Copying,
    };
    let (current, previous) = (pass(progress.current), progress.previous.map(pass));
    let (from, rate) = source.map_or((progress.from, None), |source| (source.address(), source.rate));
    Ok(Some(Shadow { bucket: bucket.name, from, state, rate, current, previous, error: progress.error }))
}

/// Starts a shadow: the bucket serves the objects of a migration source while it copies them.
///
/// The bucket must be empty. It is created if it does not exist.
#[utoipa::path(
    put,
    path = request::begin_shadow::PATH,
    tag = "buckets",
    params(("bucket" = String, Path, description = "The bucket name")),
    request_body = NewShadow,
    responses((status = 200, body = Shadow))
)]
pub(crate) async fn begin_shadow(
    State(state): State<AdminState>,
    Path(name): Path<String>,
    Sent(new): Sent<NewShadow>,
) -> ApiResult<Shadow> {
    let present = match state.store.buckets().find(&name).await {
        Err(store::Error::NoSuchBucket) => None,
        found => state.store.shadows().source(&found?).await?,
    };
    let source = source(new, &present.unwrap_or_default())?;
    state.migration_sources.begin(&state.store, &name, source).await.map_err(|error| match error {
        shadow::Error::Store(store::Error::BucketNotEmpty) => conflict("a shadow requires an empty bucket"),
        shadow::Error::OtherSource { .. } => conflict(&error.to_string()),
        shadow::Error::Store(store::Error::MigrationSource(_)) | shadow::Error::BucketName { .. } => {
            Refused::invalid(error.to_string())
        }
        shadow::Error::Store(error) => error.into(),
        shadow::Error::Identity(error) => error.into(),
    })?;
    shadow_status(State(state), Path(name)).await
}

/// Pauses, resumes or rate-limits the background copy of a shadow.
#[utoipa::path(
    post,
    path = request::pace_shadow::PATH,
    tag = "buckets",
    params(("bucket" = String, Path, description = "The bucket name")),
    request_body = ShadowPace,
    responses((status = 200, body = Shadow))
)]
pub(crate) async fn pace_shadow(
    State(state): State<AdminState>,
    Path(name): Path<String>,
    Sent(pace): Sent<ShadowPace>,
) -> ApiResult<Shadow> {
    let (bucket, shadows) = (state.store.buckets().find(&name).await?, state.store.shadows());
    let source = shadows.source(&bucket).await?.ok_or_else(no_shadow)?;
    shadows.set(&bucket, &paced(source, pace)).await?;
    shadow_status(State(state), Path(name)).await
}

/// Ends a shadow immediately. Objects that have not been copied remain only in the migration source.
#[utoipa::path(
    delete,
    path = request::abandon_shadow::PATH,
    tag = "buckets",
    params(("bucket" = String, Path, description = "The bucket name")),
    responses((status = 200, body = Shadow))
)]
pub(crate) async fn abandon_shadow(State(state): State<AdminState>, Path(name): Path<String>) -> ApiResult<Shadow> {
    state.store.shadows().abandon(&state.store.buckets().find(&name).await?).await?;
    shadow_status(State(state), Path(name)).await
}

/// Builds the migration source of a request. The fields of `pace` that the request omits are taken from `present`.
fn source(new: NewShadow, present: &Source) -> Result<Source, Refused> {
    let NewShadow { from, region, access_key, secret_key, pace } = new;
    // The error message does not repeat the URL of the migration source, which may contain a secret.
    let parts =
        from.trim_end_matches('/').rsplit_once('/').filter(|(start, _)| start.contains("://") && !from.contains('@'));
    let (endpoint, bucket) =
        parts.ok_or_else(|| Refused::invalid("`from` must have the form http(s)://HOST:PORT/BUCKET"))?;
    if access_key.is_some() != secret_key.is_some() {
        return Err(Refused::invalid("`access_key` and `secret_key` must be set together"));
    }
    let (endpoint, bucket) = (endpoint.to_owned(), bucket.to_owned());
    let (region, credentials) = (region.unwrap_or_else(|| "us-east-1".to_owned()), access_key.zip(secret_key));
    let (is_paused, rate) = (present.is_paused, present.rate);
    Ok(paced(Source { endpoint, bucket, region, credentials, is_paused, rate, ..Source::default() }, pace))
}

fn paced(source: Source, ShadowPace { paused, rate }: ShadowPace) -> Source {
    Source {
        is_paused: paused.unwrap_or(source.is_paused),
        rate: rate.or(source.rate).filter(|rate| 0 < *rate),
        ..source
    }
}

fn pass(Pass { keys, versions, bytes, copied, failed, conflicts, problems }: Pass) -> ShadowPass {
    let problems = problems.into_iter().map(|(key, reason)| ShadowProblem { key, reason }).collect();
    ShadowPass { keys, versions, bytes, copied, failed, conflicts, problems }
}

fn no_shadow() -> Refused {
    Refused::new(StatusCode::NOT_FOUND, Code::NoSuchShadow, "the bucket has no shadow")
}

fn conflict(message: &str) -> Refused {
    Refused::new(StatusCode::CONFLICT, Code::Conflict, message)
}
