//! GetBucketLifecycleConfiguration, PutBucketLifecycleConfiguration, DeleteBucketLifecycle, and the headers that
//! announce what will expire.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bucket_config::{Document, Lifecycle, SmallObjects};
use env::UnixMillis;
use http::{HeaderMap, HeaderName, StatusCode};
use s3_wire::timestamp;
use s3_wire::uri;
use store::bucket::Bucket;
use store::lifecycle::{self, Facts};
use store::{PutResult, Store};

use crate::error::{Error, ErrorCode, Result};
use crate::operate::{Permitted, bucket_configuration};
use crate::protocol::header::single;
use crate::protocol::{Response, response};
use crate::request::{BucketAccess, Request};

/// The header that sets the default minimum object size for transitions.
const SMALL_OBJECTS: &str = "x-amz-transition-default-minimum-object-size";

/// GetBucketLifecycleConfiguration.
pub(super) async fn get_bucket_lifecycle_configuration(_: &Permitted<'_>, request: Request) -> Result<Response> {
    let document = request.settings().lifecycle.as_ref().ok_or(ErrorCode::NoSuchLifecycleConfiguration)?;
    let mut found = response::xml_text(document.response_document());
    response::set(found.headers_mut(), HeaderName::from_static(SMALL_OBJECTS), document.small_objects.name());
    Ok(found)
}

/// PutBucketLifecycleConfiguration.
pub(super) async fn put_bucket_lifecycle_configuration(
    frontend: &Permitted<'_>,
    mut request: Request,
) -> Result<Response> {
    let small_objects = small_objects(&request.headers)?;
    let mut document = bucket_configuration::read::<Lifecycle>(frontend, &mut request).await?;
    frontend.store.require_level(document.level())?;
    frontend.store.buckets().check_transitions(request.found(), document.transition_classes()).await?;
    document.small_objects = small_objects;
    let targets = document.added_transition_classes(request.settings().lifecycle.as_ref());
    let classes = frontend.store.classes();
    // The operator can also weaken the class itself.
    if !request.caller.is_operator()
        && let Some((from, to)) = classes.weakening_transition(request.found(), targets).await?
    {
        let message = format!(
            "{to} is a tier or tolerates fewer failures than {from}, and the bucket or a fork of it has object lock \
             or a locked snapshot. Only the root user of the cluster may set this transition."
        );
        return Err(Error::with_message(ErrorCode::AccessDenied, message));
    }
    document.name_rules(|| {
        let mut id = [0; 36];
        frontend.env.entropy.fill(&mut id);
        URL_SAFE_NO_PAD.encode(id)
    });
    let rules = lifecycle::rules(frontend.config.lifecycle_day, document.enabled());
    let lifecycle = lifecycle::Lifecycle { document: document.write().into_bytes(), rules };
    let bucket = unchanged(frontend, &request.headers, request.found()).await?;
    frontend.store.buckets().set_lifecycle(&bucket, Some(lifecycle)).await?;
    let mut set = response::empty(StatusCode::OK);
    response::set(set.headers_mut(), HeaderName::from_static(SMALL_OBJECTS), small_objects.name());
    Ok(set)
}

/// Parses the default minimum object size for transitions.
fn small_objects(headers: &HeaderMap) -> Result<SmallObjects> {
    let Some(name) = single(headers, SMALL_OBJECTS)? else { return Ok(SmallObjects::default()) };
    let refused = || Error::invalid_argument("Unknown default minimum object size", SMALL_OBJECTS, name);
    SmallObjects::parse(name).ok_or_else(refused)
}

/// DeleteBucketLifecycle.
pub(super) async fn delete_bucket_lifecycle(frontend: &Permitted<'_>, request: Request) -> Result<Response> {
    let bucket = unchanged(frontend, &request.headers, request.found()).await?;
    if request.settings().lifecycle.is_some() {
        frontend.store.buckets().set_lifecycle(&bucket, None).await?;
    }
    Ok(response::empty(StatusCode::NO_CONTENT))
}

/// Calls [`bucket_configuration::unchanged`] for the lifecycle rules.
async fn unchanged(frontend: &Permitted<'_>, headers: &HeaderMap, bucket: &Bucket) -> Result<Bucket> {
    let show = |stored: Option<&[u8]>| match stored {
        Some(stored) => Ok(Lifecycle::parse(stored, &bucket.name)?.response_document()),
        None => Ok(String::new()),
    };
    bucket_configuration::unchanged::<Lifecycle>(frontend, headers, bucket, show).await
}

/// Sets `x-amz-expiration` if a lifecycle rule expires the object. It always uses 24-hour days, even if a test has
/// shortened the lifecycle day.
pub(super) fn announce_expiry(
    settings: Option<&Lifecycle>,
    object: &Facts<'_>,
    modified: UnixMillis,
    headers: &mut HeaderMap,
) {
    if let Some((due, rule)) = settings.and_then(|lifecycle| lifecycle.expires(object, modified)) {
        let (date, rule) = (timestamp::http_date(due), uri::encode_path(rule));
        let value = format!("expiry-date=\"{date}\", rule-id=\"{rule}\"");
        response::set(headers, HeaderName::from_static("x-amz-expiration"), &value);
    }
}

/// Sets `x-amz-expiration` for the newly created object `key`, if a lifecycle rule expires it. The object is read
/// again, because its tags come from an upload or from another object.
pub(super) async fn announce_expiry_of(
    store: &Store,
    access: &BucketAccess,
    key: &str,
    result: &PutResult,
    headers: &mut HeaderMap,
) {
    let Some(rules) = &access.settings.lifecycle else { return };
    // Look up the bucket again. The earlier lookup predates the object, so a read based on it might miss the object.
    let Ok(bucket) = store.buckets().find(&access.bucket.name).await else { return };
    let found = store.head_object(&bucket, key, result.version).await;
    // Announce no expiry if a concurrent write has replaced the object.
    if let Some(object) = found.ok().filter(|object| object.modified == result.modified) {
        let facts = Facts { key, size: object.size, tags: &object.tags };
        announce_expiry(Some(rules), &facts, object.modified, headers);
    }
}

/// Sets the `x-amz-abort-*` headers if a lifecycle rule aborts the upload.
pub(super) fn announce_abort(settings: Option<&Lifecycle>, key: &str, initiated: UnixMillis, headers: &mut HeaderMap) {
    if let Some((due, rule)) = settings.and_then(|lifecycle| lifecycle.aborts(key, initiated)) {
        response::set(headers, HeaderName::from_static("x-amz-abort-date"), &timestamp::http_date(due));
        response::set(headers, HeaderName::from_static("x-amz-abort-rule-id"), &uri::encode_path(rule).to_string());
    }
}
