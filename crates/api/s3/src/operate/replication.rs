//! Management of sites and bucket replication, through the S3 API and through the requests of `stonecrop replicate`.

use bucket_config::{Replication, ReplicationRule};
use http::StatusCode;
use iam::{Account, Action};
use replication::{Existing, Overwrites};
use s3_wire::extension::Request as _;
use s3_wire::extension::replication::{
    ChangeSite, GetReplication, Link, ListConflicts, ListSites, PauseReplication, PreviewOverwrite, ResumeReplication,
    StartReplication, StopReplication,
};
use store::bucket::Versioning;

use crate::authorize::denial;
use crate::error::{Error, ErrorCode, Result};
use crate::operate::settings::denials;
use crate::operate::{Permitted, bucket_configuration};
use crate::protocol::{Response, response};
use crate::request::Request;

const SITE_SIZE_MAX: usize = 16 * 1024;

/// GetBucketReplication.
pub(super) async fn get_bucket_replication(frontend: &Permitted<'_>, request: Request) -> Result<Response> {
    let rules = frontend.sites.rules(request.found()).await?;
    bucket_configuration::found(rules.as_ref(), ErrorCode::ReplicationConfigurationNotFound)
}

/// PutBucketReplication.
pub(super) async fn put_bucket_replication(frontend: &Permitted<'_>, mut request: Request) -> Result<Response> {
    check_uses_sites(frontend, &request)?;
    let replication = bucket_configuration::read::<Replication>(frontend, &mut request).await?;
    if request.found().versioning != Some(Versioning::Enabled) {
        let message = "Versioning must be 'Enabled' on the bucket to apply a replication configuration";
        return Err(Error::with_message(ErrorCode::InvalidRequest, message));
    }
    replication.rules.iter().try_for_each(|rule| check_target(&request, rule))?;
    frontend.sites.set_rules(request.found(), replication, refusal(&request)).await?;
    Ok(response::empty(StatusCode::OK))
}

/// DeleteBucketReplication.
pub(super) async fn delete_bucket_replication(frontend: &Permitted<'_>, request: Request) -> Result<Response> {
    frontend.sites.set_rules(request.found(), Replication::default(), Existing::Refuse).await?;
    Ok(response::empty(StatusCode::NO_CONTENT))
}

/// `GET ?stonecrop-replication`.
pub(super) async fn get_replication_status(frontend: &Permitted<'_>, request: Request) -> Result<Response> {
    if let Some(PreviewOverwrite { link }) = PreviewOverwrite::parse_if_flagged(&request.query)? {
        request.caller.require_operator()?;
        let target = (link.site.as_str(), link.to.as_deref().unwrap_or(request.bucket()));
        let mut warnings = frontend.sites.kept_settings(request.found(), target).await?;
        if !link.keeps_deleted {
            let counted = frontend.sites.removal_warning(request.found(), target).await;
            let failed = |error| Some(format!("cannot count the versions that exist only on the target: {error}"));
            warnings.extend(counted.unwrap_or_else(failed));
        }
        return Ok(response::json(&warnings));
    }
    let lists_conflicts = ListConflicts::parse_if_flagged(&request.query)?.is_some();
    if !lists_conflicts {
        GetReplication::parse(&request.query)?;
    }
    // Require the permission to list versions, because the report of replication conflicts contains object keys.
    if !request.caller.is_operator() {
        frontend.check_bucket(&request, request.access(), Action::ListBucketVersions)?;
    }
    if lists_conflicts {
        return Ok(response::json(&frontend.sites.conflicts(request.found()).await?));
    }
    Ok(response::json(&frontend.sites.status(request.found()).await?))
}

/// `POST ?stonecrop-replication`.
pub(super) async fn change_replication(frontend: &Permitted<'_>, request: Request) -> Result<Response> {
    if let Some(PauseReplication { site }) = PauseReplication::parse_if_flagged(&request.query)? {
        if !request.caller.is_operator() {
            denial::check_target(frontend, &request, Action::PauseReplication)?;
        }
        frontend.sites.pauses().pause(request.found(), &site).await?;
        return Ok(response::empty(StatusCode::NO_CONTENT));
    }
    if let Some(ResumeReplication { site }) = ResumeReplication::parse_if_flagged(&request.query)? {
        check_uses_sites(frontend, &request)?;
        frontend.sites.pauses().resume(request.found(), &site).await?;
        return Ok(response::empty(StatusCode::NO_CONTENT));
    }
    if let Some(StopReplication { site }) = StopReplication::parse_if_flagged(&request.query)? {
        frontend.sites.stop(request.found(), &site).await?;
        return Ok(response::empty(StatusCode::NO_CONTENT));
    }
    let start = StartReplication::parse(&request.query)?;
    if start.is_two_way || start.last_writer_wins || start.recovery.is_some() {
        return pair(frontend, request, start).await;
    }
    check_uses_sites(frontend, &request)?;
    let existing = if start.overwrites { Existing::Overwrite } else { refusal(&request) };
    if existing == Existing::Overwrite {
        request.caller.require_operator()?;
    }
    let Link { site, to, keeps_deleted } = start.link;
    let (bucket, removes) = (to.unwrap_or_else(|| request.bucket().to_owned()), !keeps_deleted);
    let (id, prefix) = (format!("{site}/{bucket}"), String::new());
    let rule =
        ReplicationRule { id, priority: 0, is_enabled: true, prefix, site, bucket, sends_markers: removes, removes };
    check_target(&request, &rule)?;
    frontend.sites.start(request.found(), rule, existing).await?;
    Ok(response::empty(StatusCode::NO_CONTENT))
}

