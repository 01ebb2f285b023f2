//! Routes that list, set and delete rate limits. `usage` reports the busiest and the throttled keys.

mod subjects;
pub(super) mod usage;

use admin_wire::limits::{LimitScope, RateLimit, RateLimitChange, RateLimits};
use admin_wire::refusal::Code;
use admin_wire::request;
use admission::{Measure, Rates, Scope, Subject, stored};
use axum::Json;
use axum::extract::{Path, State};
use http::StatusCode;

use super::{AdminState, ApiResult, Sent};
use crate::refused::Refused;
use subjects::Found;

/// Lists all rate limits, including those of deleted access keys, accounts and buckets.
#[utoipa::path(get, path = request::list_limits::PATH, tag = "limits", responses((status = 200, body = RateLimits)))]
pub(crate) async fn list_limits(State(state): State<AdminState>) -> ApiResult<RateLimits> {
    let limits = read(&state).await?;
    let found = subjects::find_all(&state, limits.keys().cloned().collect()).await?;
    let limits = limits.into_iter().zip(found).map(|((subject, rates), found)| describe(subject, found, &rates));
    Ok(Json(RateLimits { limits: limits.collect() }))
}

/// Changes the rate limits of an existing access key, account or bucket, and returns all of its limits.
///
/// The nodes apply the change within a second.
#[utoipa::path(
    patch,
    path = request::set_limit::PATH,
    tag = "limits",
    params(
        ("scope" = String, Path, description = "`key`, `account` or `bucket`"),
        ("name" = String, Path, description = "The access key ID, or the name of the account or bucket"),
    ),
    request_body = RateLimitChange,
    responses((status = 200, body = RateLimit))
)]
pub(crate) async fn set_limit(
    State(state): State<AdminState>,
    Path(path): Path<(String, String)>,
    Sent(change): Sent<RateLimitChange>,
) -> ApiResult<RateLimit> {
    let subject = subject(path)?;
    let found = subjects::find(&state, &subject).await?.ok_or_else(|| missing(&subject))?;
    let changes = [
        (Measure::ReadRequests, change.read_requests),
        (Measure::WriteRequests, change.write_requests),
        (Measure::ReadBytes, change.read_bytes),
        (Measure::WriteBytes, change.write_bytes),
    ];
    let edit = |rates: &mut Rates| {
        for (measure, change) in changes {
            match change {
                Some(Some(rate)) => rates.insert(measure, rate),
                Some(None) => rates.remove(&measure),
                None => continue,
            };
        }
    };
    let rates = stored::change(state.cluster.consensus().as_ref(), &subject, &edit).await?;
    Ok(Json(describe(subject, Some(found), &rates)))
}

/// Deletes all rate limits of an access key, account or bucket.
///
/// The request fails only if the subject neither exists nor has limits.
#[utoipa::path(
    delete,
    path = request::delete_limit::PATH,
    tag = "limits",
    params(
        ("scope" = String, Path, description = "`key`, `account` or `bucket`"),
        ("name" = String, Path, description = "The access key ID, or the name of the account or bucket"),
    ),
    responses((status = 200, body = RateLimit))
)]
pub(crate) async fn delete_limit(
    State(state): State<AdminState>,
    Path(path): Path<(String, String)>,
) -> ApiResult<RateLimit> {
    let subject = subject(path)?;
    let found = subjects::find(&state, &subject).await?;
    if found.is_none() && !read(&state).await?.contains_key(&subject) {
        return Err(missing(&subject));
    }
    let rates = stored::change(state.cluster.consensus().as_ref(), &subject, &Rates::clear).await?;
    Ok(Json(describe(subject, found, &rates)))
}

async fn read(state: &AdminState) -> Result<admission::RateLimits, stored::Error> {
    stored::read(state.cluster.consensus().read().await?.view.as_ref())
}

fn subject((scope, name): (String, String)) -> Result<Subject, Refused> {
    let scope = match scope.into() {
        LimitScope::Key => Scope::Key,
        LimitScope::Account => Scope::Account,
        LimitScope::Bucket => Scope::Bucket,
        LimitScope::Other(_) => return Err(Refused::invalid("the scope must be `key`, `account` or `bucket`")),
    };
    Ok(Subject { scope, name })
}

fn missing(Subject { scope, name }: &Subject) -> Refused {
    let (code, noun) = match scope {
        Scope::Key => (Code::NoSuchAccessKey, "long-term access key"),
        Scope::Account => (Code::NoSuchAccount, "account"),
        Scope::Bucket => (Code::NoSuchBucket, "bucket"),
    };
    Refused::new(StatusCode::NOT_FOUND, code, format!("there is no {noun} `{name:.200}`"))
}

fn describe(Subject { scope, name }: Subject, found: Option<Found>, rates: &Rates) -> RateLimit {
    let (exists, Found { account, user }) = (found.is_some(), found.unwrap_or_default());
    let rate = |measure| rates.get(&measure).copied();
    RateLimit {
        scope: match scope {
            Scope::Key => LimitScope::Key,
            Scope::Account => LimitScope::Account,
            Scope::Bucket => LimitScope::Bucket,
        },
        name,
        exists,
        account,
        user,
        read_requests: rate(Measure::ReadRequests),
        write_requests: rate(Measure::WriteRequests),
        read_bytes: rate(Measure::ReadBytes),
        write_bytes: rate(Measure::WriteBytes),
    }
}

impl From<stored::Error> for Refused {
    fn from(error: stored::Error) -> Self {
        use stored::Error;

        let (status, code) = match error {
            Error::Meta(error) => return cluster::Error::from(error).into(),
            Error::Identity(error) => return error.into(),
            Error::OutOfRange(..) => (StatusCode::BAD_REQUEST, Code::InvalidRequest),
            Error::TooMany | Error::Damaged(_) => (StatusCode::CONFLICT, Code::Conflict),
            Error::Contended | Error::Refused(_) => (StatusCode::SERVICE_UNAVAILABLE, Code::Unavailable),
        };
        Self::new(status, code, error.to_string())
    }
}