/// Starts two-way replication. Only the operator may do so, because any writer to the site's bucket then also writes to
/// this bucket, regardless of its policies.
async fn pair(frontend: &Permitted<'_>, mut request: Request, start: StartReplication) -> Result<Response> {
    request.caller.require_operator()?;
    if !start.is_two_way || start.link.keeps_deleted || start.overwrites {
        let message = "last-writer-wins and recover-from require two-way, which excludes keep-deleted and overwrite";
        return Err(Error::with_message(ErrorCode::InvalidRequest, message));
    }
    let overwrites = if start.last_writer_wins { Overwrites::LastWriterWins } else { Overwrites::KeptAsVersions };
    let bucket = &request.found().clone();
    let partner = (start.link.site.as_str(), start.link.to.as_deref().unwrap_or(&bucket.name));
    // An empty bucket gets the partner's Deny statements and origins before a round can fill it.
    let replaced = match Box::pin(frontend.sites.offer_of_partner(bucket, partner)).await? {
        Some(offer) => denials::restrict(frontend, &mut request, &offer).await?,
        None => Vec::new(),
    };
    let started = frontend.sites.start_pair(bucket, partner, overwrites, start.recovery).await;
    // After any other error, the pair may exist.
    if matches!(started, Err(replication::Error::Invalid(_) | replication::Error::Unpaired { .. })) {
        for (kind, previous) in replaced {
            frontend.store.buckets().set_configuration(bucket, kind, previous).await?;
        }
    }
    started?;
    Ok(response::empty(StatusCode::NO_CONTENT))
}

/// `GET /?stonecrop-sites`.
pub(super) async fn list_sites(frontend: &Permitted<'_>, request: Request) -> Result<Response> {
    let sites = match &ListSites::parse(&request.query)?.site {
        Some(name) => Vec::from_iter(frontend.sites.find(name).await?),
        None => frontend.sites.list().await?,
    };
    Ok(response::json(&sites))
}

/// `POST /?stonecrop-sites`.
pub(super) async fn change_site(frontend: &Permitted<'_>, mut request: Request) -> Result<Response> {
    if let Some(name) = &ChangeSite::parse(&request.query)?.removed {
        frontend.sites.remove(name).await?;
        return Ok(response::empty(StatusCode::NO_CONTENT));
    }
    let body = request.body.read_whole(&frontend.buffered_bodies, SITE_SIZE_MAX).await?;
    // Discard the parser's error message, which might quote the site's secret key.
    let malformed = |_| Error::with_message(ErrorCode::InvalidRequest, "The body is not a valid JSON site definition");
    Ok(response::json(&frontend.sites.add(serde_json::from_slice(&body).map_err(malformed)?).await?))
}

/// Authorizes the use of replication sites. A replication rule makes the server write with the operator's keys, and
/// copies all objects to a bucket with different policies.
fn check_uses_sites(frontend: &Permitted<'_>, request: &Request) -> Result<()> {
    if request.caller.is_operator() {
        return Ok(());
    }
    if request.caller.account != Account::root() {
        return Err(Error::with_message(ErrorCode::AccessDenied, "Only the root account may use replication sites."));
    }
    frontend.check_bucket(request, request.access(), Action::ExportBucket)?;
    frontend.check_reads_all(request, request.access())?;
    denial::check_replication(frontend, request)
}

/// Returns which existing target buckets are refused. Only the operator may use an empty one.
fn refusal(request: &Request) -> Existing {
    if request.caller.is_operator() { Existing::Refuse } else { Existing::RefuseEvenEmpty }
}

/// Restricts users to replicating into a target bucket of the same name, because no local policy governs the site's
/// buckets.
fn check_target(request: &Request, rule: &ReplicationRule) -> Result<()> {
    if rule.bucket == request.bucket() || request.caller.is_operator() {
        return Ok(());
    }
    Err(Error::with_message(
        ErrorCode::AccessDenied,
        "Only the root user may replicate to a bucket with a different name.",
    ))
}
